"""Tracks whether a state rule is active, and how long its condition has said otherwise or been unknown. Pure.

::

                  switch, after ``for``
    INACTIVE ------------------------------> ACTIVE
       ^   ^--------------------------------  |  ^
       |          switch, after ``linger``    |  | recover, and switch
       |                                lapse v  |
       +------------------------------------ LAPSED
                  recover
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from kvagents.rules.model.state import Life, PendingSteps, State
from kvagents.rules.parsing.rule import Rule


@dataclass(frozen=True, slots=True)
class Activation:
    """Makes the transitions above in a rule's stored state."""

    _rule: Rule
    _state: State

    def on_start(self) -> None:
        """Note that the rule runs, and so must let go of its outputs if it is taken away."""
        self._state.life = Life.RUNS

    def on_held_again(self) -> None:
        """Note that a safety rule is back at work, and ends as usual."""
        self._state.is_lifted = False

    def on_result(self, holds: bool, now: datetime) -> None:
        """Take the condition's result. A result that agrees with the rule cancels ``for`` or ``linger``."""
        state = self._state
        state.unknown_since = None
        if self._rule.waits_for_change and state.since is None:
            state.active = holds
            state.since = now
        if holds == state.active:
            state.delay_began_at = None

    def begin_delay(self, began_at: datetime) -> None:
        """Start ``for`` or ``linger``, or start that delay anew."""
        self._state.delay_began_at = began_at

    def on_unknown(self, since: datetime) -> datetime:
        """Note that the condition has no result. Return the time of the first missing result."""
        self._state.unknown_since = self._state.unknown_since or since
        return self._state.unknown_since

    def end_unknown(self) -> datetime | None:
        """Stop counting the time without a result. Return the beginning of the count, if any."""
        since = self._state.unknown_since
        self._state.unknown_since = None
        return since

    def switch(self, is_active: bool, now: datetime) -> None:
        """Activate or deactivate the rule. A new activation holds devices under the rule's present name."""
        state = self._state
        state.active = is_active
        state.since = now
        state.delay_began_at = None
        state.is_lifted = False
        if is_active:
            state.holder = ""

    def lapse(self) -> None:
        """Keep the rest of the run for the return of the inputs. The rule must then be switched off."""
        self._state.lapsed = True
        self._state.interrupted = self._state.progress

    def recover(self) -> PendingSteps | None:
        """End a lapse, and return the steps that the lapse has interrupted."""
        interrupted = self._state.interrupted
        self._state.lapsed = False
        self._state.interrupted = None
        return interrupted

    def on_edit(self, interrupted: PendingSteps | None) -> None:
        """Take the `interrupted` steps of an edited text. A rule that is no longer a state rule ends."""
        self._state.interrupted = interrupted
        if not self._rule.is_state:
            self._state.active = False
            self._state.lapsed = False
            self._state.is_lifted = False

    def merge(self, other: State, started: datetime) -> None:
        """Continue a delay that had begun on the `other` host before this instance `started` alone."""
        was_waiting_there = other.delay_began_at is not None and other.delay_began_at < started
        if was_waiting_there and other.since == self._state.since:
            self._state.delay_began_at = other.delay_began_at


def on_lifted(state: State) -> None:
    """Note that a pause or ``enabled: false`` has lifted the holds of a safety rule."""
    state.is_lifted = state.active


def on_retired(state: State) -> None:
    """Note that a rule which no longer runs has let go of its outputs."""
    state.life = Life.ENDED


def on_rename(state: State, former_author: str) -> None:
    """Let an active rule keep the name of its safety holds. Another holder would move a door again."""
    if state.active:
        state.holder = state.holder or former_author
