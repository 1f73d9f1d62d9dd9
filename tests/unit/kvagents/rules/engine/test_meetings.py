"""Two hosts have run one rule during a partition. This host has run it since noon."""

import pytest

from kvagents.framework.toolbox.inbox import entry_of
from kvagents.rules.engine import meetings
from kvagents.rules.model.state import PendingSteps, State, TracedRun, Want
from tests.unit.kvagents.rules.bench import NOON, Home, at, home, rule_of, running_of

X, Y = home("x"), home("y")
WINDOW = {"while": "a", "do": {"x": 7}, "else": {"restore": "x"}}
SCENE = {"when": "key", "do": {"x": 1}}
WATER = {"when": "key", "do": [{"valve": True}, "30 min", {"valve": False}]}
ASKING = PendingSteps("do", (60,), NOON, {"question": home("question")})


def ran(*clocks, **fields):
    return State(runs=[TracedRun(at(clock), "do", "") for clock in clocks], **fields)


@pytest.mark.parametrize(
    ("entry", "own", "other", "continues"),
    [
        (SCENE, ran("11:00"), ran(), False),
        (SCENE, ran("11:00"), ran("11:00"), False),
        (SCENE, ran("11:00"), ran("11:30", "11:00"), True),
        (SCENE, ran(), ran("11:59"), True),
        (SCENE, ran(), ran("12:00"), False),
        (SCENE, ran("11:40"), ran("11:30", "11:40"), False),
        (SCENE, ran("12:00"), ran("11:30", "12:00"), True),
        (SCENE, ran("12:10"), ran("11:30"), False),
        (SCENE, ran(), ran("12:10", progress=ASKING), True),
        (WINDOW, ran(), ran("12:10", active=True), True),
        (WINDOW, ran(), ran("12:10"), False),
        (WINDOW, ran(since=NOON), ran("12:10", active=True), False),
    ],
)
def test_a_rule_continues_from_a_host_that_was_ahead_at_the_start(entry, own, other, continues):
    assert meetings.continues_from(rule_of(entry), own, other, NOON) is continues


@pytest.mark.parametrize(
    ("entry", "own", "want", "is_inherited"),
    [
        (SCENE, ran(), Want(1, NOON), True),
        (SCENE, ran("12:05"), Want(1, NOON), False),
        (SCENE, ran("12:10"), Want(1, NOON), False),
        (SCENE, ran(), Want(2, NOON), False),
        (SCENE, ran(), Want(1, NOON, is_done=True), False),
        (SCENE, ran(), Want(1, NOON, is_waiting=True), False),
        ({"when": "key", "do": {"y": 1, "x": 1}}, ran(), Want(1, NOON), True),
        ({"when": "key", "do": ["1 s", {"x": 1}]}, ran(), Want(1, NOON), False),
        ({"while": "a", "do": {"x": 1}}, ran(), Want(1, NOON), False),
    ],
)
def test_only_the_undelivered_levels_of_a_scene_are_inherited(entry, own, want, is_inherited):
    found = meetings.undelivered(running_of(entry, own), ran("12:10", wants={X: want}))
    assert [(write.path, one) for write, one in found] == [(X, want)] * is_inherited


def test_what_this_host_has_set_in_an_outdated_run_is_corrected():
    values = {"old": 1, "x": 1, "y": 1, "z": 1}
    wants = {home(name): Want(1, at("11:59") if name == "old" else NOON) for name in values}
    other = State(runs=[TracedRun(NOON, "do", "", wrote={home("old"): 5, X: 5})], wants={X: Want(5, NOON)})
    for cause, corrected in [("when", {X: 5, Y: 0}), ("while", {Y: 0})]:
        running = running_of({cause: "a", "do": {"unset": 1, **values}}, State(wants=wants, undo_values={Y: 0, X: 0}))
        assert meetings.corrections(running, other, NOON) == corrected


@pytest.mark.parametrize(("answered_at", "is_twin"), [("12:00", True), ("11:59", False)])
def test_an_answer_at_the_other_host_counts_if_it_came_after_the_own_question(answered_at, is_twin):
    running = running_of({"when": "key", "do": ["1 min", {"x": 1}]}, ran("12:00"))
    running.run.resume(ASKING, NOON, awaits_time_server=False)
    sent = {Y: "text", X: {"question": "abc"}}
    other = State(runs=[TracedRun(NOON, "do", "", {"answer": {"time": at(answered_at)}}, sent=sent)])
    assert not meetings.take_facts(running, other, NOON)
    assert running.run.given.get("twin question") == (entry_of(X, "abc") if is_twin else None)


@pytest.mark.parametrize(("start", "log"), [("12:05", ["12:30 valve=False"]), ("12:00", ["12:10 valve=False"])])
def test_a_run_of_the_only_lead_goes_on_and_one_beside_this_host_is_undone(start, log):
    here, there = Home(WATER, valve=True), Home(WATER, valve=False)
    there.press("12:00")
    here.boot(start)
    here.merge("12:10", there.stored())
    assert here.did("13:00") == log


def test_the_value_to_restore_comes_from_the_host_that_saw_it():
    attic, cellar = Home(WINDOW, a=False, x=21), Home(WINDOW, a=False, x=7)
    attic.put("12:01", a=True)
    cellar.boot("12:05", may_be_outdated=True)
    cellar.put("12:05", a=True)
    cellar.merge("12:10", attic.stored())
    cellar.put("12:15", a=False)
    assert cellar.did()[-1] == "12:15 x=21"


def test_a_restore_of_the_wrong_value_is_corrected():
    attic, cellar = Home(WINDOW, a=False, x=21), Home(WINDOW, a=False, x=7)
    attic.put("12:01", a=True)
    cellar.boot("12:05", may_be_outdated=True)
    cellar.put("12:05", a=True)
    cellar.put("12:07", a=False)
    cellar.merge("12:10", attic.stored())
    assert cellar.value(X) == 21


def test_a_run_that_the_other_host_had_ended_is_taken_back():
    there, here = Home(WATER, valve=False), Home(WATER, valve=False)
    for house in (there, here):
        house.press("12:00")
    here.stop("12:01")
    there.edit("12:02", {"when": "key", "do": {"valve": False}})
    there.press("12:03")
    here.boot("12:05")
    assert here.did() == ["12:05 valve=True"]
    here.merge("12:06", there.stored())
    assert here.did("13:00") == ["12:06 valve=False"]


def test_a_delay_goes_on_from_the_other_host_only_if_the_own_state_may_be_outdated():
    for may_be_outdated, began in [(True, "11:58"), (False, "12:00")]:
        running = running_of(WINDOW, ran("11:00", delay_began_at=NOON))
        running.on_first_start(NOON, may_be_outdated=may_be_outdated)
        meetings.take_facts(running, State(delay_began_at=at("11:58")), NOON)
        assert running.state.delay_began_at == at(began)
