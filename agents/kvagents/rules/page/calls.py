"""The server's side of the Rules page."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final

from kvagents.framework import Failed
from kvagents.rules.page.checking import check, companions, form, read_draft
from kvagents.rules.page.describing import complaints, describe, runs
from kvagents.rules.page.making import remote, scene, week
from kvagents.rules.simulation.replay import Replay
from kvagents.rules.simulation.replay_feed import feed_past
from kvnode.client import Client
from kvnode.data.clock import SYSTEM

WEEK: Final = timedelta(days=7)
MAX_LINES: Final = 50


async def replay(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Check the rule `entry` at `path`, and return what it would have done in the last week. Raises Failed."""
    draft = await read_draft(client, arguments)
    path = draft.path
    plan, problems = draft.check(arguments["entry"])
    for problem in problems:
        if not problem.is_warning:
            raise Failed(problem.code, problem.message)
    if path not in plan.bindings:
        raise Failed("bad_request", "the rule is empty")
    end = SYSTEM.now()
    run = Replay([plan.bindings[path]], end - WEEK)
    await feed_past(client, [run], end)
    lines = [line for line in run.finish(end) if line.rule is not None]
    shown = [{"time": line.time, "path": str(line.path), "value": line.value} for line in lines[-MAX_LINES:]]
    orders = [
        {"path": str(one.path), "tiers": one.tiers, "is_guess": one.is_guess} for one in plan.bindings[path].orders
    ]
    return {
        "count": len(lines),
        "changes": shown,
        "not_recorded": list(run.not_recorded()),
        "orders": orders,
        "warnings": [problem.message for problem in problems],
    }


CALLS: Final = {
    "replay": replay,
    "describe": describe,
    "runs": runs,
    "complaints": complaints,
    "form": form,
    "check": check,
    "companions": companions,
    "scene": scene,
    "week": week,
    "remote": remote,
}
