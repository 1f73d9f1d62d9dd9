"""Reads the list of access, and says what remains of it after a removal, or returns with a backup."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from kvnode.building.access.access_list import SUBTREES, AccessList, Kind, access_list
from kvnode.building.access.device_index import INDEXED
from kvnode.building.access.losses import Loss, losses_of
from kvnode.building.access.renamed_grants import Moves, changed_rights
from kvnode.cli.errors import complain
from kvnode.cli.trust.grant_effects import entrance_warnings, loss_warnings
from kvnode.client import Client, KvError, Reading, Refused
from kvnode.client.points import load_subtree, visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.household import Household
from kvnode.model.points import Points
from kvnode.security.people import people_called
from kvnode.security.rights import rights_of
from kvnode.security.statements import NODE, USER
from kvnode.security.trustset import TrustSet


async def read_household(client: Client) -> Household:
    """Read the descriptions by which a node judges."""
    points = Points()
    for top in INDEXED:
        await load_subtree(client, points, top)
    return Household(points)


async def readings_below(client: Client, tops: Iterable[Path]) -> list[Reading]:
    """Return the entries of these subtrees that the user may read."""
    readings = []
    for top in tops:
        with suppress(Refused):
            async with client.tree(top) as rows:
                readings += [row async for row in rows]
    return readings


async def read_access(client: Client, trust: TrustSet) -> AccessList:
    """Read the list of access, as far as the user may see it."""
    return access_list(trust, {row.path: row.value for row in await readings_below(client, SUBTREES)})


async def read_losses(client: Client, trust: TrustSet) -> dict[Loss, list[str]]:
    """Find what each user appears to have but cannot use, as far as the client may see the devices."""
    return losses_of(trust, await read_household(client), trust.names(USER), SYSTEM.now().timestamp())


def losses_row(losses: Mapping[Loss, Sequence[str]], user: str) -> dict[str, Any]:
    """Return the field that adds a user's losses to their row in the list of access."""
    return {"cannot": [loss.row() for loss, users in losses.items() if user in users]}


def warn_of_losses(trust: TrustSet, household: Household, name: str) -> None:
    """Print what the user or group `name` appears to have but cannot use."""
    for line in loss_warnings(trust, household, name, SYSTEM.now().timestamp()):
        complain(f"warning: {line}")


async def role_warnings(client: Client, trust: TrustSet, user: str) -> list[str]:
    """Say where a person's role gives them less or more than it appears to."""
    household = await read_household(client)
    rights = rights_of(trust, user)
    lines = loss_warnings(trust, household, user, SYSTEM.now().timestamp())
    if not (rights.operator or rights.rules or rights.visit):
        lines.append(f"{user} has no rights, and sees nothing; give them a role, or use kv grant")
    if rights.is_adult:
        return lines
    access = await read_access(client, trust)
    if rights.visit is not None:
        for grant in next(listed.grants for listed in access.users if listed.name == user):
            lines.append(f"beside their rooms, {user} may still {grant}; see kv user list")
    elif not rights.opens_entrances:
        lines += entrance_warnings(trust, household, user, access)
    return lines


async def warn_of_move(client: Client, moves: Moves) -> None:
    """Name the people who gain or lose values that have moved without their grants."""
    trust = await client.trust.get()
    if trust is not None:
        for line in changed_rights(trust, trust, moves):
            complain(f"warning: {line}")


async def unaware_hosts(client: Client, trust: TrustSet) -> list[str]:
    """Return the hosts that a change of the trust set cannot reach now."""
    peers: list[dict[str, Any]] = (await client.status()).get("peers", [])
    reached = {peer.get("name") for peer in peers if peer.get("reachable") or peer.get("state") == "linked"}
    return [host for host in trust.names(NODE) if host != client.node and host not in reached]


async def remains_of(client: Client, trust: TrustSet, name: str, login: str | None) -> list[str]:
    """Describe what is left after the removal of a user, or of one `login`."""
    try:
        return await _remains_of(client, trust, name, login)
    except KvError as error:  # the removed login may have been this client's
        return [f"cannot tell what remains ({error}); see kv user list"]


async def _remains_of(client: Client, trust: TrustSet, name: str, login: str | None) -> list[str]:
    access = await read_access(client, trust)
    if login is None:
        lines = [*_other_ways(access, trust, name), *await _holds(client, name), *await _schedules(client, name)]
    else:
        lines = list(_other_logins(access, name))
    for host in await unaware_hosts(client, trust):
        lines.append(f"{host} has not heard of the removal, and accepts {name} until it is linked again")
    return lines


def _other_logins(access: AccessList, name: str) -> Iterator[str]:
    for user in access.users:
        logins = [*user.logins, "a key"] if user.has_key else user.logins
        if user.name == name and logins:
            yield f"{name} can still log in with: {', '.join(logins)}"


def _other_ways(access: AccessList, trust: TrustSet, name: str) -> Iterator[str]:
    shared = []
    for way in access.others:
        people = people_called(trust, [way.name]) if way.kind is Kind.MQTT else way.people
        if name in people or way.name == name:
            yield f"the {way} remains ({way.allows}); to end it: {way.remedy}"
        elif not people:
            shared.append(str(way))
    if shared:
        yield f"{name} may also have used one of these, which remain: {', '.join(shared)}; see kv user list"


async def _holds(client: Client, name: str) -> list[str]:
    lines = []
    for hold in await client.holds():
        state = await client.point(hold.path)
        written = state.command or state.reading
        is_own = hold.who == name or (written is not None and written.principal == name)
        if is_own and hold.level != "safety":
            release = shlex.join(["kv", "release", str(hold.path)])
            lines.append(f"{name}'s hold on {hold.path} remains; to end it: {release}")
    return lines


async def _schedules(client: Client, name: str) -> list[str]:
    """Name the weeks, rules and other configuration that a user was the last to write."""
    points = (await read_household(client)).points
    weeks = [await visible(client, path) for path, about in points.abouts.items() if about.kind == "week"]
    entries: list[Reading | None] = [*await readings_below(client, [Path(("agent",))])]
    lines = []
    for what, readings in {"weekly schedules": weeks, "rules and settings": entries}.items():
        if paths := [str(row.path) for row in readings if row is not None and row.principal == name]:
            lines.append(f"the {what} that {name} has set still apply: {', '.join(paths)}")
    return lines


async def report_remains_of_agent(client: Client, kind: str, name: str) -> None:
    """Name the access that outlasts the service of an agent, or of a server if `name` is empty."""
    trust = await client.trust.get()
    if trust is not None:
        for line in _remains_of_agent(await read_access(client, trust), kind, name, host=client.node):
            complain(line)


def _remains_of_agent(access: AccessList, kind: str, name: str, *, host: str) -> Iterator[str]:
    status = ("@", "status", "agent", kind, name)
    for user in access.users:
        reports = any(rule.mode == "write" and rule.pattern.prefix == status for rule in user.rights.rules)
        is_server = not name and user.name == f"{kind}-{host}".replace(".", "-")
        if is_server or (reports and user.host in (None, host)):
            remove = shlex.join(["kv", "user", "remove", user.name])
            yield f"the user {user.name} keeps its rights and its key; unless it runs elsewhere, run {remove}"
    own_kind = {"homekit": Kind.APPLE_HOME, "notify": Kind.CHANNEL}.get(kind)
    for way in access.others:
        if way.kind is own_kind:
            yield f"the {way} works again whenever such an agent runs; to end it: {way.remedy}"


def restored_access(access: AccessList) -> Iterator[str]:
    """Describe the access that a backup brings back."""
    users = [
        f"{user.name} ({', '.join(user.logins) or 'key'})"
        for user in access.users
        if user.logins or (user.has_key and not user.is_service)
    ]
    if ways := [*users, *map(str, access.others)]:
        yield f"access is back as it was at the backup: {', '.join(ways)}"
        yield "unless another host knows of them, repeat any later kv user remove and kv revoke; see kv user list"
