"""Lists, in the agent's status, the values that follow a week and those that only rules need.

The family may not read the rules. Pages learn from these lists what a thermostat does next, and which values need no
card.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from kvagents.framework import Link
from kvagents.framework.planning.expression import Expression
from kvagents.rules.rule import Rule, Send, Write
from kvagents.rules.weeks import followers
from kvnode.core.path import Path

MAX_LISTED: Final = 100
_CHOSEN: Final = ("setpoint", "brightness", "colour_temp", "cover", "percent", "duration")
"""The kinds of numbers that people choose."""


class _Share(NamedTuple):
    """The lines that one rule adds to the lists."""

    weeks: list[dict[str, Any]]
    scratch: list[str]


class Outline:
    """Keeps the fields ``weeks`` and ``scratch`` of one agent's status."""

    def __init__(self) -> None:
        self._shares: Final[dict[Path, _Share]] = {}

    @contextmanager
    def including(self, rule: Rule, link: Link) -> Iterator[None]:
        """List a rule during a block."""
        share = _Share(weeks_of(rule), scratch_of(rule))
        if not share.weeks and not share.scratch:
            yield
            return
        self._shares[rule.path] = share
        self._publish(link)
        try:
            yield
        finally:
            if self._shares.get(rule.path) is share:
                del self._shares[rule.path]
            self._publish(link)

    def _publish(self, link: Link) -> None:
        shares = [self._shares[path] for path in sorted(self._shares, key=lambda path: path.key)]
        weeks = [week for share in shares for week in share.weeks]
        scratch = sorted({path for share in shares for path in share.scratch})
        link.facts(weeks=weeks[:MAX_LISTED] or None, scratch=scratch[:MAX_LISTED] or None)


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
