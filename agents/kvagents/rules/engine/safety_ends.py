"""Takes a device from the value of a safety hold straight to that of the rule's ``else``. Pure.

When a hold is lifted, the device's agent returns to the value that applied before. So the ``else`` must reach the agent
first. With ``while: leak, do: {main: false}, else: {main: false}``::

    the sensor dries            the rule wishes "off", and its hold stays
    the agent records the wish  the rule lifts the hold, and the wish applies

An ``else`` gives way to an active rule, and to a person who has asked for the held value in the meantime. After an
alarm, the hold itself tells the agent that its value `stays`. Such a hold waits for an agent that is away, or a brief
leak would shut nothing.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.checking.returns import reads_alarm, stays
from kvagents.rules.engine.branches import certain_steps
from kvagents.rules.model.current_run import last_writes
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.running import Running
from kvagents.rules.parsing.rule import Earlier, Step, Write
from kvnode.core.path import Path
from kvnode.model.holds import SafetyHold

DOOR_HOLD_OUTLASTS: Final = timedelta(seconds=10)
"""The limit for a hold on a door. An agent that found the hold later would move the door after the danger."""


class SafetyEnds:
    """The ends of the safety rules of one engine."""

    def __init__(self, facts: Facts, outputs: Outputs) -> None:
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._agents: Final = outputs.device_agents

    def announced(self, running: Running, hold: SafetyHold, now: datetime) -> SafetyHold:
        """Return a hold with the values that its device would get from ``else``, if the rule ended now."""
        rule = running.rule
        held = next(write for write in rule.writes if write.command == hold.src)
        device = held.device
        has_standing_bid = any(bid.is_standing and bid.running is not running for bid in self._outputs.bids(device))
        if stays(rule, held) and (reads_alarm(rule) or not has_standing_bid):
            return replace(hold, stays=True)
        if has_standing_bid or self._outputs.has_person_agreed(running, device):
            return hold
        then: dict[Path, Any] = {}
        for write in _writes(certain_steps(rule, rule.otherwise, {}, self._facts, now)):
            if write.device != device or self._outputs.returns_by_itself(running, write):
                continue
            value = write.value if write.is_constant else None
            if isinstance(write.value, Earlier):
                value = running.state.restore_values.get(write.path)
            then.setdefault(write.command, value)
        return replace(hold, then=then)

    def must_outlast_rule(self, running: Running, hold: SafetyHold, now: datetime) -> bool:
        """Return True while the hold of a rule that has ended waits for the agent to record it, or its ``else``."""
        state = running.state
        held = next((write for write in running.rule.writes if write.command == hold.src), None)
        if held is None or state.active or state.since is None:
            return False
        if not self._agents.enforces(hold.src):
            return hold.stays and hold.src in self._agents and not held.needs_cause(hold.value)
        if held.profile.needs_cause(hold.value) and now - state.since > DOOR_HOLD_OUTLASTS:
            return False
        is_awaited = False
        for write in running.rule.devices[held.device]:
            want = state.wants.get(write.path)
            if want is None or want.is_waiting or want.postponed is not None:
                continue
            agrees = write.command == hold.src and want.value == hold.value
            can_wait = self._agents.take_wishes(write.command) and not write.needs_cause(want.value)
            if write.command not in self._agents or not (agrees or can_wait):
                return False  # the hold would refuse this value for good
            is_in_tree = running.has_written(self._facts[write.command].author)
            is_unrecorded = is_in_tree and not self._agents.have_received(write.command)
            is_awaited |= is_unrecorded or self._outputs.is_unechoed(write.command)
        return is_awaited

    def bridges(self, running: Running) -> list[tuple[Write, Any]]:
        """Return the held values that must stay for now, because only a later step of ``else`` sets their device."""
        rule = running.rule
        waiting = {write.device for write in _writes(running.run.steps)}
        waiting -= {write.device for write in rule.writes if write.path in running.state.runs[0].wrote}
        bridges = []
        for path, write in last_writes(rule.do).items():
            value = running.held_values.get(path)
            if write.device in waiting and value is not None and not write.needs_cause(value):
                bridges.append((write, value))
        return bridges


def _writes(steps: Iterable[Step]) -> list[Write]:
    return [act for step in steps for act in step.acts if isinstance(act, Write)]
