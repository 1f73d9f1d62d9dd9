"""Intervals, fields of events, computed values, and tests for missing inputs."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.planning.moments import Place
from kvagents.rules.model.fact import Fact
from kvagents.rules.parsing.every import Every
from kvnode.core.path import Path
from tests.agents.rules.house import House, problems

CHANGES = [datetime(2026, 3, 29, 1, tzinfo=UTC), datetime(2026, 10, 25, 1, tzinfo=UTC)]
"""Of daylight saving time, in Berlin."""


def test_an_interval_counts_from_midnight():
    home = House({"pond": {"at": "every 20 min", "do": {"event": {"home.feed": 1}}}}, now="07:05")
    home.until("08:00")
    assert [line[:5] for line in home.log()] == ["07:20", "07:40", "08:00"]
    assert "divide a day" in problems({"pond": {"at": "every 7 min", "do": {"home.a": 1}}})[0]


@given(st.sampled_from(CHANGES), st.integers(-9000, 9000), st.sampled_from([1, 900, 2700, 3600, 7200, 86_400]))
def test_the_next_time_becomes_the_last(change: datetime, offset_s: int, interval_s: int):
    every, place, now = Every(interval_s), Place("Europe/Berlin"), change + timedelta(seconds=offset_s)
    following = every.next(now, place)
    assert every.last(now, place) <= now < following <= now + timedelta(seconds=interval_s + 3600)
    assert every.last(following, place) == following


def test_match_selects_events_by_their_fields():
    home = House({"key": {"when": "home.remote", "match": {"args": {"key": 1}}, "do": {"event": {"home.hit": 1}}}})
    for value in ("text", {}, {"args": {"key": 2}}, {"args": {"key": 1, "long": True}, "battery": 3}):
        home.send(Path.parse("home.remote"), value)
    assert len(home.log()) == 1


def test_a_computed_value_follows_its_inputs_and_goes_with_them():
    rules = {
        "sum": {"in": "home", "compute": {"surplus": "max(pv - load, 0)"}},
        "use": {"in": "home", "compute": {"plenty": "holds(surplus > 500)"}},
    }
    home, surplus, plenty = House(rules, pv=1000, load=300), Path.parse("home.surplus"), Path.parse("home.plenty")
    assert (home.value(surplus), home.value(plenty)) == (700, True)
    home.set("01:00", "home.pv", 1000, problem="lost")
    assert (home.value(surplus), home.value(plenty)) == (None, False)
    home.set("02:00", "home.pv", 400)
    assert home.value(surplus) == 100


def test_a_value_cannot_be_computed_from_itself():
    assert "loop" in problems({"sum": {"in": "home", "compute": {"total": "total + 1"}}})[0]


def test_known_gives_a_fallback_but_waits_for_an_agent_that_is_starting():
    rule = {"in": "home", "while": "lux < 20 if known(lux) else true", "do": {"lamp": True}}
    home = House({"hall": rule}, lux=100)
    home.set("01:00", "home.lux", 100, problem="unknown")
    assert home.log() == []
    home.set("02:00", "home.lux", 100, problem="lost")
    assert home.log() == ["02:00:00 home.lamp = True"]


def test_a_message_shows_values_and_is_sent_even_if_one_is_lost():
    message = {"title": "Frost", "message": {"template": '{"now": {{ temp }}, "wind": {{ wind * 3.6 }}}'}}
    home = House(
        {"frost": {"in": "home", "when": "bell", "do": {"event": {"home.notify": message}}}}, temp=-2, wind=1.1
    )
    home.send(Path.parse("home.bell"), True)
    home.set("01:00", "home.temp", -2, problem="lost")
    home.send(Path.parse("home.bell"), True)
    home.set("02:00", "home.wind", 1.1, problem="lost")
    home.send(Path.parse("home.bell"), True)
    texts = ['{"now": -2, "wind": 3.96}', '{"now": unavailable, "wind": 3.96}']
    assert [done.value for done in home.done] == [{"title": "Frost", "message": text} for text in texts]


def test_expressions_read_the_fields_of_an_event():
    home = House({"dial": {"when": "home.dial", "if": "value.args.level > 0", "do": {"home.a": {"expr": "value.id"}}}})
    for event in ({"id": 1, "args": {"level": 5}}, {"id": 2, "args": {"level": 0}}, {"id": 3}, "text"):
        home.send(Path.parse("home.dial"), event)
    assert [done.value for done in home.done] == [1]


def test_an_input_that_is_only_read_during_a_run_wakes_no_rule():
    rule = {"if": "home.lux < 20", "do": {"home.lamp": True}}
    home = House({"dusk": {"at": "sunset", **rule}, "door": {"when": "home.door", **rule}}, lux=50, door=False)
    home.engine.on_change(Path.parse("home.lux"), Fact(10), home.now)
    assert home.engine.due(home.now) > home.now
    home.set("01:00", "home.door", True)
    assert home.log() == ["01:00:00 home.lamp = True"]


def test_a_step_waits_for_a_condition_or_its_time_limit():
    steps = [{"valve": True}, "20 min or until full", "1 min", {"valve": False}]
    home = House({"fill": {"in": "home", "at": ["07:00", "08:00", "09:00"], "do": steps}}, full=False)
    home.set("07:05", "home.full", True)
    home.set("08:30", "home.full", False)
    home.set("09:02", "home.full", True, problem="lost")
    home.until("10:00")
    assert [line[:5] for line in home.log() if line.endswith("False")] == ["07:06", "08:01", "09:21"]


def test_a_wait_survives_a_restart():
    home = House({"wash": {"in": "home", "at": "07:00", "do": ["until idle", {"event": {"done": 1}}]}}, idle=False)
    home.until("08:00")
    home.restart()
    home.set("11:00", "home.idle", True)
    assert home.log() == ["11:00:00 home.done ! 1"]
