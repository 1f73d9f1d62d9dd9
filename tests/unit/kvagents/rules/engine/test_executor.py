"""What the actions of a step become: wishes and holds, questions, restored parts, and steps of a brightness."""

import pytest
from msgspec.structs import replace

from kvagents.framework.toolbox.inbox import Answer, Question, entry_of
from kvagents.rules.engine.asking import Asking
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.fact import Fact
from kvagents.rules.model.state import PendingSteps, State, TracedRun
from kvnode.core.path import Path
from tests.unit.kvagents.rules.bench import DAY, HOUR, IT, MINUTE, NOON, Home, at, home, running_of

X = home("x")
ASK = {"event": {"notify": {"message": "Close?", "actions": ["Yes"]}}}
LAMP = {"lamp.switch": True, "lamp.brightness": 40, "lamp.colour_temp": 3000}


@pytest.mark.parametrize(
    ("entry", "flags"),
    [
        ({"when": "key", "do": {"valve": True}}, ""),
        ({"when": "key", "do": ["1 s", {"valve": True}]}, "wish"),
        ({"while": "a", "do": {"valve": True}}, "wish"),
        ({"while": "a", "level": "safety", "do": {"valve": True}}, "wish hold"),
        ({"at": "12:01", "do": {"valve": True}}, "scheduled"),
        ({"when": "week", "do": {"valve": True}}, "wish scheduled"),
        ({"when": "key", "do": [{"valve": True}, "1 s", {"restore": "valve"}]}, "wish restored"),
    ],
)
def test_a_value_is_marked_by_what_has_caused_it(entry, flags):
    house = Home(entry, a=True, valve=False, week="mon-sun 08:00 17")
    house.press("12:00")
    house.until("12:02")
    want = house.state.wants[home("valve")]
    assert [name for name in ("wish", "hold", "scheduled", "restored") if getattr(want, f"is_{name}")] == flags.split()


@pytest.mark.parametrize(
    ("entry", "code"),
    [
        ({"when": "a", "do": {"opener": True}}, "missed"),
        ({"while": "a", "do": [{"opener": True}, "1 min", {"opener": False}]}, "not_moved"),
    ],
)
def test_a_pulse_that_is_too_late_is_an_error_until_the_next_run(entry, code):
    house = Home(entry, a=False, opener=False)
    house.lose("12:00", "a")
    house.put("12:05", a=True)
    assert (house.did(), house.error) == ([], (code, "home.opener was not set, because it was too late to move a door"))
    house.put("12:10", a=False)
    house.put("12:11", a=True)
    assert (house.did()[-1], house.error) == ("12:11 opener=True", None)


@pytest.mark.parametrize(("steps", "log"), [({"x": 1}, []), (["1 min", {"x": 1}], ["12:08 x=1"])])
def test_a_time_that_is_made_up_for_gives_way_to_a_person_but_its_later_steps_do_not(steps, log):
    house = Home({"at": "12:05", "do": steps}, x=0)
    house._values[X] = Fact(7, at("12:06"), "eva")
    house.boot("12:07")
    assert house.did("12:30") == log


def test_a_run_reads_its_own_write_in_its_next_step():
    house = Home({"when": "key", "do": [{"x": 5}, {"y": {"expr": "x + 1"}}]}, x=0)
    house.press("12:00")
    assert house.value(home("y")) == 6


@pytest.mark.parametrize(
    ("was_on", "colour", "restored"),
    [
        (True, 2000, {"switch", "brightness", "colour_temp"}),
        (True, 3000, {"switch", "brightness"}),
        (False, 2000, {"switch"}),
    ],
)
def test_the_parts_of_a_lamp_that_was_off_are_not_restored(was_on, colour, restored):
    values = {"home.lamp.switch": True, "home.lamp.brightness": 100, "home.lamp.colour_temp": colour}
    house = Home({"while": "a", "do": values, "else": {"restore": "lamp"}}, a=False, **LAMP | {"lamp.switch": was_on})
    house.put("12:01", a=True)
    house.did()
    house.put("12:02", a=False)
    assert {done.path[-1]: done.value for done in house.done} == {
        name: was_on if name == "switch" else LAMP[f"lamp.{name}"] for name in restored
    }


@pytest.mark.parametrize(
    ("step", "is_on", "level", "result"),
    [
        ("max({} - 10, 5)", True, 40, 30),
        ("max({} - 10, 5)", False, 40, None),
        ("max({} - 10, 5)", True, 3, None),
        ("max({} - 10, 5)", True, 5, 5),
        ("min({} + 10, 100)", False, 40, 50),
    ],
)
def test_a_step_down_neither_lights_a_lamp_nor_makes_it_brighter(step, is_on, level, result):
    entry = {"when": "key", "use": {"level": "home.lamp.brightness"}, "do": {"level": {"expr": step.format("level")}}}
    house = Home(entry, **{"lamp.switch": is_on, "lamp.brightness": level})
    house.press("12:00")
    assert [done.value for done in house.done] == ([] if result is None else [result])


@pytest.mark.parametrize(
    ("steps", "message", "expires"),
    [
        (["1 min", {"x": 1}, "5 min or until answered", {"x": 2}, "1 h", {"x": 3}], {}, NOON + 6 * MINUTE),
        (["5 min", {"if": "answered", "then": {"x": 2}}], {}, NOON + 5 * MINUTE),
        (["5 min or until answered", {"x": 2}], {"expires": "2 min"}, NOON + 2 * MINUTE),
        (["5 min or until answered", {"x": 2}], {"expires": "1 h"}, NOON + 5 * MINUTE),
        (["5 min", {"x": 2}], {"expires": "1 h"}, NOON + HOUR),
    ],
)
def test_a_question_is_open_for_as_long_as_its_run_waits_for_the_answer(steps, message, expires):
    house = Home({"when": "key", "do": [{"event": {"notify": ASK["event"]["notify"] | message}}, *steps]})
    house.press("12:00")
    sent = house.done[0].value
    assert (sent["expires"], sent["message"], len(sent["question"])) == (expires, "Close?", 32)


def answered(time):
    question = Question.of(ASK["event"]["notify"], NOON)
    return replace(question, answer=Answer("yes", "Eva", "Telegram", time)).value()


@pytest.mark.parametrize(("answered_at", "log"), [("12:04", ["12:05 gate=0"]), ("12:03:59", [])])
def test_an_answer_moves_a_door_only_if_it_is_recent(answered_at, log):
    house = Home({"when": "key", "do": [ASK, "10 min or until answered", {"gate": 0}]}, gate=100)
    house.press("12:00")
    entry = entry_of(home("notify"), house.done[0].value["question"])
    house.did("12:05")
    house.engine.on_question(entry, answered(at(answered_at)), house.now)
    assert house.did("12:30") == log


def test_an_answer_that_arrives_before_its_run_is_resumed_is_kept():
    asking = Asking()
    for name in ("first", "second"):
        asking.take(home(name), answered(NOON), NOON + MINUTE)
    running = running_of({"when": "key", "do": ["1 min", {"x": 1}]}, State(runs=[TracedRun(NOON, "do", "")]))
    running.run.resume(PendingSteps("do", (60,), NOON, {"question": home("first")}), NOON, awaits_time_server=False)
    asking.receive(running)
    assert running.run.given == {"answer": "yes", "answered": True}


@pytest.mark.parametrize(("pressed_at", "ends_at"), [("12:00:30", "12:06"), ("12:02", "12:02")])
def test_a_later_wait_sees_only_the_presses_since_it_began(pressed_at, ends_at):
    house = Home({"when": "key", "do": ["1 min", {"x": 1}, "5 min or until b", {"y": 1}]})
    house.engine.on_change(home("b"), Fact(False, NOON - DAY, at_rest=False), NOON)
    house.press("12:00")
    house.until(pressed_at)
    house.engine.on_change(home("b"), Fact(True, house.now, at_rest=False), house.now, is_event=True)
    assert house.did("12:30")[-1] == f"{ends_at} y=1"


@pytest.mark.parametrize(
    ("entry", "others", "may_precede"),
    [
        ({"while": "a", "do": {"valve": True}}, {}, True),
        ({"while": "a", "do": {"valve": True}}, {"other": {"when": "key", "do": {"valve": False}}}, False),
        ({"while": "a", "do": {"valve": {"expr": "a"}}}, {}, False),
        ({"while": "a", "do": {"gate": 0}}, {}, False),
        ({"while": "a", "do": {"x": 1}}, {}, False),
    ],
)
def test_only_wishes_that_a_next_instance_would_repeat_may_be_stored_before_the_state(entry, others, may_precede):
    house = Home(entry, others, a=False, valve=False, gate=100)
    for name in ("valve", "gate"):
        house.engine.on_record(Path.parse(f"@.commands.toy.t.home.{name}.set"), {"choice": None, "command_age": 60})
    house.engine.on_change(home("a"), Fact(True, NOON), NOON)
    assert [act.may_precede_state for act in house.engine.step(NOON)] == [may_precede]


def test_a_repetition_that_has_fallen_behind_keeps_a_whole_interval():
    for back_at, following in [("12:07:29", "12:10"), ("12:07:30", "12:12:30")]:
        house = Home({"while": "a", "repeat": "5 min", "do": {"event": {"say": "hi"}}}, a=True)
        house.boot(back_at)
        assert house.did("12:14") == [f"{back_at} say!hi", f"{following} say!hi"]


def test_an_edit_can_add_and_remove_a_repetition():
    entry = {"while": "a", "do": {"event": {"say": "hi"}}}
    house = Home(entry, a=True)
    house.edit("12:01", entry | {"repeat": "5 min"})
    assert house.did("12:07") == ["12:06 say!hi"]
    house.edit("12:07", entry)
    assert house.did("12:30") == []


def test_a_value_that_gives_no_time_is_an_error():
    house = Home({"at": "home.alarm", "do": {"x": 1}}, alarm="soon")
    assert house.error == ("no_time", "home.alarm has no time, such as 06:30")
    house.put("12:01", alarm="12:05")
    assert (house.error, house.did("12:30"), house.state.runs[0].why[-7:]) == (None, ["12:05 x=1"], "(12:05)")


def test_a_change_that_a_rule_has_missed_while_its_sensor_was_lost_triggers_it_at_the_return():
    house = Home({"when": "a", "do": {"x": {"expr": "old"}}}, a=2)
    house.lose("12:00", "a")
    house.boot("12:01", seen={home("a"): 1})
    house.put("12:02", a=2)
    assert (house.did(), house.engine.last_value(home("a"))) == (["12:02 x=1"], 2)


DIM = {
    "when": "key",
    "use": {"level": "home.lamp.brightness"},
    "repeat": "1 s",
    "until": "released",
    "do": {"level": {"expr": "max(level - 1, 5)"}},
}


def test_an_edit_does_not_end_a_gesture_but_a_restart_does():
    house = Home(DIM, released=False, **LAMP)
    house.press("12:00")
    house.edit("12:00:02", DIM | {"rank": 1})
    assert len(house.did("12:00:04")) == 2
    house.boot("12:00:04")
    assert house.did("12:01") == []


def test_a_restart_of_do_begins_a_new_footprint_and_keeps_the_value_from_before_the_first_run():
    steps = {
        "if": "value == 1",
        "then": [{"x": 5, "y": 5}, "5 min", {"x": 9, "y": 0}],
        "else": [{"x": 6}, "5 min", {"x": 9}],
    }
    house = Home({"when": "key", "do": steps}, x=2, y=0)
    house.press("12:00", value=1)
    house.did()
    house.press("12:01", value=2)
    assert (sorted(house.did()), list(house.state.footprint)) == (["12:01 x=6", "12:01 y=0"], [X])
    house.stop("12:02")
    assert house.did() == ["12:02 x=2"]


def test_the_end_of_a_setting_is_what_else_would_set_now():
    house = Home(
        {"while": "a", "do": {"x": 1}, "else": {"if": "b", "then": {"x": 2}, "else": {"x": 3}}}, a=True, b=True
    )
    assert (house.state.footprint[X].end, house.state.footprint[X].is_temporary) == (2, True)


def test_an_interrupted_borrower_goes_back_to_the_value_that_another_rule_has_set_meanwhile():
    entry = {"when": "key", "do": [{"x": 7}, "30 min", {"restore": "x"}]}
    house = Home(entry, {"day": {"when": "b", "do": {"x": 19}}}, x=21)
    house.press("12:00")
    house.press("12:01", "b")
    house.stop("12:02")
    assert house.value(X) == 19


@pytest.mark.parametrize("event", ["time is up", "missed"])
def test_the_question_of_a_run_that_ends_is_withdrawn(event):
    house = Home({"when": "key", "do": [ASK, "10 min or until answered", {"x": 1}]})
    house.press("12:00")
    entry = entry_of(home("notify"), house.done[0].value["question"])
    house.now = at("12:10")
    acts = house.engine.step(house.now) if event == "time is up" else restarted_late(house)
    assert [act.withdrawn for act in acts] == [[entry]]


def restarted_late(house):
    engine = Engine()
    engine.add(house.engine.running(IT).rule, house.stored(), NOON + HOUR)
    return engine.step(NOON + HOUR)
