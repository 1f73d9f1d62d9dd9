"""A store with five years of 200 sensors, as the series agent would have left it with its default `keep`.

One sensor of each sort is recorded through the store's own code. The others are copies of its rows, made by SQLite.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path as FilePath
from typing import Any, Final, NamedTuple

from kvagents.framework.past.track import DAY, HOUR, SECOND, Track
from kvagents.series import edits, metering
from kvagents.series.meaning import About
from kvagents.series.store import MONTH, Series, Store
from kvagents.series.tables import TIME_BITS
from kvnode.core.path import Path

DAYS: Final = 1_827
KEEP: Final = 400 * DAY
EXPIRED_STEP_S: Final = 900
"""Points that expire anyway are made no closer than this."""
DENSE: Final = 35 * DAY
"""Before this last stretch, points are made no closer than a minute."""

Reading = Callable[[random.Random, int], Any]


class Sort(NamedTuple):
    """Sensors that are alike."""

    paths: Sequence[str]
    about: About
    step_s: int
    reading: Reading


def _daily(time: int) -> float:
    return math.sin(time / DAY * math.tau)


def _numbered(template: str, count: int) -> list[str]:
    return [template.format(number) for number in range(count)]


SORTS: Final = (
    Sort(
        ["home.grid.power"],
        About(unit="W", kind="power"),
        1,
        lambda rng, time: round(400 - 1500 * _daily(time) + 600 * rng.random()),
    ),
    Sort(["home.spot.price"], About(unit="EUR/kWh"), 3600, lambda rng, time: round(0.1 + 0.3 * rng.random(), 4)),
    Sort(
        _numbered("home.plug{}.power", 40),
        About(unit="W", kind="power"),
        10,
        lambda rng, time: round(15 * rng.random(), 1),
    ),
    Sort(
        _numbered("home.plug{}.energy", 40),
        About("counter", "kWh", "energy"),
        60,
        lambda rng, time: round(0.0075 * time / HOUR, 3),
    ),
    Sort(
        _numbered("home.room{}.temperature", 78),
        About(unit="°C", kind="temperature"),
        10,
        lambda rng, time: round(20 + 3 * _daily(time) + 0.2 * rng.random(), 1),
    ),
    Sort(
        _numbered("home.room{}.motion", 40), About("state", kind="motion"), 7_000, lambda rng, time: rng.random() < 0.5
    ),
)


def fill(folder: FilePath, now: int, seed: int) -> int:
    """Create the store, and return its size in bytes."""
    rng = random.Random(seed)
    logged_since = now - now % HOUR - HOUR  # whole hours, on which prices change
    with closing(Store(folder, now)) as store:
        store.name((Path.parse(path), sort.about) for sort in SORTS for path in sort.paths)
        logged = []
        for sort in SORTS:
            first, *others = (store.series[Path.parse(path)] for path in sort.paths)
            _record(store, first, sort, rng, range(logged_since - DAYS * DAY, logged_since, MONTH))
            edits.expire(store, first, now - KEEP)
            while metering.settle(store, first, logged_since):
                pass
            for series in others:
                _copy(store, first, series)
            for time in range(logged_since, now, sort.step_s * SECOND):
                value = sort.reading(rng, time)
                logged += [(series.path, time, value) for series in (first, *others)]
        store.append(now, logged)
        return store.size()


def _record(store: Store, series: Series, sort: Sort, rng: random.Random, months: range) -> None:
    for start in months:
        end = min(start + MONTH, months.stop)
        age = months.stop - end
        least_s = 60 if age > DENSE else 1
        if age > KEEP:
            least_s = EXPIRED_STEP_S
        times = range(start, end, max(sort.step_s, least_s) * SECOND)
        edits.insert(store, series.path, None, Track(list(times), [sort.reading(rng, time) for time in times]))


def _copy(store: Store, source: Series, copy: Series) -> None:
    keys = ((copy.id - source.id) << TIME_BITS, source.id << TIME_BITS, (source.id + 1) << TIME_BITS)
    by_time = {"blocks": "last, count, data", "hours": "low, mean, high, last, gain, covered, frozen"}
    with store.transaction():
        for table, columns in by_time.items():
            select = f"SELECT id + ?, {columns} FROM {table} WHERE id >= ? AND id < ?"
            store.db.execute(f"INSERT INTO {table} {select}", keys)
        store.db.execute("INSERT INTO pages SELECT ?, page, data FROM pages WHERE series = ?", (copy.id, source.id))
        ends = "INSERT INTO page_ends SELECT ?, page, until FROM page_ends WHERE series = ?"
        store.db.execute(ends, (copy.id, source.id))
        copy.last = source.last
        copy.value = source.value
        copy.floor = source.floor
        store.save(copy)
