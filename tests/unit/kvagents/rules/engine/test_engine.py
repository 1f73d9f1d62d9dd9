"""What rules do and say: doors, lapses, loops, computed values, safety holds, and ``kv rules why``."""

from dataclasses import replace

import pytest

from kvagents.rules.engine import delays
from kvagents.rules.engine.acts import Acts
from kvagents.rules.engine.computed import is_in_tree
from kvagents.rules.model.fact import Fact
from kvnode.core.path import Path
from kvnode.data.clock import AWAITS_SERVER
from kvnode.model.holds import SafetyHold
from tests.unit.kvagents.rules.bench import (
    IT,
    MINUTE,
    NOON,
    ROOT,
    SECOND,
    Home,
    at,
    home,
    rule_of,
    rules_of,
    running_of,
)

X = home("x")
WATER = {"while": "a", "do": [{"valve": True}, "10 min", {"valve": False}], "else": {"valve": False}}


def why(house):
    found = house.engine.explain(IT, house.now)
    return found["cause"], found["says"]


@pytest.mark.parametrize(
    ("entry", "cause", "says", "traced"),
    [
        ({"while": "a"}, "while a", "a is true", "while a"),
        ({"while": "b"}, "while b", "b is false", None),
        ({"while": "a", "if": "b"}, "while a", "b is false", None),
        ({"while": "a", "until": "b"}, "until b", "b is false", "while a"),
        ({"during": "11:00-13:00"}, "during 11:00-13:00", "it is 11:00-13:00", "during 11:00-13:00"),
        ({"during": "13:00-14:00"}, "during 13:00-14:00", "it is not 13:00-14:00", None),
        ({"when": "key"}, "when home.key", "it ran", "when home.key"),
        ({"when": "key", "if": "b"}, "when home.key", "b is false", None),
        ({"when": "key", "if": "c"}, "when home.key", "home.c is missing", None),
        ({"when": {"becomes": "hour >= 12.05"}}, "when hour >= 12.05", "it ran", "when hour >= 12.05"),
        ({"at": "12:02"}, "at 12:02", "it ran", "at 12:02"),
    ],
)
def test_a_rule_says_which_clause_it_has_evaluated_and_what_came_of_it(entry, cause, says, traced):
    house = Home({**entry, "do": {"x": 1}}, a=True, b=False)
    house.press("12:05")
    assert why(house) == (cause, says)
    assert [run.why for run in house.state.runs] == ([traced] if traced else [])


def test_an_explanation_has_the_inputs_the_error_and_the_skipped_trigger():
    house = Home({"when": "key", "if": "a and sun < azimuth", "do": {"x": 1}}, a=True)
    house.lose("12:00", "a")
    house.press("12:00", value=3)
    found = house.engine.explain(IT, NOON)
    skipped = found.pop("skipped")
    inputs = found.pop("inputs")
    says = "home.a is lost"
    assert found == {"held": {}, "active": False, "cause": "when home.key", "says": says, "trouble": says, "next": None}
    assert skipped.pop("inputs") == inputs | {"value": {"of": "home.key", "value": 3, "time": NOON}}
    assert skipped == {"time": NOON, "did": "skipped", "why": says}
    assert inputs["a"] == {"of": "home.a", "value": True, "time": NOON, "author": "people", "trouble": "lost"}
    assert [inputs[name]["of"] for name in ("sun", "azimuth")] == ["the sun's height", "the sun's azimuth"]
    assert inputs["sun"]["value"] == round(house.engine.running(IT).rule.place.height(NOON), 1)


def test_a_value_that_has_to_wait_names_the_rule_that_goes_first():
    house = Home({"while": "a", "do": {"x": 1}}, {"storm": {"while": "b", "rank": 1, "do": {"x": 2}}}, a=False, b=True)
    house.put("12:01", a=True)
    assert house.engine.explain(IT, house.now)["held"] == {"home.x": "storm"}
    assert house.state.runs[0].held == {X: "storm"}
    house.engine.give_up(ROOT / "storm", house.now)
    assert house.engine.state(ROOT / "storm").runs[0].why == "this instance may no longer run it"


@pytest.mark.parametrize(
    ("steps", "code", "message"),
    [
        ({"x": {"expr": "c"}, "y": 1}, "input", "home.x is not set: home.c is missing"),
        ([{"x": 1, "y": 1}, "1 min", {"restore": "x"}], "value", "home.x is not set: it had no value to restore"),
        (
            [{"y": 1}, {"if": "c", "then": {"x": 1}}],
            "input",
            "the run is cancelled, because a branch is unknown: home.c is missing",
        ),
    ],
)
def test_an_action_without_a_value_is_reported_and_the_others_run(steps, code, message):
    house = Home({"when": "key", "do": steps})
    house.press("12:00")
    assert "12:00 y=1" in house.did("12:05")
    assert house.error == (code, message)


def test_a_trigger_during_a_run_can_be_ignored():
    house = Home({"when": "key", "again": "ignore", "do": ["5 min", {"x": 1}]})
    house.press("12:00")
    house.press("12:01")
    assert why(house)[1] == "the previous run was still in progress"
    assert house.did("13:00") == ["12:05 x=1"]


def test_only_the_second_late_change_in_a_row_is_an_error():
    house = Home({"when": "a", "late": "1 min", "do": {"x": 1}}, a=0)
    error = "late", "changes of home.a arrive too late to act on: check links and clocks"
    for value, (age_s, expected) in enumerate([(61, None), (60, None), (61, None), (70, error)], 1):
        house.tell(home("a"), value, written=NOON - age_s * SECOND)
        assert (bool(house.did()), house.error) == (age_s == 60, expected)
    skipped = house.engine.explain(IT, NOON)["skipped"]
    assert (skipped["did"], skipped["why"]) == ("skipped", "the change of home.a was 70 s old when it arrived")


def test_a_missed_time_is_named_in_local_time():
    for entry in ({"at": "12:05"}, {"when": "week"}):
        house = Home({**entry, "do": [{"x": 1}, "1 s", {"x": 2}]}, week="mon-sun 08:00 17, 12:05 21")
        house.until("12:01")
        house.boot("12:15:01")
        assert (house.did(), house.error) == ([], ("missed", "the run at 2026-06-04 12:05 was missed"))
        house = Home({**entry, "do": [{"x": 1}, "1 s", {"x": 2}]}, week="mon-sun 08:00 17, 12:05 21")
        house.until("12:01")
        house.boot("12:15")
        assert (house.did(), house.error) == (["12:15 x=1"], None)


def test_a_week_without_a_value_is_an_error_until_it_has_one():
    house = Home({"when": "week", "do": {"x": {"expr": "value"}}})
    assert house.error == ("week", "home.week is missing")
    house.put("12:01", week="mon-sun 08:00 17")
    assert (house.did(), house.error) == (["12:01 x=17"], None)


@pytest.mark.parametrize(("age_s", "moves"), [(60, True), (61, False)])
def test_a_door_moves_only_for_a_cause_of_the_last_minute(age_s, moves):
    house = Home({"when": "key", "do": {"gate": 100, "x": 1}}, gate=0)
    house.engine.on_event(home("key"), True, NOON, late_by=age_s * SECOND)
    assert house.did("12:01") == ["12:00 gate=100"] * moves + ["12:00 x=1"]
    assert moves or (house.error.code == "missed" and "it was too late to move a door" in house.error.message)


@pytest.mark.parametrize("cause", [{"while": "a", "for": "3 min"}, {"when": {"becomes": "a", "for": "3 min"}}])
@pytest.mark.parametrize(("goal", "log"), [(0, ["12:13 gate=0"]), (100, [])])
@pytest.mark.parametrize("has_begun", [False, True])
def test_a_delay_that_an_outage_has_hidden_is_watched_again_to_close_but_not_to_open(cause, goal, log, has_begun):
    house = Home({**cause, "do": {"gate": goal}}, a=False, gate=100 - goal)
    house.put("12:00", a=has_begun)
    house.lose("12:01", "a")
    house.put("12:10", a=True)
    assert house.did("12:30") == log


def test_a_delay_is_watched_again_only_if_it_is_a_minute_long_and_more_than_a_minute_late():
    closes = rule_of({"when": "key", "do": [{"gate": 0}, "1 min", {"gate": 100}]}).do
    cases = [(60, 61), (59, 61), (60, 60)]
    assert [delays.must_watch(closes, delay_s, late_s * SECOND) for delay_s, late_s in cases] == [True, False, False]
    running = running_of(WATER)
    for age_s, unseen_s in [(11, 1), (5, 0)]:
        began = NOON - 10 * SECOND
        assert delays.begin(running, "key", (), 30, began=began, age=age_s * SECOND, now=NOON) == began
        assert delays.end(running, "key", NOON, NOON + MINUTE) == MINUTE + unseen_s * SECOND


@pytest.mark.parametrize(("back_at", "log"), [("12:01:30", ["12:01:30 gate=100"]), ("12:04", [])])
def test_a_wait_that_ends_after_a_long_gap_opens_no_door(back_at, log):
    house = Home({"when": "key", "do": ["10 min or until a", {"gate": 100}]}, a=False, gate=0)
    house.press("12:00")
    house.lose("12:01", "a")
    house.put(back_at, a=True)
    assert house.did("12:30") == log


def test_a_computed_value_passes_the_age_of_its_cause_on_to_a_door():
    for back_at, opens in [("12:01:30", True), ("12:05", False)]:
        house = Home({"compute": {"b": "a > 0"}}, {"gate": {"when": "b", "do": {"gate": 100}}}, a=0, gate=0)
        house.set("12:01", "home.a", 0, problem="unknown")
        house.put(back_at, a=1)
        assert (house.value(home("gate")) == 100) is opens


@pytest.mark.parametrize(
    ("lost_at", "back_at", "log"),
    [
        ("12:02", "12:05", ["12:05 valve=True", "12:10 valve=False"]),
        ("12:02", "12:10", ["12:10 valve=False"]),
        ("12:02", "12:15", ["12:15 valve=False"]),
    ],
)
def test_a_sequence_keeps_its_times_across_a_lapse(lost_at, back_at, log):
    house = Home(WATER, a=True, valve=False)
    house.lose(lost_at, "a")
    assert house.did(back_at) == ["12:00 valve=True", "12:03 valve=False"]
    house.put(back_at, a=True)
    assert house.did("13:00") == log


@pytest.mark.parametrize(("back_at", "rings"), [("12:20", True), ("12:20:01", False)])
def test_after_a_lapse_a_late_step_sets_only_its_levels(back_at, rings):
    house = Home({"while": "a", "do": ["10 min", {"x": 1, "chime": True, "event": {"say": "hi"}}]}, a=True)
    house.lose("12:02", "a")
    house.put(back_at, a=True)
    assert sorted(house.did()) == [f"{back_at} {act}" for act in ["chime=True", "say!hi"] * rings + ["x=1"]]


def test_a_lapse_holds_events_and_doors_over_until_the_condition_is_known_to_be_false():
    house = Home(
        {"while": "a", "linger": "2 min", "do": {"x": 1}, "else": {"x": 0, "lock": False, "event": {"say": "hi"}}},
        a=True,
    )
    house.lose("12:11", "a")
    assert house.did("12:20") == ["12:00 x=1", "12:13 x=0"]
    house.put("12:20", a=False)
    assert house.did() == ["12:20 say!hi"]
    assert [run.why for run in house.state.runs] == ["a is false", "home.a is lost", "while a"]


def loop(*written):
    """The check would refuse these two rules together."""
    house = Home({"when": "a", "do": {"b": {"expr": "value + 1"}}}, a=0, b=0)
    rules = [house.engine.running(IT).rule, *rules_of({"to": {"when": "b", "do": {"a": {"expr": "value"}}}}).values()]
    house.begin(replace(rule, written=time) for rule, time in zip(rules, written or (None, None), strict=True))
    return house


def test_a_loop_suspends_a_rule_for_ten_minutes():
    house = loop()
    house.put("12:00", a=1)
    chain = " -> ".join(["to", "it"] * 4)
    assert (len(house.did()), house.error) == (
        8,
        ("loop", f"{chain} triggered one another: it is suspended for 10 minutes"),
    )
    house.put("12:09:59", a=50)
    assert (house.did(), why(house)[1]) == ([], "it is paused")
    assert (house.did("12:10"), house.error) == ([], None)


def test_of_two_rules_in_a_loop_the_newer_one_is_suspended():
    house = loop(at("10:00"), at("11:00"))
    house.put("12:00", a=1)
    assert (house.error, house.engine.errors()[ROOT / "to"].code) == (None, "loop")


@pytest.mark.parametrize(("away_s", "goes_on"), [(60, True), (61, False)])
def test_repetitions_pause_without_their_until_and_end_after_a_minute(away_s, goes_on):
    house = Home({"when": "key", "repeat": "5 min", "until": "a", "do": {"event": {"say": "hi"}}}, a=False)
    house.press("12:00")
    house.lose("12:04:30", "a")
    assert house.error == ("input", "home.a is lost")
    house.advance(house.now + away_s * SECOND)
    house.tell(home("a"), False)
    assert (house.did("12:11"), house.error) == (["12:00 say!hi", *["12:05:30 say!hi", "12:10 say!hi"] * goes_on], None)


def test_a_computed_value_is_deleted_while_it_has_no_result():
    house = Home({"compute": {"x": "a + 1", "y": "b"}}, a=1, b=5)
    assert (house.did(), why(house)) == (["12:00 x=2", "12:00 y=5"], ("compute", "its values are current"))
    house.set("12:01", "home.a", 1, problem="unknown")
    house.put("12:01", b=6)
    assert (house.value(X), house.did(), house.error) == (2, ["12:01 y=6"], None)
    assert house.engine.running(IT).undecided_results == {X}
    house.lose("12:02", "a")
    assert (house.value(X), house.error) == (None, ("input", "home.a is lost"))
    house.put("12:03", a=2)
    house.boot("12:04")
    assert (house.value(X), house.did(), house.error) == (3, [], None)


def test_a_rule_that_lacks_a_computed_value_needs_no_error_if_the_cause_has_one():
    house = Home({"while": "x > 0", "do": {"y": 1}}, {"sum": {"compute": {"x": "a + 1"}}}, a=1)
    for is_explained, code in [(True, "explained"), (False, "input")]:
        house.engine.on_change(home("a"), Fact(1, problem="lost", is_explained=is_explained), NOON)
        house.until("12:00")
        assert house.error.code == code


@pytest.mark.parametrize(
    ("author", "log"), [("rules/house.it", ["12:01 x=2"]), ("eva", ["12:01 x=2"]), ("rules/house.b", [])]
)
def test_a_repair_writes_a_result_again_unless_another_rule_has_set_it(author, log):
    house = Home({"compute": {"x": "a + 1"}}, a=1)
    assert is_in_tree(house.engine.running(IT), house.engine.facts, X)
    house.did()
    house.set("12:01", "home.x", 9, author=author)
    house.engine.repair(IT, house.now)
    assert house.did("12:02") == log


@pytest.mark.parametrize(
    ("otherwise", "then"),
    [
        ({"valve": True, "x": 1}, {home("valve.set"): True}),
        ({"valve": {"expr": "b"}}, {home("valve.set"): None}),
        ({"if": "b", "then": {"valve": False}, "else": {"valve": True}}, {home("valve.set"): False}),
        ([{"valve": False}, "1 min", {"valve": True}], {home("valve.set"): False}),
        ({"x": 1, "valve": True}, {home("valve.set"): True}),
        ({"x": 1}, {}),
    ],
)
def test_a_safety_hold_announces_the_first_value_of_its_else(otherwise, then):
    house = Home(
        {"while": "a", "level": "safety", "do": {"valve": False}, "else": otherwise}, a=True, b=True, valve=True
    )
    hold = SafetyHold(home("valve.set"), "rules/house.it", False)
    assert house.engine.holds(IT) == [hold]
    assert house.engine.announced(IT, hold, NOON).then == then
    assert house.engine.is_ignored(hold, house.engine.running(IT).rule)
    assert not house.engine.is_enforced(hold)


@pytest.mark.parametrize(("name", "value", "waits_longer"), [("valve", False, True), ("gate", 0, False)])
def test_a_hold_stays_until_the_agent_has_the_else_and_on_a_door_for_ten_seconds_at_most(name, value, waits_longer):
    house = Home(
        {"while": "a", "level": "safety", "do": {name: value}, "else": {name: value}}, a=True, valve=True, gate=100
    )
    (hold,) = house.engine.holds(IT)
    record = {"choice": None, "safety": hold.holder, "command_age": 60}
    assert house.engine.on_record(Path.parse(f"@.commands.toy.t.{hold.src}"), record)
    assert house.engine.is_enforced(hold)
    assert not house.engine.is_ignored(hold, house.engine.running(IT).rule)
    assert not house.engine.must_outlast_rule(IT, hold, NOON)
    house.put("12:01", a=False)
    waits = [house.engine.must_outlast_rule(IT, hold, at(clock)) for clock in ("12:01:10", "12:01:11")]
    assert waits == [True, waits_longer]


def test_a_held_value_stays_until_a_later_step_of_else_sets_its_device():
    entry = {"while": "a", "level": "safety", "do": {"valve": False}, "else": ["5 min", {"valve": True}]}
    house = Home(entry, a=True, valve=True)
    house.did()
    house.put("12:01", a=False)
    assert house.did("12:10") == ["12:01 valve=False", "12:06 valve=True"]


def test_a_write_replaces_those_of_rules_that_would_be_carried_out_later():
    first, second, third = (running_of(WATER) for _ in range(3))
    acts = Acts()
    for running in (first, second, third, second):
        acts.write(running, X, len(acts), "author")
    assert [(act.writes, act.authors) for act in acts.values()] == [
        ({X: 0}, {X: "author"}),
        ({X: 3}, {X: "author"}),
        ({}, {}),
    ]


def test_a_state_is_reported_for_saving_once_for_each_change():
    house = Home({"while": "a", "do": {"x": 1}}, a=False)
    engine = house.engine
    assert (engine.changed(), engine.changed()) == ([IT], [])
    house.put("12:01", a=True)
    assert engine.may_save_later
    assert (engine.changed(), engine.saved(IT)) == ([IT], house.state.value())
    house.put("12:02", a=2)
    assert engine.changed() == []
    assert not Home(WATER, a=True).engine.may_save_later


def test_runs_that_another_agent_triggers_are_limited_to_600_a_minute():
    for last_at, error in [
        ("12:00:59", "it ran 600 times in a minute: it is suspended for 10 minutes"),
        ("12:01", None),
    ]:
        house = Home({"when": "key", "do": {"x": 1}})
        house.engine.running(IT).foreign_runs.extend([NOON] * 599)
        for clock in ("12:00", last_at):
            house.until(clock)
            house.engine.on_event(home("key"), True, house.now, "rules/other.ring")
            house.until(clock)
        assert house.error == (error and ("loop", error))


def test_a_loop_through_a_computed_value_is_noticed():
    house = Home({"when": "a", "do": {"b": {"expr": "value + 1"}}}, a=0, b=0)
    house.begin(rules_of({"sum": {"compute": {"a": "b"}}}).values())
    house.put("12:00", b=1)
    assert "it -> sum -> it" in house.error.message


def test_nothing_is_repeated_while_a_rule_lingers():
    house = Home({"while": "a", "linger": "5 min", "repeat": "2 min", "do": {"event": {"say": "hi"}}}, a=True)
    assert house.state.repeat.entry() == {"did": "do", "waits": [], "due": at("12:02"), "given": {}}
    house.put("12:03", a=False)
    assert house.did("12:30") == ["12:00 say!hi", "12:02 say!hi"]


@pytest.mark.parametrize(("back_at", "repeats"), [("12:15", True), ("12:15:01", False)])
def test_a_long_outage_ends_the_repetitions_of_a_triggered_rule(back_at, repeats):
    house = Home(
        {"when": "key", "late": "10 min", "repeat": "5 min", "until": "hour > 13", "do": {"event": {"say": "hi"}}}
    )
    house.press("12:00")
    house.boot(back_at)
    assert bool(house.did("12:30")) is repeats


def test_an_edge_that_has_triggered_does_not_trigger_again_although_it_may_at_first():
    house = Home({"when": {"becomes": "a > 1", "initially": "act"}, "do": {"event": {"say": "hi"}}}, a=2)
    house.put("12:01", a=3)
    assert (house.did(), house.state.edges) == (["12:00 say!hi"], {"a > 1 0": True})


def test_a_late_slot_is_no_error_if_its_if_is_false():
    for limit, is_missed in [(20, True), (25, False)]:
        entry = {"when": "week", "if": f"value > {limit}", "do": [{"x": 1}, "1 s", {"x": 2}]}
        house = Home(entry, week="mon-sun 08:00 17, 12:05 21")
        house.boot("13:00")
        assert (house.error is not None) is is_missed


def test_a_trigger_waits_for_the_time_server_and_is_not_late_for_that():
    house = Home({"at": "12:05", "late": "1 min", "do": {"x": 1}})
    house.boot("12:04", awaits_time_server=True)
    assert (house.did("12:09"), why(house)[1]) == ([], AWAITS_SERVER)
    house.engine.trust_clock(house.now)
    assert (house.did("12:10"), house.error) == (["12:09 x=1"], None)


@pytest.mark.parametrize(("watched_until", "log"), [("12:09:30", ["12:10 gate=100"]), ("12:05", [])])
def test_a_state_rule_moves_a_door_after_a_start_only_if_the_outage_was_short(watched_until, log):
    house = Home({"while": "a", "do": {"gate": 100}}, a=False, gate=0)
    house._values[home("a")] = Fact(True, at("12:09:50"))
    house.boot("12:10", watched_until=watched_until)
    assert house.did("12:11") == log


def test_a_door_closes_on_time_when_until_or_the_end_of_linger_is_seen():
    for entry, values in [({"until": "b"}, {"a": False, "b": True}), ({"linger": "1 min"}, {"a": False})]:
        house = Home({"while": "a", **entry, "do": {"x": 1}, "else": {"gate": 0}}, a=True, b=False, gate=100)
        house.put("12:30", **values)
        assert house.did("12:40")[-1] == ("12:30 gate=0" if "until" in entry else "12:31 gate=0")


def test_a_rule_that_waits_for_an_answer_does_not_lapse():
    ask = {"event": {"notify": {"message": "Close?", "actions": ["Yes"]}}}
    house = Home({"while": "a", "do": [ask, "30 min or until answered", {"x": 1}]}, a=True)
    house.lose("12:01", "a")
    house.until("12:10")
    assert (house.state.active, house.engine.explain(IT, house.now)["next"]) == (True, at("12:11"))


def test_a_question_is_asked_again_after_a_lapse_with_its_whole_time():
    ask = {"event": {"notify": {"message": "Close?", "actions": ["Yes"]}}}
    entry = {"while": "a", "do": [{"x": 1}, ask, "30 min or until answered", {"y": 1}], "else": {"x": 0}}
    house = Home(entry, a=True)
    house.lose("12:01", "a")
    house.did("12:10")
    house.put("12:10", a=True)
    assert [line[:12] for line in sorted(house.did("13:00"))] == ["12:10 notify", "12:10 x=1", "12:40 y=1"]


@pytest.mark.parametrize(("name", "value", "is_set_again"), [("valve", True, True), ("opener", True, False)])
def test_the_pulse_of_a_gate_is_not_given_again_after_a_lapse(name, value, is_set_again):
    house = Home({"while": "a", "do": {name: value}, "else": {name: False}}, a=True, valve=False, opener=False)
    house.lose("12:01", "a")
    house.did("12:10")
    house.put("12:10", a=True)
    assert (house.did(), house.error) == ([f"12:10 {name}=True"] * is_set_again, None)


def test_a_missing_helper_is_the_error_of_a_rule_that_has_no_other():
    house = Home({"when": "key", "do": {"x": 1}})
    house.begin([replace(house.engine.running(IT).rule, helpers=(home("a"),))])
    assert house.error == ("input", "home.a is missing")
    house.put("12:01", a=1)
    assert house.error is None


def test_a_rule_follows_neither_the_inputs_nor_the_timers_of_its_removed_text():
    house = Home({"while": "mean_over(a, 1 min) > 0", "do": {"x": 1}}, a=1)
    house.stop("12:00:30")
    house.put("12:00:40", a=2)
    assert (house.engine.due(house.now), house.engine.remove(IT, house.now)) == (None, [])
    house.until("12:01")
    house.last_state.past = {}
    house.start(rule_of({"while": "mean_over(a, 1 min) > 0", "do": {"x": 1}}))
    assert house.did("12:05") == ["12:02 x=1"]


def test_a_rule_that_another_has_displaced_is_saved_too():
    house = Home(
        {"while": "a", "do": {"x": 1}},
        {"later": {"when": "key", "do": {"x": 2}}, "idle": {"while": "b", "do": {"y": 1}}},
        a=True,
        b=False,
    )
    assert set(house.engine.changed()) == {IT, ROOT / "later", ROOT / "idle"}
    house.state.wants[X] = replace(house.state.wants[X], is_done=True)
    house.press("12:01")
    assert set(house.engine.changed()) == {IT, ROOT / "later"}


def test_a_deleted_borrower_uncovers_the_standing_bid_below_it():
    house = Home(
        {"while": "a", "do": {"x": 7}, "else": {"restore": "x"}},
        {"day": {"while": "b", "do": {"x": 21}}},
        a=False,
        b=True,
    )
    house.put("12:01", a=True)
    house.stop("12:02")
    house.engine.forget([house.last_state])
    assert house.did("12:03") == ["12:02 x=21"]


@pytest.mark.parametrize(("author", "log"), [("rules/house.it", ["12:01 x=1"]), ("eva", []), ("rules/house.other", [])])
def test_a_repair_corrects_only_what_another_instance_of_the_rule_has_written(author, log):
    house = Home({"while": "a", "do": {"x": 1}}, a=True)
    house.did("12:01")
    house.tell(X, 0, author=author, written=at("11:59"))
    house.engine.repair(IT, house.now)
    house.put("12:01", a=2)
    assert house.did() == log


def test_a_rule_with_a_change_to_handle_is_due_now():
    house = Home({"while": "a", "for": "5 min", "do": {"x": 1}}, a=True)
    assert house.engine.explain(IT, NOON)["next"] == at("12:05")
    house.engine.on_change(home("a"), Fact(False, NOON), NOON)
    assert house.engine.explain(IT, NOON)["next"] == house.engine.due(NOON) == NOON


@pytest.mark.parametrize(("changed_at", "log"), [("12:09", ["12:10 x=1"]), ("12:08:59", [])])
def test_a_change_during_an_outage_triggers_a_rule_within_late(changed_at, log):
    house = Home({"when": "a", "late": "1 min", "do": {"x": 1}}, a=False)
    house._values[home("a")] = Fact(True, at(changed_at))
    house.boot("12:10", seen={home("a"): False})
    assert house.did() == log


def test_each_press_counts_for_a_state_rule_although_the_value_is_the_same():
    house = Home({"while": "a", "until": "key", "do": {"x": 1}, "else": {"x": 0}}, a=False)
    house.engine.on_change(home("key"), Fact(True, NOON, at_rest=False), NOON, is_event=True)
    house.put("12:02", a=True)
    house.put("12:03", a=False)
    house.engine.on_change(home("key"), Fact(True, house.now, at_rest=False), house.now, is_event=True)
    assert house.did("12:05") == ["12:02 x=1", "12:03 x=0"]


def test_rules_that_are_late_together_run_in_the_order_of_their_times():
    week = {"when": "week", "do": {"x": {"expr": "value"}}}
    house = Home(week, {"alarm": {"at": "12:07", "do": {"y": 1}}}, week="mon-sun 08:00 17, 12:05 21")
    house.did()
    house.restart(at("12:08"))
    assert house.did() == ["12:08 x=21", "12:08 y=1"]


def test_a_lapse_gives_up_a_device_that_another_rule_wants():
    house = Home(
        {"while": "a", "rank": 1, "do": {"x": 1, "y": 1}}, {"day": {"while": "b", "do": {"x": 2}}}, a=True, b=True
    )
    house.lose("12:01", "a")
    house.did("12:01")
    assert house.did("12:10") == ["12:02 x=2"]
    house.put("12:10", a=True)
    assert house.did() == ["12:10 x=1"]


def test_the_rest_of_else_is_traced_as_else():
    house = Home({"while": "a", "do": {"x": 1}, "else": {"event": {"say": "hi"}}}, a=True)
    house.lose("12:01", "a")
    house.put("12:05", a=False)
    assert [(run.did, run.sent) for run in house.state.runs] == [
        ("else", {home("say"): "hi"}),
        ("else", {}),
        ("do", {}),
    ]


def test_a_change_and_a_timer_at_the_same_moment_are_both_handled():
    house = Home({"while": "a", "do": {"x": 1}}, {"alarm": {"at": "12:05", "do": {"y": 1}}}, a=False)
    house.now = at("12:05")
    house.tell(home("a"), True)
    assert sorted(house.did()) == ["12:05 x=1", "12:05 y=1"]


def test_a_first_value_triggers_beside_the_slot_of_a_week_and_a_missed_change_has_its_old_value():
    house = Home(
        {"when": ["week", "a"], "initially": "act", "do": {"x": {"expr": "value"}}}, week="mon-sun 08:00 17", a=3
    )
    assert [run.wrote for run in house.state.runs] == [{X: 3}, {X: 17}]
    house = Home({"when": "a", "do": {"x": {"expr": "old"}}}, a=2)
    house.boot("12:00:30", seen={home("a"): 1})
    assert house.did() == ["12:00:30 x=1"]


def test_a_span_that_moves_a_door_waits_for_the_time_server():
    house = Home({"during": "12:05-13:00", "late": "10 min", "do": {"gate": 0}}, gate=100)
    house.boot("12:04", awaits_time_server=True, watched_until="12:03:50")
    assert (house.did("12:06"), why(house)[1]) == ([], AWAITS_SERVER)
    house.engine.trust_clock(house.now)
    assert house.did("12:07") == ["12:06 gate=0"]


def test_a_lapse_restores_a_lock_only_if_that_locks_it():
    for was_locked, log in [(True, ["12:03 lock=True"]), (False, [])]:
        house = Home(
            {"while": "a", "do": {"lock": not was_locked}, "else": {"restore": "lock"}}, a=False, lock=was_locked
        )
        house.put("12:01", a=True)
        house.lose("12:02", "a")
        assert house.did("12:10")[1:] == log


def test_a_rule_with_at_waits_for_a_clock_that_was_never_set_and_misses_nothing():
    house = Home({"at": "12:05", "do": {"x": 1}})
    house.engine.facts.first_date = at("12:30")
    house.until("12:10")
    assert (house.did(), house.error) == ([], ("clock", "the clock has not been set, so the rule waits"))
    house.step_clock(30 * MINUTE)
    assert (house.did(), house.error) == ([], None)


def test_an_event_passes_the_age_of_its_cause_on_to_a_door():
    for age_s, opens in [(30, True), (90, False)]:
        house = Home(
            {"when": "key", "do": {"event": {"b": "open"}}}, {"gate": {"when": "b", "do": {"gate": 100}}}, gate=0
        )
        house.engine.on_event(home("key"), True, NOON, late_by=age_s * SECOND)
        assert ("12:00 gate=100" in house.did("12:01")) is opens


def test_a_repetition_knows_which_edge_has_caused_it():
    entry = {"when": [{"becomes": "a"}, "key"], "repeat": "1 min", "until": "b", "do": {"x": {"expr": "cause"}}}
    house = Home(entry, a=False, b=False)
    house.put("12:00", a=True)
    house.until("12:01")
    first, again = reversed(house.state.runs)
    assert (again.why, again.wrote, house.error) == ("repeat", first.wrote, None)
