"""The server tells a page what a week says now and next, and which values only rules need."""

from pathlib import Path as FilePath

import pytest

from kvagents.rules.runtime.outline import scratch_of, weeks_of
from kvagents.web.outline import Outline
from kvagents.web.week_rows import week_row
from kvnode.core.path import Path
from kvnode.data.text.times import aware_time
from kvnode.data.text.value_text import parse_json
from kvnode.model.device_model import find_devices
from kvnode.model.points import Points
from tests.agents.rules.house import at, plan

FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/week-away.jsonl"
WEEK, STATUS = (parse_json(line) for line in FIXTURE.read_text().splitlines())
ABOUT = {
    "home.heating": {"kind": "week", "unit": "°C"},
    "home.goal": {"kind": "setpoint"},
    "home.cellar.start": {"kind": "energy"},
    "home.cellar.total": {"kind": "energy", "name": "Last wash"},
}


def house(**status):
    points = Points()
    points.take(Path.parse(STATUS["path"]), STATUS["value"] | status)
    for path, about in ABOUT.items():
        points.take(Path.parse(f"@.about.{path}"), about)
    return points, Outline(points.statuses)


def row_at(now, **status):
    points, outline = house(**status)
    return week_row(points.point(Path.parse(WEEK["path"])), WEEK["value"], outline, now)[0]


@pytest.mark.parametrize(
    ("now", "value", "until", "following"),
    [
        (at("07:00"), 21, at("22:00"), at("12:00")),
        (at("07:00", 5), 21, at("09:00", 5), at("09:00", 5)),
        (at("07:00", 6), 15, at("16:00", 7), at("16:00", 7)),
        (at("17:00", 7), 21, at("23:00", 7), at("23:00", 7)),
    ],
    ids=["two slots alike", "before leaving", "away", "back"],
)
def test_a_week_says_what_comes_next(now, value, until, following):
    row = row_at(now)
    assert (row["value"], aware_time(row["until"]), aware_time(row["next"]["time"])) == (value, until, following)
    assert (row["sets"], "away" in row) == (["home.goal"], now < at("16:00", 7))


@pytest.mark.parametrize(
    "status", [{"state": "stopped"}, {"weeks": [STATUS["value"]["weeks"][0] | {"paused": at("08:00")}]}]
)
def test_nothing_is_promised_while_no_rule_follows_it(status):
    row = row_at(at("07:00"), **status)
    assert (len(row["slots"]), row["sets"], "next" in row) == (19, [], False)


def test_the_agent_lists_the_followers_of_a_week_and_its_scratch_values():
    rules = {
        "week": {"when": "home.heating", "do": {"home.goal": {"expr": "value"}, "home.note": "new"}},
        "washing": {
            "while": "home.washer",
            "do": {path: {"expr": "home.meter"} for path in ("home.cellar.start", "home.cellar.total", "home.goal")},
        },
    }
    week, washing = plan(rules, about=ABOUT).bindings.values()
    assert [*weeks_of(week), *weeks_of(washing)] == STATUS["value"]["weeks"]
    assert [*scratch_of(week), *scratch_of(washing)] == STATUS["value"]["scratch"]


def test_a_scratch_value_has_no_card_unless_it_has_a_name():
    points, outline = house()
    devices = outline.applied_to(find_devices(points))
    assert [str(path) for path, device in devices.items() if not device.is_everyday] == ["home.cellar.start"]
