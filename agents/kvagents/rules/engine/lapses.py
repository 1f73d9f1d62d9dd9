"""Chooses the steps that a state rule takes at the loss and at the return of its inputs. Pure.

A lost sensor justifies setting values, but no event and no door's movement. Such parts of ``else`` are held over. If
the condition still holds at the return, the rule sets its values from before the lapse again, and the rest of an
interrupted sequence keeps its times. Nothing is replayed. With ``do: [{valve: true}, 10 min, {valve: false}]``::

    the sensor is away      at its return
    from minute 2 to 5      the valve opens again, and closes at minute 10
    from minute 2 to 15     the valve stays closed
    from minute 12 to 15    the valve stays closed
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from kvagents.framework.toolbox.inbox import asks
from kvagents.rules.model.current_run import QUESTION
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import PendingSteps, State
from kvagents.rules.parsing.rule import Earlier, Rule, Send, Step, Write
from kvnode.core.path import Path


class Resumption(NamedTuple):
    """The actions to take `again` at once, and the `rest` of the run, whose first step is `due` then."""

    again: Step
    rest: Sequence[Step]
    due: datetime


def steps_at_loss(running: Running) -> list[Step]:
    """Return the part of ``else`` that a lost sensor justifies."""
    return _only(running.rule.otherwise, lambda act: not _waits_for_inputs(running.state, act))


def steps_held_over(running: Running) -> list[Step]:
    """Return the other part."""
    return _only(running.rule.otherwise, lambda act: _waits_for_inputs(running.state, act))


def messages_of_else(running: Running) -> list[Step]:
    """Return ``else`` without its writes."""
    return _only(running.rule.otherwise, lambda act: isinstance(act, Send))


def steps_at_return(
    running: Running, interrupted: PendingSteps | None, given_up: set[Path], now: datetime
) -> Resumption:
    """Return what puts back the `given_up` devices, and continues a run that was `interrupted`."""
    rule = running.rule
    rest = () if interrupted is None else interrupted.remaining(rule)
    in_force = running.run.writes_in_force(rest).values()
    acts: list[Write | Send] = [write for write in in_force if _is_set_again(rule, given_up, write)]
    if interrupted is None or not rest:
        return Resumption(Step(acts=tuple(acts)), (), now)
    due = interrupted.due
    if QUESTION in interrupted.given:
        acts += _last_question(rule, rest)
        due = now + timedelta(seconds=rest[0].wait_s)
    elif (now - due).total_seconds() > rule.late_s:
        rest = _only(rest, lambda act: isinstance(act, Write) and not act.is_action)
    if due <= now:
        overdue = {act.path for act in rest[0].acts}
        acts = [act for act in acts if act.path not in overdue]
    return Resumption(Step(acts=tuple(acts)), rest, due)


def _last_question(rule: Rule, rest: Sequence[Step]) -> list[Send]:
    sends = [act for step in rule.do[: rest[0].number] for act in step.acts if isinstance(act, Send)]
    return [send for send in sends if asks(send.path, send.value)][-1:]


def _only(steps: Iterable[Step], keep: Callable[[Write | Send], bool]) -> list[Step]:
    return [replace(step, acts=tuple(filter(keep, step.acts))) for step in steps]


def _waits_for_inputs(state: State, act: Write | Send) -> bool:
    """Return True for an action of ``else`` that a lost sensor does not justify: an event, or a door's value."""
    if isinstance(act, Send):
        return True
    return act.profile.needs_cause(state.restore_values.get(act.path) if isinstance(act.value, Earlier) else act.value)


def _is_set_again(rule: Rule, devices: set[Path], write: Write) -> bool:
    """Return True for a write of ``do`` that counts again when a sensor is back. The pulse of a gate does not."""
    if write.device not in devices:
        return False
    is_pulse = write.needs_cause(write.value) and write.profile.kind not in ("cover", "lock")
    return rule.is_safety or not is_pulse
