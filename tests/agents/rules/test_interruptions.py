"""Late changes, cancelled runs, lost inputs and clocks that jump. On the pure engine."""

from __future__ import annotations

from datetime import timedelta

import pytest

from kvagents.rules.model.fact import Fact
from kvagents.rules.model.state import State
from kvnode.core.path import Path
from tests.agents.rules.house import House, at, plan, problems

P = Path.parse
ALARM = {"in": "home", "while": "open", "do": [{"beep": True}, "10 min", {"siren": True}], "else": {"beep": False}}


def error(home: House) -> str | None:
    (found,) = home.engine.errors().values()
    return found and found[0]


def step_clock(home: House, **by: float) -> None:
    home.now += timedelta(**by)
    home.engine.shift(timedelta(**by), home.now)
    home.advance(home.now)


@pytest.mark.parametrize(("more", "runs"), [({}, 0), ({"late": "2 min"}, 2)])
def test_a_change_that_arrives_late_triggers_nothing(more, runs):
    home = House({"door": {"in": "home", "when": "button", "do": {"opener": True}, **more}}, button=0)
    for press, complaint in ((1, None), (2, None if runs else "late")):
        home.engine.on_change(P("home.button"), Fact(press, home.now - timedelta(seconds=73)), home.now)
        home.advance(home.now)
        assert error(home) == complaint
    assert len(home.log()) == runs
    home.set("00:01", "home.button", 3)
    assert (len(home.log()), error(home)) == (1, None)


@pytest.mark.parametrize(
    ("steps", "before", "undone"),
    [
        ([{"x": True}, "1 h", {"x": False}], True, [False]),
        ([{"x": False}, "1 h", {"x": True}], False, [False]),
        ([{"x": False}, "1 h", {"x": True}], True, [True]),
        ([{"x": 25}, "1 h", {"x": 30}], 19, [19]),
        (["1 h", {"x": True}], False, []),
        (["1 h", {"x": False}], True, []),
    ],
)
def test_a_cancelled_run_undoes_what_it_began_and_starts_nothing(steps, before, undone):
    home = House({"one": {"in": "home", "while": "go", "do": steps}}, x=before, go=True)
    home.log()
    home.set("00:05", "home.go", False)
    home.until("03:00")
    assert [done.value for done in home.done] == undone


def test_steps_that_have_not_begun_keep_their_time_across_a_restart():
    home = House({"alarm": ALARM}, open=True)
    home.restart(at("00:02"))
    home.until("01:00")
    assert home.log() == ["00:00:00 home.beep = True", "00:10:00 home.siren = True"]


def test_a_step_that_is_too_late_after_a_restart_is_reported():
    home = House({"alarm": ALARM}, open=True)
    home.restart(at("05:00"))
    assert (home.log(), error(home)) == (["00:00:00 home.beep = True"], "missed")


def test_a_run_that_is_too_late_switches_off_only_what_it_would_have_left_off():
    steps = ["10 min", {"lamp": False, "fan": False, "heater": True, "pump": False}, "5 min", {"pump": True}]
    steps += ["6 h", {"fridge": False}]
    on = dict.fromkeys(("lamp", "heater", "pump", "fridge"), True)
    home = House({"leave": {"in": "home", "when": "key", "do": steps}}, key=0, fan=False, **on)
    home.set("00:01", "home.key", 1)
    home.restart(at("05:00"))
    assert home.log() == ["05:00:00 home.lamp = False"]


def test_a_run_that_is_too_late_restores_what_it_has_borrowed():
    steps = [{"setpoint": 24}, "20 min", {"restore": "setpoint"}]
    home = House({"boost": {"in": "home", "at": "06:00", "do": steps}}, setpoint=19)
    home.until("06:05")
    home.restart(at("09:00"))
    assert home.log() == ["06:00:00 home.setpoint = 24", "09:00:00 home.setpoint = 19"]


def test_an_edit_that_makes_a_condition_true_unlocks_no_door():
    rule = {"in": "home", "while": "distance < 10", "do": {"lock": False}}
    about = {"home.lock": "lock"}
    home = House({"arrival": rule}, about=about, distance=900, lock=True)
    home.set("01:00", "home.distance", 30)
    path = P("agent.rules.house.arrival")
    state = home.engine.state(path)
    home.engine.hand_on(path, path, home.now)
    home.begin(plan({"arrival": rule | {"while": "distance < 50"}}, about=about).bindings.values(), {path: state})
    home.set("02:00", "home.distance", 900)
    home.set("03:00", "home.distance", 30)
    assert home.log() == ["03:00:00 home.lock = False"]


def test_a_stopped_run_skips_ahead_to_the_step_that_is_in_force():
    steps = [{"lawn": True}, "10 min", {"lawn": False, "beds": True}, "1 h", {"beds": False}]
    rules = {"garden": {"in": "home", "at": "06:00", "do": steps}}
    home = House(rules, lawn=False, beds=False)
    home.until("06:05")
    path = P("agent.rules.house.garden")
    state = home.engine.state(path)
    home.engine.remove(path, home.now)
    later = House({}, "06:40", beds=False)
    later.tell(P("home.lawn"), False, author="rules/house")
    later.begin(plan(rules).bindings.values(), {path: State.from_value(state.value())})
    later.until("08:00")
    assert later.log() == ["06:40:00 home.lawn = False", "06:40:00 home.beds = True", "07:10:00 home.beds = False"]


def test_a_value_is_restored_after_two_meetings_with_another_host():
    rule = {"in": "home", "while": "open", "do": {"setpoint": 7}, "else": {"restore": "setpoint"}}
    home = House({"airing": rule}, open=True, setpoint=21)
    path = P("agent.rules.house.airing")
    stored = home.engine.state(path).value()
    for clock in ("00:01", "00:02"):
        home.until(clock)
        home.engine.merge(path, State.from_value(stored), home.now)
    home.set("00:10", "home.open", False)
    assert home.log() == ["00:00:00 home.setpoint = 7", "00:10:00 home.setpoint = 21"]


def test_the_state_of_an_earlier_version_starts_nothing():
    home = House({"alarm": ALARM}, open=True)
    path = P("agent.rules.house.alarm")
    stored = {key: value for key, value in home.engine.state(path).value().items() if key != "progress"}
    home.engine.add(home._rules[path], State.from_value(stored | {"finish": {"home.siren": True}}), home.now)
    home.until("01:00")
    assert home.value(P("home.siren")) is None


@pytest.mark.parametrize("hours", [3, -3])
def test_a_delay_keeps_its_length_when_the_clock_is_stepped(hours):
    home = House({"alarm": ALARM | {"for": "1 min"}}, "12:00", open=True)
    for wait_s, done in ((59, 0), (1, 1), (599, 1), (1, 2)):
        step_clock(home, hours=hours)
        home.advance(home.now + timedelta(seconds=wait_s))
        assert len(home.done) == done


@pytest.mark.parametrize("restarts", [False, True])
def test_a_moment_in_a_wrong_month_does_not_silence_a_time(restarts):
    home = House({"blinds": {"in": "home", "at": "07:00", "do": {"blind": 0}}}, "06:00")
    step_clock(home, days=30)
    home.restart(at("06:01")) if restarts else step_clock(home, days=-30)
    home.until("08:00")
    assert (home.log(), error(home)) == (["07:00:00 home.blind = 0"], None)


def test_a_small_step_back_does_not_repeat_a_time():
    home = House({"blinds": {"in": "home", "at": "07:00", "do": {"blind": 0}}}, "06:00")
    home.until("07:01")
    step_clock(home, minutes=-5)
    home.until("08:00")
    assert len(home.log()) == 1


@pytest.mark.parametrize(
    ("condition", "sink", "is_active"),
    [
        ("sink or washer", True, True),
        ("washer or sink", True, True),
        ("not (washer and sink)", False, True),
        ("sink or washer", False, False),
        ("not washer", True, False),
    ],
)
def test_three_valued_logic(condition, sink, is_active):
    home = House({"leak": {"in": "home", "while": condition, "do": {"closed": True}}}, sink=sink)
    assert (bool(home.log()), error(home)) == (is_active, "input")


def test_full_paths_in_expressions():
    rule = {
        "while": "home.meter.1.power > 1200.5 and home.in.mode != 'a.b'",
        "do": {"home.shed": {"expr": "home.in.mode"}},
    }
    home = House({"shed": rule}, meter__1__power=1300, in__mode="x")
    assert home.log() == ["00:00:00 home.shed = x"]


def test_a_meter_is_no_loop():
    shed = {"in": "home", "when": "power", "do": {"heater": {"expr": "value < 9000"}}}
    log = {"in": "home", "when": "heater", "do": {"seen": True}}
    home = House({"shed": shed, "log": log}, power=0)
    for second in range(1, 300):
        home.now += timedelta(seconds=0.5)
        home.tell(P("home.power"), 12000 * (second % 2), author="modbus/house")
    assert (home.value(P("home.heater")), set(home.engine.errors().values())) == (False, {None})


@pytest.mark.parametrize("more", [{}, {"initially": "wait"}])
def test_a_sensor_that_returns_with_its_old_value_triggers_nothing(more):
    alert = {"do": {"lamp": True, "event": {"home.notify": "open"}}, "else": {"event": {"home.notify": "shut"}}}
    home = House({"fridge": {"in": "home", "while": "fridge", "for": "3 min", **alert, **more}}, fridge=False)
    home.set("00:01", "home.fridge", True)
    home.set("00:10", "home.fridge", True, problem="lost")
    assert len(home.log()) == 2
    home.set("00:20", "home.fridge", True)
    home.set("00:30", "home.fridge", True, problem="lost")
    home.set("00:40", "home.fridge", False)
    assert home.log() == ["00:40:00 home.notify ! shut"]


def test_a_heater_that_went_off_with_its_sensor_comes_back():
    rule = {"in": "home", "while": "temp < 20", "until": "temp > 22", "do": {"heater": True}, "else": {"heater": False}}
    home = House({"bath": rule}, temp=19)
    home.set("00:10", "home.temp", 21, problem="lost")
    home.set("00:20", "home.temp", 21)
    assert [done.value for done in home.done] == [True, False, True]


def test_a_rule_that_has_lost_its_sensor_ends_once_its_question_is_over():
    ask = {"event": {"home.notify": {"message": "It is cold.", "actions": ["Heat now"]}}}
    steps = [ask, "10 min or until answered", {"heater": True}]
    home = House({"bath": {"in": "home", "while": "temp < 20", "do": steps, "else": {"heater": False}}}, temp=19)
    home.log()
    home.set("00:01", "home.temp", 19, problem="lost")
    home.until("00:09")
    assert home.log() == []
    home.until("00:15")
    assert home.value(P("home.heater")) is False


def test_a_new_run_drops_the_value_that_the_last_one_has_not_got_through():
    rules = {
        "stairs": {"in": "home", "when": "key", "do": ["3 min", {"lamp": False}]},
        "alarm": {"in": "home", "while": "smoke", "level": "safety", "do": {"lamp": True}},
    }
    home = House(rules, key=0, smoke=False, lamp=True)
    home.set("00:01", "home.key", 1)
    home.set("00:02", "home.smoke", True)
    home.set("00:10", "home.key", 2)
    home.log()
    home.set("00:11", "home.smoke", False)
    home.until("00:20")
    assert home.log() == ["00:13:00 home.lamp = False"]


def test_a_contact_that_chatters_suspends_no_state_rule():
    home = House({"hall": {"in": "home", "while": "open", "do": {"lamp": True}, "else": {"lamp": False}}}, open=False)
    for number in range(701):
        home.advance(home.now + timedelta(milliseconds=50))
        home.tell(P("home.open"), number % 2 == 0)
    assert (home.value(P("home.lamp")), error(home)) == (True, None)


def test_the_trace_says_who_has_set_an_input_and_when():
    home = House({"hall": {"in": "home", "while": "dark", "do": {"lamp": True}}}, dark=False)
    home.set("21:00", "home.dark", True, author="eva")
    inputs = home.engine.state(P("agent.rules.house.hall")).runs[0].inputs
    assert inputs == {"dark": {"of": "home.dark", "value": True, "time": at("21:00"), "author": "eva"}}


def test_the_trace_shows_a_press_that_was_skipped():
    home = House({"hall": {"in": "home", "when": "key", "if": "dark", "do": {"lamp": True}}}, key=0, dark=False)
    home.set("12:00", "home.key", 1)
    skipped = home.engine.explain(P("agent.rules.house.hall"), home.now)["skipped"]
    assert (skipped["time"], skipped["did"]) == (at("12:00"), "skipped")
    assert "dark" in skipped["why"]


def test_the_trace_names_the_lost_sensor_that_has_ended_a_rule():
    rule = {"in": "home", "while": "temp < 20", "do": {"heater": True}, "else": {"heater": False}}
    home = House({"bath": rule}, temp=19)
    home.set("00:10", "home.temp", 19, problem="lost")
    home.until("00:20")
    last = home.engine.state(P("agent.rules.house.bath")).runs[0]
    assert last.did == "else"
    assert "temp" in last.why
    assert "lost" in last.why


@pytest.mark.parametrize(
    ("more", "said"), [({"when": "windy"}, "use while or during"), ({"while": "windy", "alone": True}, "cut off")]
)
def test_what_a_safety_rule_cannot_be(more, said):
    (problem,) = problems({"storm": {"in": "home", "level": "safety", "do": {"blind": 0}, **more}})
    assert said in problem


@pytest.mark.parametrize(
    ("back", "log"), [("00:05", ["00:05:00 True", "00:10:00 False"]), ("00:15", ["00:15:00 False"])]
)
def test_a_valve_reopens_for_the_rest_of_its_time(back, log):
    rule = {"in": "home", "while": "dry", "do": [{"valve": True}, "10 min", {"valve": False}], "else": {"valve": False}}
    home = House({"water": rule}, dry=True)
    home.set("00:01", "home.dry", True, problem="lost")
    home.until("00:04")
    home.log()
    home.set(back, "home.dry", True)
    home.until("00:30")
    assert [line.replace("home.valve = ", "") for line in home.log()] == log
