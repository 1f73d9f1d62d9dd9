"""A *bid* is the value that a rule last wanted for one part of a device. Only this module changes a rule's bids. Pure.

::

           place           win             on_sent         on_result
    ------------> WAITING -----> DUE ---------------> SENT -----------> DONE
                     ^            | postpone: ``hands`` keeps the value back, until end_postponement
                     | wait       | withhold: the turn has come too late for a door

At any time, give_way ends a bid in favour of a newer bid. ``arbiter`` decides the turns.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.rules.model.running import Running
from kvagents.rules.model.state import State, Want
from kvagents.rules.parsing.rule import Rule, Write
from kvnode.core.path import Path

MAX_FORMER_AUTHORS: Final = 20


@dataclass(eq=False, slots=True)
class Bid:
    """A rule's value for one part of a device."""

    running: Running
    write: Write
    want: Want

    @property
    def rule(self) -> Rule:
        """The rule that has made the bid."""
        return self.running.rule

    @property
    def is_borrowing(self) -> bool:
        """True if the rule has yet to restore this value. A safety rule borrows nothing."""
        if self.want.is_restored or self.rule.is_safety:
            return False
        return self.running.has_borrowed(self.write.path)

    @property
    def is_standing(self) -> bool:
        """True for the value of an active state rule, unless the rule has borrowed the output."""
        return self.running.state.active and not self.want.is_restored and not self.is_borrowing

    @property
    def is_lasting(self) -> bool:
        """True for a standing or a borrowing bid. Any other bid acts once."""
        return self.is_borrowing or (self.running.state.active and not self.want.is_restored)

    @property
    def is_else(self) -> bool:
        """True for the value that a state rule has set at its end."""
        return self.rule.is_state and not self.running.state.active

    @property
    def is_mid_run(self) -> bool:
        """True if a later step of the same run will set the device again."""
        later = (act for step in self.running.run.steps for act in step.acts if isinstance(act, Write))
        return any(write.device == self.write.device for write in later)

    @property
    def replaced_at(self) -> datetime | None:
        """The latest time at which a later step of the run sets the same output."""
        run = self.running.run
        if run.step_at is None:
            return None
        time = run.step_at - timedelta(seconds=run.steps[0].wait_s)
        for step in run.steps:
            time += timedelta(seconds=step.wait_s)
            if any(act.path == self.write.path for act in step.acts):
                return time
        return None

    @property
    def is_upheld(self) -> bool:
        """True for a value in force that a state rule, a week or a running sequence answers for."""
        want = self.want
        is_in_force = not (want.is_waiting or want.postponed or want.replaced)
        if not is_in_force or want.is_restored or self.needs_cause:
            return False
        return self.rule.is_state or self.is_mid_run or bool(self.running.slot_values())

    @property
    def can_wait(self) -> bool:
        """True if the value is still wanted after a long wait."""
        return self.is_lasting or self.want.is_scheduled or self.is_mid_run

    @property
    def needs_cause(self) -> bool:
        """True if the value may be sent only at the moment of its rule's request."""
        return self.write.needs_cause(self.want.value)

    @property
    def power(self) -> bool | None:
        """True if the value switches the device on, False if off, and None if neither. Within a rule, off wins."""
        power = self.write.profile.power(self.want.value)
        if not power:
            return power
        for write in self.rule.devices.get(self.write.device, ()):
            want = self.running.state.wants.get(write.path)
            is_same_step = want is not None and want.time == self.want.time
            if want and is_same_step and write.profile.power(want.value) is False:
                return False
        return power

    def is_paused(self, now: datetime) -> bool:
        """Return True if the rule may not act. A rule that is just being suspended still undoes its run."""
        return self.want.time != now and self.running.paused_until(now) is not None

    def conflicts_with(self, other: Bid) -> bool:
        """Return True if the device cannot have both values."""
        if self.write.path == other.write.path:
            return True
        if {self.write.profile.kind, other.write.profile.kind} == {"cover", "move"}:
            return True
        return {self.power, other.power} == {True, False}

    def agrees_with(self, other: Bid) -> bool:
        """Return True for the same value at the same part."""
        return self.write.path == other.write.path and self.want.value == other.want.value

    # -- transitions -----------------------------------------------------------------------------------------------

    def place(self, *, is_enforced: bool) -> list[Bid]:
        """Replace the rule's own bids that this bid undoes, and return the borrowing bids that end as a result.

        A hold that `is_enforced` by the device's agent needs no turn.
        """
        ended = []
        for part in self.rule.devices[self.write.device]:
            if (before := self.running.state.wants.get(part.path)) is None:
                continue
            old = Bid(self.running, part, before)
            gives_back = self.want.is_restored and not before.is_restored and part.path in self.rule.restored_outputs
            if gives_back and not before.is_waiting:
                ended.append(old)
            if gives_back or (before.time != self.want.time and old.conflicts_with(self)):
                old.drop()
        self.running.state.wants[self.write.path] = self.want
        if is_enforced:
            self._update(is_waiting=False)
        return ended

    def wait(self, *, is_blocked: bool = False) -> None:
        """Queue the bid for another turn."""
        self._update(is_waiting=True, postponed=None if is_blocked else self.want.postponed)

    def win(self, now: datetime) -> None:
        """Begin the bid's turn. Nothing of an earlier turn counts any more."""
        self._update(is_waiting=False, time=now, after=None, replaced=None, postponed=None, is_done=False)

    def withhold(self, manual_change_ids: tuple[str, ...]) -> None:
        """Keep back a door's value, because no cause is recent enough. `manual_change_ids` are those in force."""
        self._update(after=manual_change_ids, is_withheld=True)

    def postpone(self, until: datetime) -> None:
        """Keep the value from the device for as long as ``hands`` protects a manual change."""
        self._update(postponed=until)

    def end_postponement(self, now: datetime) -> bool:
        """Return True if the value must now be sent. A door's value is withheld, and a paused rule's waits on."""
        if self.needs_cause:
            self._update(postponed=None, is_withheld=True)
        elif not self.running.paused_until(now):
            self._update(postponed=None, time=now)
            return True
        return False

    def become_wish(self) -> None:
        """Let a command outlast a hold, or keep up another rule's standing bid."""
        self._update(is_wish=True)

    def on_first_sent(self, manual_change_ids: tuple[str, ...]) -> None:
        """Fix the manual changes that a wish overrules. Sending the wish again overrules no later one."""
        self._update(after=manual_change_ids, is_withheld=False)

    def on_result(self, *, is_carried_out: bool) -> None:
        """Take the report of the device's agent."""
        self._update(is_done=is_carried_out)

    def give_way(self, now: datetime) -> None:
        """End the bid in favour of a newer one. A standing or a borrowing bid keeps its place in the order."""
        if self.is_lasting:
            self._update(is_waiting=False, postponed=None, replaced=now, after=self.want.after or ())
        else:
            self.drop()

    def come_back(self) -> None:
        """Count again after giving way, because the newer value has ended."""
        self._update(replaced=None)

    def change_value(self, value: Any) -> None:
        """Give a wish the value from an edited text, without a new turn."""
        self._update(value=value)

    def drop(self) -> None:
        """Remove the bid from its rule's state."""
        self.running.state.wants.pop(self.write.path, None)

    def _update(self, **changes: Any) -> None:
        self.want = replace(self.want, **changes)
        self.running.state.wants[self.write.path] = self.want


def keep_only(state: State, outputs: Container[Path]) -> None:
    """Drop a rule's bids for all other outputs, as after an edit."""
    state.wants = {path: want for path, want in state.wants.items() if path in outputs}


def on_do(state: State, last_wants: Mapping[Path, Want]) -> None:
    """Drop the bids of the last run when ``do`` begins, apart from the bids that have just undone the run."""
    state.wants = {path: want for path, want in state.wants.items() if want is not last_wants.get(path)}
    state.former_authors = []


def on_retired(state: State, outputs: Iterable[Path]) -> None:
    """Let a rule that has been ended at these outputs bid there again, should it come back. A timer awaits its time."""
    for path in state.wants.keys() & outputs:
        want = state.wants[path]
        if path in state.endings and state.endings[path].is_timed:
            del state.wants[path]
        elif not want.is_hold:
            is_scheduled = want.is_scheduled or not state.active  # so that it can wait
            state.wants[path] = replace(want, is_waiting=True, postponed=None, is_scheduled=is_scheduled)


def on_rename(state: State, former_author: str) -> None:
    """Keep the wishes in the tree a rule's own under another name."""
    state.former_authors = [*state.former_authors, former_author][-MAX_FORMER_AUTHORS:]


def across_trial(rule: Rule, state: State) -> None:
    """Let an active rule bid again. Other bids are dropped, since the house may have had other values since."""
    kept = state.wants if rule.is_state and state.active else {}
    state.wants = {path: replace(want, is_waiting=True) for path, want in kept.items()}
