"""The store's sums for long periods, and its pages for bills, agree with the points whatever happens to them."""

from __future__ import annotations

import random
import shutil
from bisect import bisect_right
from collections.abc import Callable
from contextlib import closing
from operator import attrgetter
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.past.flows import NO_FLOWS, PAGE, QUARTER
from kvagents.framework.past.track import DAY, HOUR, SECOND, edges_of, gathered, summarized
from kvagents.series import edits, metering
from kvagents.series.file import File
from kvagents.series.meaning import About
from kvagents.series.peers import Peers
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvnode.core.path import Path
from tests.agents.series.support import BERLIN, T0, track

pytestmark = pytest.mark.usefixtures("zone")
GRID = Path.parse("home.grid")
TURN = (T0 // PAGE + 1) * PAGE
"""The start of a page."""
START = TURN - 4 * DAY
MINUTE = 60 * SECOND


class Question(dict):
    async def permitted(self, paths):
        return paths


def pull(store: Store, other: Store, now: int) -> None:
    async def call(name: str, arguments: Any) -> list[Any]:
        return [part async for part in getattr(peers(other), name)(Question(arguments))]

    def peers(one: Store) -> Peers:
        return Peers(File(one, one.files.folder, None))

    anyio.run(peers(store).pull, call, now)


def quarters(store: Store, now: int, path: Path = GRID) -> dict[int, tuple[float, float, int]]:
    """Return the quarter hours from START to now, by their start."""
    found = {}
    for page in range(START // PAGE, now // PAGE + 1):
        flows = metering.flows(store, store.series[path], page, now) or NO_FLOWS
        for start in range(max(START, page * PAGE), min(now, (page + 1) * PAGE), QUARTER):
            at = start % PAGE // QUARTER
            found[start] = tuple(totals[at + 1] - totals[at] for totals in flows)
    return found


def by_the_minute(points: dict[int, Any], now: int) -> dict[int, list[float]]:
    """Integrate a power whose points lie on whole minutes, without any code of the store."""
    times, found = sorted(points), {}
    for minute in range(START, now, MINUTE):
        sums = found.setdefault(minute - minute % QUARTER, [0.0, 0.0, 0])
        at = bisect_right(times, minute)
        if at and (watts := points[times[at - 1]]) is not None:
            sums[watts < 0] += abs(watts) / 60
            sums[2] += 60
    return found


class History:
    """A store with one series, to which all kinds of things happen. `points` also has those that have expired."""

    def __init__(self, folder: FilePath, seed: int, about: About) -> None:
        self.folder, self.rng, self.about = folder, random.Random(seed), about
        self.now = START + DAY
        self.store = Store(folder / "own", self.now)
        self.store.name([(GRID, about)])
        self.points: dict[int, Any] = {}
        self.corrections: dict[int, float] = {}
        self.floor = START

    def close(self) -> None:
        self.store.close()

    def readings(self, start: int, end: int) -> dict[int, Any]:
        times = [self.rng.randrange(start, end, MINUTE) for _ in range(self.rng.choice((1, 3, 40)))]
        return {time: None if self.rng.random() < 0.1 else self.value(time) for time in times}

    def value(self, time: int) -> float:
        return (time - START) // MINUTE + 1000 if self.about.record == "counter" else self.rng.randrange(-900, 900)

    def period(self) -> tuple[int, int]:
        start = self.rng.randrange(self.floor + MINUTE, self.now, MINUTE)
        return start, min(start + self.rng.choice((HOUR, DAY)), self.now)

    def record(self) -> None:
        start = self.now - self.rng.choice((0, 0, 20 * MINUTE))
        self.now += self.rng.choice((7 * MINUTE, 5 * HOUR, DAY))
        for time, value in sorted(self.readings(start, self.now).items()):
            self.points[time] = value
            self.store.append(self.now, [(GRID, time, value)])

    def compress(self) -> None:
        self.store.compress()

    def restart(self) -> None:
        written = self.store.written
        self.store.close()
        self.store = Store(self.folder / "own", written)

    def settle(self) -> None:
        while metering.settle(self.store, self.store.series[GRID], self.now):
            pass

    def import_(self) -> None:
        new = self.readings(*self.period())
        self.points |= new
        edits.insert(self.store, GRID, None, track(new))

    def delete(self) -> None:
        start, end = self.period()
        limit = self.rng.choice((0, 500))
        edits.delete(self.store, edits.Deletion(str(self.rng.random()), str(GRID), start, end, above=limit))
        for time, value in list(self.points.items()):
            if start <= time < end and value is not None and value > limit:
                del self.points[time]

    def correct(self) -> None:
        hour = self.store.hours(GRID, *self.period(), self.now)[0]
        if self.about.record == "counter" and hour.mean is not None and hour.end < self.now:
            self.corrections[hour.start] = gain = self.rng.randrange(100)
            edits.correct(self.store, GRID, hour.start, gain, self.now, self.now)

    def expire(self) -> None:
        self.store.compress()
        edits.expire(self.store, self.store.series[GRID], self.now - 2 * DAY)
        self.floor = max(self.floor, self.store.series[GRID].floor)

    def merge(self) -> None:
        new = {time: value for time, value in self.readings(*self.period()).items() if time not in self.points}
        with closing(Store(self.folder / str(self.rng.random()), self.now)) as peer:
            peer.name([(GRID, self.about)])
            edits.insert(peer, GRID, None, track(new))
            deleted = edits.deletions(self.store)
            self.points |= {t: v for t, v in new.items() if not any(one.hits(t, v) for one in deleted)}
            pull(self.store, peer, self.now)

    def move_to_a_new_host(self) -> None:
        self.folder = self.folder / "next"
        with closing(self.store) as old:
            self.store = Store(self.folder / "own", self.now)
            self.store.name([(GRID, self.about)])
            pull(self.store, old, self.now)

    def step(self) -> None:
        steps = [self.record] * 5 + [self.compress, self.restart, self.settle, self.import_, self.delete]
        self.rng.choice([*steps, self.correct, self.expire, self.merge])()


def check_spans(history: History) -> None:
    """Compare days and months with those of the points."""
    store, now = history.store, history.now
    hours = summarized(track(history.points), [*edges_of(START - DAY, now, "hour")[:-1], now])
    gains = {hour.start: history.corrections.get(hour.start, hour.gain) for hour in hours if hour.mean is not None}
    hours = [hour._replace(gain=gains.get(hour.start, hour.gain)) for hour in hours]
    fields = ("low", "mean", "high", "last", "covered", *(["gain"] if history.about.record == "counter" else []))
    for by in ("day", "month"):
        edges = edges_of(START, now, by)
        for found, expected in zip(store.spans(GRID, edges, now), gathered(hours, edges), strict=True):
            assert attrgetter(*fields)(found) == pytest.approx(attrgetter(*fields)(expected))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_a_power_has_the_energy_of_its_points(request, tmp_path: FilePath, zone: Callable[[str], None], seed: int):
    zone((BERLIN, "IST-5:30")[seed % 2])
    history = History(tmp_path, seed, About(unit="W"))
    request.addfinalizer(history.close)
    history.record()
    for step in range(41):
        history.step() if step < 40 else history.move_to_a_new_host()
        if step % 40 and history.rng.random() < 0.5:
            continue
        expected = by_the_minute(history.points, history.now)
        found = quarters(history.store, history.now)
        assert [start for start in found if found[start] != pytest.approx(expected[start], abs=1e-6)] == [], step
        check_spans(history)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_a_counter_has_the_gains_of_its_hours(request, tmp_path: FilePath, zone: Callable[[str], None], seed: int):
    zone((BERLIN, "IST-5:30")[seed % 2])
    history = History(tmp_path, seed, About("counter", "kWh"))
    request.addfinalizer(history.close)
    history.record()
    for step in range(40):
        history.step()
        if history.rng.random() < 0.5:
            continue
        found, edges = quarters(history.store, history.now), edges_of(START + HOUR, history.now, "hour")[:-1]
        for hour in summarized(track(history.points), edges):
            gain = history.corrections.get(hour.start, hour.gain) if hour.mean is not None else hour.gain
            in_quarters = sum(found[start][0] for start in range(hour.start, hour.end, QUARTER))
            assert in_quarters == pytest.approx(gain), (step, hour)
        check_spans(history)


def swinging(store: Store) -> None:
    """Five days on which each hour imports 300 Wh and feeds in 100 Wh. The points of the first three have expired."""
    store.name([(GRID, About(unit="W"))])
    halves = range(START, START + 5 * DAY, HOUR // 2)
    edits.insert(store, GRID, None, track({time: -200 if time % HOUR else 600 for time in halves}))
    edits.expire(store, store.series[GRID], START + 3 * DAY)


def first_day(store: Store, path: Path = GRID) -> list[float]:
    found = quarters(store, START + 5 * DAY, path)
    return [sum(found[start][way] for start in range(START, START + DAY, QUARTER)) for way in (0, 1)]


def test_feed_in_outlives_the_points_a_new_unit_and_a_rename(tmp_path: FilePath):
    with closing(Store(tmp_path, START)) as store:
        swinging(store)
        assert first_day(store) == pytest.approx([7200, 2400])
        store.name([(GRID, About(unit="kW"))])
        assert first_day(store) == pytest.approx([7.2, 2.4])
        new = Path.parse("home.mains")
        store.name([(new, About(unit="W"))])
        edits.rename(store, edits.Deletion("move", str(GRID), 0, START + 5 * DAY), new)
        assert first_day(store, new) == pytest.approx([7200, 2400])
        assert first_day(store) == [0, 0]


def test_a_deletion_reaches_the_pages_of_expired_points(tmp_path: FilePath):
    with closing(Store(tmp_path, START)) as store:
        swinging(store)
        edits.delete(store, edits.Deletion("noon", str(GRID), START + 12 * HOUR, START + 18 * HOUR))
        assert first_day(store) == pytest.approx([5400, 1800])


def test_a_database_without_pages_gains_them(tmp_path: FilePath):
    """Its first three days had expired, so only their means are left."""
    shutil.unpack_archive(FilePath(__file__).parent / "fixtures/format-1-meter.zip", tmp_path)
    now = START + 5 * DAY
    with closing(Store(tmp_path, now)) as store:
        while metering.settle(store, store.series[GRID], now):
            pass
        assert store.pages.saved(1)[START // PAGE] == TURN
        found = quarters(store, now).values()
        assert [sum(quarter[way] for quarter in found) for way in (0, 1)] == pytest.approx([14400 + 14400, 4800])


def test_stored_pages_open(tmp_path: FilePath):
    shutil.unpack_archive(FilePath(__file__).parent / "fixtures/format-2.zip", tmp_path)
    with closing(Store(tmp_path, START + 5 * DAY)) as store:
        assert first_day(store) == pytest.approx([7200, 2400])


@pytest.mark.slow
def test_a_plot_reads_at_most_a_day_of_dense_points(tmp_path: FilePath):
    with closing(Store(tmp_path, START)) as store:
        store.name([(GRID, About())])
        edits.insert(store, GRID, None, track(dict.fromkeys(range(START, START + 30 * HOUR, SECOND), 1)))
        is_coarse = File(store, tmp_path, None).is_coarse
        found = [anyio.run(is_coarse, GRID, START, START + hours * HOUR) for hours in (25, 26, 48)]
        assert found == [False, False, True]


def test_a_day_of_directions_either_side_of_north_is_north(tmp_path: FilePath):
    with closing(Store(tmp_path, START)) as store:
        store.name([(GRID, About(unit="°", kind="wind_direction"))])
        edits.insert(store, GRID, None, track({START + at * HOUR: (350, 20)[at % 2] for at in range(48)}))
        days = store.spans(GRID, [START, START + DAY], NEVER)
        assert [day.mean for day in days] == pytest.approx([5])
