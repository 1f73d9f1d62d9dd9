"""A job's entry below ``@.jobs``, and when the job is due according to it. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

import msgspec

from kvagents.framework.planning.stored_times import ClockStep, StoredTimes
from kvagents.framework.toolbox.memory import Memory, dated_by, greatest
from kvagents.job.config import Spec
from kvnode.core.path import Path
from kvnode.data.system.backoff import backoff_s

RECORDS: Final = Path(("@", "jobs"))
FIRST_RETRY_S: Final = 1.0
LONGEST_RETRY_S: Final = 300.0
STEADY_S: Final = 60.0
"""A service that has run this long counts as working, and its back-off starts over."""
ON_TIME_S: Final = 60.0
INTERRUPTED: Final = "was interrupted"
MEMORY: Final = Memory(
    facts={
        **dict.fromkeys(("runs", "failures", "restarts", "started", "checked"), greatest),
        **dict.fromkeys(("cause", "attempts", "ended", "retry", "last"), dated_by("started")),
    },
    decisions=("host", "running", "next", "schedule"),
)


@dataclass(frozen=True, slots=True)
class RunEnd:
    """How a run ended. `problem` is None on success; `stdout` and `stderr` are the ends of the output."""

    problem: str | None = None
    exit: int | None = None
    stdout: str = ""
    stderr: str = ""


@dataclass(slots=True)
class Record:
    """The history and schedule of a job.

    `attempts` counts the retries since the last trigger, and `restarts` all retries. The times of ``at`` up to
    `checked` have been handled; `schedule` has these times with their zone.
    """

    host: str = ""
    running: bool = False
    cause: str = ""
    runs: int = 0
    failures: int = 0
    restarts: int = 0
    attempts: int = 0
    started: datetime | None = None
    ended: datetime | None = None
    checked: datetime | None = None
    retry: datetime | None = None
    next: datetime | None = None
    last: RunEnd | None = None
    schedule: list[str] = field(default_factory=list)

    @staticmethod
    def from_value(value: Any) -> Record:
        """Read what :meth:`value` wrote. Anything else gives a new record."""
        try:
            return msgspec.convert(value, Record)
        except msgspec.ValidationError:
            return Record()

    def value(self) -> Any:
        """Return the form that is stored in the tree."""
        return msgspec.to_builtins(self, builtin_types=(datetime,))

    def skip_missed(self, spec: Spec, now: datetime) -> datetime | None:
        """Skip the latest time of ``at`` if it is too late to run it, and return that time."""
        if not spec.at or self.checked is None or self.checked > now + timedelta(days=1):  # new, or the clock was wrong
            self.checked = now if spec.at else None
            return None
        latest = max(filter(None, (moment.last(now, spec.place) for _, moment in spec.at)), default=now)
        if latest > self.checked and (now - latest).total_seconds() > max(spec.late_s, ON_TIME_S):
            self.checked = now
            return latest
        return None

    def recall(self, times: StoredTimes, now: datetime) -> None:
        """Take over the times of an earlier run of the agent."""
        self.started = self.started and times.recall(self.started, now)
        self.retry = self.retry and times.recall(self.retry, now + timedelta(seconds=LONGEST_RETRY_S))

    def shift(self, step: ClockStep) -> None:
        """Follow a step of the clock, so that the interval and the wait for a retry keep their length."""
        self.started = self.started and step.deadline(self.started)
        self.retry = self.retry and step.deadline(self.retry)

    def take_facts(self, merged: Record) -> None:
        """Take over the runs on another host."""
        for name in MEMORY.facts:
            setattr(self, name, getattr(merged, name))

    def adopt_schedule(self, spec: Spec, now: datetime) -> None:
        """Skip the past of the times that an edit has added to ``at``: they were not missed."""
        schedule = {f"{text} {spec.place.zone}": moment for text, moment in spec.at}
        added = (moment.last(now, spec.place) for key, moment in schedule.items() if key not in self.schedule)
        self.checked = max(filter(None, (self.checked, *added)), default=None)
        self.schedule = list(schedule)

    def due(self, spec: Spec, now: datetime) -> tuple[datetime | None, str]:
        """Return the time and the cause of the next run."""
        times = [(moment.next(self.checked or now, spec.place), "at") for _, moment in spec.at]
        if self.started is not None and self.started > now:  # the clock was set back
            self.started = now
            self.retry = self.retry and now
        if spec.interval_s:
            times.append((self.started + timedelta(seconds=spec.interval_s) if self.started else now, "interval"))
        if self.retry is not None and (spec.is_service or spec.retries):
            times.append((self.retry, "retry"))
        elif spec.is_service:
            times.append((now, "service"))
        known = [(time, cause) for time, cause in times if time is not None]
        return min(known) if known else (None, "")

    def start(self, cause: str, now: datetime) -> None:
        """Record the start of a run."""
        self.running = True
        self.cause = cause
        self.started = now
        self.checked = self.checked and max(self.checked, now)
        self.retry = self.next = None
        self.runs += 1
        self.restarts += cause == "retry"
        self.attempts = self.attempts + 1 if cause == "retry" else 0

    def end(self, spec: Spec, outcome: RunEnd, now: datetime) -> None:
        """Record the end of a run, and schedule a retry if one is needed."""
        self.running = False
        self.ended = now
        self.last = outcome
        if spec.is_service and outcome.problem == INTERRUPTED:
            return
        self.failures += outcome.problem is not None
        if spec.is_service and (now - (self.started or now)).total_seconds() >= STEADY_S:
            self.attempts = 0
        if spec.is_service or (outcome.problem is not None and self.attempts < spec.retries):
            self.retry = now + timedelta(seconds=backoff_s(self.attempts, FIRST_RETRY_S, LONGEST_RETRY_S))
