"""Matches the readings of an output with the causes in its records, in whichever order they arrive. Pure.

A reading belongs to the record that was in force when the reading was written. A later record takes its place if it
explains the reading better: a read-back may be written before the record with its cause.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple, Self

from kvnode.client import Change
from kvnode.data.lateness import happened_at
from kvnode.model.causes import UNKNOWN, Attribution, Reason, explain
from kvnode.model.holds import Decision
from kvnode.model.outcomes import Last

TOGETHER: Final = timedelta(seconds=1)
"""Two entries of a device that change within this time come from one report."""
MOST_RECORDS: Final = 8


class Report(NamedTuple):
    """A reading. `time` is when it was made, which `is_late` if that was long before its write."""

    value: Any
    stamp: int
    time: datetime
    is_late: bool
    travels: bool

    @classmethod
    def of(cls, item: Change, *, travels: bool) -> Self:
        """Read a change of the tree."""
        time = happened_at(item.time, item.author)
        return cls(item.value, item.stamp, time, time != item.time, travels)


class Record(NamedTuple):
    """One version of an output's entry below ``@.commands``."""

    stamp: int
    time: datetime
    decision: Decision | None
    last: Last | None


@dataclass(slots=True)
class Output:
    """The entries that explain the values of an output."""

    records: deque[Record] = field(default_factory=lambda: deque(maxlen=MOST_RECORDS))
    """The last versions of its record, the oldest first."""
    command: Change | None = None
    """The last command. Without a record, it explains only the next change."""

    def on_record(self, item: Change) -> Record:
        """Take a new version of the record."""
        self.records.append(
            Record(item.stamp, item.time, Decision.from_record(item.value), Last.from_record(item.value))
        )
        return self.records[-1]

    def on_report(self, report: Report, previous: Report | None) -> Attribution:
        """Return the cause of a reading, as far as the records so far show it."""
        in_force = next((record for record in reversed(self.records) if record.stamp <= report.stamp), None)
        cause = self._by(in_force, report)
        if in_force is not None and previous is not None and _is_spent(cause, in_force, previous):
            cause = UNKNOWN
        for record in self.records:
            if record.stamp > report.stamp:
                cause = self.revised(cause, report, record)
        if in_force is None or in_force.decision is None:
            self.command = None
        return cause

    def revised(self, cause: Attribution, report: Report, record: Record) -> Attribution:
        """Return the better explanation of a reading: its `cause` so far, or that of another record."""
        if record.stamp <= report.stamp:
            return cause if record.decision is None else self._by(record, report)
        if cause.value == report.value:  # it has its own cause, and this is a later one
            return cause
        other = self._by(record, report)
        caused_at = other.time or record.time
        is_older = cause.time is not None and caused_at < cause.time
        if is_older and report.time < record.time - TOGETHER:  # a wish that has waited until now
            return cause
        if other.value in (None, report.value) or other.reason is Reason.LIMIT:
            return other if caused_at - TOGETHER <= report.time else cause
        is_on_its_way = report.travels and caused_at <= report.time
        return other if is_on_its_way else cause

    def _by(self, record: Record | None, report: Report) -> Attribution:
        decision = None if record is None else record.decision
        last = None if record is None else record.last
        is_answered = last is not None and (self.command is None or last.answers(self.command))
        cause = explain(report.value, decision, self.command, last.result if last and is_answered else None)
        has_come_since = report.is_late and cause.time is not None and cause.time - TOGETHER > report.time
        return UNKNOWN if has_come_since else cause


def _is_spent(cause: Attribution, record: Record, previous: Report) -> bool:
    """Return True if a switch has had another value since this cause. A number may pass its target, and return."""
    if not isinstance(previous.value, bool | str) or previous.value == cause.value or cause.time is None:
        return False
    return record.stamp < previous.stamp and cause.time + TOGETHER < previous.time
