"""Checks the invariants that stand beside the fields of a running rule. Pure.

Simulators and tests call :func:`check_rule` after each step of the engine; a running house does not.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from kvagents.rules.model.current_run import QUESTION
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import MAX_RUNS


def check_rule(running: Running, now: datetime) -> list[str]:
    """Return the invariants that a rule has broken."""
    invariants = (*_of_activation(running, now), *_of_run(running, now), *_of_outputs(running))
    return [text for text, holds in invariants if not holds]


def _of_activation(running: Running, now: datetime) -> Iterator[tuple[str, object]]:
    state = running.state
    if state.active:
        yield "only a state rule is active, and its since is set", running.rule.is_state and state.since
        yield "a lapsed rule is not active", not state.lapsed
        yield "an active rule has no deferred values", not state.deferred
    if state.is_lifted:
        yield "only an active rule has lifted holds", state.active
    if state.interrupted is not None:
        yield "only a lapsed rule has interrupted steps", state.lapsed
    if state.delay_began_at is not None and not running.status.is_in_doubt:
        yield "a running delay has a timer", running.due()
    if state.repeat is not None and running.rule.is_state:
        yield "a state rule repeats only while active", state.active
    yield "no timer is in the past", (running.due() or now) >= now


def _of_run(running: Running, now: datetime) -> Iterator[tuple[str, object]]:
    run = running.run
    state = running.state
    yield "the next step has a time exactly if steps remain", bool(run.steps) == (run.step_at is not None)
    yield "the trace is bounded", len(state.runs) <= MAX_RUNS
    if not run.steps:
        yield "only a run in progress has a question", QUESTION not in run.given
        yield "only a run in progress is stored", state.progress is None
        yield "only a run in progress has undo values", not state.undo_values
        return
    yield "the trace has the run in progress", state.runs
    yield "a suspended rule has no run", not running.is_suspended(now)
    stored = () if state.progress is None else state.progress.remaining(running.rule)
    expected = [] if run.clause is None else [step.number for step in run.steps]
    yield "the stored steps are the remaining ones", [step.number for step in stored] == expected


def _of_outputs(running: Running) -> Iterator[tuple[str, object]]:
    state = running.state
    dropped = [setting.is_dropped for setting in state.footprint.values()]
    outputs = {write.path for write in running.rule.writes}
    yield "the rule's text sets each output that has a bid", state.wants.keys() <= outputs
    yield "the rule's text sets each output that has a debt", state.debts.keys() <= outputs
    yield "a dropped setting gets its end within one step", not any(dropped)
    for want in state.wants.values():
        if want.postponed is not None:
            yield "a waiting value is not postponed", not want.is_waiting
            yield "hands never postpones a safety hold", not want.is_hold
