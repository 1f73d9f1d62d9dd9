"""Each invariant of a running rule is named when it is broken, and no other."""

from dataclasses import replace

from kvagents.rules.engine.invariants import check_rule
from kvagents.rules.model.footprint import Setting
from kvagents.rules.model.state import Debt, PendingSteps, Stage, State, TracedRun, Want
from tests.unit.kvagents.rules.bench import MINUTE, NOON, home, running_of

X, Y = home("x"), home("y")
RULE = {"while": "a", "do": ["1 min", {"x": 1}]}
STEPS = PendingSteps("do", (60,), NOON)
RUN = TracedRun(NOON, "do", "")


def test_each_broken_invariant_of_a_stored_state_is_named():
    for text, state in [
        ("only a state rule is active, and its since is set", State(active=True)),
        ("a lapsed rule is not active", State(active=True, since=NOON, lapsed=True)),
        ("only a lapsed rule has interrupted steps", State(interrupted=STEPS)),
        ("a running delay has a timer", State(delay_began_at=NOON)),
        ("a state rule repeats only while active", State(repeat=STEPS)),
        ("the trace is bounded", State(runs=[RUN] * 11)),
        ("only a run in progress is stored", State(progress=STEPS)),
        ("only a run in progress has undo values", State(undo_values={X: 0}, runs=[RUN] * 10)),
        ("the rule's text sets each output that has a bid", State(wants={Y: Want(1, NOON)})),
        ("the rule's text sets each output that has a debt", State(debts={Y: Debt(1, NOON, NOON, 0, Stage.OPEN)})),
        (
            "a dropped setting gets its end within one step",
            State(footprint={X: Setting(X, X, 1, NOON, "", is_dropped=True)}),
        ),
        ("a waiting value is not postponed", State(wants={X: Want(1, NOON, is_waiting=True, postponed=NOON)})),
        ("hands never postpones a safety hold", State(wants={X: Want(1, NOON, is_hold=True, postponed=NOON)})),
    ]:
        assert check_rule(running_of(RULE, state), NOON) == [text]


def test_each_broken_invariant_of_a_run_is_named():
    sound = State(runs=[RUN], progress=STEPS)
    for text, state, fault in [
        (None, sound, None),
        ("no timer is in the past", sound, lambda run: run.schedule(NOON - 2 * MINUTE)),
        ("the next step has a time exactly if steps remain", sound, lambda run: setattr(run, "step_at", None)),
        ("only a run in progress has a question", sound, lambda run: (run.ask(X), run.cancel())),
        ("the trace has the run in progress", replace(sound, runs=[]), None),
        ("a suspended rule has no run", replace(sound, suspended_until=NOON + MINUTE), None),
        ("the stored steps are the remaining ones", replace(sound, progress=None), None),
    ]:
        running = running_of(RULE, replace(state))
        running.run.resume(STEPS, NOON, awaits_time_server=False)
        if fault is not None:
            fault(running.run)
        assert check_rule(running, NOON) == ([text] if text else [])
