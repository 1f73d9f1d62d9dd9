"""Invitations: a link with a new token, which logs a phone in. Making one takes the cluster's admin key."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import count
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlsplit

from kvnode.cli.arguments.rows import checked_user_name
from kvnode.cli.errors import usage
from kvnode.client.points import load_subtree
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.device_model import find_devices
from kvnode.model.dialling import ADDRESS
from kvnode.model.points import Points
from kvnode.model.sources import STATUS, state_of
from kvnode.security.logins import new_token
from kvnode.security.rights import CHILDREN, DEVICES, ENTRANCES, FAMILY, GUEST, Visit, rights_of
from kvnode.security.statements import GRANT, LOGIN, USER

if TYPE_CHECKING:
    from kvnode.cli.trust.admin import Admin
    from kvnode.client import Client

FAMILY_RULES: Final = ([["home.#", "web.rooms", "web.energy"], [], "read", DEVICES], [["home.#"], [], "write", DEVICES])
DEVICE: Final = "phone"
MAX_ROOMS: Final = 50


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

    `entrances` says whether a child may open outer doors and gates. None leaves that as it is.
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


async def check_rooms(client: Client, rooms: Sequence[str]) -> None:
    """Raise CliError unless each of these rooms has a device."""
    if not rooms:
        return
    points = Points()
    for top in (SOURCES, ABOUT):
        await load_subtree(client, points, top)
    devices = find_devices(points)
    for room in rooms:
        if not devices.in_room(room):
            raise usage(f"the house has no room {room!r}{did_you_mean(room, devices.rooms)}")


async def set_membership(admin: Admin, user: str, fields: Mapping[str, Any]) -> None:
    """Add a user with the `fields` from :func:`membership`, or change one. Raises CliError.

    If the group ``family`` has no grant yet, it gets to read and write ``home.#``.
    """
    if user in (FAMILY, CHILDREN):
        raise usage(f"{user} is the name of a group")
    old = admin.trust.value(USER, user) or {}
    other_groups = [group for group in old.get("groups", ()) if group not in (FAMILY, CHILDREN)]
    if old.get("operator") or rights_of(admin.trust, user).is_agent:
        raise usage(f"{user} is an operator or an agent; change that with kv user add")
    if GUEST in fields and GUEST not in old:
        _refuse_wider_rights(admin, user, other_groups)
    dropped = (GUEST,) if CHILDREN in fields["groups"] else (GUEST, ENTRANCES)
    kept = {key: value for key, value in old.items() if key not in dropped}
    await admin.change(USER, user, {**kept, **fields, "groups": [*other_groups, *fields["groups"]]})
    if FAMILY in fields["groups"] and admin.trust.value(GRANT, FAMILY) is None:
        await admin.grant(FAMILY, FAMILY_RULES)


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
    """Return the name of a known user, or one that nobody could take for another user's. Raises CliError."""
    name = checked_user_name(typed)
    if admin.trust.value(USER, name) is not None:
        return name
    for known in admin.trust.names(USER):
        if known.casefold() == name.casefold():
            raise usage(f"there is a user {known} already; invite them by that spelling, or choose another name")
    return name


def ending_grants(admin: Admin, user: str) -> list[str]:
    """Return a warning if an invitation would drop the grants of a guest whose visit is over."""
    rights = rights_of(admin.trust, user)
    if rights.visit is None or not rights.visit.is_over(SYSTEM.now().timestamp()) or not rights.rules:
        return []
    lost = ", ".join(dict.fromkeys(f"{rule.mode} {rule.pattern.text}" for rule in rights.rules))
    return [f"the earlier visit has ended, and with it the rights to {lost}; kv grant gives them again"]


async def invite(admin: Admin, user: str, url: str, fields: Mapping[str, Any] | None = None) -> tuple[str, str]:
    """Give `user` another token, and return its label and the link for the page at `url`. Raises CliError.

    `fields` come from :func:`membership`. Without them, a new user is an adult, and any other stays as they are.
    """
    visit = rights_of(admin.trust, user).visit
    if visit is not None and visit.is_over(SYSTEM.now().timestamp()):
        if fields is None:
            raise usage(f"the visit of {user} has ended; give it rooms and a new end")
        await admin.remove_user(user)  # the links of an earlier guest of this name must not work again
    if fields is not None or admin.trust.value(USER, user) is None:
        await set_membership(admin, user, fields or membership("adult"))
    labels = (DEVICE if number == 1 else f"{DEVICE}-{number}" for number in count(1))
    label = next(one for one in labels if admin.trust.value(LOGIN, f"{user}.{one}") is None)
    token, login = new_token()
    await admin.change(LOGIN, f"{user}.{label}", login)
    return label, f"{url.partition('#')[0]}#login={quote(user, safe='')}:{token}"
