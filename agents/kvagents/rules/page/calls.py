"""The server's side of the Rules page."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, Failed
from kvagents.rules.page.checking import check, form, read_draft
from kvagents.rules.page.describing import describe, runs
from kvagents.rules.page.making import remote, scene, week
from kvagents.rules.parsing.catalogue import declarations
from kvagents.rules.parsing.names import Names
from kvagents.rules.parsing.rule import RULES
from kvagents.rules.simulation.replay import Replay
from kvagents.rules.simulation.replay_feed import feed_past
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

WEEK: Final = timedelta(days=7)
MAX_LINES: Final = 50
MAX_NAMES: Final = 1_000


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


async def names(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Resolve `names`, each a pair of a rule's ``in`` and a name, to lists of paths. Raises Failed."""
    pairs = arguments.get("names")
    if not (isinstance(pairs, list) and len(pairs) <= MAX_NAMES and all(map(_is_pair_of_texts, pairs))):
        raise Failed("bad_request", f"names must be a list of up to {MAX_NAMES} pairs of texts")
    root = RULES / ("page",)
    rules = {place: root / (number,) for number, (place, _) in enumerate(pairs)}
    config = Config(root, {path: {"in": place} for place, path in rules.items()}, await declarations(client))
    return {"paths": [_meanings(config, rules[place], name) for place, name in pairs]}


def _is_pair_of_texts(pair: Any) -> bool:
    return isinstance(pair, list) and len(pair) == 2 and all(isinstance(text, str) for text in pair)


def _meanings(config: Config, rule: Path, name: str) -> list[str]:
    try:
        return [str(path) for path in Names(config, rule).meanings(name)]
    except AttributeProblem:  # the rule's own error says why
        return []


CALLS: Final = {
    "replay": replay,
    "names": names,
    "describe": describe,
    "runs": runs,
    "form": form,
    "check": check,
    "scene": scene,
    "week": week,
    "remote": remote,
}
