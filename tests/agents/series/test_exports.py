"""Exports of other programs, in the layouts that they save."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from kvagents.framework.past.track import HOUR
from kvagents.series.formats import Hints, Row, iso
from kvagents.series.formats.detect import read_file
from tests.agents.series.support import BERLIN

Read = Callable[[str], list[Row]]
TEN = "2024-01-18T10:00:00.000Z"


@pytest.fixture
def read(tmp_path: Path, zone: Callable[[str], None]) -> Read:
    zone(BERLIN)

    def run(text: str) -> list[Row]:
        (tmp_path / "f").write_text(text)
        return list(read_file(tmp_path / "f", Hints(skip=lambda _: None)))

    return run


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Date/time UTC,Active energy Wh\n2024-01-18 10:00,1.50", [("Active energy", 1.5, "Wh", "amount")]),
        ("timestamp,a_total_act_energy\n1705572000,1.5", [("a_total_act_energy", 1.5, "Wh", "amount")]),
        ("Datum;Zeit von;Zeit bis;Bezug in kWh\n18.01.24;11:00;11:15;1,5", [("Bezug", 1.5, "kWh", "amount")]),
        ("Von;18.01.2024\nVon;Bis;Bezug\n;;kWh\n18.1.2024 11:00;;1,5\nSumme;;9", [("Bezug", 1.5, "kWh", "amount")]),
        ("Von;Bis;Zählerstand [kWh]\n18.01.2024 11:00;;1,5", [("Zählerstand", 1.5, "kWh", None)]),
        ("Zeitraum;Wert (kWh)\n18.01.2024 11:00 - 18.01.2024 11:15;1,5", [("", 1.5, "kWh", "amount")]),
        ("DATE,START TIME,END TIME,USAGE,UNITS\n1/18/2024,11:00,11:14,1.5,kWh", [("USAGE", 1.5, "kWh", "amount")]),
        ("Use (kwh), Start, End\n1.5, 2024-01-18T10:00Z, 2024-01-18T10:30Z", [("Use", 1.5, "kWh", "amount")]),
        ('sep=,\n"Time","A","B"\n2024-01-18 11:00:00,21.5 °C,45%', [("A", 21.5, "°C", None), ("B", 45, "%", None)]),
        (
            "Time,Phase A\n2024-01-18 11:00,900\n2024-01-18 11:00,1.5 K",
            [("Phase A", n, None, None) for n in (900, 1500)],
        ),
        ("Hour Start,Use (Dutch: low)\n2024-01-18T11:00+01:00,1.5", [("Use (Dutch: low)", 1.5, None, None)]),
        (
            "From (date);From (time);Until (date);Until (time);Volume;Unit\n18/01/2024;11:00;18/01/2024;11:15;1,5;KWH",
            [("Volume", 1.5, "kWh", "amount")],
        ),
        ("Customer;Eva\n\nMeter;Taken (UTC);Gas\n1234567890;18.01.2024 10:00;7", [("Gas", 7, None, None)]),
        ("Giorno;Time;Gas\n18.01.2024;11:00;7", [("Gas", 7, None, None)]),
        (",Yield,Feed\n,Analog,Analog\nDD.MM.YYYY,[Wh],[Wh]\n18.01.2024 11:00,7,", [("Yield", 7, "Wh", None)]),
        ("Time,P (L1) (W),P (L2) (W)\n1705572000,1,2", [("P (L1)", 1, "W", None), ("P (L2)", 2, "W", None)]),
        ("Time,P (L1),P [W] (L2)\n1705572000,1,2", [("P (L1)", 1, None, None), ("P [W] (L2)", 2, "W", None)]),
        ("Time,P (A),P (B)\n1705572000,1,2", [("P (A)", 1, None, None), ("P (B)", 2, None, None)]),
        ("Time,PV (W),PV (kWh)\n1705572000,1,2", [("PV (W)", 1, "W", None), ("PV (kWh)", 2, "kWh", None)]),
        ("Time,Note,Unit,Use\n1705572000,ok,kWh,2", [("Note", "ok", None, None), ("Use", 2, "kWh", None)]),
        ("Time,Use (Wh)\n,-\n1705572000,2", [("Use", 2, "Wh", None)]),
        ("time,meter,value\n1705572000,a,1\n1705572000,b,2", [("a", 1, None, None), ("b", 2, None, None)]),
        (
            "#datatype,string,long,dateTime:RFC3339,double,string,string,string\n"
            ",result,table,_time,_value,_field,_measurement,room\n,,0,2024-01-18T10:00:00Z,1.5,temp,air,hall\n\n"
            "#datatype,string,long,dateTime:RFC3339,string,string,string\n"
            ",result,table,_time,_value,_field,_measurement\n,,1,2024-01-18T10:00:00.000000000Z,12,code,door\n",
            [("air.hall.temp", 1.5, None, None), ("door.code", "12", None, None)],
        ),
    ],
)
def test_layouts(read: Read, text: str, expected: list[Any]):
    rows = read(text)
    assert [(row.name, row.value, row.unit, row.record) for row in rows] == expected
    assert {iso(row.time) for row in rows} == {TEN}


@pytest.mark.parametrize(
    "time",
    [
        "18/01/2024 11:00",
        "01/18/2024 11:00 AM",
        "18-01-2024 11:00",
        "Jan 18, 2024 11:00",
        "18 January 2024 11:00:00",
        "18.01.2024 11:00 Uhr",
        "2024-01-18 11:00 CET",
        "2024-01-18 10:00:00 +0000 UTC",
        "2024-01-17 24:00-10:00",
        "202401181100",
        "45309,4583333333",
    ],
)
def test_dates(read: Read, time: str):
    assert [iso(row.time) for row in read(f"time;a\n{time};1")] == [TEN]


def test_one_date_shows_the_order_of_day_and_month_for_all(read: Read):
    assert iso(read("time,a\n02/01/2024 11:00,1\n18/01/2024 11:00,1")[0].time).startswith("2024-01-02")


@pytest.mark.parametrize("is_backwards", [False, True])
@pytest.mark.parametrize(
    ("clock", "halves"),
    [
        ("01:30 02:00 02:30 02:00 02:30 03:00", [0, 1, 2, 3, 4, 5]),
        ("02:00 02:30 02:00 02:30", [0, 1, 2, 3]),
        ("01:30 02:00 02:00 02:30 02:30 03:00", [0, 1, 3, 2, 4, 5]),
    ],
    ids=["whole", "only that hour", "sorted by the clock"],
)
def test_the_repeated_hour(read: Read, clock: str, halves: list[int], is_backwards: bool):
    lines = [f"26.10.2025 {time};{half}" for time, half in zip(clock.split(), halves, strict=True)]
    rows = sorted(read("time;a\n" + "\n".join(lines[:: -1 if is_backwards else 1])), key=lambda row: row.time)
    assert [(row.time - rows[0].time) * 2 / HOUR for row in rows] == [row.value for row in rows]


def test_influx_csv_keeps_spaces_and_names_a_quote_that_is_never_closed(read: Read):
    head = "#datatype,long,dateTime:RFC3339,string,string\n,table,_time,_value,_measurement\n"
    assert [row.value for row in read(f"{head},0,{TEN}, ajar ,door\n")] == [" ajar "]
    with pytest.raises(ValueError, match="line 3: a quote is never closed"):
        read(f'{head},0,{TEN},"ajar,door\n,0,{TEN},shut,door\n')


def test_a_time_of_day_under_an_unknown_title_completes_the_date(read: Read):
    rows = read("Datum;Alku;Loppu;Use (kWh)\n18.01.2024;11:00;11:15;1\n18.01.2024;11:15;11:30;2")
    assert [(iso(row.time)[11:16], row.record) for row in rows] == [("10:00", "amount"), ("10:15", "amount")]


def test_the_option_chooses_between_two_columns_of_times(read: Read, tmp_path: Path):
    with pytest.raises(ValueError, match=r"Billed.* and .*Taken.* --time-column"):
        read("Billed,Taken,Gas\n2024-02-01 08:00,2024-01-18 11:00,7")
    (row,) = read_file(tmp_path / "f", Hints(time_columns=("taken",)))
    assert (row.name, iso(row.time)) == ("Gas", TEN)


def test_different_columns_of_one_title_are_named(read: Read):
    with pytest.raises(ValueError, match=r"column 2.*column 3"):
        read("time,a,a\n1705572000,1,2")


def test_an_unknown_encoding_is_named(tmp_path: Path):
    (tmp_path / "f").write_text("time,a\n1705572000,Ťažký\n", "cp1250")
    with pytest.raises(ValueError, match="not UTF-8, UTF-16 or Windows-1252 text"):
        list(read_file(tmp_path / "f", Hints()))


def test_windows_1252_may_show_only_late(tmp_path: Path):
    rows = "".join(f"{1705572000 + second},a,1\n" for second in range(500))
    (tmp_path / "f").write_text(f"time,name,value\n{rows}1705573000,Wärme,7\n", "cp1252")
    assert {row.name for row in read_file(tmp_path / "f", Hints())} == {"a", "Wärme"}


def test_utf_16_needs_no_byte_order_mark(tmp_path: Path):
    (tmp_path / "f").write_text("Zeit;Wärme\n1705572000;7\n", "utf-16-le")
    assert [(row.name, row.value) for row in read_file(tmp_path / "f", Hints())] == [("Wärme", 7)]


@pytest.mark.parametrize(
    "text",
    [
        "time,a\n2024-01-18,(3.5)\n2024-01-19,3.5-",
        "Datum;a\n18.01.2024;(3,5)\n19.01.2024;3,5- kW",
        "_time,_measurement,a\n2024-01-18,m,(3.5)\n2024-01-19,m,3.5-",
    ],
)
def test_brackets_and_a_trailing_minus_make_a_number_negative(read: Read, text: str):
    assert [row.value for row in read(text)] == [-3.5, -3.5]


@pytest.mark.parametrize(
    ("title", "serial"),
    [
        *((title, "12345678") for title in ("Serial", "Meter Serial Number", "Seriennummer", "Zähler-Nr.", "S/N")),
        *(("Compteur", serial) for serial in ("1ESY1160123456", "E0012345678", "00123456", "123456789012")),
    ],
)
def test_a_serial_number_is_not_a_series_but_a_steady_total_is(read: Read, title: str, serial: str):
    rows = read(f"time,{title},total\n2024-01-18,{serial},87654321\n2024-01-19,{serial},87654321")
    assert [row.name for row in rows] == ["total", "total"]


def test_a_bad_cell_is_not_called_a_skipped_line(tmp_path: Path):
    (tmp_path / "f").write_text("time,a,b\n2024-01-18,1,2\n2024-01-19,3,4x\n")
    skipped: list[str] = []
    assert [row.value for row in read_file(tmp_path / "f", Hints(skip=skipped.append))] == [1, 2, 3]
    assert [reason.split(":")[0] for reason in skipped] == ["the cell 'b' in line 3"]
