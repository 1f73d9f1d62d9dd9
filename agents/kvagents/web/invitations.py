"""Invitations: a link with a new token, which logs a phone in. Making one takes the cluster's admin key."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import count
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import quote, urlsplit

from kvnode.building.access.private_rooms import private_paths
from kvnode.cli.arguments.rows import checked_user_name
from kvnode.cli.errors import usage
from kvnode.cli.trust.access import read_household
from kvnode.cli.trust.accounts import end_logins, set_user
from kvnode.data.clock import SYSTEM
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.device_model import find_devices
from kvnode.model.dialling import ADDRESS
from kvnode.model.sources import STATUS, state_of
from kvnode.security.logins import labelled_logins, new_token
from kvnode.security.people import INVITED, Holder, has_role, holder_of, namesake_of
from kvnode.security.rights import CHILDREN, DEVICES, ENTRANCES, FAMILY, GUEST, Visit, rights_of, rules_in, visit_of
from kvnode.security.statements import GRANT, LOGIN, NODE, USER

if TYPE_CHECKING:
    from kvnode.cli.trust.admin import Admin
    from kvnode.client import Client
    from kvnode.security.trustset import TrustSet

FAMILY_RULES: Final = ([["home.#", "web.rooms", "web.energy"], [], "read", DEVICES], [["home.#"], [], "write", DEVICES])
DEVICE: Final = "phone"
MAX_ROOMS: Final = 50


class Invitation(NamedTuple):
    """A `link` that logs a phone in, and the `label` that revokes it."""

    label: str
    link: str
    warnings: list[str]


def is_local(url: str) -> bool:
    """Return True if only this machine can open an address."""
    return (urlsplit(url).hostname or "").startswith(("localhost", "127.", "::1"))


async def served_url(client: Client) -> str | None:
    """Return the address of a running server, if possible the house's, or else one that other machines reach."""
    async with client.tree(STATUS / "web") as rows:
        running = [row.value async for row in rows if state_of(row.value, SYSTEM.now()) == "running"]
    shared = [status for status in running if status.get(ADDRESS)]
    return min(filter(None, (status.get("url") for status in shared or running)), key=is_local, default=None)


def membership(
    role: str, rooms: Sequence[str] = (), until: datetime | None = None, *, entrances: bool | None = None
) -> dict[str, Any]:
    """Return the fields that make a user an ``adult``, a ``child`` or a ``guest``. Raises CliError.

    `entrances` says whether a child may open outer doors and gates. With None, a new child may not, and any other
    stays as it is.
    """
    if entrances is not None and role != "child":
        raise usage("the right to open outer doors and gates can only be set for a child")
    if role != GUEST:
        if rooms or until is not None:
            raise usage("only a guest has rooms and an end")
        choice = {} if entrances is None else {ENTRANCES: entrances}
        return {"groups": [FAMILY, CHILDREN] if role == "child" else [FAMILY], **choice}
    if not 0 < len(rooms) <= MAX_ROOMS or until is None:
        raise usage(f"a guest needs 1 to {MAX_ROOMS} rooms, and a time at which the visit ends")
    if until <= SYSTEM.now():
        raise usage("the end of the visit has passed")
    return {"groups": [], GUEST: Visit(tuple(rooms), int(until.timestamp())).value()}


async def with_private_rooms(client: Client, trust: TrustSet, fields: dict[str, Any]) -> dict[str, Any]:
    """Open those rooms of a guest that are closed to the family. Raises CliError for a room without a device."""
    visit = visit_of(fields)
    if visit is None:
        return fields
    household = await read_household(client)
    devices = find_devices(household.points)
    for room in visit.rooms:
        if not devices.in_room(room):
            raise usage(f"the house has no room {room!r}{did_you_mean(room, devices.rooms)}")
    family = trust.value(GRANT, FAMILY)
    if family is None:
        return fields
    private = private_paths(household, rules_in(family), visit.rooms)
    return fields | {GUEST: visit._replace(private=private).value()}


async def set_membership(admin: Admin, user: str, fields: Mapping[str, Any]) -> list[str]:
    """Add a user with the `fields` from :func:`membership`, or change one. Returns the warnings. Raises CliError.

    If the group ``family`` has no grant yet, it gets to read and write ``home.#``.
    """
    _refuse_other_holder(admin.trust, user)
    old = admin.trust.value(USER, user) or {}
    other_groups = [group for group in old.get("groups", ()) if group not in (FAMILY, CHILDREN)]
    if old.get("operator"):
        raise usage(f"{user} is an operator; change that with kv user add")
    if GUEST in fields and GUEST not in old:
        _refuse_wider_rights(admin, user, other_groups)
    kept = {key: value for key, value in old.items() if key not in (GUEST, ENTRANCES)}
    warnings = await set_user(admin, user, {**kept, **fields, "groups": [*other_groups, *fields["groups"]]})
    if FAMILY in fields["groups"] and admin.trust.value(GRANT, FAMILY) is None:
        await admin.grant(FAMILY, FAMILY_RULES)
    return warnings


def _refuse_other_holder(trust: TrustSet, name: str) -> None:
    """Raise CliError if a name belongs to anything but a person."""
    holder = holder_of(trust, name)
    if holder is Holder.GROUP:
        raise usage(f"{name} is the name of a group; choose another name")
    if holder is Holder.MACHINE:
        raise usage(f"{name} is the account of a gateway, an agent or another program; choose another name")


def _refuse_wider_rights(admin: Admin, user: str, groups: Sequence[str]) -> None:
    """Raise CliError if a new guest would keep rights from before the visit."""
    grant = admin.trust.value(GRANT, user) or {}
    commands = []
    if grant.get("rules") or grant.get("as"):
        commands.append(shlex.join(["kv", "revoke", user]))
    if groups:
        commands.append(shlex.join(["kv", "user", "add", user]))
    if commands:
        remedy = f"choose another name, or end them: {' && '.join(commands)}"
        raise usage(f"{user} has grants that reach beyond a guest's rooms; {remedy}")


def invited_name(admin: Admin, typed: str) -> str:
    """Return the name of a known person, or one that nobody could take for another's. Raises CliError."""
    name = checked_user_name(typed)
    namesake = namesake_of(admin.trust, name)
    _refuse_other_holder(admin.trust, namesake)
    if namesake != name:
        raise usage(f"there is a user {namesake} already; invite them by that spelling, or choose another name")
    hosts = map(str.casefold, admin.trust.names(NODE))
    if admin.trust.value(USER, name) is None and name.casefold() in hosts:
        raise usage(f"{name} is the name of a host; choose another name")
    return name


async def _end_former_access(admin: Admin, user: str, fields: Mapping[str, Any] | None) -> list[str]:
    """Remove the links that give nothing now, and that the new `fields` would revive. Returns the warnings."""
    rights = rights_of(admin.trust, user)
    if rights.visit is not None and rights.visit.is_over(SYSTEM.now().timestamp()):
        if fields is None:
            raise usage(f"the visit of {user} has ended; give it rooms and a new end")
        await admin.remove_user(user)
        lost = ", ".join(dict.fromkeys(f"{rule.mode} {rule.pattern.text}" for rule in rights.rules))
        warning = f"the earlier visit has ended, and with it the rights to {lost}; kv grant gives them again"
        return [warning] if lost else []
    has_access = rights.operator or bool(rights.rules) or has_role(admin.trust, user)
    if has_access or fields is None:
        return []
    labels = list(filter(INVITED.fullmatch, labelled_logins(admin.trust, user)))
    await end_logins(admin, user, labels)
    return [f"{user} had no rights left, so the earlier links no longer work"] if labels else []


async def invite(admin: Admin, user: str, url: str, fields: Mapping[str, Any] | None = None) -> Invitation:
    """Give `user`, a name from :func:`invited_name`, another token for the page at `url`. Raises CliError.

    `fields` come from :func:`membership`. Without them, a new user is an adult, and any other stays as they are.
    """
    warnings = await _end_former_access(admin, user, fields)
    if fields is not None or admin.trust.value(USER, user) is None:
        warnings += await set_membership(admin, user, fields or membership("adult"))
    labels = (DEVICE if number == 1 else f"{DEVICE}-{number}" for number in count(1))
    label = next(one for one in labels if admin.trust.value(LOGIN, f"{user}.{one}") is None)
    token, login = new_token()
    await admin.change(LOGIN, f"{user}.{label}", login)
    return Invitation(label, f"{url.partition('#')[0]}#login={quote(user, safe='')}:{token}", warnings)
