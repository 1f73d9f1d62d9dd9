"""The part of the API that lists users, invites them, and removes them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal

import anyio.to_thread
import msgspec
from aiohttp import web

from kvagents.web.arguments import object_in
from kvagents.web.phones import Phones
from kvagents.web.problem import Problem, answer
from kvagents.web.repeats import only_once
from kvagents.web.visitors import Visitor
from kvnode.security.identity import KEY
from kvnode.security.logins import logins_of
from kvnode.security.rights import rights_of

if TYPE_CHECKING:
    from kvnode.cli.trust.admin import Admin

MAX_CODE_CHARACTERS: Final = 400
MAX_URL_CHARACTERS: Final = 250
SIGNING_S: Final = 10.0
ADMIN_KEY: Final = web.AppKey("admin_key", Path)
"""The folder of the admin key, if the server was given one."""
PHONES: Final = web.AppKey("phones", Phones)
"""The listener for phones, if the server itself listens only on this machine."""


class _Role(msgspec.Struct):
    role: Literal["adult", "child", "guest"]
    rooms: tuple[str, ...] = ()
    until: Annotated[datetime, msgspec.Meta(tz=True)] | None = None
    entrances: bool | None = None


async def users(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET users``: the data behind ``kv user list``."""
    from kvnode.cli.trust.access import losses_row, read_access, read_losses

    await check_operator(visitor)
    trust = await visitor.kv.trust.get()
    if trust is None:
        return answer({"rows": [], "can_invite": False})
    access = await read_access(visitor.kv, trust)
    losses = await read_losses(visitor.kv, trust)
    rows = [user.row() | losses_row(losses, user.name) for user in access.users]
    others = [way.row() for way in access.others]
    can_invite = ADMIN_KEY in request.app and await anyio.Path(request.app[ADMIN_KEY], KEY).exists()
    phones = {"phones": request.app[PHONES].url} if PHONES in request.app else {}
    return answer({"rows": rows, "others": others, "can_invite": can_invite, **phones})


async def qr_code(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST qr-code``: the modules of a QR code, row by row."""
    await check_operator(visitor)
    text = (await object_in(request)).get("text")
    if not isinstance(text, str) or not 0 < len(text) <= MAX_CODE_CHARACTERS:
        raise Problem("bad_request", f"text must have 1 to {MAX_CODE_CHARACTERS} characters")
    return answer({"rows": _modules(text)})


@only_once
async def invitation(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST invitations``: add a user if necessary, give them a token, and return the link that logs them in."""
    from kvagents.web.invitations import invite, invited_name
    from kvnode.cli.trust.access import role_warnings

    await check_operator(visitor)
    given = await object_in(request)
    user, url = given.get("user"), given.get("url")
    if not (isinstance(user, str) and isinstance(url, str) and len(url) <= MAX_URL_CHARACTERS and url.isprintable()):
        raise Problem("bad_request", f"an invitation needs a user, and a url of up to {MAX_URL_CHARACTERS} characters")
    async with administering(request, visitor, "kv web invite") as admin:
        user = invited_name(admin, user)
        has_role = not given.keys().isdisjoint(_Role.__struct_fields__)
        fields = await _membership(visitor, admin, given) if has_role else None
        label, link, warnings = await invite(admin, user, url, fields)
    warnings += await role_warnings(visitor.kv, admin.trust, user)
    return answer({"user": user, "login": label, "link": link, "rows": _modules(link), "warnings": warnings})


async def change_role(request: web.Request, visitor: Visitor) -> web.Response:
    """``PUT users/NAME``: make a user an adult, a child or a guest. Their logins stay, unless a visit had ended."""
    from kvagents.web.invitations import set_membership
    from kvnode.cli.trust.access import role_warnings

    user = request.match_info["path"]
    given = await object_in(request)
    async with administering(request, visitor, "kv web invite") as admin:
        if admin.trust.value("user", user) is None:
            raise Problem("not_found", f"no user {user!r}")
        warnings = await set_membership(admin, user, await _membership(visitor, admin, given))
    warnings += await role_warnings(visitor.kv, admin.trust, user)
    return answer({"user": user, "warnings": warnings})


async def remove(request: web.Request, visitor: Visitor) -> web.Response:
    """``DELETE users/NAME``: remove a person, or with ``?login=`` one of their logins."""
    from kvnode.cli.trust.access import remains_of

    user = request.match_info["path"]
    login = request.query.get("login")
    async with administering(request, visitor, "kv user remove") as admin:
        rights = rights_of(admin.trust, user)
        if login is None and (rights.operator or rights.is_agent):
            raise Problem("bad_request", f"{user} is an operator or an agent; remove it with kv user remove")
        if user == visitor.user and len(logins_of(admin.trust, user)) == 1:
            raise Problem("bad_request", "this is your last login; invite another of your devices first")
        await admin.remove_user(user, login)
    return answer({"user": user, "remains": await remains_of(visitor.kv, admin.trust, user, login)})


async def _membership(visitor: Visitor, admin: Admin, given: dict[str, Any]) -> dict[str, Any]:
    from kvagents.web.invitations import membership, with_private_rooms

    try:
        wanted = msgspec.convert(given, _Role)
    except msgspec.ValidationError as error:
        raise Problem("bad_request", f"expected the role adult, child or guest: {error}") from None
    fields = membership(wanted.role, wanted.rooms, wanted.until, entrances=wanted.entrances)
    return await with_private_rooms(visitor.kv, admin.trust, fields)


@asynccontextmanager
async def administering(request: web.Request, visitor: Visitor, command: str) -> AsyncIterator[Admin]:
    """Provide the admin key to an operator. `command` does the same in a terminal. Raises Problem."""
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.cli.errors import CliError, Exit
    from kvnode.cli.trust.admin import Admin
    from kvnode.security.identity import Identity, IdentityError

    await check_operator(visitor)
    if ADMIN_KEY not in request.app or visitor.user is None:
        raise Problem("denied", f"this server has no admin key: run {command}, or start it with --admin-key")
    visitor.count_write()
    folder = request.app[ADMIN_KEY]
    try:
        identity = await anyio.to_thread.run_sync(Identity.load, folder)
        if identity is None:
            raise Problem("denied", f"there is no admin key in {folder}; if its host is lost, run kv cluster recover")
        admin = Admin(CommandSession(visitor.kv, visitor.kv.node, SIGNING_S), identity)
        async with admin.turn():
            yield admin
    except (IdentityError, OSError) as error:
        raise Problem("denied", f"the admin key cannot be used: {error}") from None
    except CliError as error:
        codes = {Exit.USAGE: "bad_request", Exit.NOT_FOUND: "not_found"}
        raise Problem(codes.get(error.exit, "denied"), str(error)) from None


def _modules(text: str) -> list[str]:
    import segno

    return ["".join(map(str, row)) for row in segno.make_qr(text, error="m").matrix]


async def check_operator(visitor: Visitor) -> None:
    """Raise Problem unless the visitor is an operator."""
    if visitor.user is not None and not (await visitor.kv.trust.rights(visitor.user)).operator:
        raise Problem("denied", "only operators may do this")
