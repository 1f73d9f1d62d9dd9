"""Turns changes in the tree into points. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from kvagents.framework import IDENTITY, ConversionError, Converter
from kvagents.framework.past.track import SECOND, micros
from kvagents.series.catalogue import Catalogue, recordable
from kvagents.series.meaning import About
from kvagents.series.rule import Rule
from kvagents.series.sampling import Sampler, TimedValue
from kvagents.series.tables import NEVER
from kvagents.series.union import MS, observed
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.dependents import Dependents
from kvnode.model.kinds import EVENT

Batch = tuple[dict[Path, About], list[tuple[Path, int, Any]]]
"""New metadata by path, and the points recorded after it."""


@dataclass(slots=True)
class _Recorded:
    rule: Rule
    about: About
    sampler: Sampler
    time: int = 0
    """The time of the newest change."""
    observed: int = 0
    """The time of the newest observation. See :mod:`.union`."""
    value: Any = None
    is_gap: bool = False


class Recording:
    """Applies rules to changes. `last` gives the newest point of a path from an earlier run."""

    def __init__(self, last: Callable[[Path], TimedValue | None]) -> None:
        self.catalogue: Final = Catalogue()
        self._dependents: Final = Dependents(self.catalogue.points)
        self.missed: Final[dict[Path, list[Change]]] = {}
        """Changes from the node's history that were made while the recorder was down."""
        self.problems: Final[dict[Path, str]] = {}
        """An error message for each path whose current value cannot be converted."""
        self._last: Final = last
        self._current: Final[dict[Path, Change]] = {}
        self._recorded: Final[dict[Path, _Recorded]] = {}
        self._batches: list[Batch] = [({}, [])]
        self._paused: Final[dict[Path, TimedValue | None]] = {}
        """The last points of paths that are no longer recorded."""
        self.due = 0
        """Before this time, :meth:`tick` looks only at the paths that have changed."""
        self._changed: dict[Path, None] = {}
        self._ticked = 0
        self._was_offline = False

    def configure(self, rules: Sequence[Rule], now: datetime) -> None:
        """Use these rules from now on."""
        self.catalogue.rules, self.due = rules, 0
        for path in self._current:
            self._review(path, now)

    def take(self, item: Change, now: datetime) -> None:
        """Note a change of the tree."""
        path = item.path
        if path[:1] == ("@",):
            self._changed.update(dict.fromkeys(self._dependents.take(path, item.value, now)))
        if path[:2] in (SOURCES, ABOUT):
            about = Path(path[2:])
            if about in self._current:
                self._review(about, now)
            return
        before, self._current[path] = self._current.get(path), item
        found = self._recorded.get(path)
        if found is None or before is None or not _stays_fresh(found, before, item):
            self._changed[path] = None
        if found is None:
            self._review(path, now)
        elif item.deleted and (before is None or item.stamp <= before.stamp):  # expired, or deleted long ago
            found.value = None
            self._observe(path, found, micros(now), None)
        elif before is None or (item.stamp, item.value) != (before.stamp, before.value):
            self._record(found, item, now)
        if item.deleted and found is None:
            del self._current[path]

    def tick(self, now: datetime, *, gaps: bool = True, offline: datetime | None = None) -> None:
        """Close intervals, and begin or end gaps. `offline` is the time since when the node has been unreachable."""
        time = micros(now)
        paths: Iterable[Path] = self._changed
        if not self._ticked <= time < self.due or offline is not None or self._was_offline:
            paths, self.due = self._recorded, NEVER
        self._changed, self._ticked, self._was_offline = {}, time, offline is not None
        for path in paths:
            if (found := self._recorded.get(path)) is None:
                continue
            self._add(path, found.sampler.tick(time))
            self.due = min(self.due, found.sampler.due or NEVER)
            if gaps and found.value is not None:
                item = self._current[path]
                since = offline or self.catalogue.unknown_since(item, now)
                if found.is_gap != (since is not None):
                    self._observe(path, found, micros(since or now), None if since else found.value)
                if item.lease is not None or path in self.catalogue.sources:
                    self.due = min(self.due, micros(self.catalogue.points.next_change(path, item, now)))

    def finish(self) -> None:
        """Record the values that still wait for the end of their interval."""
        for path, found in self._recorded.items():
            self._add(path, found.sampler.drain())

    def edited(self, path: Path) -> None:
        """Reset a path's sampler to the last remaining point after a deletion."""
        if found := self._recorded.get(path):
            found.sampler = _sampler(found.rule, self._last(path))

    def meanings(self) -> dict[Path, About]:
        """Return the metadata of the paths being recorded."""
        return {path: found.about for path, found in self._recorded.items()}

    def batches(self) -> list[Batch]:
        """Return the batches recorded since the last call."""
        found, self._batches = self._batches, [({}, [])]
        return found

    def _review(self, path: Path, now: datetime) -> None:
        """Decide whether and how a path is recorded."""
        item, rule, found = self._current[path], self.catalogue.rule_of(path), self._recorded.get(path)
        self.problems.pop(path, None)
        value = None if rule is None or rule.record is False else self._value(rule, item)
        about = self.catalogue.meaning_of(path, rule, value)
        if rule is None or rule.record is False or about.record == EVENT:
            if found is not None:
                self._observe(path, found, micros(now), None)
                self._paused[path] = self._recorded.pop(path).sampler.last
        elif found is None:
            last = self._paused.get(path) or self._last(path)
            if value is not None or last is not None:
                self._begin(_Recorded(rule, about, _sampler(rule, last), value=value), item, now)
        elif (found.rule, found.about) != (rule, about):
            self._add(path, found.sampler.drain())
            is_same_unit = found.about.unit in (None, about.unit)
            found.rule, found.about, found.value = rule, about, value
            found.sampler = _sampler(rule, found.sampler.last if is_same_unit else None)
            if self._batches[-1][1]:  # those points have the old meaning
                self._batches.append(({}, []))
            self._batches[-1][0][path] = about

    def _begin(self, found: _Recorded, item: Change, now: datetime) -> None:
        self._recorded[item.path], self._batches[-1][0][item.path] = found, found.about
        last = found.sampler.last
        for old in self.missed.pop(item.path, ()):
            if old.stamp < item.stamp and (last is None or micros(old.time) > last.time):
                self._record(found, old, now)
        if last is not None and micros(item.time) <= last.time and last.value in (None, found.value):
            found.time, found.is_gap = last.time, last.value is None  # an earlier run has seen this change
        else:
            self._record(found, item, now)

    def _record(self, found: _Recorded, item: Change, now: datetime) -> None:
        time = micros(item.time)
        if time // MS == found.time // MS:
            time = min(found.time + 1, observed(time) - 1)
        found.time, found.value = time, self._value(found.rule, item)
        found.is_gap = found.value is None
        self._add(item.path, found.sampler.take(TimedValue(time, found.value)))
        if time < found.observed < micros(now) + 60 * SECOND:  # it came late, and overrules what was observed since
            self._observe(item.path, found, time, found.value)

    def _observe(self, path: Path, found: _Recorded, time: int, value: Any) -> None:
        previous = found.observed if found.observed < time + 60 * SECOND or time == found.time else 0
        found.observed, found.is_gap = observed(max(time, found.time + 1, previous + 1)), value is None
        self._add(path, found.sampler.force(TimedValue(found.observed, value)))

    def _value(self, rule: Rule, item: Change) -> Any:
        value = None if item.deleted else item.value
        for key in rule.field:
            value = value.get(key) if isinstance(value, dict) else None
        if rule.converter is not IDENTITY and value is not None:
            try:
                value = _converted(rule.converter, value)
            except ConversionError:  # its message quotes the value, which not every reader of errors may see
                self.problems[item.path] = f"the value of {item.path} cannot be converted; check scale, offset and expr"
                return None
            self.problems.pop(item.path, None)
        return recordable(value)

    def _add(self, path: Path, points: list[TimedValue]) -> None:
        for time, value in points:
            self._batches[-1][1].append((path, time, value))


def _converted(converter: Converter, value: Any) -> Any:
    """Convert a value. One pattern covers values of all types, so ``digits`` leaves texts and booleans as they are."""
    if converter.digits is not None and (converter.expr or isinstance(value, (str, bool))):
        unrounded = replace(converter, digits=None).to_tree(value)
        if isinstance(unrounded, (str, bool)):
            return unrounded
    return converter.to_tree(value)


def _stays_fresh(found: _Recorded, before: Change, item: Change) -> bool:
    """Return True if a change cannot begin a gap or an interval, or bring the next one closer."""
    if found.is_gap or found.rule.interval:
        return False
    return not (item.lease or item.deleted) and item.stamp >= before.stamp


def _sampler(rule: Rule, last: TimedValue | None) -> Sampler:
    return Sampler(rule.delta, rule.interval, last, rule.heartbeat)
