"""``GET uses/PATH``: the bindings, rules and dashboards that read or write a path. Also ``GET warnings/PATH``."""

from __future__ import annotations

from typing import Final

from aiohttp import web

from kvagents.framework.running.edits import read_surroundings
from kvagents.web.arguments import place_of
from kvagents.web.house import AGENTS, check_may_write, entries_below
from kvagents.web.problem import answer
from kvagents.web.surveyor import Surveys as Surveys
from kvagents.web.visitors import Visitor

SURVEYS: Final = web.AppKey("surveys", Surveys)


async def uses(request: web.Request, visitor: Visitor) -> web.Response:
    """The data behind ``kv uses``, from the configuration that the visitor may read."""
    path = place_of(request)
    entries = await read_surroundings(visitor.kv)
    if not entries:
        return answer({"rows": []})
    survey = await request.app[SURVEYS].of(entries)
    touching = survey.touching(path, await entries_below(visitor, path))
    found = sorted({use.row(path) for use in touching})
    return answer({"rows": [{"entry": entry, "mode": mode, "pattern": pattern} for entry, mode, pattern in found]})


async def warnings(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET warnings/PATH``: the likely mistakes in an agent's stored entry, for a visitor who may correct them."""
    path = place_of(request)
    await check_may_write(visitor, [path])
    if not path.is_below(AGENTS):
        return answer({"warnings": []})
    return answer({"warnings": await request.app[SURVEYS].warnings(visitor.kv, path)})
