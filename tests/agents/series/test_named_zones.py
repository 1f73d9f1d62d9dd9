"""An export that names its time zone is read in that zone, wherever it is imported."""

import pytest

from kvagents.series.formats import Hints, iso
from kvagents.series.formats.detect import read_file

HELSINKI = "EET-2EEST,M3.5.0/3,M10.5.0/4"
ROWS = "15.01.2026 12:00;1\n15.07.2026 12:00;2\n"
CENTRAL, LOCAL = ["11:00", "10:00"], ["10:00", "09:00"]


@pytest.fixture
def utc_times(tmp_path, zone):
    zone(HELSINKI)

    def read(text):
        (tmp_path / "f").write_text(text)
        return [iso(row.time)[11:16] for row in read_file(tmp_path / "f", Hints())]

    return read


@pytest.mark.parametrize(
    ("title", "expected"),
    [
        ("MTU (CET/CEST)", CENTRAL),
        ("MTU (CET)", CENTRAL),
        ("Time CET/CEST", CENTRAL),
        ("time_cet", CENTRAL),
        ("Zeit (MEZ/MESZ)", CENTRAL),
        ("Time (CET/CEST, UTC+1/+2)", CENTRAL),
        ("Start Europe/Berlin", CENTRAL),
        ("Zeit (MEZ, UTC+1)", ["11:00", "11:00"]),
        ("Time (GMT/BST)", ["12:00", "11:00"]),
        ("Time (WET/WEST)", ["12:00", "11:00"]),
        ("Time (CST/CDT)", ["18:00", "17:00"]),
        ("Time (UTC)", ["12:00", "12:00"]),
        ("Time (EET/EEST)", LOCAL),
        ("Date/Time", LOCAL),
        ("Time (est.)", LOCAL),
    ],
)
def test_the_title_of_the_time_column_names_the_zone(utc_times, title, expected):
    assert utc_times(f"{title};Price\n{ROWS}") == expected


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("Day-ahead prices (CET/CEST)", CENTRAL),
        ("Day-ahead prices CET/CEST", CENTRAL),
        ("Exported 01.08.2026 08:00, all times in CET", CENTRAL),
        ("Zeitzone;Europe/Berlin", CENTRAL),
        ("Time zone;UTC+01:00", ["11:00", "11:00"]),
        ("Exported 01.08.2026 08:00 (UTC)", LOCAL),
        ("ROOF WEST", LOCAL),
        ("Roof (WEST)", LOCAL),
        ("ROOF EAST/WEST", LOCAL),
    ],
)
def test_a_title_line_names_the_zone(utc_times, line, expected):
    assert utc_times(f"{line}\nTime;Price\n{ROWS}") == expected


def test_the_repeated_hour_may_name_its_season_in_each_cell(utc_times):
    periods = (
        "25/10/2026 01:00:00 - 25/10/2026 02:00:00 (CEST)",
        "25/10/2026 02:00:00 (CEST) - 25/10/2026 02:00:00 (CET)",
        "25/10/2026 02:00:00 (CET) - 25/10/2026 03:00:00",
    )
    text = "MTU (CET/CEST),Price\n" + "".join(f"{period},1\n" for period in periods)
    assert utc_times(text) == ["23:00", "00:00", "01:00"]


def test_a_key_of_json_lines_names_the_zone(utc_times):
    assert utc_times('{"time (CET)": "2026-01-15 12:00", "path": "price", "value": 1}\n') == ["11:00"]
