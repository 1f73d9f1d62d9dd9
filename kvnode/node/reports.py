"""A bounded registry of reports, read by status, logs and health."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from kvnode.core.effects import Now, Report

MAX_REPORTS: Final = 1_000
"""The maximum number of reports. Beyond it, the least recently seen are evicted and counted."""

Listener = Callable[[Report, bool], None]
"""Receives each report, and a flag that is true if the report is new or has just been resolved."""


@dataclass(slots=True)
class ActiveReport:
    """An active report. `first` and `last` are wall-clock times in milliseconds since 1970 UTC."""

    kind: str
    subject: str
    text: str
    count: int
    first: int
    last: int


class Reports:
    """Reports by kind and subject. `dropped` counts evictions."""

    def __init__(self, limit: int = MAX_REPORTS) -> None:
        self._limit: Final = limit
        self._rows: dict[tuple[str, str], ActiveReport] = {}
        self._listeners: list[Listener] = []
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._rows)

    def __iter__(self) -> Iterator[ActiveReport]:
        """Iterate over the active reports, most recently seen last."""
        return iter(list(self._rows.values()))

    def get(self, kind: str, subject: str) -> ActiveReport | None:
        """Return the report if it is active."""
        return self._rows.get((kind, subject))

    def listen(self, listener: Listener) -> None:
        """Call `listener` at every report, synchronously."""
        self._listeners.append(listener)

    def take(self, report: Report, now: Now) -> None:
        """Record a report or its resolution."""
        key = (report.kind, report.subject)
        row = self._rows.pop(key, None)
        if report.resolved:
            if row is not None:
                self._notify(report, True)
            return
        news = row is None
        if row is None:
            row = ActiveReport(report.kind, report.subject, report.text, 0, now.wall, now.wall)
        row.text, row.count, row.last = report.text, row.count + 1, now.wall
        self._rows[key] = row
        if len(self._rows) > self._limit:
            del self._rows[next(iter(self._rows))]
            self.dropped += 1
        self._notify(report, news)

    def _notify(self, report: Report, news: bool) -> None:
        for listener in self._listeners:
            listener(report, news)
