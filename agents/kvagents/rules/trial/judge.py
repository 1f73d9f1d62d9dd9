"""Counts how often the rules on trial agree with the house. Pure.

An *occasion* is one of two things:

* A rule acts. It agrees if the house changes to its values in time. Values that the house has already prove nothing.
* The house changes a rule's output right after that rule's trigger, and the rule does nothing.

Any other change of an output may be a person's. It is counted, and kept as a suspect; see ``findings``.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import accumulate
from typing import Any, Final, NamedTuple

from kvagents.rules.parsing.rule import Earlier, Rule, Send, Write
from kvagents.rules.parsing.times import FromValue
from kvagents.rules.parsing.values import expressions_in
from kvagents.rules.simulation.comparison import MOST_RECENT, RACE, Comparison, Expectation, Observation
from kvagents.rules.trial import effects, timing
from kvagents.rules.trial.findings import AFTER_STEP, AFTER_TRIGGER, BEFORE_STEP, Difference, Suspect
from kvagents.rules.trial.shadow import sends_of
from kvagents.rules.trial.tally import Tally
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


class _Effect(NamedTuple):
    act: Write | Send
    expectation: Expectation
    is_kept: bool
    """True if the house has the value already."""

    @property
    def is_prompt(self) -> bool:
        """True if the house has answered, and not just with a change that lies well back."""
        answer = self.expectation.answer
        return answer is not None and self.expectation.time - answer.time <= PROMPT

    def is_decided(self, now: datetime) -> bool:
        """Return True if nothing that the house does from now on bears on it."""
        has_answer = self.is_prompt if self.is_kept else self.expectation.answer is not None
        return has_answer or abs(now - self.expectation.time) > self.expectation.within


class _Occasion(NamedTuple):
    rules: tuple[Path, ...]
    cause: str
    effects: list[_Effect]
    leeway: timedelta
    """The house may be earlier by this much without being suspected."""


class Judge:
    """The tallies of one agent's rules. Call :meth:`settle` while it :attr:`is_waiting`.

    `is_lost` returns True for an output whose device cannot be heard.
    """

    def __init__(self, is_lost: Callable[[Path], bool]) -> None:
        self._is_lost: Final = is_lost
        self.comparison: Final = Comparison()
        self._tried: Final[dict[Path, _Tried]] = {}
        self._writers: Final[dict[Path, dict[Path, list[Write | Send]]]] = {}
        """The actions of each rule, by the path that shows their effect."""
        self._values: Final[dict[Path, Any]] = {}
        """The outputs whose effects can be seen."""
        self._reported: Final[set[Path]] = set()
        """Those that the house has reported since the start."""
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
        """Note the value that an output has at the start. None says that the house does not report it."""
        if value is None:
            self._values.pop(path, None)
        else:
            self._values[path] = value

    def observe(self, path: Path, value: Any, now: datetime) -> None:
        """Note a report or an event at a path that shows effects."""
        acts = [(self._tried[rule].rule, own[0]) for rule, own in self._writers[path].items()]
        before = self._values.get(path)
        is_momentary = any(effects.is_momentary(act) for _, act in acts)
        if value is None and not is_momentary:
            self.knows(path, None)
            return
        self._values[path] = value
        self._reported.add(path)
        if before == value and not is_momentary:
            return
        observation = Observation(now, path, value, before)
        self.comparison.observe(observation)
        if before is not None or is_momentary:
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
        leeway = timedelta(seconds=effects.BY_THE_CLOCK_S) if effects.follows_clock(rule) else PROMPT
        occasion = _Occasion(() if tried is None else (rule.path, *tried.callers), cause, [], leeway)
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
            occasion.effects.append(_Effect(act, expectation, is_kept))
            if act.path.is_below(effects.CALLS):
                self._values.setdefault(expectation.path, None)  # Home Assistant reports all its calls
        if tried is not None:
            tried.acted.append(now)
            if occasion.effects or not has_called:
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
            if all(effect.is_decided(now) for effect in occasion.effects):
                self._occasions.remove(occasion)
                changed += self._count_occasion(occasion)
        for _ in range(len(self._changes)):
            due, device, observation = self._changes.popleft()
            if observation.time <= now <= due:
                self._changes.append((due, device, observation))
            elif not self._is_explained(device, observation):
                changed += self._count_change(device, observation)
        changed += filter(self._end_differences, self._tried.values())
        return {tried.rule.path: tried.tally for tried in changed}

    def _count_occasion(self, occasion: _Occasion) -> list[_Tried]:
        visible = [effect for effect in occasion.effects if self._is_visible(effect, occasion)]
        failed = list(filter(self._has_failed, visible))
        rules = [self._tried[rule] for rule in occasion.rules if rule in self._tried]
        has_agreed = not failed and any(self._is_met(effect.expectation) for effect in visible)
        for tried in rules:
            if failed:
                tried.tally.add(self._difference(failed[0], occasion.cause))
            elif has_agreed:
                tried.tally.agreed += 1
            elif visible:
                tried.tally.idle += 1
            else:
                tried.tally.unseen += 1
        if failed or not rules:
            return rules
        return rules + self._compare_times(rules[0], visible, occasion.leeway, has_agreed=has_agreed)

    def _is_visible(self, effect: _Effect, occasion: _Occasion) -> bool:
        """Return False for a device that is lost, and for a part that has never been reported although others have."""
        path = effect.expectation.path
        if effect.expectation.answer is not None:
            return True
        if path not in self._values or self._is_lost(path):
            return False
        if path in self._reported or effects.is_main(effect.act):
            return True
        device = effects.device_of(effect.act)
        parts = (other for other in occasion.effects if effects.device_of(other.act) == device)
        return not any(part.expectation.answer is not None for part in parts)

    def _has_failed(self, effect: _Effect) -> bool:
        if effect.is_kept:
            return not effect.is_prompt and self._instead(effect.expectation) is not None
        return not self._is_met(effect.expectation)

    def _is_met(self, expectation: Expectation) -> bool:
        """One prompt change also answers two rules that set the same value together."""
        return expectation.answer is not None or any(
            abs(observation.time - expectation.time) <= RACE
            and expectation.is_close(expectation.value, observation.value)
            for observation in self.comparison.recent[expectation.path]
        )

    def _difference(self, effect: _Effect, cause: str) -> Difference:
        wanted = effect.expectation
        lasted_s = 0.0 if effects.is_momentary(effect.act) else None
        return Difference(wanted.time, cause, str(wanted.path), self._instead(wanted), wanted.value, lasted_s)

    def _compare_times(
        self, tried: _Tried, visible: Sequence[_Effect], leeway: timedelta, *, has_agreed: bool
    ) -> list[_Tried]:
        """Suspect the first change that has come well before a rule's step. Return the rules that this concerns."""
        for act, expectation, _ in visible:
            reports = self.comparison.recent[expectation.path]
            change = expectation.answer or timing.forerunner(reports, expectation)
            if change is None:
                continue
            movement = timing.movement(reports, change, has_motor=effects.has_motor(act))
            lead = expectation.time - movement[0].time
            if lead <= leeway:
                tried.tally.clear_one(str(expectation.path), change.value)
                continue
            is_counted = all(waiting is not movement[0] for _, _, waiting in self._changes)
            if not has_agreed and not is_counted:
                tried.tally.others += 1
            for report in movement:
                report.is_paired = True
            lasted_s = 0.0 if effects.is_momentary(act) else lead.total_seconds()
            offsets_s = {BEFORE_STEP: lead.total_seconds()}
            concerned = self._drop_suspect(movement[0])
            suspect = Suspect(movement[0].time, "", str(change.path), change.value, None, lasted_s, offsets_s)
            suspect.offsets_s |= _distances(tried, effects.device_of(act), suspect.time)
            suspect.has_agreed = has_agreed
            tried.tally.suspect(suspect)
            return concerned
        return []

    def _drop_suspect(self, change: Observation) -> list[_Tried]:
        """Take a change from the suspects of all rules, because one of them accounts for it."""
        explained = change.time, str(change.path)
        writers = [self._tried[rule] for rule in self._writers[change.path]]
        for tried in writers:
            suspects = tried.tally.suspects
            tried.tally.suspects = [suspect for suspect in suspects if (suspect.time, suspect.path) != explained]
        return writers

    def _end_differences(self, tried: _Tried) -> bool:
        """Note the length of the differences that have ended. Return True if there were any."""
        listed = (*tried.tally.differences, *tried.tally.suspects)
        lasting = [difference for difference in listed if difference.lasted_s is None]
        for difference in lasting:
            difference.lasted_s = self._lasted_s(difference)
        return any(difference.lasted_s is not None for difference in lasting)

    def _lasted_s(self, difference: Difference) -> float | None:
        path = Path.parse(difference.path)
        for rule, acts in self._writers.get(path, {}).items():
            settled = difference.time
            if difference.would is not None or effects.has_motor(acts[0]):
                settled += effects.patience(self._tried[rule].rule, acts[0])
            steps = self._expected.get(effects.device_of(acts[0]), ())
            return timing.lasted_s(difference, settled, self.comparison.recent[path], steps)
        return None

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
                lasted_s = 0.0 if effects.is_momentary(acts[0]) else None
                path = str(observation.path)
                tried.tally.add(Difference(observation.time, cause, path, observation.value, None, lasted_s))
                return [tried]
        if not writers:
            return []
        pause = timing.UNDER_WAY if effects.has_motor(writers[0][1][0]) else PROMPT
        if before is not None and abs(observation.time - before) <= pause:
            return []
        for tried, _ in writers:
            tried.tally.others += 1
        self._suspect(writers, device, observation, before)
        return [tried for tried, _ in writers]

    def _suspect(
        self,
        writers: Sequence[tuple[_Tried, list[Write | Send]]],
        device: Path,
        change: Observation,
        before: datetime | None,
    ) -> None:
        """Keep a change as a suspect of the rule that was active last, unless another has come `before` it since."""
        nearest: tuple[float, _Tried, Suspect] | None = None
        for tried, acts in writers:
            offsets_s = _distances(tried, device, change.time)
            if offsets_s and (nearest is None or min(offsets_s.values()) < nearest[0]):
                lasted_s = 0.0 if effects.is_momentary(acts[0]) else None
                suspect = Suspect(change.time, "", str(change.path), change.value, None, lasted_s, offsets_s)
                nearest = min(offsets_s.values()), tried, suspect
        if nearest is None:
            return
        distance_s, tried, suspect = nearest
        is_first = before is None or (change.time - before).total_seconds() > distance_s
        if is_first and not any(difference.is_ended_by(suspect) for difference in tried.tally.differences):
            tried.tally.suspect(suspect)


def actions_of(rule: Rule) -> list[Write | Send]:
    """Return a rule's writes and events."""
    return [*rule.writes, *sends_of(rule)]


def _distances(tried: _Tried, device: Path, time: datetime) -> dict[str, float]:
    """Return how long after a rule's last trigger and its last step the device has changed."""
    triggers = [
        cause.time
        for cause in tried.causes
        if cause.time < time - SKEW or (cause.path is not None and not cause.path.is_below(device))
    ]
    distances = {}
    for reference, times in ((AFTER_TRIGGER, triggers), (AFTER_STEP, list(tried.acted))):
        last = max((earlier for earlier in times if earlier <= time), default=None)
        if last is not None and time - last <= timing.RELATED:
            distances[reference] = (time - last).total_seconds()
    return distances


def _may_give(rule: Rule, act: Write | Send, observation: Observation) -> bool:
    is_computed = isinstance(act.value, Earlier) or any(expressions_in(act.value))
    if is_computed or effects.has_motor(act):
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
