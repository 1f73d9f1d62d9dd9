"""Bounds the age of a change by the gap in the readings before the change. Pure.

A door opens only for a recent cause, and the time of a write does not date the cause. If the car's sensor is away from
10:00 to 10:30 and then reports the car, the write is new, but the car may have come half an hour ago. So a change
counts from the last moment at which the old value was known to be true::

    the value before the change     the change counts from
    live                            its write
    lost, stale or unknown          the beginning of that
    remembered                      the beginning of the outage, until that is ten minutes past
    not seen by this instance       when the previous instance last watched

A condition's result is as old as the newest change that the result depends on. The clock is such a change
too. If no single change explains the result, the age counts from the rule's last evaluation with the old result.

A value or an event that a rule produces late passes that age on, through ``own_writes``. A report that was held up
names its delay in its author.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.framework.planning.stored_times import ClockStep
from kvagents.rules.model.current_run import UNKNOWN_AGE
from kvagents.rules.model.fact import MISSING, Fact, Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.running import LastEvaluation, Running, SeenChange
from kvagents.rules.parsing.rule import AUTHOR, TIME_NAMES, Rule
from kvnode.core.path import Path
from kvnode.data.clock import SERVER_WAIT_S
from kvnode.data.lateness import AGAIN, delay_of
from kvnode.model.sources import Quality

OLD_NEWS_FOR: Final = timedelta(minutes=10)
"""For this long after an outage, the first report of a device may be about a change during the outage."""
CATCH_UP: Final = timedelta(seconds=15)
"""After the rules or their node have stood still, agents get this long to report what has changed meanwhile."""
PROMPT: Final = timedelta(seconds=1)
MINUTE: Final = timedelta(minutes=1)
"""Rules check the clock at each full minute."""


class Gaps:
    """The gaps in what one engine has seen of its inputs."""

    def __init__(self, facts: Facts) -> None:
        self._facts: Final = facts
        self.matter = False
        """True once a rule moves doors. Until then, every condition counts as having just changed."""
        self._revision = 0
        self._changes: Final[dict[Path, SeenChange]] = {}
        """The last change of each value."""
        self._unseen_since: dict[Path, datetime] = {}
        """For each value that is not live, the last time of being live."""
        self._live_since: dict[Path, datetime] = {}
        self._lost_at: dict[Path, datetime] = {}
        """For each value that has not always been live, the beginning of the last gap in this instance."""
        self.downtime = timedelta()
        """The time between the previous instance and this instance, by the clock."""
        self._watched_until: datetime | None = None
        self._old_news_until: datetime | None = None
        self._standstill: tuple[datetime, datetime] | None = None

    # -- outages -------------------------------------------------------------------------------------------------

    def begin(self, watched_until: datetime | None, now: datetime) -> None:
        """Note when the instance before this one last watched the inputs. None means that this is unknown."""
        self.downtime = now - (watched_until or now)
        is_known = watched_until is not None and watched_until <= now and not self._facts.awaits_time_server
        self._watched_until = watched_until if is_known else now - UNKNOWN_AGE
        if now - self.watched_until(now) > MINUTE:
            self._old_news_until = now + OLD_NEWS_FOR

    def watched_until(self, now: datetime) -> datetime:
        """Return when the instance before this one last watched the inputs."""
        return self._watched_until or now

    def stood_still(self, since: datetime, now: datetime) -> None:
        """Note that no news has arrived `since`, because the process or its node has not run."""
        if self._standstill is not None and since < self._standstill[1] + CATCH_UP:
            since = min(since, self._standstill[0])
        self._standstill = since, now

    def shift(self, step: ClockStep) -> None:
        """Keep the lengths of the gaps across a step of the clock."""
        self._unseen_since = {path: step.past(time) for path, time in self._unseen_since.items()}
        self._live_since = {path: time + step.size for path, time in self._live_since.items()}
        self._lost_at = {path: time + step.size for path, time in self._lost_at.items()}
        if step.is_first_setting:
            self.downtime += step.size
        self._watched_until = self._watched_until and step.past(self._watched_until)
        self._old_news_until = self._old_news_until and self._old_news_until + step.size
        if self._standstill is not None:
            self._standstill = self._standstill[0] + step.size, self._standstill[1] + step.size

    def was_in_view(self, path: Path, since: datetime) -> bool:
        """Return True if a value has been live without a break `since`."""
        is_interrupted = self._standstill is not None and self._standstill[1] > since
        return path in self._live_since and self._live_since[path] <= since and not is_interrupted

    def absence(self, path: Path, *, since: datetime, now: datetime) -> timedelta:
        """Return the length of the last gap that this instance has seen in a value, counted from `since` at most."""
        end = self._live_since.get(path, now)
        return max(end - max(self._lost_at.get(path, end), since), timedelta())

    # -- values --------------------------------------------------------------------------------------------------

    def on_change(self, path: Path, before: Fact | None, fact: Fact, now: datetime) -> None:
        """Follow whether a value is live. `before` is None at the first sight of the value."""
        if fact.is_live:
            self._unseen_since.pop(path, None)
            self._live_since.setdefault(path, now)
            return
        self._live_since.pop(path, None)
        if path not in self._unseen_since:
            self._lost_at[path] = now
            self._unseen_since[path] = _last_known_at(fact, self.watched_until(now) if before is None else now)

    def note_change(self, path: Path, before: Fact, fact: Fact, old: Any, now: datetime) -> SeenChange:
        """Record an event, or a change from the value `old`. Call this before :meth:`on_change`."""
        written_at = min(fact.time or now, now)
        reported_at = written_at - self._facts.own_writes.late_by(path, fact.value, written_at)
        reported_at -= UNKNOWN_AGE if AGAIN in fact.author else timedelta(seconds=delay_of(fact.author))
        earliest = reported_at
        if fact.at_rest is None and old is not None:
            earliest = min(reported_at, self._gap_before(path, before, fact, now))
        self._revision += 1
        self._changes[path] = SeenChange(self._revision, old, earliest, reported_at)
        return self._changes[path]

    def _gap_before(self, path: Path, before: Fact, fact: Fact, now: datetime) -> datetime:
        """Return when the old value was last known to be true."""
        times = [now]
        is_old_news = before.remembered_since is not None and now - before.remembered_since < OLD_NEWS_FOR
        was_lost = before.problem not in ("", MISSING.problem)
        if was_lost or (is_old_news and not fact.author.startswith(AUTHOR)):
            times.append(self._unseen_since.get(path, now))
        if self._standstill is not None and now < self._standstill[1] + CATCH_UP:
            times.append(self._standstill[0])
        return min(times)

    def changed_at(self, rule: Rule, change: SeenChange, now: datetime) -> datetime:
        """Return the time from which a change counts for a rule."""
        is_after_outage = self._old_news_until is not None and now < self._old_news_until
        return change.reported_at if rule.expects_losses and not is_after_outage else change.earliest

    # -- conditions ----------------------------------------------------------------------------------------------

    def baseline(self, watched_until: datetime) -> LastEvaluation:
        """Return the evaluation from which the conditions of a starting rule count."""
        return LastEvaluation(self._revision, watched_until, is_own=False)

    def knows(self, running: Running, key: str, now: datetime) -> None:
        """Note that the condition `key` of a rule has a result. Ask for its :meth:`age` first."""
        if self.matter and running.rule.may_lead_to_doors:
            running.last_evaluations[key] = LastEvaluation(self._revision, now)
        running.state.undecided_since.pop(key, None)

    def doubts(self, running: Running, key: str, now: datetime) -> None:
        """Note that the condition `key` of a rule has no result."""
        if self.matter and running.rule.may_lead_to_doors:
            running.state.undecided_since.setdefault(key, now)

    def age(
        self, running: Running, key: str, conditions: Sequence[Expression], now: datetime, given: Mapping[str, Any]
    ) -> timedelta:
        """Return at most how long ago the `conditions`, with the rule's ``during``, got their present results."""
        rule = running.rule
        if not self.matter or not rule.may_lead_to_doors:
            return timedelta()
        last = running.last_evaluations.get(key, running.baseline)
        changes = dict(self._changes_since(last, rule, conditions))
        times = [self.changed_at(rule, change, now) for change in changes.values()]
        times.append(running.state.undecided_since.get(key, now))
        if not last.is_own:
            times.append(last.time)
        elif not changes:
            times.append(last.time + MINUTE)
        earliest = min(times)
        if now - earliest <= PROMPT:
            return timedelta()
        results_at = partial(self._results, rule, conditions, given)
        for path, change in changes.items():
            if self._is_needed(rule, path, change, partial(results_at, now)):
                earliest = max(earliest, self.changed_at(rule, change, now))
        if _follows_clock(rule, conditions):
            earliest = max(earliest, _changed_by_clock(rule, results_at, earliest, now))
        return now - earliest

    def _changes_since(
        self, last: LastEvaluation, rule: Rule, conditions: Sequence[Expression]
    ) -> Iterator[tuple[Path, SeenChange]]:
        names = {name for condition in conditions for name in condition.used}
        for name in names & rule.inputs.keys():
            for path in self._facts.paths_of(rule.inputs[name]):
                change = self._changes.get(path)
                if change is not None and change.revision > last.revision:
                    yield path, change

    def _is_needed(self, rule: Rule, path: Path, change: SeenChange, results: Callable[[], list[Any]]) -> bool:
        """Return True if the results would be others without this change."""
        if self._facts[path].at_rest is not None:
            return True
        if any(recent.path == path for recent in rule.recent.values()):
            return False  # the old value would enter its record
        present = results()
        with self._facts.assuming(path, MISSING if change.old is None else Fact(change.old)):
            return results() != present

    def _results(
        self, rule: Rule, conditions: Sequence[Expression], given: Mapping[str, Any], time: datetime
    ) -> list[Any]:
        """Return what the present values give at a time: None for each condition without a result."""
        results: list[Any] = [any(span.look(time, rule.place)[0] for span in rule.during)]
        for condition in conditions:
            try:
                results.append(self._facts.evaluate(rule, condition, time, given))
            except Unknown:
                results.append(None)
        return results


def distrust(running: Running, key: str, now: datetime) -> None:
    """Make the next result of a rule's condition too old for a door."""
    running.state.undecided_since[key] = now - UNKNOWN_AGE


def _last_known_at(fact: Fact, noticed_at: datetime) -> datetime:
    """Return when a value that is not live was last known to be true."""
    if fact.problem == Quality.STALE and fact.time is not None:
        return min(fact.time, noticed_at)
    is_outage_unseen = fact.remembered_since is not None and fact.problem in ("", Quality.UNKNOWN)
    if is_outage_unseen:
        return noticed_at - UNKNOWN_AGE
    return min(fact.problem_since or noticed_at, noticed_at)


def _follows_clock(rule: Rule, conditions: Sequence[Expression]) -> bool:
    """Return True if time alone changes the results, and earlier results can be worked out."""
    reads_time = any(condition.used & TIME_NAMES for condition in conditions)
    return bool(reads_time or rule.during or rule.weeks) and not rule.recent


def _changed_by_clock(
    rule: Rule, results_at: Callable[[datetime], list[Any]], earliest: datetime, now: datetime
) -> datetime:
    """Return the minute at which the clock last changed the results, or `earliest` if that was too long ago."""
    horizon = now - timedelta(seconds=min(max(rule.closes_late_s, SERVER_WAIT_S), UNKNOWN_AGE.total_seconds()))
    present = results_at(now)
    minute = now.replace(second=0, microsecond=0)
    while minute + MINUTE > max(earliest, horizon - MINUTE):
        if results_at(minute) != present:
            return min(minute + MINUTE, now)
        minute -= MINUTE
    return earliest
