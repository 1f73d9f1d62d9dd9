"""Counts how often the rules on trial agree with the house. Pure.

An *occasion* is one of two things:

* A rule acts. It agrees if the house gets each of its values in time, or has them already and keeps them.
* The house changes a rule's output right after that rule's trigger, and the rule does nothing.

Any other change of an output may be a person's, and is only counted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import accumulate
from typing import Any, Final, NamedTuple

from kvagents.rules.parsing.rule import Earlier, Rule, Send, Write
from kvagents.rules.parsing.times import FromValue
from kvagents.rules.parsing.values import expressions_in
from kvagents.rules.simulation.comparison import MOST_RECENT, RACE, Comparison, Expectation, Observation
from kvagents.rules.trial import effects
from kvagents.rules.trial.shadow import sends_of
from kvagents.rules.trial.tally import Difference, Tally
from kvnode.core.path import Path

PROMPT: Final = timedelta(seconds=2)
"""A change within this time after a trigger is taken for the old controller's reaction."""
SKEW: Final = timedelta(milliseconds=250)
"""The report of such a change may overtake that of its trigger by this much."""
MOST_WAITING: Final = 10_000
"""The limit for the occasions, and for the changes, that wait for their verdict."""


class _Cause(NamedTuple):
    time: datetime
    path: Path | None
    text: str


@dataclass(slots=True)
class _Tried:
    rule: Rule
    tally: Tally
    causes: deque[_Cause] = field(default_factory=lambda: deque(maxlen=MOST_RECENT))
    acted: deque[datetime] = field(default_factory=lambda: deque(maxlen=MOST_RECENT))
    callers: tuple[Path, ...] = ()
    """The rules whose event has started it last, as a script. They share its verdicts."""


class _Occasion(NamedTuple):
    rules: tuple[Path, ...]
    cause: str
    changes: list[Expectation]
    kept: list[Expectation]
    """The values that the house has already."""


class Judge:
    """The tallies of one agent's rules. Call :meth:`settle` while it :attr:`is_waiting`."""

    def __init__(self) -> None:
        self.comparison: Final = Comparison()
        self._tried: Final[dict[Path, _Tried]] = {}
        self._writers: Final[dict[Path, dict[Path, list[Write | Send]]]] = {}
        """The actions of each rule, by the path that shows their effect."""
        self._values: Final[dict[Path, Any]] = {}
        self._expected: Final[dict[Path, deque[Expectation]]] = {}
        self._unexplained_at: Final[dict[Path, datetime]] = {}
        """Both by device."""
        self._occasions: Final[deque[_Occasion]] = deque(maxlen=MOST_WAITING)
        self._changes: Final[deque[tuple[datetime, Path, Observation]]] = deque(maxlen=MOST_WAITING)
        """Each with the time of its verdict, and its device."""

    @property
    def is_waiting(self) -> bool:
        """True if a verdict is still to come."""
        return bool(self._occasions or self._changes)

    def add(self, rule: Rule, tally: Tally) -> None:
        """Go on with a rule's tally."""
        self._tried[rule.path] = _Tried(rule, tally)
        for act in actions_of(rule):
            self._writers.setdefault(effects.shown_at(act), {}).setdefault(rule.path, []).append(act)

    def remove(self, rule: Rule) -> None:
        """Stop judging a rule."""
        del self._tried[rule.path]
        for act in actions_of(rule):
            self._writers[effects.shown_at(act)].pop(rule.path, None)

    def knows(self, path: Path, value: Any) -> None:
        """Note the value that an output has at the start."""
        self._values[path] = value

    def observe(self, path: Path, value: Any, now: datetime) -> None:
        """Note a report or an event at a path that shows effects."""
        acts = [(self._tried[rule].rule, own[0]) for rule, own in self._writers[path].items()]
        before = self._values.get(path)
        self._values[path] = value
        if before == value and not any(effects.is_momentary(act) for _, act in acts):
            return
        observation = Observation(now, path, value, before)
        self.comparison.observe(observation)
        if before is not None or any(effects.is_momentary(act) for _, act in acts):
            due = now + max(effects.patience(rule, act) for rule, act in acts)
            self._changes.append((due, effects.device_of(acts[0][1]), observation))

    def triggered(self, rule: Rule, path: Path, text: str, now: datetime) -> None:
        """Note a change or an event that may trigger a rule."""
        tried = self._tried[rule.path]
        tried.causes.append(_Cause(now, path, text))
        tried.callers = ()

    def acted(self, rule: Rule, cause: str, values: Sequence[tuple[Write | Send, Any]], now: datetime) -> None:
        """Note one step of a rule. That of a rule which has been handed over only explains the changes."""
        tried = self._tried.get(rule.path)
        occasion = _Occasion(() if tried is None else (rule.path, *tried.callers), cause, [], [])
        has_called = False
        for act, value in values:
            if isinstance(act, Send) and self._call(act.path, occasion.rules):
                has_called = True
                continue
            expectation = effects.expectation_of(rule, act, value, now)
            is_kept = not effects.is_momentary(act) and self._has(expectation, effects.device_of(act))
            self.comparison.expect(expectation)
            self._expected.setdefault(effects.device_of(act), deque(maxlen=MOST_RECENT)).append(expectation)
            if is_kept:
                expectation.within = PROMPT
                occasion.kept.append(expectation)
            else:
                occasion.changes.append(expectation)
            if act.path.is_below(effects.CALLS):
                self._values.setdefault(expectation.path, None)  # Home Assistant reports all its calls
        if tried is not None:
            tried.acted.append(now)
            if occasion.changes or occasion.kept or not has_called:
                self._occasions.append(occasion)

    def _call(self, event: Path, callers: tuple[Path, ...]) -> bool:
        called = [tried for tried in self._tried.values() if event in tried.rule.when.values()]
        for tried in called:
            tried.callers = tuple(caller for caller in callers if caller != tried.rule.path)
        return bool(called)

    def _has(self, expectation: Expectation, device: Path) -> bool:
        """Return True if the house has a value already, and is not about to get another."""
        for earlier in self._expected.get(device, ()):
            is_due = earlier.answer is None and expectation.time - earlier.time <= RACE
            if is_due and earlier.path == expectation.path and earlier.value != expectation.value:
                return False
        return expectation.is_close(expectation.value, self._values.get(expectation.path))

    def settle(self, now: datetime) -> dict[Path, Tally]:
        """Give the verdicts that are due. Returns the tallies that have changed, by rule."""
        changed: list[_Tried] = []
        for occasion in list(self._occasions):
            expectations = (*occasion.changes, *occasion.kept)
            if all(one.answer is not None or abs(now - one.time) > one.within for one in expectations):
                self._occasions.remove(occasion)
                changed += self._count_occasion(occasion)
        for _ in range(len(self._changes)):
            due, device, observation = self._changes.popleft()
            if observation.time <= now <= due:
                self._changes.append((due, device, observation))
            elif not self._is_explained(device, observation):
                changed += self._count_change(device, observation)
        return {tried.rule.path: tried.tally for tried in changed}

    def _count_occasion(self, occasion: _Occasion) -> list[_Tried]:
        visible = [expectation for expectation in occasion.changes if expectation.path in self._values]
        failed = [expectation for expectation in visible if not self._is_met(expectation)]
        failed += [kept for kept in occasion.kept if kept.answer is None and self._instead(kept) is not None]
        rules = [self._tried[rule] for rule in occasion.rules if rule in self._tried]
        for tried in rules:
            if failed:
                first = failed[0]
                tried.tally.add(
                    Difference(first.time, occasion.cause, str(first.path), self._instead(first), first.value)
                )
            elif visible or occasion.kept:
                tried.tally.agreed += 1
            else:
                tried.tally.unseen += 1
        return rules

    def _is_met(self, expectation: Expectation) -> bool:
        """One prompt change also answers two rules that set the same value together."""
        return expectation.answer is not None or any(
            timedelta() <= observation.time - expectation.time <= RACE
            and expectation.is_close(expectation.value, observation.value)
            for observation in self.comparison.recent[expectation.path]
        )

    def _instead(self, expectation: Expectation) -> Any:
        """Return the other value that the house has set in its time, or None."""
        for observation in reversed(self.comparison.recent[expectation.path]):
            if not observation.is_paired and -RACE <= observation.time - expectation.time <= expectation.within:
                return observation.value
        return None

    def _is_explained(self, device: Path, observation: Observation) -> bool:
        """Return True for a change that belongs to a rule's occasion, such as a blind on its way."""
        if observation.is_paired:
            return True
        for expectation in self._expected.get(device, ()):
            answer = expectation.answer
            ended = expectation.time + expectation.within if answer is None else answer.time
            first, last = sorted((expectation.time, ended))
            if observation.path != expectation.path:
                last += RACE
            if first - RACE <= observation.time <= last:
                return True
        return False

    def _count_change(self, device: Path, observation: Observation) -> list[_Tried]:
        before = self._unexplained_at.get(device)
        self._unexplained_at[device] = observation.time
        writers = [(self._tried[rule], acts) for rule, acts in self._writers[observation.path].items()]
        for tried, acts in writers:
            cause = _unanswered_cause(tried, device, observation.time)
            if cause is not None and any(_may_give(tried.rule, act, observation) for act in acts):
                tried.acted.append(observation.time)  # further changes belong to the same occasion
                tried.tally.add(Difference(observation.time, cause, str(observation.path), observation.value, None))
                return [tried]
        if before is not None and abs(observation.time - before) <= PROMPT:
            return []
        for tried, _ in writers:
            tried.tally.others += 1
        return [tried for tried, _ in writers]


def actions_of(rule: Rule) -> list[Write | Send]:
    """Return a rule's writes and events."""
    return [*rule.writes, *sends_of(rule)]


def _may_give(rule: Rule, act: Write | Send, observation: Observation) -> bool:
    is_computed = isinstance(act.value, Earlier) or any(expressions_in(act.value))
    if is_computed or (isinstance(act, Write) and act.habits.has_motor):
        return True
    expectation = effects.expectation_of(rule, act, act.value, observation.time)
    return expectation.is_close(expectation.value, observation.value)


def _unanswered_cause(tried: _Tried, device: Path, time: datetime) -> str | None:
    """Return the trigger that a change at this time follows, unless the rule has acted on it."""
    for cause in (*reversed(tried.causes), *_last_times(tried.rule, time + RACE)):
        if cause.path is not None and cause.path.is_below(device):
            continue
        for delay_s in _delays_s(tried.rule):
            due = cause.time + timedelta(seconds=delay_s)
            if -SKEW <= time - due <= PROMPT:
                has_acted = any(-SKEW <= acted - due <= PROMPT for acted in tried.acted)
                return None if has_acted else cause.text
    return None


def _last_times(rule: Rule, now: datetime) -> Iterator[_Cause]:
    for text, moment in rule.at:
        if not isinstance(moment, FromValue) and (time := moment.last(now, rule.place)) is not None:
            yield _Cause(time, None, f"at {text}")


def _delays_s(rule: Rule) -> list[float]:
    """Return the times after a trigger at which the rule may act."""
    starts = {rule.for_s, rule.linger_s, *(edge.for_s for edge in rule.edges)}
    waits = {0.0, *accumulate(step.wait_s for step in rule.do if step.until is None and step.length is None)}
    return sorted(start + wait for start in starts for wait in waits)
