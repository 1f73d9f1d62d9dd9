"""The table of docs/internals/interruptions.md: stops, crashes, edits and trials, on the pure engine."""

import pytest

from kvagents.rules.model.fact import Fact
from tests.unit.kvagents.rules.bench import HOUR, IT, NOON, Home, at, home, rule_of

WATER = {"when": "key", "do": [{"valve": True}, "30 min", {"valve": False}]}
ZONES = [{"front": True}, "20 min", {"front": False, "back": True}, "20 min", {"back": False}]
LIGHT = {"while": "a", "do": {"x": 1, "y": 1}, "else": {"x": 0, "y": 0}}
DOWN = "the rest of a run was missed while the agent was down"


def started(entry, **values):
    house = Home(entry, **{"valve": False, "gate": 0} | values)
    house.press("12:00")
    return house


@pytest.mark.parametrize(
    ("clock", "log", "minutes"),
    [
        ("12:12", ["12:12 valve=True", "12:30 valve=False"], None),
        ("12:13", ["12:13 valve=True", "12:30 valve=False"], 11),
        ("12:45", [], 28),
    ],
)
def test_a_stopped_run_goes_on_in_the_time_that_is_left_and_reports_a_long_loss(clock, log, minutes):
    house = started(WATER)
    house.stop("12:02")
    assert house.did() == ["12:02 valve=False"]
    house.boot(clock)
    assert house.error == (minutes and ("missed", f"a stop has cut {minutes} minutes from the run of home.valve"))
    assert house.did("13:00") == log


def test_a_disabled_rule_sets_nothing_again():
    house = started(WATER)
    house.stop("12:02", is_disabled=True)
    house.boot("12:20")
    assert (house.did("12:29"), house.error) == ([], None)


@pytest.mark.parametrize("is_before_the_stop", [True, False])
def test_nothing_is_set_again_after_a_person_has_set_the_output(is_before_the_stop):
    house = started({"when": "key", "do": [{"x": 5}, "30 min", {"x": 0}]})
    if not is_before_the_stop:
        house.stop("12:02")
    house.put("12:03", x=3)
    if is_before_the_stop:
        house.stop("12:04")
    house.boot("12:05")
    assert house.did("12:29") == []


@pytest.mark.parametrize(("clock", "rings"), [("12:40", True), ("12:40:01", False)])
def test_after_a_crash_a_step_is_taken_within_late_and_otherwise_the_run_is_undone(clock, rings):
    house = started(
        {"when": "key", "late": "10 min", "do": [{"valve": True}, "30 min", {"valve": False, "chime": True}]}
    )
    house.boot(clock)
    assert set(house.did()) == {f"{clock} valve=False", *[f"{clock} chime=True"] * rings}
    assert house.error == (None if rings else ("missed", DOWN))


def test_a_late_start_switches_off_what_the_missed_steps_would_have_left_off_by_now():
    steps = ["5 min", {"w": False, "x": False}, "30 min", {"x": True, "y": False, "z": False}, "1 min", {"v": False}]
    house = started({"when": "key", "do": [*steps, {"chime": True}]}, v=True, w=True, x=True, y=True, z=False)
    house.boot("12:35")
    assert (house.did("14:00"), house.error) == (["12:35 w=False", "12:35 y=False"], ("missed", DOWN))


def test_missed_levels_are_an_error_only_while_the_device_differs():
    house = started({"when": "key", "do": ["5 min", {"valve": True}]})
    house.boot("13:00")
    assert (house.did(), house.error.code) == ([], "missed")
    assert DOWN in house.error.message
    house.put("13:01", valve=True)
    assert house.error is None


@pytest.mark.parametrize(("hours", "log"), [(0.1, ["12:31 x=2"]), (1, [])])
def test_the_first_setting_of_the_clock_ends_a_run_that_turns_out_to_be_late(hours, log):
    house = started({"when": "key", "do": ["31 min", {"x": 2, "chime": True}]})
    house.boot("12:01")
    house.step_clock(hours * HOUR)
    assert [line for line in house.did("14:00") if "x=" in line] == log
    assert house.error == (None if log else ("missed", DOWN))


@pytest.mark.parametrize(("is_confirmed", "was_stopped"), [(True, True), (False, True), (False, False)])
def test_without_a_time_server_a_run_ends_if_a_device_would_have_to_be_set_again(is_confirmed, was_stopped):
    house = started(WATER)
    if was_stopped:
        house.stop("12:02")
    house.boot("12:03", awaits_time_server=True)
    assert house.did("12:05") == []
    house.engine.trust_clock(house.now, is_confirmed=is_confirmed)
    log = house.did("13:00")
    if is_confirmed or not was_stopped:
        assert (log, house.error) == (["12:05 valve=True"] * was_stopped + ["12:30 valve=False"], None)
    else:
        why = "the run of home.valve was cut short: no time server has said how long the power was off"
        assert (log, house.error) == ([], ("missed", why))


def test_without_a_time_server_a_lost_valve_is_shut():
    house = started(WATER)
    house.lose("12:01", "valve")
    house.boot("12:03", awaits_time_server=True)
    house.engine.trust_clock(house.now, is_confirmed=False)
    assert (house.did("13:00"), house.error.code) == (["12:03 valve=False"], "missed")


def test_an_edit_sets_only_what_it_has_changed_and_ends_what_it_has_dropped():
    house = Home(LIGHT, a=True)
    house.edit("12:01", LIGHT | {"do": {"x": 1, "y": 2}})
    assert house.did() == ["12:01 y=2"]
    house.edit("12:02", {"while": "a", "do": {"x": 1, "z": 3}, "else": {"x": 0}})
    assert (sorted(house.did()), house.error) == (["12:02 y=0", "12:02 z=3"], None)
    assert (set(house.state.footprint), house.state.is_edited) == ({home("x"), home("z")}, False)


def test_an_edit_does_not_overrule_a_person():
    house = Home(LIGHT, a=True)
    house.put("12:01", y=7)
    house.edit("12:02", LIGHT | {"do": {"x": 2, "y": 2}})
    assert (house.did(), house.state.wants[home("y")].value) == (["12:02 x=2"], 2)


@pytest.mark.parametrize(("base", "log", "left"), [(3, ["12:01 x=3"], []), (21, [], [("home.x", 7)])])
def test_a_dropped_borrowed_output_goes_back_to_its_base_value_unless_that_is_higher(base, log, left):
    house = Home({"while": "a", "do": {"x": 7}, "else": {"restore": "x"}}, a=True, x=base, y=19)
    house.edit("12:01", {"while": "a", "do": {"y": 7}, "else": {"restore": "y"}})
    assert (sorted(house.did()), house.left) == ([*log, "12:01 y=7"], left)
    house.put("12:02", a=False)
    assert house.did() == ["12:02 y=19"]


def test_a_rule_that_is_no_longer_a_state_rule_ends():
    house = Home(LIGHT, a=True)
    house.edit("12:01", {"when": "key", "do": {"x": 1}})
    assert (sorted(house.did()), house.state.active) == (["12:01 x=0", "12:01 y=0"], False)


def test_an_edit_moves_no_door():
    house = Home({"while": "a", "do": {"gate": 100}, "else": {"gate": 0}}, a=False, gate=0)
    house.put("12:00", a=True)
    house.did()
    house.edit("12:01", {"while": "a", "do": {"x": 1}})
    assert (house.did(), house.left) == (["12:01 x=1"], [("home.gate", 100)])
    house.edit("12:02", {"while": "a", "do": {"x": 1, "gate": 0}})
    assert (house.did("12:10"), house.error.code) == ([], "not_moved")


def test_a_door_that_was_never_moved_is_dropped_in_silence():
    house = Home({"while": "a", "do": {"gate": 100}, "else": {"gate": 0}}, a=False, gate=0)
    house.edit("12:01", {"while": "not a", "do": {"gate": 100}, "else": {"gate": 0}})
    assert house.did("12:05") == []
    house.edit("12:05", {"while": "not a", "do": {"x": 1}})
    assert (house.did(), house.error, house.left) == (["12:05 x=1"], None, [])


@pytest.mark.parametrize(
    ("steps", "log"),
    [
        ([part.replace("20", "10") if isinstance(part, str) else part for part in ZONES], ["12:30 back=False"]),
        ([*ZONES[:3], "2 min", ZONES[4]], ["12:25 back=False"]),
        ([{"back": True}, "20 min", {"back": False}], ["12:40 back=False"]),
        ([*ZONES, "5 min", {"x": 1}], ["12:40 back=False", "12:45 x=1"]),
        ([*ZONES[:4], {"if": "a", "then": {"back": False}}], ["12:40 back=False"]),
    ],
)
def test_an_edited_run_keeps_its_place_and_the_beginning_of_its_delay(steps, log):
    house = started({"when": "key", "do": ZONES}, a=True)
    house.edit("12:25", {"when": "key", "do": steps})
    assert (house.did("14:00"), house.error) == (log, None)


@pytest.mark.parametrize(
    ("first", "later", "is_cancelled"),
    [
        ({"chime": True}, {"chime": True}, True),
        ({"gate": 100}, {"gate": 100}, True),
        ({"gate": 100}, {"gate": 0}, False),
        ({"x": 1}, {"x": 1}, False),
        ({"x": 1}, {"chime": True}, False),
        ({"event": {"say": "a"}}, {"event": {"say": "a"}}, True),
        ({"event": {"say": "a"}}, {"event": {"say": "b"}}, False),
        ({"x": 1}, {"event": {"say": "a"}}, False),
    ],
)
def test_an_edit_that_would_repeat_a_message_a_press_or_a_door_cancels_the_run(first, later, is_cancelled):
    house = started({"when": "key", "do": [first, "5 min", {"y": 1}]})
    house.edit("12:01", {"when": "key", "do": ["5 min", {"y": 1}, "1 min", later]})
    assert ("12:05 y=1" in house.did("13:00")) is not is_cancelled
    if is_cancelled:
        assert house.error == ("missed", "the run was cancelled, because an edit has changed its steps")


@pytest.mark.parametrize(("delay", "log"), [("1 min", []), ("6 min", ["12:06 gate=100"])])
def test_a_delay_that_an_edit_has_ended_moves_no_door(delay, log):
    for rule in (
        lambda delay: {"when": "a", "do": [delay, {"gate": 100}]},
        lambda delay: {"while": "a", "for": delay, "do": {"gate": 100}},
        lambda delay: {"when": {"becomes": "a", "for": delay}, "do": {"gate": 100}},
    ):
        house = Home(rule("10 min"), a=False, gate=0)
        house.put("12:00", a=True)
        house.edit("12:01:10", rule(delay))
        assert house.did("12:30") == log


def test_an_edit_decides_a_new_branch_by_the_present_values():
    house = Home({"while": "a", "do": {"x": 1}}, a=True, b=False)
    house.edit("12:01", {"while": "a", "do": {"if": "b", "then": {"x": 2}, "else": {"x": 3}}})
    assert house.did() == ["12:01 x=3"]
    house.put("12:02", b=True)
    house.edit("12:03", {"while": "a", "do": {"if": "b", "then": {"x": 4}, "else": {"x": 5}}})
    assert house.did() == ["12:03 x=5"]


def test_an_edit_sets_the_present_slot_of_a_week():
    house = Home({"when": "week", "do": {"x": {"expr": "value"}}}, week="mon-sun 08:00 21, 22:00 17")
    house.edit("12:01", {"when": "week", "do": {"x": {"expr": "value + 1"}}})
    assert house.did("23:00") == ["12:01 x=22", "22:00 x=18"]


def test_a_trigger_during_an_edit_reaches_the_new_text():
    house = Home({"when": "key", "do": {"x": 1}})
    house.engine.hand_on(IT, IT, NOON)
    house.engine.on_event(home("key"), True, NOON)
    house.start(rule_of({"when": "key", "do": {"x": 2}}))
    assert house.did() == ["12:00 x=2"]


@pytest.mark.parametrize(("last", "log"), [({"valve": False}, ["12:30 valve=False"]), ({"chime": True}, [])])
def test_across_a_trial_only_a_run_of_levels_goes_on(last, log):
    house = started({"when": "key", "do": [{"valve": True}, "30 min", last]})
    house.boot("12:05", is_handed=True)
    assert (house.did("13:00"), house.error) == (log, None)


def test_the_footprint_of_an_earlier_release_is_derived_from_its_trace():
    house = started(WATER)
    house.stop("12:02")
    state = house.last_state
    state.footprint, state.fingerprint = {}, None
    house.boot("12:05")
    assert house.did("13:00") == ["12:05 valve=True", "12:30 valve=False"]


def test_an_output_that_an_earlier_release_has_dropped_is_reported():
    house = Home(LIGHT, a=True)
    house.state.footprint, house.state.fingerprint = {}, None
    house.edit("12:01", {"while": "a", "do": {"x": 1}, "else": {"x": 0}})
    assert (house.did(), house.left, list(house.state.footprint)) == ([], [("home.y", 1)], [home("x")])


@pytest.mark.parametrize(("watched_until", "log"), [("12:09:30", ["12:10 gate=100"]), ("12:05", [])])
def test_a_change_during_an_outage_opens_a_door_only_if_the_outage_was_short(watched_until, log):
    house = Home({"when": "a", "do": {"gate": 100}}, a=False, gate=0)
    house._values[home("a")] = Fact(True, at("12:09:50"))
    house.boot("12:10", watched_until=watched_until, seen={home("a"): False})
    assert house.did("12:11") == log


def test_an_outdated_state_presses_no_button():
    house = Home({"at": "12:05", "do": {"chime": True, "x": 1}})
    house.boot("12:06", may_be_outdated=True)
    why = "home.chime was not set, because another host may have done that"
    assert (house.did(), house.error) == (["12:06 x=1"], ("missed", why))


def test_an_edit_during_a_lapse_keeps_the_rest_of_the_run():
    entry = {"while": "a", "do": [{"valve": True}, "30 min", {"valve": False}], "else": {"valve": False}}
    house = Home(entry, a=True, valve=False)
    house.lose("12:01", "a")
    house.edit("12:05", entry | {"do": [{"valve": True}, "20 min", {"valve": False}]})
    house.put("12:10", a=True)
    assert house.did("13:00") == ["12:10 valve=True", "12:20 valve=False"]


@pytest.mark.parametrize(("stale", "log"), [("keep", ["12:02 y=2"]), ("end", [])])
def test_an_edit_waits_for_a_lost_sensor_unless_the_rule_keeps_its_state(stale, log):
    house = Home(LIGHT | {"stale": stale}, a=True)
    house.lose("12:01:30", "a")
    house.edit("12:02", LIGHT | {"stale": stale, "do": {"x": 1, "y": 2}})
    assert house.did() == log
    house.put("12:02", a=True)
    assert house.value(home("y")) == 2


def test_an_edit_that_adds_a_gates_pulse_says_that_it_was_not_given():
    house = Home({"while": "a", "do": {"x": 1}}, a=True)
    house.edit("12:01", {"while": "a", "do": {"x": 1, "opener": True}})
    assert (house.did(), house.error) == ([], ("not_moved", "home.opener was not set, because an edit moves no door"))


def test_a_stop_does_not_undo_what_would_move_a_door_and_a_paused_rule_does_not_go_on():
    house = started({"when": "key", "do": [{"gate": 100, "valve": True}, "30 min", {"gate": 0, "valve": False}]})
    house.stop("12:01")
    assert house.did() == ["12:01 valve=False"]
    house.last_state.suspended_until = at("12:10")
    house.boot("12:05")
    assert house.did("13:00") == []


def test_another_rules_value_is_not_overwritten_when_a_stopped_run_goes_on():
    house = Home({"when": "key", "do": [{"x": 5}, "30 min", {"x": 0}]}, {"other": {"when": "b", "do": {"x": 3}}})
    house.press("12:00")
    house.stop("12:02")
    house.press("12:03", "b")
    house.did("12:05")
    house.start(rule_of({"when": "key", "do": [{"x": 5}, "30 min", {"x": 0}]}))
    assert house.did("12:29") == []


def test_the_branches_of_an_earlier_release_are_derived_from_what_it_wrote():
    def rule(value):
        return {"while": "a", "do": {"if": "b", "then": {"x": 1}, "else": {"x": 2, "y": value}}}

    house = Home(rule(1), a=True, b=False)
    house.state.footprint, house.state.fingerprint, house.state.taken_steps = {}, None, []
    house.boot("12:01")
    assert {path: one.value for path, one in house.state.footprint.items()} == {home("x"): 2, home("y"): 1}
    house.edit("12:02", rule(3))
    assert house.did() == ["12:02 y=3"]


def test_a_run_follows_an_output_whose_agent_has_declared_it_meanwhile():
    entry = {"when": "key", "do": [{"valve": True}, "30 min", {"valve": False}]}
    house = started(entry)
    state, valve = house.state, home("valve")
    state.undo_values, state.footprint[valve].command = {valve: False}, valve
    house.boot("13:00")
    assert (house.did(), house.value(home("valve.set"))) == (["13:00 valve=False"], False)


def test_an_output_that_an_edit_moves_to_a_later_step_is_given_up_until_then():
    house = started({"when": "key", "do": [{"x": 1, "y": 1}, "10 min", {"x": 0, "y": 0}]})
    house.edit("12:01", {"when": "key", "do": [{"x": 1}, "10 min", {"x": 0, "y": 5}]})
    assert house.did("13:00") == ["12:01 y=0", "12:10 x=0", "12:10 y=5"]


def test_an_edit_during_else_ends_what_its_remaining_steps_no_longer_set():
    entry = {"while": "a", "do": {"z": 1}, "else": [{"x": 1, "y": 1}, "10 min", {"x": 0, "y": 0}]}
    house = Home(entry, a=True)
    house.put("12:00", a=False)
    house.edit("12:01", entry | {"else": [{"x": 1}, "10 min", {"x": 0}]})
    assert house.did("13:00") == ["12:01 y=0", "12:10 x=0"]


def test_a_person_who_has_set_one_output_does_not_keep_the_others_from_being_set_again():
    house = started({"when": "key", "do": [{"x": 5, "y": 5}, "30 min", {"x": 0, "y": 0}]})
    house.stop("12:02")
    house.put("12:03", x=3)
    house.boot("12:05")
    assert house.did("12:29") == ["12:05 y=5"]
