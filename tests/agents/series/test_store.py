"""The embedded store: codec, statistics, crashes, expiry and deletion."""

from __future__ import annotations

import random
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path as FilePath
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.framework.past.points import points_of
from kvagents.framework.past.track import DAY, HOUR, SECOND, edges_of, gathered, summarized
from kvagents.series import edits
from kvagents.series.backup import copy_store
from kvagents.series.catalogue import recordable
from kvagents.series.codec import decode, encode
from kvagents.series.expiry import ExpiryClock
from kvagents.series.meaning import About
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvagents.series.union import observed, union
from kvnode.core.path import Path
from tests.agents.series.support import BERLIN, T0, TEMP, track

pytestmark = pytest.mark.usefixtures("zone")
VALUES = st.one_of(st.none(), st.booleans(), st.integers(-(2**53), 2**53), st.floats(), st.text(max_size=3)).map(
    recordable
)


@pytest.fixture
def store(tmp_path: FilePath) -> Iterator[Store]:
    with closing(Store(tmp_path, T0)) as made:
        made.name([(TEMP, About(unit="W"))])
        yield made


def everything(store: Store) -> dict[int, Any]:
    return dict(zip(*store.read(TEMP, 0, NEVER), strict=True))


def fill(store: Store, points: dict[int, Any]) -> None:
    edits.insert(store, TEMP, None, track(points))


@given(st.dictionaries(st.integers(0, NEVER), VALUES, min_size=1))
@settings(max_examples=60)
def test_a_block_returns_its_points(points: dict[int, Any]):
    assert decode(encode(track(points))) == track(points)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(15))
def test_points_and_hours_do_not_depend_on_order_compression_or_restarts(tmp_path: FilePath, seed: int):
    rng, model, store = random.Random(seed), {}, Store(tmp_path, T0)
    store.name([(TEMP, About("counter"))])
    for _ in range(10):
        times = [T0 + rng.randrange(200) * HOUR // 2 + rng.choice((0, 0, 1, 5_000)) for _ in range(rng.randrange(8))]
        points = {time: rng.choice((None, *[(time - T0) // 1_000] * 3)) for time in times}
        model |= points
        store.append(T0, [(TEMP, *point) for point in points.items()])
        if rng.random() < 0.6:
            store.compress()
        if rng.random() < 0.2:
            store.close()
            store = Store(tmp_path, T0)
    with closing(store):
        assert everything(store) == model
        end = T0 + 101 * HOUR
        assert store.hours(TEMP, T0, end, end) == summarized(track(model), edges_of(T0, end, "hour"))


@pytest.mark.parametrize(
    ("readings", "wraps", "gain"),
    [
        ([1000, 999.9, 1001], None, 1),
        ([1000, None, 1002], None, 2),
        ([1000, 3, 5], None, 5),
        ([1000, 500, 501], None, 1),
        ([65530, 4], 65536, 10),
    ],
    ids=["noise", "gap", "reset", "new meter", "wrap"],
)
def test_counters(store: Store, readings: list[Any], wraps: int | None, gain: int):
    fill(store, {T0 + at * DAY: value for at, value in enumerate(readings)})
    store.name([(TEMP, About("counter", wraps=wraps))])
    assert sum(hour.gain for hour in store.hours(TEMP, T0, T0 + 4 * DAY, NEVER)) == gain


@pytest.mark.slow
@pytest.mark.parametrize(
    ("readings", "gain"),
    [
        ([5000, 5001, 0, 5001.5, 5003], 3),
        ([5000, 5001, *[0] * 30, None, 5002], 2),
        ([5000, 5001, 2500.5, 2501, 5003], 3),
        ([5000, 5001, 99999, 5002, 5003], 3),
        ([5000, 5001, 9001, 9002, 5003], 3),
        ([0, 5000, 5001, 5002], 2),
        ([5000, 5001, 4800, 4801, 4802], 3),
        ([5000, 5001, 120, 121, 122], 3),
        ([5000, 5001, 80000, 80001, 80002], 3),
        ([5000, 5001, 0, 1, 2], 3),
        ([0, 4, 10, 0, 3, 7, 12, 0, 13], 35),
        ([0, 1, 0, 1, 2, 3, 0, 1, 2, 3, 4], 8),
        ([5000, 5000.25, 5011, 5011.25], 11.25),
    ],
    ids=str,
)
@pytest.mark.parametrize("apart", [HOUR // 2, 2 * DAY], ids=["dense", "sparse"])
def test_a_reading_is_judged_by_what_follows(store: Store, readings: list[Any], gain: float, apart: int):
    store.name([(TEMP, About("counter"))])
    end = T0 + len(readings) * apart
    for at, value in enumerate(readings):
        store.compress()  # the earlier hours are stored before the reading that explains them
        store.append(T0 + at * apart, [(TEMP, T0 + at * apart, value)])
    for _ in range(2):
        assert sum(hour.gain for hour in store.hours(TEMP, T0, end, end)) == gain
        store.compress()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_stored_hours_have_the_true_use_whatever_glitches_come(store: Store, seed: int):
    rng, apart = random.Random(seed), (60 * SECOND, HOUR, DAY)[seed % 3]
    store.name([(TEMP, About("counter"))])
    total, is_glitch, end = 5000.0, False, T0 + 81 * apart
    for at in range(80):
        is_glitch = 3 < at < 78 and not is_glitch and rng.random() < 0.15
        total += 0 if is_glitch or not at else rng.randrange(4) / 2
        value = rng.choice([0, total / 2, total * 7, None]) if is_glitch else total
        store.append(T0 + at * apart, [(TEMP, T0 + at * apart, value)])
        if rng.random() < 0.2:
            store.compress()
    assert sum(hour.gain for hour in store.hours(TEMP, T0, end, end)) == total - 5000


def test_totals_of_an_earlier_version_are_counted_again(tmp_path: FilePath):
    shutil.unpack_archive(FilePath(__file__).parent / "fixtures/format-1-glitch.zip", tmp_path)
    with closing(Store(tmp_path, T0)) as store:
        assert sum(hour.gain for hour in store.hours(TEMP, T0, T0 + DAY, NEVER)) == 3


def test_a_stored_correction_opens(tmp_path: FilePath):
    shutil.unpack_archive(FilePath(__file__).parent / "fixtures/format-1-corrected.zip", tmp_path)
    with closing(Store(tmp_path, T0)) as store:
        assert sum(hour.gain for hour in store.hours(TEMP, T0, T0 + DAY, NEVER)) == 9


def test_an_open_store_is_copied_with_its_log(store: Store, tmp_path: FilePath):
    fill(store, {T0: 1})
    store.append(T0, [(TEMP, T0 + SECOND, 2)])
    copy_store(tmp_path, tmp_path / "copy")
    with closing(Store(tmp_path / "copy", T0)) as copy:
        assert everything(copy) == {T0: 1, T0 + SECOND: 2}
    with pytest.raises(FileExistsError):
        copy_store(tmp_path, tmp_path / "copy")


@pytest.mark.parametrize("wrong", [T0 + 3650 * DAY, SECOND], ids=["ten years ahead", "1970"])
def test_expiry_does_not_follow_a_wrong_year_even_across_a_restart(wrong: int):
    last = ExpiryClock(T0).advance(wrong, 0)
    clock = ExpiryClock(last)
    assert max(clock.advance(wrong + hour * HOUR, hour * 3600) for hour in range(48)) < T0 + 4 * DAY
    assert (clock.advance(T0 + 2 * DAY, 48 * 3600), clock.doubt) == (T0 + 2 * DAY, None)


def test_expiry_believes_a_leap_after_a_week():
    clock, later = ExpiryClock(T0), T0 + 300 * DAY
    assert [clock.advance(later + day * DAY, day * 86_400) > later for day in (0, 6, 7)] == [False, False, True]


@pytest.mark.parametrize(("name", "day", "hours"), [(BERLIN, 87, 23), (BERLIN, 297, 25), ("IST-5:30", 10, 24)])
def test_days_follow_the_local_clock(store: Store, zone: Callable[[str], None], name: str, day: int, hours: int):
    zone(name)
    noon = T0 + day * DAY + 12 * HOUR
    fill(store, {noon + at * HOUR // 2: 100 + at / 2 for at in range(-60, 60)})
    edges = edges_of(noon, noon, "day")
    (found,) = gathered(store.hours(TEMP, edges[0], edges[1], NEVER), edges)
    assert (found.gain, found.covered) == (hours, hours * HOUR)


def test_a_plot_keeps_spikes_and_gaps():
    points: dict[int, Any] = {T0 + at * SECOND: 20 for at in range(10_000)}
    found = points_of(track(points | {T0 + SECOND: 85, T0 + 500 * SECOND: None}), T0, T0 + 10_000 * SECOND, 20)
    assert (len(found.times), max(found.high), found.gaps) == (20, 85, [(T0 / SECOND + 500, T0 / SECOND + 501)])


@pytest.mark.parametrize("tail", [b"\0" * 4096, b"\0\0\0\x30torn"], ids=["zeros", "torn"])
def test_a_power_cut_leaves_a_gap_and_no_damage(tmp_path: FilePath, tail: bytes):
    with closing(Store(tmp_path, T0)) as store:
        store.name([(TEMP, About())])
        store.append(T0, [(TEMP, T0, 2**60 + 1)])
        store.append(T0 + HOUR, [])
    (log,) = tmp_path.glob("*.log")
    log.write_bytes(log.read_bytes() + tail)
    with closing(Store(tmp_path, T0 + 2 * HOUR)) as store:
        assert everything(store) == {T0: 2**60 + 1, observed(T0 + HOUR): None}


WRITER = f"""
import itertools, pathlib, sys
from kvagents.series.store import About, Path, Store
store, path = Store(pathlib.Path(sys.argv[1]), {T0}, most_open=2000), Path.parse("home.temp")
store.name([(path, About())])
for first in itertools.count((store.series[path].value or 0) + 1, 100):
    store.append({T0}, [(path, {T0} + n * 1000000, n) for n in range(first, first + 100)])
    print(first + 99, flush=True)
"""


@pytest.mark.slow
@pytest.mark.parametrize("kills", [1, pytest.param(40, marks=[pytest.mark.proof, pytest.mark.timeout(900)])])
def test_random_kills_neither_lose_nor_duplicate_points(tmp_path: FilePath, kills: int):
    rng = random.Random(1)
    for _ in range(kills):
        with subprocess.Popen([sys.executable, "-c", WRITER, tmp_path], stdout=subprocess.PIPE) as writer:
            assert writer.stdout is not None
            first = writer.stdout.readline()
            with pytest.raises(subprocess.TimeoutExpired):
                writer.wait(rng.uniform(0.001, 0.1))
            writer.kill()
            written = int((first + writer.stdout.read()).split()[-1])
        with closing(Store(tmp_path, T0)) as store:
            times, values = store.read(TEMP, 0, NEVER)
            assert values == list(range(1, max(written, len(values)) + 1))
            assert store.blocks.size(1)[0] + len(store.logged(1).times) == len(values)
            assert sum(hour.gain for hour in store.hours(TEMP, T0, times[-1], times[-1])) == len(values) - 1


def test_expiry_keeps_the_hours_and_the_value_that_held(store: Store):
    fill(store, {T0 + at * HOUR // 4: at for at in range(400)})
    hours = store.hours(TEMP, T0, T0 + 5 * DAY, NEVER)
    edits.expire(store, store.series[TEMP], T0 + 2 * DAY + HOUR)
    assert min(everything(store)) == T0 + 2 * DAY - HOUR // 4
    fill(store, {T0 + SECOND: 0})
    assert store.hours(TEMP, T0, T0 + 5 * DAY, NEVER) == hours


@pytest.mark.slow
def test_a_full_store_drops_old_points_before_hours(store: Store):
    rng, now = random.Random(0), T0 + 20 * DAY
    fill(store, {time: rng.random() for time in range(T0, now, 120 * SECOND)})
    limit = store.size() - 30_000
    assert edits.shrink(store, store.size(), now) is None
    assert edits.shrink(store, limit, now)
    assert store.size() <= limit
    assert T0 + DAY < min(everything(store)) < now - 5 * DAY
    assert store.hourly.first(1) == T0
    edits.shrink(store, 1, now)
    assert store.hourly.first(1) == T0 + 14 * DAY


def test_a_deleted_spike_vanishes_and_a_deleted_period_is_a_gap(store: Store):
    fill(store, {T0: 1, T0 + SECOND: 900, T0 + HOUR + SECOND: 2, T0 + 2 * HOUR: 3, T0 + 3 * HOUR: 4})
    edits.delete(store, edits.Deletion("a", str(TEMP), 0, NEVER, above=100))
    edits.delete(store, edits.Deletion("b", str(TEMP), T0 + 2 * HOUR, T0 + 3 * HOUR))
    assert [hour.high for hour in store.hours(TEMP, T0, T0 + 4 * HOUR, NEVER)] == [1, 2, None, 4]


def test_a_new_unit_converts_the_past_or_starts_a_section(store: Store):
    fill(store, {T0: 1500, T0 + SECOND: 2500})
    store.name([(TEMP, About(unit="kW"))])
    store.name([(TEMP, About(unit="m³"))])
    fill(store, {T0 + 2 * SECOND: 700, T0 + 3 * SECOND: 702})
    assert list(everything(store).values()) == [1.5, 2.5, None, 700, 702]
    assert store.hours(TEMP, T0, T0 + HOUR, NEVER)[0].gain == 3


TRACKS = st.dictionaries(st.sampled_from([0, 999, 1000, 1999, 2000, 2999]), st.sampled_from([None, 1, 2.5])).map(track)


@given(TRACKS, TRACKS)
@settings(max_examples=60)
def test_union_is_commutative_and_loses_no_change(one: Any, other: Any):
    assert union(one, other) == union(other, one)
    assert union(one, one) == one
    assert {time for time in one.times if time % 1000 == 0} <= set(union(one, other).times)


def test_a_gap_survives_only_where_both_have_one():
    one, other = track({0: 1, 1999: None, 5999: 1}), track({0: 1, 3999: None, 7999: 1})
    assert union(one, other) == track({0: 1, 3999: None, 5999: 1})


@pytest.mark.parametrize("name", ["format-0", "format-1"])
def test_stores_of_every_format_open(tmp_path: FilePath, name: str):
    shutil.unpack_archive(FilePath(__file__).parent / f"fixtures/{name}.zip", tmp_path)
    with closing(Store(tmp_path, T0 + 2 * HOUR)) as store:
        assert list(everything(store).values()) == [20 + at / 4 for at in range(13)]
        assert store.hours(TEMP, T0, T0 + HOUR, NEVER)[0].mean == 20.625
        store.db.execute("PRAGMA user_version = 99")
    with pytest.raises(sqlite3.Error, match="newer kvnode"):
        Store(tmp_path, T0)


def test_the_mean_of_directions_either_side_of_north_is_north(tmp_path: FilePath):
    with closing(Store(tmp_path, T0)) as store:
        store.name([(TEMP, About(unit="°", kind="wind_direction"))])
        fill(store, {T0: 350, T0 + HOUR // 2: 10, T0 + HOUR: 340, T0 + 2 * HOUR: None})
        hours = store.hours(TEMP, T0, T0 + 2 * HOUR, T0 + DAY)
    assert [hour.mean for hour in hours] == [0, 340]
    assert gathered(hours, [T0, T0 + 2 * HOUR], "wind_direction")[0].mean == 350
    flapping = track({T0 + minute * 60 * SECOND: 350 if minute % 2 else 10 for minute in range(60)})
    assert points_of(flapping, T0, T0 + HOUR, 2, "°", "wind_direction").mean == [0, 0]


@pytest.mark.parametrize(
    ("since_the_move", "values"),
    [
        ({0: 7}, [5, 6, 7]),
        ({-1: 6}, [5, 6, 6]),
        ({1: None, 2: 7}, [5, 6, 7]),
        ({0: 6, 1: None, 2: 7}, [5, 6, 6, 7]),
        ({600: 7}, [5, 6, None, 7]),
        ({}, [5, 6, None]),
    ],
)
def test_a_rename_leaves_a_gap_only_if_the_value_stays_away(store: Store, since_the_move: dict, values: list):
    old = Path.parse("home.old")
    moved = T0 + DAY
    store.name([(old, store.series[TEMP].about)])
    edits.insert(store, old, None, track({T0: 5, T0 + HOUR: 6, moved: None}))
    edits.insert(store, TEMP, None, track({moved + at * SECOND: value for at, value in since_the_move.items()}))
    edits.rename(store, edits.Deletion("id", str(old), 0, moved + HOUR), TEMP)
    assert list(store.blocks.read(store.series[TEMP].id, 0, NEVER).values) == values
