"""Runs recorded history through the engine, and compares what rules would have done with what happened. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.past import PastChange
from kvagents.rules.parsing.rule import Aggregate, Rule
from kvagents.rules.simulation.comparison import Comparison, Expectation, Observation
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path, Pattern

SAME_WITHIN: Final = timedelta(minutes=1)
"""A recorded change this close to a simulated one, to the same value, counts as the same change."""


@dataclass(frozen=True, slots=True)
class ReplayLine:
    """A change of an output, or an event. `rule` is None if no rule would have caused it."""

    time: datetime
    path: Path
    value: Any
    rule: str | None
    happened: bool
    is_event: bool = False


class Replay:
    """Feed it the changes that match :attr:`patterns` from :attr:`begins` on, and then call :meth:`finish`."""

    def __init__(self, rules: Sequence[Rule], start: datetime) -> None:
        self._rules: Final = [replace(rule, paused_until=None, hands_s=0.0) for rule in rules]  # history has no authors
        self._start: Final = start
        period_s = max((recent.period_s for rule in rules for recent in rule.recent.values()), default=0)
        self.begins: Final = start - timedelta(seconds=period_s)
        """The time from which the rules run, so that they know the recent past at `start`."""
        self._house: Final = VirtualHouse(self.begins)
        self._inputs: Final = {one for rule in rules for one in (*rule.inputs.values(), *rule.triggers)}
        self._outputs: Final = {write.path for rule in rules for write in rule.writes}
        # A rule that switches off what people switch on needs the recorded output as its input.
        self._simulated: Final = self._outputs - {
            write.path for rule in rules for write in rule.writes if write.path in rule.triggers
        }
        self._recorded: Final[dict[Path, Any]] = {}
        self._initial: dict[Path, Any] | None = None
        self._happened: Final[list[Observation]] = []
        self._first: Final[dict[Path, datetime]] = {}
        self._skipped: Final[set[Path]] = set()

    @property
    def patterns(self) -> list[str]:
        """The inputs and outputs of the rules."""
        return sorted(_pattern(one).text for one in self._inputs | self._outputs)

    def skip(self, path: Path) -> None:
        """Note that a path has changed in ways that were not recorded."""
        self._skipped.add(path)

    def feed(self, change: PastChange, *, is_event: bool = False, is_quiet: bool = False) -> None:
        """The next recorded change. A value of None is a gap in the record."""
        is_initial = change.time <= self.begins
        if not is_initial:
            self._run_until(change.time)
        path, value = change.path, change.value
        if value is not None:
            if not is_initial and path in self._outputs and self._recorded.get(path) != value:
                self._happened.append(Observation(change.time, path, value))
            self._recorded[path] = value
            self._first.setdefault(path, change.time)
        if path not in self._simulated or self._house.value(path) is None:
            problem = "stale" if value is None else ""
            self._house.tell(path, value, problem=problem, is_event=is_event, is_quiet=is_quiet, written=change.time)

    def finish(self, end: datetime) -> list[ReplayLine]:
        """Simulated and recorded changes in order of time, with matching pairs merged."""
        self._run_until(end)
        profile = {write.path: write.profile for rule in self._rules for write in rule.writes}
        would = list(self._would())
        expected = [
            (line, Expectation(line.time, line.path, line.value, SAME_WITHIN, profile[line.path].is_close))
            for line in would
            if not line.is_event
        ]
        _pair([*(expectation for _, expectation in expected), *self._happened])
        lines = [replace(line, happened=expectation.answer is not None) for line, expectation in expected]
        lines += [line for line in would if line.is_event]
        lines += [ReplayLine(one.time, one.path, one.value, None, True) for one in self._happened if not one.is_paired]
        return sorted((line for line in lines if line.time >= self._start), key=lambda line: line.time)

    def not_recorded(self) -> list[str]:
        """The inputs that neither the record nor another rule supplied."""
        return sorted(map(str, self._lacking()))

    def unknown_outputs(self) -> set[Path]:
        """The outputs that depend on an input which was not recorded, also by way of another rule."""
        unknown = self._lacking()
        outputs: set[Path] = set()
        while True:
            affected = [rule for rule in self._rules if not unknown.isdisjoint((*rule.inputs.values(), *rule.triggers))]
            reached = {act.path for rule in affected for step in (*rule.do, *rule.otherwise) for act in step.acts}
            if reached == outputs:
                return outputs & self._outputs
            outputs = reached
            unknown |= outputs

    def recorded_since(self) -> dict[Path, datetime]:
        """The inputs whose record begins after the start, each with that time."""
        return {path: time for path, time in self._first.items() if path in self._inputs and time > self._start}

    def _lacking(self) -> set[Path | Aggregate]:
        supplied = {done.path for done in self._house.done}
        known = {*self._recorded, *supplied}
        skipped = self._skipped - supplied
        lacking = {one for one in self._inputs - known if not any(map(_pattern(one).matches, known))}
        return lacking | {one for one in self._inputs if isinstance(one, Aggregate) and any(map(one.matches, skipped))}

    def _run_until(self, time: datetime) -> None:
        if self._initial is None:
            self._initial = dict(self._recorded)
            self._house.begin(self._rules)
        self._house.advance(time)

    def _would(self) -> Iterator[ReplayLine]:
        """Yield the simulated actions, without commands that change nothing."""
        values = dict(self._initial or {})
        for done in self._house.done:
            if done.is_event or done.path not in self._simulated or values.get(done.path) != done.value:
                values[done.path] = done.value
                yield ReplayLine(done.time, done.path, done.value, done.rule, False, done.is_event)


def changes_per_day(lines: Sequence[ReplayLine], length: timedelta) -> dict[Path, tuple[float, float]]:
    """Return the simulated and the recorded changes per day for each output."""
    days = length / timedelta(days=1)
    would = Counter(line.path for line in lines if line.rule is not None and not line.is_event)
    happened = Counter(line.path for line in lines if line.happened)
    return {path: (would[path] / days, happened[path] / days) for path in would + happened}


def _pair(items: Iterable[Expectation | Observation]) -> None:
    comparison = Comparison()
    for item in sorted(items, key=lambda item: item.time):
        if isinstance(item, Expectation):
            comparison.expect(item)
        else:
            comparison.observe(item)


def _pattern(one: Path | Aggregate) -> Pattern:
    return one.pattern if isinstance(one, Aggregate) else Pattern.exact(one)
