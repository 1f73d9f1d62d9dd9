"""The questions that a running rule answers, and the events of its parts."""

import pytest

from kvagents.framework.toolbox.inbox import Answer
from kvagents.rules.model.activation import on_rename
from kvagents.rules.model.current_run import QUESTION, TWIN
from kvagents.rules.model.fact import Explained, Fact, Undecided, Unknown
from kvagents.rules.model.footprint import is_level, source_of
from kvagents.rules.model.running import next_minute
from kvagents.rules.model.state import LastTrigger, PendingSteps, State, TracedRun
from kvagents.rules.model.status import Status
from tests.unit.kvagents.rules.bench import (
    DAY,
    HOUR,
    MINUTE,
    NOON,
    SECOND,
    at,
    facts_of,
    home,
    rule_of,
    running_of,
    step_of,
)

X = home("x")
STATE_RULE = {"while": "a and b", "do": {"x": 1}, "else": {"restore": "x"}}
SEQUENCE = {"when": "key", "do": [{"x": 1}, "1 min", {"x": 2}]}


def lost(minutes_ago, **more):
    return Fact(problem="lost", problem_since=NOON - minutes_ago * MINUTE, **more)


@pytest.mark.parametrize(
    ("a", "b", "minutes_ago"),
    [
        (lost(9, is_explained=True), lost(4, is_explained=True), 4),
        (lost(9, is_explained=True), Fact(1), 9),
        (lost(-3, is_explained=True), Fact(1), 0),
        (lost(9), Fact(1), 0),
        (Fact(problem="stale", problem_since=NOON - MINUTE), Fact(1), 1),
        (lost(9, is_explained=True), Fact(problem="stale"), 0),
        (Fact(1), Fact(1), 0),
    ],
)
def test_after_a_restart_a_loss_counts_from_the_last_input_unless_its_agent_may_be_starting(a, b, minutes_ago):
    facts, running = facts_of(a=a, b=b), running_of(STATE_RULE, State())
    assert running.inputs_lost_at(facts, NOON) == NOON - minutes_ago * MINUTE
    running.end_evaluation()
    assert running.inputs_lost_at(facts, NOON) == running_of(STATE_RULE).inputs_lost_at(facts, NOON) == NOON


def test_after_a_restart_a_condition_has_changed_with_its_newest_input():
    running, facts = running_of(STATE_RULE, State()), facts_of(a=Fact(1, at("11:00")), b=Fact(1, at("11:30")))
    assert [running.condition_changed_at(facts, now) for now in (NOON, at("11:20"))] == [at("11:30"), at("11:20")]
    assert running.condition_changed_at(facts_of(), NOON) == NOON
    running.end_evaluation()
    assert running.condition_changed_at(facts, NOON) == running_of(STATE_RULE).condition_changed_at(facts, NOON) == NOON


def test_an_outdated_state_is_distrusted_for_a_minute_also_across_a_step_of_the_clock():
    running = running_of(STATE_RULE, State(restore_values={X: 21}))
    running.on_first_start(NOON, may_be_outdated=False)
    assert (running.run.predates_start, running.unknown_age(NOON), running.unsure_values) == (True, 0 * DAY, {})
    running.on_first_start(NOON, may_be_outdated=True)
    running.on_clock_step(step_of(HOUR, at("13:00")))
    assert [running.unknown_age(at(clock)) / DAY for clock in ("13:00:59", "13:01")] == [1, 0]
    assert (running.run.late_by, running.unsure_values) == (DAY, {X: 21})
    running.on_merge()
    assert running.unsure_values == {}


def test_only_the_first_setting_of_the_clock_reveals_an_absence():
    for started, was_away in [(NOON, True), (None, False)]:
        running = running_of(STATE_RULE)
        assert running.was_away
        running.end_evaluation()
        running.on_clock_step(step_of(HOUR, at("13:00"), started))
        assert running.was_away is was_away


def test_a_rule_wakes_at_its_earliest_timer():
    running = running_of(STATE_RULE)
    for time in (at("12:05"), None, at("12:03"), at("12:04")):
        running.wake_at(time)
    assert running.due() == at("12:03")
    running.sleep_until(at("12:10"))
    assert running.due() == at("12:10")
    running.begin_evaluation()
    assert running.due() is None
    assert next_minute(NOON + 59.5 * SECOND) == next_minute(NOON) == at("12:01")


def test_a_suspension_ends_at_its_time():
    running = running_of(STATE_RULE, State(suspended_until=NOON))
    assert [running.paused_until(now) for now in (NOON - SECOND, NOON)] == [NOON, None]


@pytest.mark.parametrize(("late", "limit_s"), [("2 min", 120), ("1 s", 5)])
def test_a_time_is_too_late_after_late_but_the_wait_for_the_clock_does_not_count(late, limit_s):
    running, facts = running_of({"at": "12:00", "late": late, "do": {"x": 1}}), facts_of()
    for waited_s in (0, 30):
        facts.clock_wait = NOON, NOON + waited_s * SECOND
        times = [NOON + (waited_s + limit_s + more) * SECOND for more in (0, 1)]
        assert [running.is_too_late(NOON, facts, now) for now in times] == [False, True]


def test_the_oldest_time_is_evaluated_first_and_a_missed_one_before_all_others():
    facts = facts_of(week=Fact("mon-sun 11:50 21, 22:00 17"))
    rules = {
        "plain": running_of(STATE_RULE),
        "recent": running_of({"at": "11:55", "do": {"x": 1}}, State(handled_until=at("11:00"))),
        "week": running_of(
            {"when": "week", "do": {"x": 1}}, State(last_triggers={home("week"): LastTrigger(17, at("08:00"))})
        ),
        "missed": running_of({"at": "11:58", "late": "1 min", "do": {"x": 1}}, State(handled_until=at("11:00"))),
    }
    for running in rules.values():
        running.marks.read_times(facts, at("11:00"))
    assert sorted(rules, key=lambda name: rules[name].overdue_since(facts, NOON)) == [
        "missed",
        "week",
        "recent",
        "plain",
    ]


def test_a_rule_knows_its_writes_under_each_of_its_names():
    running = running_of(STATE_RULE, State(former_authors=["rules/house.old"]))
    authors = ("rules/house.it [wish]", "rules/house.old", "rules/house.other")
    assert [running.has_written(author) for author in authors] == [True, True, False]
    states = State(), State(active=True), State(active=True, holder="first")
    for state in states:
        on_rename(state, "second")
    assert [state.holder for state in states] == ["", "second", "first"]


def test_a_rule_knows_a_base_value_while_it_has_yet_to_restore_it_or_holds_it():
    safety = {"while": "a", "level": "safety", "do": {"x": 1}}
    for entry, is_active, values, has_borrowed, knows in [
        (STATE_RULE, True, {X: 0}, True, True),
        (STATE_RULE, False, {X: 0}, False, False),
        (STATE_RULE, True, {}, False, False),
        (safety, True, {X: 0}, False, True),
        (safety, True, {}, False, False),
        (safety, False, {X: 0}, False, False),
    ]:
        running = running_of(entry, State(active=is_active, restore_values=values))
        assert (running.has_borrowed(X), running.knows_base_value(X)) == (has_borrowed, knows)


def test_events_count_for_an_until_from_the_trigger_and_not_from_a_repetition():
    entry = {"when": "key", "repeat": "1 min", "until": "a", "do": {"x": 1}}
    assert running_of(entry).began_at(NOON) == at("11:59")
    running = running_of(entry, State(runs=[TracedRun(NOON, "do", "repeat"), TracedRun(at("11:30"), "do", "when")]))
    assert running.began_at(NOON) == at("11:30")
    running.run.on_trigger(5, NOON)
    assert running.began_at(NOON) == at("11:59:55")


def test_only_a_level_may_be_set_late_or_twice():
    values = {"x": {"expr": "a"}, "y": {"expr": "not y"}, "gate": 0, "chime": True, "lock": True, "valve": True}
    rule = rule_of({"when": "key", "do": values})
    assert {write.path[-1] for write in rule.writes if is_level(rule, write)} == {"x", "lock", "valve"}
    plain, safety = (rule_of({"while": "a", "do": {"x": 1}, **more}) for more in ({}, {"level": "safety"}))
    assert source_of(safety, safety.writes[0]) == f"hold {source_of(plain, plain.writes[0])}"


def test_a_delay_goes_on_from_another_host_only_if_it_began_there_before_this_start():
    for other, began in [
        (State(since=NOON, delay_began_at=at("12:01")), at("12:01")),
        (State(since=NOON, delay_began_at=at("12:02")), at("12:03")),
        (State(since=at("11:00"), delay_began_at=at("12:01")), at("12:03")),
        (State(since=NOON), at("12:03")),
    ]:
        running = running_of(STATE_RULE, State(since=NOON, delay_began_at=at("12:03")))
        running.activation.merge(other, at("12:02"))
        assert running.state.delay_began_at == began


def resumed(given=None, due=NOON + HOUR, awaits_time_server=False, **state):
    running = running_of(SEQUENCE, State(runs=[TracedRun(NOON, "do", "")], **state))
    running.run.resume(PendingSteps("do", (60,), due, given or {}), NOON, awaits_time_server=awaits_time_server)
    return running


def test_a_resumed_run_waits_for_the_clock_only_if_it_has_nothing_to_undo():
    assert resumed().due() == resumed(awaits_time_server=True, undo_values={X: 0}).due() == at("12:01")
    assert resumed(undo_values={X: 0}).run.replaced_values == {X: 0}
    waiting = resumed(due=at("12:00:30"), awaits_time_server=True)
    assert waiting.due() is None
    waiting.run.on_clock_trusted()
    assert waiting.due() == at("12:00:30")
    for computed_s, wait_s in [(-5, 0), (20, 20), (90, 60)]:
        waiting.run.schedule(NOON, computed_s)
        assert waiting.due() == NOON + wait_s * SECOND


def test_an_answer_to_the_twin_question_counts_and_leaves_the_own_one_to_be_withdrawn():
    own, twin = home("own"), home("twin")
    for answered, left in [(own, None), (twin, own)]:
        running = resumed({QUESTION: own})
        assert not running.run.merge(State(), twin)
        assert running.run.given[TWIN] == twin
        running.run.on_answer(answered, Answer("close", "Eva", "Telegram", NOON))
        assert running.run.end_question() == left
        assert running.run.given == {"answer": "close", "answered": True}
        traced = {"of": "Telegram", "value": "close", "time": NOON, "author": "Eva", "is_answer": True}
        assert running.state.runs[0].inputs == {"answer": traced}
    for given in ({}, {QUESTION: twin}):
        running = resumed(given)
        running.run.merge(State(), twin)
        assert running.run.given == given


def test_a_run_that_has_just_happened_is_not_repeated_when_the_clock_goes_back():
    for back, handled in [(2 * HOUR, NOON), (2 * HOUR + SECOND, at("09:59:59"))]:
        state = State(handled_until=at("12:10"), runs=[TracedRun(NOON, "do", "")])
        running = running_of({"at": "12:00", "do": {"x": 1}}, state)
        running.status.report("missed", "")
        running.marks.on_clock_step(NOON - back)
        assert (state.handled_until, running.status.error) == (handled, None)
        running.marks.on_clock_step(at("12:10"))
        assert state.handled_until == at("12:10")


def test_an_error_ends_when_the_same_thing_is_tried_again():
    status = Status()
    status.on_unknown(Unknown("the clock has not been set"))
    status.end_evaluation()
    assert status.error == ("clock", "the clock has not been set, so the rule waits")
    status.begin_evaluation()
    assert status.error is None
    for lacking, error in [(Explained("a"), ("explained", "a")), (Undecided("a"), None), (None, None)]:
        status.on_unknown(Unknown("b"))
        status.on_inputs_known(lacking)
        assert (status.error, status.reason) == (error, "b")
    status.on_edges(Unknown("c"))
    assert status.error == ("input", "c")
    status.on_edges(None)
    assert status.error is None
    status.report("missed", "d")
    status.on_edges(None)
    status.on_inputs_known(Unknown("e"))
    assert status.error == ("missed", "d")


@pytest.mark.parametrize(
    ("steps", "other", "is_undone"),
    [(False, "12:05", True), (True, "12:05", False), (False, "12:00", False)],
)
def test_a_run_that_only_the_other_host_has_made_is_undone_by_its_values(steps, other, is_undone):
    running = resumed()
    if not steps:
        running.run.cancel()
    state = State(runs=[TracedRun(at(other), "do", ""), TracedRun(at("11:00"), "do", "")], undo_values={X: 0})
    assert running.run.merge(state, None) is is_undone
    assert running.state.undo_values == ({X: 0} if is_undone else {})


@pytest.mark.parametrize(
    ("final", "replaced", "undone"), [(0, 5, 0), (2, 5, 5), (2, 0, 0), (2, None, 2), (True, None, False)]
)
def test_an_undo_value_switches_nothing_on(final, replaced, undone):
    running = resumed()
    running.run.on_write(X, lambda: replaced)
    running.run.on_write(X, lambda: "the run's own value")
    running.run.save(lambda write: final)
    assert running.state.undo_values == {X: undone}
