"""Conditions as items of ``when``, and rules that tell several causes apart."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path as FilePath

import pytest

from kvagents.rules.model.state import State
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from tests.agents.rules.house import ROOT, House, at, plan, problems

FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/rule-edges.jsonl"
HALL = {
    "in": "home",
    "when": ["button", {"becomes": "not motion", "for": "5 min", "as": "quiet"}],
    "do": {"lamp": {"expr": "cause != 'quiet'"}},
}


def test_a_condition_triggers_once_after_it_has_lasted():
    home = House({"hall": HALL}, button=0, motion=False)
    for clock, motion in (("01:00", True), ("01:01", False), ("01:03", True), ("01:04", False)):
        home.set(clock, "home.motion", motion)
    home.until("01:06")
    home.restart()
    home.set("02:00", "home.button", 1)
    home.until("03:00")
    assert home.log() == ["01:09:00 home.lamp = False", "02:00:00 home.lamp = True"]


def test_an_outage_delays_it_and_does_not_repeat_it():
    home = House({"hall": HALL}, button=0, motion=True)
    home.set("01:00", "home.motion", False)
    for lost, back in (("01:04", "01:07"), ("02:00", "02:10")):
        home.set(lost, "home.motion", False, problem="lost")
        assert "lost" in str(home.engine.errors())
        home.set(back, "home.motion", False)
    home.until("03:00")
    assert home.log() == ["01:07:00 home.lamp = False"]
    assert list(home.engine.errors().values()) == [None]


def test_its_time_keeps_its_length_when_the_clock_is_set():
    home = House({"hall": HALL}, button=0, motion=True)
    home.set("01:00", "home.motion", False)
    home.now = at("02:00")
    home.engine.shift(timedelta(hours=1), home.now)
    home.until("03:00")
    assert home.log() == ["02:05:00 home.lamp = False"]


@pytest.mark.parametrize(("initially", "log"), [("wait", []), ("act", ["01:02:00 home.valve = False"])])
def test_a_first_result_triggers_on_request_and_the_time_can_be_computed(initially, log):
    edge = {"becomes": "leak", "for": "{{ patience }} min", "initially": initially}
    home = House({"shut": {"in": "home", "when": edge, "do": {"valve": False}}}, patience=2)
    home.set("01:00", "home.leak", True)
    home.until("02:00")
    assert home.log() == log


def test_a_condition_on_the_clock():
    home = House({"late": {"in": "home", "when": {"becomes": "hour >= 1.5"}, "do": {"lamp": False}}})
    home.until("03:00")
    assert home.log() == ["01:30:00 home.lamp = False"]


@pytest.mark.parametrize(
    ("item", "message"),
    [({"for": 5}, "needs becomes"), ({"becomes": "value"}, "cannot use value"), ({"becomes": "a", "fro": 5}, "fro")],
)
def test_refusals(item, message):
    (problem,) = problems({"x": {"in": "home", "when": ["b", item], "do": {"c": 1}}})
    assert message in problem


@pytest.mark.parametrize(("again", "lamp"), [("restart", False), ("replace", True)])
def test_replace_ends_a_run_without_undoing_it(again, lamp):
    steps = {"if": "value", "then": [{"lamp": True}, "5 min", {"lamp": False}]}
    home = House({"x": {"in": "home", "when": "key", "again": again, "do": steps}}, key=False, lamp=False)
    home.set("01:00", "home.key", True)
    home.set("01:01", "home.key", False)
    home.until("02:00")
    assert home.value(Path.parse("home.lamp")) is lamp


def test_an_event_with_fields_does_not_break_the_test_of_another_cause():
    rule = {"in": "home", "when": ["door", "remote"], "if": "cause == 'door' and value or holds(value.key == 1)"}
    home = House({"x": rule | {"do": {"lamp": True}}})
    home.send(Path.parse("home.remote"), {"key": 1})
    assert home.log() == ["00:00:00 home.lamp = True"]


def test_a_field_that_is_a_list_reads_as_json():
    home = House({"x": {"when": "home.remote", "if": "value.args == '[0, 43]'", "do": {"home.lamp": True}}})
    for args in ([1, 43], [0, 43]):
        home.send(Path.parse("home.remote"), {"args": args})
    assert home.log() == ["00:00:00 home.lamp = True"]
    assert [
        list(map(str, rule.undeclared))
        for rule in plan({"x": {"when": "home.a", "if": "value.b", "do": {}}}).bindings.values()
    ] == [["home.a"]]


def test_times_that_coincide_each_run_if_the_rule_asks_for_its_cause():
    rule = {"at": ["01:00", "every 1 h"], "do": {"event": {"home.notify": {"expr": "cause"}}}}
    home = House({"x": rule}, now="00:30")
    home.until("01:30")
    assert home.log() == ["01:00:00 home.notify ! 01:00", "01:00:00 home.notify ! every 1 h"]


def test_a_stored_mark_is_read():
    stored = parse_json(FIXTURE.read_text())
    home = VirtualHouse(at("01:02"), {Path.parse("home.motion"): False})
    home.begin(plan({"hall": HALL}).bindings.values(), {ROOT / ("hall",): State.from_value(stored["value"])})
    home.advance(at("02:00"))
    assert [(done.time, done.value) for done in home.done] == [(at("01:05"), False)]
