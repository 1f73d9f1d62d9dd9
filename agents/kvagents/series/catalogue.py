"""Metadata for each path: the rule that applies, the kind of value, and the health of its source. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

from kvagents.framework.past.from_node import as_recorded, unit_of
from kvagents.series.codec import LARGEST
from kvagents.series.meaning import About
from kvagents.series.rule import Rule
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.model.kinds import GAUGE, STATE, kinds
from kvnode.model.points import Points
from kvnode.model.sources import Quality, Source

LONGEST_TEXT: Final = 255


@dataclass
class Catalogue:
    """The rules, and the points."""

    rules: Sequence[Rule] = ()
    points: Points = field(default_factory=Points)

    @property
    def sources(self) -> Mapping[Path, Source]:
        """The declared points."""
        return self.points.sources

    @property
    def statuses(self) -> Mapping[str, Any]:
        """The status entry of each agent."""
        return {agent: status.entry for agent, status in self.points.statuses.items()}

    def rule_of(self, path: Path) -> Rule | None:
        """Return the matching rule with the most fixed elements, or the default rule if the path has a source."""
        matches = [
            (pattern.fixed, pattern.text, at)
            for at, rule in enumerate(self.rules)
            for pattern in rule.patterns
            if pattern.matches(path) and (path[:1] != ("@",) or pattern.prefix)
        ]
        if matches:
            return self.rules[max(matches)[2]]
        return next((rule for rule in self.rules if not rule.patterns and path in self.sources), None)

    def meaning_of(self, path: Path, rule: Rule | None, value: Any, record: str | None = None) -> About:
        """Return a path's metadata. If neither rule nor kind sets the record type, use `record` or infer it."""
        rule, point = rule or Rule(), self.points.point(path)
        name = rule.kind or (None if rule.unit else point.kind_name)
        unit = unit_of(name, rule.unit or point.unit)
        known = kinds().get(name) if name else None
        usual = known.record if known else record or (STATE if isinstance(value, (bool, str)) else GAUGE)
        return About(str(rule.record or usual), unit, name, rule.wraps)

    def unknown_since(self, item: Change, now: datetime) -> datetime | None:
        """Return the time since which a value has been known to be untrustworthy, or None."""
        if item.until is not None and item.until < now:
            return item.until
        verdict = self.points.judge(item.path, item, now)
        if verdict.quality in (Quality.FRESH, Quality.UNKNOWN):
            return None
        return verdict.since if verdict.quality is Quality.STALE and verdict.since else now


def recordable(value: Any) -> Any:
    """Return a value as a finite number, boolean or short text, or None if it cannot be recorded."""
    if type(value) is float and abs(value) < LARGEST:  # only a shortcut
        return value
    found = as_recorded(value)
    if isinstance(found, str):
        return found if len(found) <= LONGEST_TEXT else None
    return float(found) if type(found) is int and abs(found) >= LARGEST else found
