"""Keeps the pages of energy by the quarter hour in step with the points. These functions block.

A change to a series only marks its pages as outdated from that time on, in the same transaction. The next reader
computes the rest of the page, so a page is never wrong, and a database from before there were pages needs no other
migration. :func:`settle` does that work ahead of the readers.

Points decide a page, except in the hours whose points have expired or whose gain a user has set. Those keep the
quarters that they had, as long as these add up to the hour. So a page outlives its points, and still knows how much of
an hour's mean was import and how much feed-in.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import accumulate, chain, groupby
from typing import Any, Final

from kvagents.framework.past.flows import PAGE, QUARTER, QUARTERS, Flows, Quarter, has_flows, quarters_of, with_hours
from kvagents.framework.past.track import DAY, HOUR, SECOND, Span, edges_of
from kvagents.series.pages import Page
from kvagents.series.store import Series, Store
from kvagents.series.tables import NEVER
from kvnode.core.path import Path
from kvnode.model.kinds import COUNTER

UNSAVED: Final = 2 * DAY
"""The present page is saved when this much of it is only in memory. Saving it more often would wear an SD card."""
PER_HOUR: Final = HOUR // QUARTER

ByHour = Mapping[int, Sequence[Quarter]]
"""The four quarters of each hour, by its start."""


def is_metered(store: Store, series: Series) -> bool:
    """Return True if a bill may need a series. An energy manager records its prices without a unit."""
    is_price = series.path[-2:] in (("quarter", "buy"), ("quarter", "sell"))
    return has_flows(series.about.unit) or is_price or bool(store.pages.saved(series.id))


def flows(store: Store, series: Series, page: int, now: int) -> Flows | None:
    """Return a page with all that is recorded by now, or None if nothing is known there."""
    store.outdate_by_log(series, now)
    start = page * PAGE
    end = (page + 1) * PAGE
    content = store.pages.read(series.id, page)
    if not content.until == end <= now:
        if now <= start or (end <= (store.first(series) or NEVER) and content.until == start):
            return None
        content = _computed(store, series, page, content, now)
        if content.until == end or content.until - store.pages.saved(series.id).get(page, start) >= UNSAVED:
            _save(store, series, page, content)
        else:
            store.pages.draft(series.id, page, content)
    return content.flows if content.flows.covered_s[-1] or content.flows.forward[-1] else None


def revisions(store: Store, paths: Iterable[Path], pages: range, now: int) -> dict[int, object]:
    """Return the revision of each of these pages that is over, with all that is recorded of `paths` by now."""
    for path in paths:
        store.outdate_by_log(store.series[path], now)
    return {page: store.pages.revision(page) for page in pages if (page + 1) * PAGE + QUARTER <= now}


def settle(store: Store, series: Series, now: int) -> bool:
    """Bring the newest outdated page of a series up to date. Returns False if that was the last."""
    first = store.first(series)
    if first is None or not is_metered(store, series):
        return False
    flows(store, series, now // PAGE, now)
    outdated = _outdated(store, series, first, now - now % PAGE)
    if outdated:
        flows(store, series, outdated[-1], now)
    return len(outdated) > 1


def preserve(store: Store, series: Series, before: int) -> None:
    """Save the pages up to a time, before their points expire."""
    if is_metered(store, series):
        store.outdate_by_log(series, before)
        for page in _outdated(store, series, series.floor, before):
            now = max(before, min(store.written, (page + 1) * PAGE))
            _save(store, series, page, _computed(store, series, page, store.pages.read(series.id, page), now))


def quarters_in(store: Store, series: Series, hours: Sequence[Span]) -> ByHour:
    """Return the quarters that a series keeps for some frozen hours."""
    read = cache(partial(store.pages.read, series.id))

    def quarter(place: int) -> Quarter:
        page, at = divmod(place, QUARTERS)
        return Quarter._make(totals[at + 1] - totals[at] for totals in read(page).flows)

    known = hours if hours and is_metered(store, series) else []
    return {hour.start: list(map(quarter, _quarters_of([hour.start]))) for hour in known}


def adopt(store: Store, series: Series, quarters: ByHour) -> None:
    """Take over the quarters of frozen hours from another series or store. Call it in a transaction."""
    given = sorted(zip(_quarters_of(quarters), chain.from_iterable(quarters.values()), strict=True))
    for page, group in groupby(given, lambda pair: pair[0] // QUARTERS):
        kept = store.pages.read(series.id, page).flows.quarters()
        for place, quarter in group:
            kept[place % QUARTERS] = quarter
        store.pages.save(series.id, page, Page(Flows.of(kept), page * PAGE))


def _quarters_of(hours: Iterable[int]) -> list[int]:
    """Return the numbers of the quarters of the hours with these starts."""
    return [start // QUARTER + at for start in hours for at in range(PER_HOUR)]


def _outdated(store: Store, series: Series, start: int, end: int) -> list[int]:
    """Return the pages of a period that have records, and are not saved up to its end."""
    saved = store.pages.saved(series.id)
    pages = []
    time = store.hourly.first(series.id, start - start % PAGE)
    while time is not None and time < end:
        page = time // PAGE
        if saved.get(page, 0) < min((page + 1) * PAGE, end):
            pages.append(page)
        time = store.hourly.first(series.id, (page + 1) * PAGE)
    return pages


def _save(store: Store, series: Series, page: int, content: Page) -> None:
    store.sync()  # a page must not have points that a power cut takes from the log
    with store.transaction():
        store.pages.save(series.id, page, content)


def _computed(store: Store, series: Series, page: int, old: Page, now: int) -> Page:
    """Compute the outdated part of a page."""
    origin = page * PAGE
    about = series.about
    start = max(edges_of(min(old.until, now), 0, "hour")[0], origin)
    until = min(now - now % QUARTER, origin + PAGE)
    end = min(until + QUARTER, origin + PAGE)
    track = store.explained(series, start, end) if about.record == COUNTER else store.read(series.path, start, end)
    quarters = quarters_of(
        track, start, end, now, record=about.record, wraps=about.wraps, restarts=dict(about.sections)
    )
    first = (start - origin) // QUARTER
    expired = store.expired_hours(series, start, end, now)
    kept = old.flows.quarters() if expired else []
    for place in _quarters_of(hour.start for hour in expired):
        if start <= place * QUARTER < end:
            quarters[place % QUARTERS - first] = kept[place % QUARTERS]
    new = _continued(old.flows, first, quarters)
    hours = {hour.start: hour for hour in expired if not _is_kept_on_two_pages(store, series, hour)}
    hours |= {hour.start: hour for hour in store.corrected_hours(series, start, end, now)}
    if hours:
        new = Flows.from_bytes(with_hours(new, page, hours.values(), record=about.record).to_bytes())
    return Page(new, until)


def _is_kept_on_two_pages(store: Store, series: Series, hour: Span) -> bool:
    """Return True for a whole hour whose halves lie on two pages, as in India. A half would not add up to it."""
    if hour.start // PAGE == (hour.end - 1) // PAGE:
        return False
    covered_s = sum(quarter.covered_s for quarter in quarters_in(store, series, [hour]).get(hour.start, ()))
    return abs(covered_s - hour.covered / SECOND) <= PER_HOUR


def _continued(old: Flows, first: int, quarters: Sequence[Quarter]) -> Flows:
    """Return a page that goes on with `quarters` from a position, and has nothing after them."""
    columns: list[Any] = []
    for code, totals, steps in zip("ddI", old, zip(*quarters, strict=True), strict=True):
        column = array(code, totals[:first].tobytes() if isinstance(totals, memoryview) else totals[:first])
        column.extend(accumulate(steps, initial=totals[first]))
        columns.append(column + column[-1:] * (QUARTERS + 1 - len(column)))
    return Flows(*columns)
