"""``kv series`` against a running agent, and the files that it reads."""

from __future__ import annotations

import gzip
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from anyio.from_thread import start_blocking_portal
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.framework.past.points import Points
from kvagents.framework.past.track import HOUR
from kvagents.series import svg
from kvagents.series.formats import Hints, Row, line_protocol
from kvagents.series.formats.cells import read_value, write_value
from kvagents.series.formats.detect import read_file
from kvagents.series.plot import Curve, Look, columns, plot
from kvagents.series.when import moment
from kvnode.client import connect
from kvnode.testing.processes import NodeProcess
from tests.agents.series.databases import HASS_TABLES
from tests.agents.series.support import BERLIN, T0, running

pytestmark = pytest.mark.usefixtures("zone")
Run = Callable[..., Any]


@pytest.fixture(scope="module")
def address(node: NodeProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    agent = running(lambda: connect(node.address), tmp_path_factory.mktemp("series"))
    node.start()
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(agent):
        yield node.address


@pytest.fixture
def series(address: str, kv_here: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    monkeypatch.chdir(tmp_path)

    def run(line: str, code: int = 0) -> Any:
        result = kv_here("series", *line.split(), "--node", address)
        assert result.code == code, result.err
        return result

    return run


@pytest.mark.slow
def test_meter_readings_are_imported_compared_plotted_and_corrected(series: Run):
    Path("m.csv").write_text(
        "date,value (kWh)\n2024-01-01,0\n2024-02-01,300\n2025-01-01,3000\n2025-01-09,9e9\n2025-02-01,3250\n"
    )
    assert "imported 5 points" in series("import m.csv --to meter").out
    assert "5 were already there" in series("import m.csv --to meter").out
    assert "would delete 1 point" in series("delete meter --above 1e6").out
    assert series("list meter --format json").json[0]["points"] == 5
    series("delete meter --above 1e6 --yes")
    (row,) = series("query meter --since 2025-01 --until 2025-02 --by month --as gain --offset 1y --format json").json
    assert (row["gain"], row["gain_before"], row["unit"]) == (250, 300, "kWh")
    assert "meter, 1y earlier" in series("plot meter --since 2025-01 --offset 1y").out
    series("plot meter --since 2024-01 --file m.png")
    assert Path("m.png").read_bytes().startswith(b"\x89PNG")
    series("delete meter --yes")
    assert "nothing is recorded" in series("query meter", code=2).err


@pytest.mark.slow
@pytest.mark.parametrize("form", ["csv", "jsonl", "lp"])
def test_an_export_can_be_imported(series: Run, form: str):
    cells = ["21.5", "true", "'=1+1", "'12", '"a,""b""\nc"', *([] if form == "lp" else [""])]
    Path("in").write_text(
        "time,path,value\n" + "".join(f"2025-01-01 00:00:00.00000{n},{form},{c}\n" for n, c in enumerate(cells))
    )
    series("import in")
    series(f"export {form} --file out.{form}")
    series(f"import out.{form} --to copy")
    rows = series(f"export copy.{form} --as jsonl").lines
    assert [row["value"] for row in rows] == [21.5, True, "=1+1", "12", 'a,"b"\nc', None][: len(cells)]
    assert rows[1]["time"] == "2025-01-01T00:00:00.000001Z"


def test_home_assistant_brings_states_and_older_statistics(series: Run):
    start = 1_735_689_600
    with closing(sqlite3.connect("ha.db")) as db, db:
        db.executescript(HASS_TABLES)
        db.execute("INSERT INTO states_meta VALUES (1, 'sensor.energy'), (2, 'light.hall')")
        db.execute("""INSERT INTO state_attributes VALUES (1, '{"unit_of_measurement": "Wh"}')""")
        db.execute("INSERT INTO statistics_meta VALUES (7, 'sensor.energy', 'kWh', 1)")
        hours = [(start + n * 3600, 100 + 2 * n, 2 * n) for n in (0, 1, 3, 4)]
        db.executemany("INSERT INTO statistics VALUES (7, ?, NULL, NULL, NULL, ?, ?)", hours)
        states = [(1, 3.5, "106000", 1), (1, 4.2, "unavailable", None), (1, 4.5, "108000", 1), (2, 4, "on", None)]
        db.executemany(f"INSERT INTO states VALUES (NULL, ?, {start} + ? * 3600, ?, ?, NULL, NULL)", states)
    series("import ha.db --map sensor.energy=ha.energy --only light.# --to ha")
    rows = series("query ha.energy --since 2025-01 --until 2025-02 --by hour --format json").json
    assert [row["gain"] for row in rows] == [0, 2, None, 4, 2]
    assert [row["value"] for row in series("export ha.light.hall --as jsonl").lines] == [True, None]


def test_the_history_of_the_node_is_imported(series: Run, kv_here: Run, address: str):
    for words in (("@.history.h", '{"pattern": "h.#", "versions": 9}'), ("h.x", "1"), ("h.x", "2")):
        kv_here("set", *words, "--node", address)
    assert "imported 2 points into 1 path" in series("import @.history --only h.#").out


@pytest.mark.parametrize(
    "data",
    [
        "time,a (°C)\n2026-01-01T00:00Z,1234.5\n".encode("utf-16"),
        "Export\r\n\r\nDatum;Uhrzeit;a [°C]\r\n;;\r\n1.1.2026;0:00;1.234,5\r\n".encode("cp1252"),
        'Entity ID,State,Last_Changed,Unit\na,"1,234.5",2026/01/01 12:00 AM,°C'.encode(),
        gzip.compress("timestamp\ta (°C)\n1767225600000\t1234.5\n".encode()),
    ],
    ids=["utf-16", "german", "american", "gzip"],
)
def test_files_as_people_save_them(tmp_path: Path, data: bytes):
    (tmp_path / "f").write_bytes(data)
    assert list(read_file(tmp_path / "f", Hints())) == [Row("a", T0, 1234.5, "°C")]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("time,bad\n2025-01-01,1\n01/02/2025,1", "line 3: cannot read the time"),
        ("time;bad\n2025-01-01;1.234", "--decimal"),
        ("time,bad\n2025-01-01,21,5", "more cells"),
        ("time,bad\n2025-01-01,5x", "not a number"),
        ("time,bad\n2205-01-01,5", "future"),
        ("time,value\n2025-01-01,5", "--to"),
        ("time,bad\n2025-01-01,1\n2025-01-01,2", "different values for the same time"),
        ("bad value=1", "TIMESTAMP"),
        ("", "no header"),
    ],
)
def test_a_bad_file_is_explained_and_imports_nothing(series: Run, text: str, message: str):
    Path("f").write_text(text)
    assert message in series("import f", code=2).err
    assert series("list bad --format json").json == []


def test_bad_rows_are_listed_and_the_others_imported(series: Run):
    Path("f").write_text(
        "time,some\n2025-01-01,1\n2025-13-45,2\n2025-01-03,x1,5\n2205-01-01,4\n2025-01-05,5\nTotal,6\n"
    )
    result = series("import f")
    assert [line.split(":")[0] for line in result.err.splitlines()] == [
        "skipped line 3",
        "skipped line 4",
        "skipped some at 2205-01-01T00",
        "skipped line 7",
    ]
    assert [row["value"] for row in series("export some --as jsonl").lines] == [1, 5]


def test_rows_that_share_a_time_are_told_apart_or_all_kept(series: Run):
    Path("f").write_text("time,room,value\n2025-01-01,hall,1\n2025-01-01,attic,2\n")
    assert "--label" in series("import f --to tie", code=2).err
    assert "into 2 paths" in series("import f --to tie --label room").out
    series("import f --to tie --keep-ties")
    assert [row["value"] for row in series("export tie --as jsonl").lines] == [1, 2]


def test_amounts_add_up_and_do_not_mix_with_readings(series: Run):
    rows = ("01.03.2025 23:30;01.03.2025 23:45;0,5", "01.03.2025 23:45;02.03.2025 00:00;0,5", "02.03.2025 00:00;;0,25")
    Path("f").write_text("Von;Bis;Wert (kWh)\n" + "\n".join(rows))
    series("import f --to grid")
    days = series("query grid --since 2025-03-01 --until 2025-03-03 --by day --format json").json
    assert [day["gain"] for day in days] == [1, 0.25]
    Path("f").write_text("time,value\n2025-03-05,5000")
    assert "is recorded as amount" in series("import f --to grid", code=2).err


def test_an_hour_is_corrected_and_moves_with_its_series(series: Run):
    def total(path: str) -> float:
        (day,) = series(f"query {path} --since 2025-03-04 --until 2025-03-05 --as gain --format json").json
        return float(day["gain"])

    Path("f").write_text("time,value\n2025-03-04 08:10,10\n2025-03-04 09:10,50\n2025-03-04 10:10,51\n")
    series("import f --to old.meter")
    assert "2 instead of 40" in series("correct old.meter --at 2025-03-04T09:30 --gain 2").out
    assert "no value in that hour" in series("correct old.meter --at 2025-03-01 --gain 2", code=2).err
    series("rename old new")
    assert (total("new.meter"), series("list old.# --format json").json) == (3, [])
    series("correct new.meter --at 2025-03-04T09:00 --undo")
    assert total("new.meter") == 41


def test_local_times_across_a_clock_change(tmp_path: Path, zone: Run):
    zone(BERLIN)
    (tmp_path / "f").write_text("time,a\n2025-10-26 02:30,1\n2025-10-26 02:30,2\n")
    first, second = read_file(tmp_path / "f", Hints())
    assert second.time - first.time == HOUR
    winter = datetime(2026, 1, 1, tzinfo=UTC).astimezone()
    assert moment("1.7.2025 1:00", winter) == moment("6 months ago", winter) == datetime(2025, 6, 30, 23, tzinfo=UTC)


@given(st.text(max_size=8) | st.floats(allow_nan=False, allow_infinity=False))
@settings(max_examples=60)
def test_values_survive_a_cell_and_a_line(value: Any):
    assert read_value(write_value(value)) == value
    assert list(line_protocol.read(line_protocol.line("a", (), T0, value).split("\n"))) == [Row("a", T0, value)]


@given(st.lists(st.floats(-1e199, 1e199), max_size=5), st.booleans())
@settings(max_examples=30)
def test_any_values_fit_the_picture_and_units_stay_text(values: list[float], ascii: bool):
    lines = [Curve("<a>", Points(range(len(values)), values, values, values, "\x1b]<°C"))]
    text = plot(lines, 0, 10, Look(40, 4, colour=False, ascii=ascii))
    assert all(len(row) <= 40 and row.isprintable() for row in text.split("\n"))
    assert text.isascii() == ascii
    assert "<a>" in "".join(ElementTree.fromstring(svg.picture(lines, 0, 10)).itertext())


@pytest.mark.slow
def test_no_line_is_drawn_through_a_gap():
    points = Points([0, 3], [1, 2], [1, 2], [1, 9], gaps=[(1, 3)])
    assert columns(points, 0, 4, 4) == [(1, 1), None, None, (2, 9)]
    assert svg.picture([Curve("a", points)], 0, 4).count("<polyline") == 2
