"""Periods in the HTTP API, from the node's own history, and tables for spreadsheets."""

from datetime import datetime

import pytest

from kvnode.model.applied import RECORD

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module", autouse=True)
def _house(web):
    web.write({str(RECORD): {"zone": "Europe/Berlin"}, "home.meter": 1})


def seconds(text):
    return datetime.fromisoformat(text).timestamp()


@pytest.mark.parametrize(("zone", "offset"), [("", "+01:00"), ("&zone=Asia/Tokyo", "+09:00")])
def test_a_period_is_one_of_the_house_unless_a_zone_is_named(web, zone, offset):
    period = web.ask("GET", f"series/home.meter?period=2025-12{zone}").data["period"]
    assert period == {"start": seconds(f"2025-12-01T00:00{offset}"), "end": seconds(f"2026-01-01T00:00{offset}")}


@pytest.mark.parametrize(
    ("query", "by", "count", "last"),
    [
        ("period=2025-03-30", "hour", 23, "2025-03-30T23:00+02:00"),
        ("period=2025-10-26", "hour", 25, "2025-10-26T23:00+01:00"),
        ("period=2024-02", "day", 29, "2024-02-29"),
        ("period=2025", "month", 12, "2025-12"),
        ("period=2025-12&by=week", "week", 5, "2026-W01"),
    ],
)
def test_totals_divide_a_period_by_the_calendar(web, query, by, count, last):
    totals = web.ask("GET", f"totals/home.meter?{query}").data
    assert (totals["by"], len(totals["rows"]), totals["rows"][-1]["period"]) == (by, count, last)
    assert seconds(totals["rows"][-1]["end"]) == totals["period"]["end"]


def test_a_period_in_the_future_is_empty(web):
    assert web.ask("GET", "series/home.meter?period=2199").data["times"] == []
    assert web.ask("GET", "totals/home.meter?period=2199").data["rows"] == []


@pytest.mark.parametrize(
    ("call", "cause"),
    [
        ("series/home.meter?period=2025-13", "is not a period"),
        ("logbook?period=2025..2024", "must end after it begins"),
        ("series/home.meter?period=day&start=1h", "either period, or start and end"),
        ("totals/home.meter?period=2020..2025&by=hour", "more than 10000 rows"),
        ("totals/home.meter?period=2025&by=decade", "by must be one of"),
        ("totals/home.meter?period=2025&zone=Mars", "zone must be a time zone"),
    ],
)
def test_a_mistake_is_named(web, call, cause):
    answer = web.ask("GET", call)
    assert answer.status == 400
    assert cause in answer.data["detail"]


def test_a_table_is_written_for_a_german_spreadsheet(web):
    rows = [[{"time": "2026-12-24 18:00:00"}, {"day": "2026-12-24"}, "=A1", -0.25, None]]
    answer = web.ask("POST", "/api/v1/csv", {"rows": rows, "decimal_mark": ","})
    assert answer.data == "\ufeff2026-12-24 18:00:00;2026-12-24;'=A1;-0,25;\r\n"
    assert web.ask("POST", "csv", {"rows": [[{"day": "soon"}]]}).status == 400
