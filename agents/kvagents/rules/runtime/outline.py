"""Lists, in the agent's status, the values that follow a week or a timer, and those that only rules need.

The family may not read the rules. Pages learn from these lists what a thermostat does next, how long a valve stays
open, and which values need no tile. The node learns which devices the family must leave as they are, and what
a scene sets.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from itertools import takewhile
from typing import Any, Final, NamedTuple

import msgspec

from kvagents.framework import Link
from kvagents.framework.planning.expression import Expression
from kvagents.rules.model.state import PendingSteps
from kvagents.rules.parsing.effects import effects_of, openings_of
from kvagents.rules.parsing.rule import Rule, Send, Write
from kvagents.rules.parsing.weeks import followers
from kvnode.core.path import Path
from kvnode.model.points import Points

MAX_LISTED: Final = 100
MAX_FOUND: Final = 1_000
SHORTEST_TIMER_S: Final = 10
"""A shorter delay is not worth a new status."""
_CHOSEN: Final = ("setpoint", "brightness", "colour_temp", "cover", "percent", "duration")
"""The kinds of numbers that people choose."""


class _Share(NamedTuple):
    """The lines that one rule adds to the lists."""

    weeks: list[dict[str, Any]]
    scratch: list[str]


class Outline:
    """Keeps the lists ``weeks``, ``timers``, ``scratch``, ``by_room``, ``by_name`` and ``helpers``."""

    def __init__(self) -> None:
        self._shares: Final[dict[Path, _Share]] = {}
        self._found: Final = {field: Counter[str]() for field in ("by_room", "by_name", "helpers")}
        """How often the rules need each device or helper, by field."""
        self._timers: Final[dict[Path, list[dict[str, Any]]]] = {}

    @contextmanager
    def including(self, rule: Rule, link: Link) -> Iterator[None]:
        """List a rule during a block."""
        share = _Share(weeks_of(rule), scratch_of(rule))
        if any(share):
            self._shares[rule.path] = share
            self._publish(link)
        if rule.place.zone != "UTC":
            link.facts(zone=rule.place.zone)  # for the pages of those who may not read the rules
        self._count_found(rule, 1, link)
        try:
            yield
        finally:
            self._count_found(rule, -1, link)
            self.note_state(rule, {}, link)
            if self._shares.get(rule.path) is share:
                del self._shares[rule.path]
                self._publish(link)

    def note_state(self, rule: Rule, state: Mapping[str, Any], link: Link) -> None:
        """List the timers of a rule whose stored state has changed."""
        timers = timers_of(rule, state)
        if timers != self._timers.get(rule.path, []):
            self._timers[rule.path] = timers
            listed = [timer for own in self._timers.values() for timer in own]
            link.facts(timers=listed[:MAX_LISTED] or None)

    def _count_found(self, rule: Rule, step: int, link: Link) -> None:
        if not rule.found and not rule.helpers:
            return
        for helper in rule.helpers:
            self._found["helpers"][str(helper)] += step
        for match in rule.found:
            self._found["by_room"][str(match.device)] += step
            if match.needs_name:
                self._found["by_name"][str(match.device)] += step
        for how, counts in self._found.items():
            devices = sorted(device for device, count in counts.items() if count)
            link.facts(**{how: devices[:MAX_FOUND] or None})

    def _publish(self, link: Link) -> None:
        shares = [self._shares[path] for path in sorted(self._shares, key=lambda path: path.key)]
        weeks = [week for share in shares for week in share.weeks]
        scratch = sorted({path for share in shares for path in share.scratch})
        link.facts(weeks=weeks[:MAX_LISTED] or None, scratch=scratch[:MAX_LISTED] or None)


def publish_effects(rules: Iterable[Rule], points: Points, link: Link) -> None:
    """List the effects of all planned rules. They stay when a rule stops, since it acts on its helpers later."""
    ordered = sorted(rules, key=lambda rule: rule.path.key)
    effects = [effect for rule in ordered for effect in effects_of(rule)]
    link.facts(
        effects=msgspec.to_builtins(effects[:MAX_FOUND]) or None,
        openings=msgspec.to_builtins(openings_of(ordered, points)[:MAX_FOUND]) or None,
    )


def timers_of(rule: Rule, state: Mapping[str, Any]) -> list[dict[str, Any]]:
    """List the values that a rule may set when its present delay ends, given its stored state."""
    if not state.get("progress"):
        return []
    progress = PendingSteps.from_entry(state["progress"])
    pending = progress.by_position(rule.steps_of(progress.did))
    if not pending or pending[0].until is not None or pending[0].wait_s < SHORTEST_TIMER_S:
        return []
    together = [pending[0], *takewhile(lambda step: not step.wait_s, pending[1:])]
    paths = {str(act.path) for step in together for act in step.acts if isinstance(act, Write)}
    return [{"path": path, "due": progress.due} for path in sorted(paths)]


def weeks_of(rule: Rule) -> list[dict[str, Any]]:
    """Describe each week that a rule reads: its zone, and the values that the rule sets to it."""
    pause = {} if rule.paused_until is None else {"paused": rule.paused_until}
    return [
        {
            "path": str(week),
            "zone": rule.place.zone,
            "sets": sorted({str(write.path) for write in followers(rule, week)}),
            **pause,
        }
        for week in rule.weeks
    ]


def scratch_of(rule: Rule) -> list[str]:
    """Return the plain values in which a rule notes a reading, and the buttons by which it continues after a wait."""
    if rule.computes:
        return []
    paths = []
    for step in (*rule.do, *rule.otherwise):
        for act in step.acts:
            if isinstance(act, Send):
                is_scratch = act.value is True and step.wait_s > 0
            else:
                is_scratch = act.command == act.path and isinstance(act.value, Expression) and _is_measured(act)
            if is_scratch:
                paths.append(str(act.path))
    return paths


def _is_measured(write: Write) -> bool:
    kind = write.domain.kind
    return write.domain.type in ("number", "time") and (kind is None or kind.name not in _CHOSEN)
