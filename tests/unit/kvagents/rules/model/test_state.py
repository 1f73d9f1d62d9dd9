"""The stored form of a rule's state. Its keys never change, because earlier releases have written them."""

import dataclasses

import pytest

from kvagents.rules.engine import deadlines
from kvagents.rules.model.fact import Fact
from kvagents.rules.model.fingerprint import Fingerprint
from kvagents.rules.model.footprint import Setting, Undone
from kvagents.rules.model.state import (
    Debt,
    LastTrigger,
    Life,
    PendingSteps,
    Stage,
    State,
    TracedRun,
    Want,
    answer_input,
    input_of,
    state_of,
)
from tests.unit.kvagents.rules.bench import HOUR, IT, MINUTE, NOON, SECOND, home, rule_of, running_of, step_of

X, SET = home("x"), home("x.set")
ONE, TWO, THREE = NOON + HOUR, NOON + 2 * HOUR, NOON + 3 * HOUR
STEPS = PendingSteps("do", (60, 30), NOON, {"value": 1})
STORED_STEPS = {"did": "do", "waits": [60, 30], "due": NOON, "given": {"value": 1}}
RUN = {"time": NOON, "did": "do", "why": "when key", "inputs": {"key": {"value": 1}}}
SETTING = {"command": "home.x.set", "device": "home.x", "value": 5, "time": NOON, "source": "5"}
PARTS = ("meaning", "wiring", "causes", "commands", "written_causes", "written_actions", "shape")


def want(stored, **fields):
    return "wants", {X: Want(5, NOON, **fields)}, "wants", {"home.x": {"value": 5, "time": NOON, **stored}}


def debt(stage, stored, **fields):
    entry = {"value": 0, "due": NOON, "stage": stage, "since": ONE, "late": 90, **stored}
    return "debts", {X: Debt(0, NOON, ONE, 90, Stage(stage), **fields)}, "owed", {"home.x": entry}


def setting(stored, **fields):
    return "footprint", {X: Setting(SET, X, 5, NOON, "5", **fields)}, "footprint", {"home.x": SETTING | stored}


def run(stored, **fields):
    return "runs", [TracedRun(**RUN, **fields)], "runs", [RUN | stored]


FORMS = [
    ("active", True, "active", True),
    ("since", NOON, "since", NOON),
    ("delay_began_at", NOON, "waits", NOON),
    ("unknown_since", NOON, "lost", NOON),
    ("lapsed", True, "lapsed", True),
    ("interrupted", STEPS, "interrupted", STORED_STEPS),
    ("holder", "rules/house.old", "holder", "rules/house.old"),
    ("handled_until", NOON, "done", NOON),
    ("schedule", ["07:00 UTC"], "schedule", ["07:00 UTC"]),
    ("last_triggers", {X: LastTrigger(5, NOON)}, "heard", {"home.x": {"value": 5, "time": NOON}}),
    ("progress", dataclasses.replace(STEPS, numbers=(2, 4)), "progress", STORED_STEPS | {"numbers": [2, 4]}),
    ("undo_values", {SET: False}, "finish", {"home.x.set": False}),
    ("taken_steps", [0, 2], "taken", [0, 2]),
    ("is_edited", True, "edited", True),
    ("former_authors", ["rules/house.old"], "was", ["rules/house.old"]),
    ("restore_values", {X: 21}, "earlier", {"home.x": 21}),
    ("shut_doors", {X, home("a")}, "shut", ["home.a", "home.x"]),
    ("fingerprint", Fingerprint(*"abcdefg"), "fingerprint", dict(zip(PARTS, "abcdefg", strict=True))),
    ("repeat", STEPS, "repeat", STORED_STEPS),
    ("suspended_until", NOON, "stopped", NOON),
    ("edges", {"a 60": NOON, "b 0": True}, "edges", {"a 60": NOON, "b 0": True}),
    ("undecided_since", {"while": NOON}, "undecided", {"while": NOON}),
    ("unseen_s", {"while": 7.5}, "unseen", {"while": 7.5}),
    ("past", {"home.x 60": {"value": 1}}, "past", {"home.x 60": {"value": 1}}),
    want({}),
    want({"held": True}, is_waiting=True),
    want({"wish": True, "after": ["c1"]}, is_wish=True, after=("c1",)),
    want({"after": []}, after=()),
    want({"hold": True}, is_hold=True),
    want({"scheduled": True}, is_scheduled=True),
    want({"restored": True}, is_restored=True),
    want({"done": True}, is_done=True),
    want({"withheld": True}, is_withheld=True),
    want({"postponed": ONE, "replaced": TWO}, postponed=ONE, replaced=TWO),
    debt("open", {}),
    debt("held", {}),
    debt("sent", {"sent": TWO}, sent_at=TWO),
    debt("given up", {"why": "it is away"}, why="it is away"),
    ("endings", {X: Setting(SET, X, 5, NOON, "5")}, "endings", {"home.x": SETTING}),
    ("deferred", {X: Setting(SET, X, 5, NOON, "5")}, "deferred", {"home.x": SETTING}),
    ("is_lifted", True, "lifted", True),
    ("life", Life.ENDED, "life", "ended"),
    setting({}),
    setting({"undoes": True}, is_undo=True),
    setting({"timed": True}, is_timed=True),
    setting({"runs": True}, needs_owner=True),
    setting({"temporary": True, "end": False}, is_temporary=True, end=False),
    setting({"borrowed": True}, is_borrowed=True),
    setting({"dropped": True}, is_dropped=True),
    setting({"undone": {"value": 7, "time": ONE}}, undone=Undone(7, ONE)),
    run({}),
    run({"wrote": {"home.x": 1}, "sent": {"home.x": 2}}, wrote={X: 1}, sent={X: 2}),
    run({"chose": ["else"], "held": {"home.x": "storm"}}, chose=["else"], held={X: "storm"}),
]


def test_each_field_is_stored_under_its_key_and_read_back():
    assert {name for name, *_ in FORMS} == {field.name for field in dataclasses.fields(State)}
    for name, value, key, stored in FORMS:
        entry = {"active": False, key: stored}
        assert State(**{name: value}).value() == entry
        assert State.from_value(entry) == State(**{name: value})


def test_a_new_state_has_only_one_key():
    assert (str(state_of(IT)), State().value()) == ("@.rules.house.it", {"active": False})


def test_a_settled_debt_keeps_only_its_value_and_its_time():
    entry = Debt(0, NOON, ONE, 90, Stage.SETTLED, TWO, "it was away").entry()
    assert entry == {"value": 0, "due": NOON, "stage": "settled"}
    assert Debt.from_entry(entry) == Debt(0, NOON, NOON, 0, Stage.SETTLED)


def test_a_debt_is_pending_until_it_is_settled_or_given_up():
    debts = [Debt(0, NOON, ONE, 90, stage) for stage in Stage]
    assert [one.stage for one in debts if not one.is_pending] == ["settled", "given up"]
    assert debts[0].until == ONE + 90 * SECOND


def test_a_damaged_entry_counts_as_that_of_a_new_rule():
    damages = [{"since": "noon"}, {"wants": 3}, {"wants": {"home.x": {}}}, {"unseen": {"a": "b"}}, {"shut": ["a..b"]}]
    for entry in (None, ["active"], {"since": NOON}, *({"active": True, **damage} for damage in damages)):
        assert State.from_value(entry) is None


def test_ten_runs_are_read():
    runs = [RUN | {"why": str(number)} for number in range(12)]
    assert State.from_value({"active": False, "runs": runs}).value()["runs"] == runs[:10]


def test_the_trace_leaves_out_what_is_unknown_but_not_the_value():
    assert input_of(X, Fact()) == {"of": "home.x", "value": None}
    full = {"of": "home.x", "value": 0, "time": NOON, "author": "eva"}
    assert input_of(X, Fact(0, NOON, "eva", "stale")) == full | {"trouble": "stale"}
    assert answer_input(0, "eva", "home.x", NOON) == full | {"is_answer": True}


def test_stored_steps_are_found_only_while_their_delays_are_unchanged():
    rule = rule_of({"when": "key", "do": [{"x": 1}, "60 s", {"x": 2}, "30 s", {"x": 3}]})
    assert [step.number for step in STEPS.remaining(rule)] == [1, 2]
    assert STEPS.end == NOON + 30 * SECOND
    assert not dataclasses.replace(STEPS, waits=(61, 30)).remaining(rule)
    assert not dataclasses.replace(STEPS, numbers=(1, 2)).remaining(rule)


def test_a_door_has_been_withheld_until_it_has_the_value():
    wants = [Want(0, NOON), Want(0, NOON, is_withheld=True), Want(0, NOON, is_withheld=True, is_done=True)]
    assert [State(wants={X: one}).has_withheld(X) for one in wants] == [False, True, False]
    assert not State().has_withheld(X)


TIMED = {"when": {"becomes": "a", "for": "3 min"}, "repeat": "4 min", "until": "b", "hands": "5 min", "do": {"x": 1}}


def timed_state(past, ahead):
    """A state whose delays each end `ahead(length)`."""
    return State(
        delay_began_at=ahead(0),
        unknown_since=ahead(0),
        interrupted=PendingSteps("do", (120, 30), ahead(2)),
        progress=PendingSteps("do", (60, 30), ahead(1)),
        repeat=PendingSteps("do", (), ahead(4)),
        suspended_until=ahead(10),
        edges={"a 180": ahead(3)},
        undecided_since={"while": past},
        wants={X: Want(1, past, postponed=ahead(5), replaced=past)},
        debts={X: Debt(1, past, past, 60, Stage.SENT, past)},
        footprint={X: Setting(X, X, 1, past, "1", undone=Undone(1, past))},
    )


@pytest.mark.parametrize("size", [HOUR, -HOUR])
def test_a_step_of_the_clock_keeps_the_length_of_each_delay(size):
    running = running_of(TIMED, timed_state(NOON - MINUTE, lambda minutes: NOON + minutes * SECOND))
    deadlines.shift(running, step_of(size, NOON + size))
    assert running.state == timed_state(NOON + size - MINUTE, lambda minutes: NOON + size + minutes * SECOND)


@pytest.mark.parametrize("is_restart", [True, False])
def test_no_deadline_is_further_away_than_the_length_of_its_delay(is_restart):
    running = running_of(TIMED, timed_state(NOON - MINUTE, lambda _: THREE))
    if is_restart:
        deadlines.recall(running, None, NOON)
    else:
        deadlines.shift(running, step_of(0 * HOUR, NOON))
    assert running.state == timed_state(NOON - MINUTE, lambda minutes: NOON + minutes * MINUTE)
