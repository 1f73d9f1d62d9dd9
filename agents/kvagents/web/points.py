"""The part of the API that reads, commands and holds points."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any, Final

from aiohttp import web

from kvagents.web.arguments import duration_of, flag_of, path_of, place_of, value_in
from kvagents.web.late_writes import author_of
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvnode.client import Outcome, Result
from kvnode.client.api import WRITE_TIMEOUT_S
from kvnode.client.points import main_part
from kvnode.client.rows import point_row
from kvnode.core.path import Path

MAX_WAIT_S: Final = 60.0


async def get(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET points/PATH``."""
    return answer(point_row(await visitor.kv.point(place_of(request))))


async def why(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET why/PATH``: the cause that ``kv why`` shows."""
    from kvnode.cli.commands.why_cause import cause_of

    path = await main_part(visitor.kv, place_of(request))
    current = (await visitor.kv.history(path, limit=1)).current
    return answer((await cause_of(visitor.kv, path, current[0].version if current else None)).row())


async def command(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST commands/PATH``: command a point, and wait for the outcome."""
    path, wait_s, ttl = place_of(request), duration_of(request, "wait"), duration_of(request, "ttl")
    if wait_s is not None and wait_s > MAX_WAIT_S:
        raise Problem("bad_request", f"wait must be at most {MAX_WAIT_S:g} s")
    value = await value_in(request)
    visitor.count_write()
    author = author_of(request, visitor.user)
    result = await visitor.kv.command(path, value, timeout=wait_s or WRITE_TIMEOUT_S, ttl=ttl, author=author)
    return _outcome(path, result)


async def holds(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET holds``."""
    return answer({"rows": [one.row() for one in await visitor.kv.holds(path_of(request.query.get("path", ":")))]})


async def hold(request: web.Request, visitor: Visitor) -> web.Response:
    """``PUT holds/PATH``: keep a point at a value for some time, whatever the rules want."""
    path, seconds = place_of(request), duration_of(request, "for")
    if seconds is None:
        raise Problem("bad_request", "a hold needs its length, such as ?for=2h")
    value = await value_in(request)
    visitor.count_write()
    author = author_of(request, visitor.user)
    return _outcome(path, await visitor.kv.hold(path, value, seconds, author=author))


async def release(request: web.Request, visitor: Visitor) -> web.Response:
    """``DELETE holds/PATH``: give a point back to the rules."""
    path, safety = place_of(request), flag_of(request, "safety")
    visitor.count_write()
    return _outcome(path, await visitor.kv.release(path, safety=safety, author=request.query.get("author")))


def _outcome(path: Path, result: Result) -> web.Response:
    row: dict[str, Any] = {"path": str(path)} | result.row()
    if result.is_carried_out or result.outcome is Outcome.PENDING:
        return answer(row, HTTPStatus.OK if result.is_carried_out else HTTPStatus.ACCEPTED)
    raise Problem("not_carried_out", f"{path}: {result}", **row)
