"""The part of the API that lists users, and draws invitations."""

from __future__ import annotations

from typing import Final

from aiohttp import web

from kvagents.web.arguments import object_in
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor

MAX_CODE_CHARACTERS: Final = 400


async def users(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET users``: the data behind ``kv user list``."""
    await _check_operator(visitor)
    trust = await visitor.kv.trust.get()
    if trust is None:
        return answer({"rows": []})
    labels = [label.partition(".") for label in trust.names("login")]
    rows = []
    for name in trust.names("user"):
        user = trust.value("user", name) or {}
        logins = [label for owner, _, label in labels if owner == name]
        groups = [str(group) for group in user.get("groups", ())]
        rows.append({"user": name, "operator": user.get("operator") is True, "groups": groups, "logins": logins})
    return answer({"rows": rows})


async def qr_code(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST qr-code``: the modules of a QR code, row by row."""
    import segno

    await _check_operator(visitor)
    text = (await object_in(request)).get("text")
    if not isinstance(text, str) or not 0 < len(text) <= MAX_CODE_CHARACTERS:
        raise Problem("bad_request", f"text must have 1 to {MAX_CODE_CHARACTERS} characters")
    return answer({"rows": ["".join(map(str, row)) for row in segno.make_qr(text, error="m").matrix]})


async def _check_operator(visitor: Visitor) -> None:
    if visitor.user is not None and not (await visitor.kv.trust.rights(visitor.user)).operator:
        raise Problem("denied", "only operators may do this")
