"""Runs ``do`` again at the interval of ``repeat``, until the rule ends or its ``until`` holds. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine import gestures, loop_guard
from kvagents.rules.engine.steps import Steps
from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.reasons import Because
from kvagents.rules.model.running import GestureStart, Running
from kvagents.rules.model.state import PendingSteps

LONGEST_BLIND_PAUSE: Final = timedelta(minutes=1)
"""A repetition does not resume if its ``until`` has been unknown for longer than this."""


class Repeats:
    """Repeats the runs of one engine. The next repetition is stored in each rule's state."""

    def __init__(self, facts: Facts, outputs: Outputs, steps: Steps) -> None:
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._steps: Final = steps

    def begin(self, running: Running, now: datetime, given: Mapping[str, Any]) -> None:
        """Schedule the first repetition, before ``do`` begins."""
        if running.rule.repeat_s:
            running.state.repeat = PendingSteps("do", (), now + timedelta(seconds=running.rule.repeat_s), given)
        if running.rule.gesture is not None:
            signs = gestures.signs_of_others(running.rule.gesture, self._facts, self._outputs)
            running.gesture_start = GestureStart(now, signs)

    def advance(self, running: Running, now: datetime) -> None:
        """Run ``do`` again when a repetition is due, unless the rule is in doubt or a run is in progress."""
        rule = running.rule
        state = running.state
        if state.suspended_until is not None:
            state.repeat = None
        if state.repeat is None and state.active and rule.repeat_s:  # an edit has added repeat
            state.repeat = PendingSteps("do", (), now + timedelta(seconds=rule.repeat_s))
        if state.repeat is not None and not self._should_continue(running, state.repeat, now):
            state.repeat = None
        is_about_to_end = state.delay_began_at is not None
        must_wait = running.status.is_in_doubt or is_about_to_end or running.run.steps
        if state.repeat is None or must_wait:
            return
        if state.repeat.due <= now:
            loop_guard.begin_chain(running)
            self._steps.start(running, "do", Because.REPEAT.text(), now, state.repeat.given)
            interval = timedelta(seconds=rule.repeat_s)
            due = state.repeat.due + interval
            has_fallen_behind = due <= now + interval / 2
            if has_fallen_behind:
                due = now + interval
            state.repeat = replace(state.repeat, due=due)
        running.wake_at(state.repeat.due)

    def _should_continue(self, running: Running, repeat: PendingSteps, now: datetime) -> bool:
        """Check ``until`` of a rule with ``when`` or ``at``. A long outage ends its repetitions, too."""
        rule = running.rule
        if gestures.is_over(running, self._facts, self._outputs, now):
            running.gesture_start = None
            return False
        if rule.is_state or rule.until is None:
            return rule.is_state and bool(rule.repeat_s)
        running.watch_clock(now)
        try:
            is_over = self._facts.is_reached(rule, rule.until, running.began_at(now), now, repeat.given)
        except Unknown as error:
            running.status.report(error.code, str(error))
            running.status.await_result()
            running.activation.on_unknown(now)
            return True
        if (unknown_since := running.activation.end_unknown()) is not None:
            is_over |= now - unknown_since > LONGEST_BLIND_PAUSE
            running.status.resolve()
        was_down = running.was_away and (now - repeat.due).total_seconds() > rule.late_s
        return not is_over and not was_down


def stop_repeating(running: Running) -> None:
    """Cancel the next repetition."""
    running.state.repeat = None
