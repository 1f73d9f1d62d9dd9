"""The endpoint for OwnTracks in HTTP mode. The inv agent checks the sender's rights, and keeps the result."""

from __future__ import annotations

from typing import Any, Final

from aiohttp import web

from kvagents.framework import Failed, ask, values_below
from kvagents.web.arguments import object_in
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor, Visitors
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.sources import STATUS, state_of

FIELDS: Final = ("_type", "tst", "event", "desc", "inregions", "lat", "lon", "acc", "t")
MAX_BYTES: Final = 1 << 20
VISITORS: Final = web.AppKey("visitors", Visitors)


async def report(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST owntracks``. After a failure, the app keeps its message and posts it again."""
    message = await object_in(request, MAX_BYTES)
    if not message:
        return answer([])
    _, user, device, *_ = [*str(message.get("topic", "")).split("/"), "", ""]
    arguments = {
        "user": request.headers.get("X-Limit-U") or request.query.get("u") or user or visitor.user or "",
        "device": request.headers.get("X-Limit-D") or request.query.get("d") or device,
        "message": {key: message[key] for key in FIELDS if key in message},
    }
    visitor.count_write()
    statuses = await _inv_statuses(request, visitor)
    running = [str(path[-1]) for path, status in statuses.items() if state_of(status, SYSTEM.now()) == "running"]
    if statuses and not running:
        raise Problem("unavailable", "the inv agent is not running")
    if not any([await _pass_on(visitor, name, arguments) for name in running]):
        raise Problem("not_found", f"no person has owntracks: {arguments['user']}")
    return answer([])


async def _inv_statuses(request: web.Request, visitor: Visitor) -> dict[Path, Any]:
    """Find the inv agents. The login of a phone may not read their statuses, so the server looks if it can."""
    own = request.app[VISITORS].own_client
    statuses = await values_below(own if own.is_connected else visitor.kv, STATUS / ("inv",))
    if not statuses and not own.is_connected:
        raise Problem("unavailable", "kv web cannot find the inv agent without a key of its own in --data")
    return statuses


async def _pass_on(visitor: Visitor, agent: str, arguments: dict[str, Any]) -> bool:
    try:
        async with ask(visitor.kv, f"inv/{agent}", "owntracks", arguments) as parts:
            return bool(await anext(parts))
    except Failed as error:
        raise Problem(error.code if error.code in ("denied", "bad_request") else "unavailable", error.message) from None
