"""Runs the old and the new rules on the recorded past, and finds what would have gone differently."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Final

from kvagents.framework.running.survey import Survey, survey
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.simulation.replay import Replay, ReplayLine
from kvagents.rules.simulation.replay_feed import feed_past
from kvhouse.planning.applying import ApplyPlan
from kvhouse.planning.checks import RULES
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.output.progress import Progress
from kvnode.client.house import house_zone
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.data.text.value_text import to_data

MOST_LINES: Final = 100
"""People get this many differences; machine formats get all."""


@dataclass
class Replayed:
    """The acts of only the old rules (``-``) and only the new ones (``+``), in order of time."""

    rules: int
    differences: list[tuple[str, ReplayLine]]
    not_recorded: Sequence[str]
    zone: tzinfo | None = None

    def as_data(self) -> dict[str, Any]:
        """Return the machine-readable form."""
        rows = [
            {"sign": sign, "time": line.time, "path": str(line.path), "value": line.value, "rule": line.rule}
            for sign, line in self.differences
        ]
        return {"differences": to_data(rows), "not_recorded": list(self.not_recorded)}

    def lines(self) -> list[str]:
        """Describe the differences."""
        if not self.rules:
            return ["no rule changes, so there is nothing to replay"]
        lines = []
        for sign, line in self.differences[:MOST_LINES]:
            verb = "would now" if sign == "+" else "would no longer"
            act = f"{'send' if line.is_event else 'set'} {line.path} = {json.dumps(to_data(line.value))}"
            lines.append(f"{line.time.astimezone(self.zone):%Y-%m-%d %H:%M:%S}  {line.rule} {verb} {act}")
        found = counted(len(self.differences), "difference")
        lines.append(f"replayed {counted(self.rules, 'changed rule')}: {found}")
        if self.not_recorded:
            lines.append(f"not recorded: {', '.join(self.not_recorded)}")
        return lines


def _rules(found: Survey) -> dict[Path, Rule]:
    plans = [result.plan for root, result in found.plans.items() if root.is_below(RULES)]
    return {path: rule for plan in plans for path, rule in plan.bindings.items()}


def _involved(rules: Mapping[Path, Rule], changed: set[Path], outputs: set[Path]) -> list[Rule]:
    """Return the changed rules, and those that compete with them for a value."""
    return [rule for path, rule in rules.items() if path in changed or any(w.path in outputs for w in rule.writes)]


async def replay(link: CommandSession, plan: ApplyPlan, since_s: float) -> Replayed:
    """Replay the rules that a plan changes over the last `since_s` seconds."""
    old, new = _rules(survey(plan.tree.values)), _rules(plan.checked.survey)
    entries = [path for _, path in plan.counted if path.is_below(RULES)]
    changed = {path for path in old.keys() | new.keys() if any(map(path.is_below, entries))}
    outputs = {write.path for rules in (old, new) for path in changed & rules.keys() for write in rules[path].writes}
    end = datetime.now(UTC)
    start = end - timedelta(seconds=since_s)
    before, after = (Replay(_involved(rules, changed, outputs), start) for rules in (old, new))
    with Progress(int(since_s)) as progress:

        def reached(time: datetime) -> None:
            progress.show("replaying", max(int((time - start).total_seconds()), 0))

        await feed_past(link.client, [before, after], end, reached)
    was, will = (_acts(one.finish(end)) for one in (before, after))
    differences = [("-", was[key]) for key in was if key not in will]
    differences += [("+", will[key]) for key in will if key not in was]
    differences.sort(key=lambda found: found[1].time)
    not_recorded = sorted({*before.not_recorded(), *after.not_recorded()})
    return Replayed(len(changed), differences, not_recorded, await house_zone(link.client))


def _acts(lines: Sequence[ReplayLine]) -> dict[tuple[datetime, Path, str], ReplayLine]:
    return {(line.time, line.path, repr(line.value)): line for line in lines if line.rule is not None}
