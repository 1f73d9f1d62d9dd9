"""``kv series`` names the periods of the house's calendar, and writes no file under a misleading name."""

from __future__ import annotations

import csv
import json
from pathlib import Path

import pytest

from kvnode.model.applied import RECORD
from tests.agents.series.test_commands import Run, address, series

__all__ = ["address", "series"]
pytestmark = [pytest.mark.usefixtures("zone"), pytest.mark.slow]


@pytest.fixture
def meter(series: Run, address: str, kv_here: Run) -> Run:
    """A house in Berlin, whose meter has gained 24 kWh on each day of December 2025 and January 2026."""
    assert kv_here("set", str(RECORD), '{"zone": "Europe/Berlin"}', "--node", address).code == 0
    first_hour_s = 1_764_543_600
    Path("m.csv").write_text("time,value (kWh)\n" + "".join(f"{first_hour_s + n * 3600},{n}\n" for n in range(1489)))
    series("import m.csv --to meter --record counter")
    return series


@pytest.mark.parametrize("machine", ["UTC", "Europe/Berlin", "America/Los_Angeles", "Asia/Tokyo"])
def test_each_row_has_its_period_in_the_house(meter: Run, zone, machine: str):
    zone(machine)
    out = meter("query meter --since 2025-12 --until 2026-01 --by month --format csv").out
    assert list(csv.reader(out.splitlines())) == [
        ["start", "path", "unit", "gain", "period"],
        ["2025-11-30T23:00:00.000Z", "meter", "kWh", "744.0", "2025-12"],
    ]
    first = {"hour": "2026-01-01T00:00+01:00", "day": "2026-01-01", "week": "2026-W01", "year": "2026"}
    for by, period in first.items():
        query = f"query meter --since 2026-01-01 --until 2026-01-02 --by {by}"
        assert meter(f"{query} --format json").json[0]["period"] == period
        assert meter(query).out.splitlines()[1].startswith(period.removesuffix("+01:00").replace("T", " "))


def test_a_period_is_compared_with_the_one_before(meter: Run):
    (row,) = meter("query meter --since 2026-01-05 --until 2026-01-12 --by week --offset 7d --format json").json
    assert (row["period"], row["gain"], row["gain_before"]) == ("2026-W02", 168, 168)


def test_an_export_has_the_format_that_its_name_promises(meter: Run):
    for words in ("x.xlsx", "X.ODS", "x.json", "x.csv.gz", "x.tsv", "x.csv --as line", "x.jsonl --as csv"):
        assert "this name promises" in meter(f"export meter --file {words}", code=2).err
    assert [file.name for file in Path().iterdir()] == ["m.csv"]
    for name in ("x.CSV", "x.txt", "x", "meter.2026-01"):
        meter(f"export meter --file {name}")
        assert Path(name).read_text().startswith("time,path,value,unit\n")
    for words in ("x.ndjson", "x.txt --as jsonl"):
        meter(f"export meter --file {words}")
        assert json.loads(Path(words.split()[0]).read_text().splitlines()[0])["value"] == 0
