"""The table of energy by the quarter hour; see :mod:`kvagents.framework.past.flows`, and :mod:`.metering`."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from typing import Final, NamedTuple

from kvagents.framework.past.flows import NO_FLOWS, PAGE, QUARTER, Flows

TABLE: Final = """
CREATE TABLE pages (series INTEGER, page INTEGER, data BLOB, UNIQUE (series, page));
CREATE TABLE page_ends (series INTEGER, page INTEGER, until INTEGER, PRIMARY KEY (series, page)) WITHOUT ROWID;
"""
"""`until` has a table of its own, because SQLite writes a whole row to change one column."""


class Page(NamedTuple):
    """A page that is right before `until`, the edge of a quarter hour. The rest is what it was before a change."""

    flows: Flows
    until: int


class Pages:
    """The saved pages, and for each series one *draft* in memory that is newer than its saved page."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db: Final = db
        self._drafts: Final[dict[int, tuple[int, Page]]] = {}
        self._revisions: Final[dict[int, object]] = {}

    def revision(self, page: int) -> object:
        """Return a token that stays the same until any series changes on a page, or in the quarter hour after it.

        An energy manager records the price of a quarter hour when that has ended.
        """
        return self._revisions.setdefault(page, object())

    def _revise(self, start: int, end: int) -> None:
        for page in [page for page in self._revisions if (start - QUARTER) // PAGE <= page <= end // PAGE]:
            del self._revisions[page]

    def read(self, series: int, page: int) -> Page:
        """Return a page. One that does not exist is right nowhere."""
        number, draft = self._drafts.get(series, (None, None))
        if draft is not None and number == page:
            return draft
        query = "SELECT data, until FROM pages JOIN page_ends USING (series, page) WHERE series = ? AND page = ?"
        data, until = self._db.execute(query, (series, page)).fetchone() or (b"", page * PAGE)
        return Page(Flows.from_bytes(data) if data else NO_FLOWS, until)

    def saved(self, series: int) -> dict[int, int]:
        """Return `until` for each saved page."""
        return dict(self._db.execute("SELECT page, until FROM page_ends WHERE series = ?", (series,)))

    def draft(self, series: int, page: int, content: Page) -> None:
        """Keep a page in memory only."""
        self._drafts[series] = page, content

    def save(self, series: int, page: int, content: Page) -> None:
        """Write a page. Call it in a transaction."""
        if content.until == page * PAGE:  # its content is replaced, rather than brought up to date
            self._revise(content.until, content.until)
        data = content.flows.to_bytes() if any(totals[-1] for totals in content.flows) else b""
        self._db.execute("REPLACE INTO pages VALUES (?, ?, ?)", (series, page, data))
        self._db.execute("REPLACE INTO page_ends VALUES (?, ?, ?)", (series, page, content.until))
        if series in self._drafts and self._drafts[series][0] == page:
            del self._drafts[series]

    def outdate(self, series: int, start: int, end: int) -> None:
        """Note that a series has changed from `start` to `end`."""
        start -= start % QUARTER
        self._revise(start, end)
        self._db.execute(
            "UPDATE page_ends SET until = max(:start, page * :size) "
            "WHERE series = :series AND page * :size <= :end AND until > max(:start, page * :size)",
            {"series": series, "start": start, "end": end, "size": PAGE},
        )
        if series in self._drafts:
            page, (flows, until) = self._drafts[series]
            if page <= end // PAGE:
                self._drafts[series] = page, Page(flows, max(min(until, start), page * PAGE))

    def rework(self, series: int, change: Callable[[int, Flows], Flows]) -> None:
        """Pass each saved page through a function, and mark it as outdated. Call it in a transaction."""
        self._drafts.pop(series, None)
        for page in self.saved(series):
            self.save(series, page, Page(change(page, self.read(series, page).flows), page * PAGE))

    def drop(self, series: int, end: int) -> None:
        """Remove the pages that end by a time."""
        self._revise(0, end)
        self._db.execute("DELETE FROM pages WHERE series = ? AND page < ?", (series, end // PAGE))
        self._db.execute("DELETE FROM page_ends WHERE series = ? AND page < ?", (series, end // PAGE))
        self._drafts.pop(series, None)
