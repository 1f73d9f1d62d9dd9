"""Imports and exports that are larger than one batch, call or page."""

from __future__ import annotations

import csv
import errno
import io
import json
import random
import tracemalloc
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.past import client
from kvagents.framework.past.track import SECOND
from kvagents.series.commands import edit, staging
from kvagents.series.formats import EPOCH, MICROSECOND, Hints, cells, iso, table
from kvnode.data.text.typed_times import parse_time
from tests.agents.series.support import T0
from tests.agents.series.test_commands import address, series  # noqa: F401  # fixtures

pytestmark = pytest.mark.usefixtures("zone")
Run = Callable[..., Any]


@pytest.fixture
def run(series: Run, monkeypatch: pytest.MonkeyPatch) -> Run:  # noqa: F811  # the imported fixture
    """``kv series``, with batches of three rows and pages of fifty points."""
    monkeypatch.setattr(edit, "BATCH", 3)
    monkeypatch.setattr(staging, "BATCH", 100)
    monkeypatch.setattr(client, "BUFFERED", 1)
    return series


def write_days(title: str, *rows: str) -> None:
    Path("f").write_text(f"time,{title}\n" + "".join(f"2025-01-{row}\n" for row in rows))


@pytest.mark.parametrize("value", ["21.5", "7", "on"])
def test_a_plain_table_is_parsed_once(value: str):
    text = ["time,path,value\n", *(f"{iso(T0 + second * SECOND)},a,{value}\n" for second in range(1_000))]
    read = []

    def lines():
        for line in text:
            read.append(line)
            yield line

    assert len(list(table.read_csv(lines, Hints()))) == 1_000
    assert len(read) < 1_100


@pytest.mark.parametrize(
    ("last", "message"),
    [
        ("02,9 W", "late has different values for the same time, 2025-01-02"),
        ("09,9 kg", "late changes from W to kg at 2025-01-09"),
        ('09,"1,234"', "1,234 is ambiguous"),
        ('09,"9', "line 9: a quote is never closed"),
    ],
)
def test_a_fault_in_the_last_batch_refuses_the_whole_file(run: Run, last: str, message: str):
    write_days("late", *(f"0{day},{day} W" for day in range(1, 8)), last)
    assert message in run("import f", code=2).err
    assert run("list late --format json").json == []


def test_ties_are_kept_in_their_order_across_batches(run: Run):
    write_days("ties", "01,1", "02,2", "03,3", "03,4", "04,5", "04,5", "03,6")
    run("import f --keep-ties")
    rows = run("export ties --as jsonl").lines
    assert [(row["time"][8:10], row["value"]) for row in rows] == [
        *(("01", 1), ("02", 2), ("03", 3), ("03", 4), ("03", 6), ("04", 5))
    ]


def test_a_tie_at_the_edge_of_a_batch_is_found(run: Run):
    write_days("edge", "01,1", "02,2", "03,3", "03,4", "04,5")
    assert "different values" in run("import f", code=2).err


def test_a_full_disk_is_named(run: Run, monkeypatch: pytest.MonkeyPatch):
    class Full(io.RawIOBase):
        writable = seekable = readable = lambda _: True

        def seek(self, *_: int) -> int:
            return 0

        def write(self, _: Any) -> int:
            raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(edit, "TemporaryFile", lambda: io.BufferedRandom(Full()))
    write_days("full", "01,1")
    assert "No space left on device; set TMPDIR" in run("import f", code=2).err


@pytest.mark.slow
def test_long_texts_fit_into_the_calls(series: Run):  # noqa: F811  # the imported fixture
    rows = (f"{iso(T0 + second * SECOND)},{'ж' * 255}\n" for second in range(2_500))
    Path("f").write_text("time,texts\n" + "".join(rows))
    assert "imported 2500 points" in series("import f").out


@pytest.mark.slow
def test_paths_of_different_paces_are_exported_in_order_of_time(run: Run):
    numbers = random.Random(1)
    points = sorted(
        (iso(T0 + second * SECOND), f"pace.{name}", numbers.choice([0.5, 7.25, "a,b", 'q"', True, None]))
        for name, count in (("a", 400), ("b", 130), ("c", 50), ("d", 1))
        for second in numbers.sample(range(500), count)
    )
    lines = [json.dumps({"time": time, "path": path, "value": value, "unit": None}) for time, path, value in points]
    Path("f").write_text("\n".join(numbers.sample(lines, len(lines))))
    run("import f")
    assert run("export pace.# --as jsonl").out.splitlines() == lines
    since = iso(T0 + 250 * SECOND)
    assert list(csv.reader(run(f"export pace.# --since {since}").out.splitlines()))[1:] == [
        [time, path, cells.write_value(value), ""] for time, path, value in points if time >= since
    ]


@pytest.mark.slow
def test_memory_does_not_grow_with_the_input(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(staging, "BATCH", 1_000)

    def peak_bytes(batches: int) -> int:
        tracemalloc.start()
        try:
            with TemporaryFile() as file:
                staged = staging.Staging(file)
                for first in range(0, batches * 1_000, 1_000):
                    staged.add({"a": [(T0 + at, at / 7, None, None) for at in range(first, first + 1_000)]})
                assert sum(map(len, staged.groups("a", staged.ties("a")))) == batches * 1_000
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    assert peak_bytes(50) < 1.2 * peak_bytes(5)


@pytest.mark.slow
@given(st.from_regex(cells._ISO, fullmatch=True) | st.datetimes().map(str))
def test_the_shortcut_for_times_agrees_with_the_parser(text: str):
    if (time := cells.iso_datetime(text)) is not None:
        assert time.isoformat() == parse_time(text).isoformat()


@given(st.integers(0, 2**53), st.sampled_from([1, 1_000]))
def test_times_are_written_without_loss(number: int, step: int):
    time = number - number % step
    expected = (EPOCH + time * MICROSECOND).isoformat(timespec="microseconds" if time % 1_000 else "milliseconds")
    assert iso(time) == expected.replace("+00:00", "Z")


@pytest.mark.parametrize("rest", ["Z", ".5Z", ".123456789+05:30", "-01:00", "", ".25", "+24:00", "z", " UTC", "Z "])
def test_the_shortcut_for_zoned_times_agrees_with_the_one_for_all_times(rest: str):
    for day in ("2026-01-31T23", "1999-12-31 00", "2026-02-30T12", "2026-01-31T24", "31.01.2026 12"):
        for clock in (":59:59", ":00:00", ":60:00", ":30", ":30+01", ":30:6"):
            text = day + clock + rest
            time = cells.iso_datetime(text)
            has_shortcut = time is not None and time.tzinfo is not None and clock.count(":") == 2
            assert cells.zoned_time(text) == ((time - EPOCH) // MICROSECOND if has_shortcut else None), text
