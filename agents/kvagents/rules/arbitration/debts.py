"""Delivers a timed value or a door's value to its device, or else reports an error. Pure.

A command lasts for a minute, and a device can be away for longer. So the value of an ``at`` is a *debt* until the
device confirms the value, or a person or a newer value takes over. The value is sent again until ``late`` is over. The
debt is then *given up*, and its rule has an error for as long as the device differs::

    time    event                               stage       error
    22:00   "pump off" fails: pump offline      sent
    22:01   its agent gives the command up      open
    22:04   the pump is back                    sent
    22:04   the pump confirms                   settled
    or
    22:10   the pump is still away              given up    the pump is still on

A door's value is a debt too, whatever the cause. An opening is never sent later. A closing is, if the command has never
reached the door and the rule has a ``late`` of its own: once, on a live reading, and while ``if`` still holds.

A wish for anything but a door needs none of this: the device's agent keeps the wish, so the debt is settled at once. A
settled debt stays in the rule's state, so that an older time which is made up for later does not undo the value.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework import is_number, shown
from kvagents.framework.planning.profiles import TRAVEL_S
from kvagents.rules.arbitration.arbiter import Arbiter
from kvagents.rules.arbitration.bids import Bid
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.gaps import Gaps
from kvagents.rules.model.running import ON_TIME_S, Running
from kvagents.rules.model.state import Debt, Stage, State, Want
from kvagents.rules.model.status import MISSED, RuleError, UrgentError
from kvagents.rules.parsing.rule import ANSWER, AUTHOR, Write
from kvnode.core.path import Path
from kvnode.model.fencing import DEPOSED
from kvnode.model.outcomes import Outcome, Result
from kvnode.model.sources import Quality

TOO_LATE: Final = "it was too late to move a door"
UNREACHED: Final = "its device could not be reached"


class Debts:
    """The debts of all rules of one engine."""

    def __init__(self, outputs: Outputs, facts: Facts, gaps: Gaps) -> None:
        self._outputs: Final = outputs
        self._device_agents: Final = outputs.device_agents
        self._facts: Final = facts
        self._gaps: Final = gaps
        self.device_at: Final[dict[Path, Path]] = {}
        """The device behind each reading that can settle a debt."""
        self.devices: Final[set[Path]] = set()

    # -- new debts -------------------------------------------------------------------------------------------------

    def begin(self, running: Running) -> None:
        """Register a rule, and drop the debts that an edit has outdated."""
        stored = running.state.debts
        running.state.debts = {}
        for write in running.rule.writes:
            debt = stored.get(write.path)
            if debt is not None and (debt.value == write.value or not write.is_constant):
                self._keep(running, write, debt)
            if write.profile.is_door and running.rule.closes_late_s:
                self._follow(write)

    def is_outdated(self, running: Running, write: Write, value: Any, due: datetime, now: datetime) -> bool:
        """Return True for a time that is being made up for, although a person or a later time has set the device."""
        if (now - due).total_seconds() <= ON_TIME_S or write.is_action:
            return False
        bid = Bid(running, write, Want(value, due))
        return self._has_newer_value(bid, due) or self._has_newer_manual_change(bid, due)

    def incur(self, running: Running, write: Write, want: Want, due: datetime, now: datetime) -> bool:
        """Record a debt for a value that was `due`. Return False for a value that needs none."""
        rule = running.rule
        if not _is_debt(running, write, want):
            running.state.debts.pop(write.path, None)
            return False
        late_s = self._device_agents.command_age(write.command).total_seconds()
        since = due
        if not write.needs_cause(want.value):
            late_s = max(late_s, rule.late_s)
            since += self._facts.waited_for_clock(due)
        elif write.closes(want.value):
            late_s = max(late_s, rule.closes_late_s)
            if self._gaps.was_in_view(write.path, since=due):
                since += self._facts.waited_for_clock(due)
        debt = Debt(want.value, due, since, late_s, Stage.SENT, sent_at=now)
        if want.is_withheld:
            debt = replace(debt, stage=Stage.OPEN, sent_at=None, why=TOO_LATE)
        self._keep(running, write, debt)
        return True

    def miss(self, running: Running, write: Write, due: datetime, why: str) -> None:
        """Record a constant value as given up, because its time has passed unseen."""
        self._keep(running, write, Debt(write.value, due, due, 0.0, Stage.GIVEN_UP, why=why))

    def inherit(self, running: Running, write: Write, due: datetime) -> None:
        """Take over a constant level that another host has failed to deliver. The debt lasts as long as a command."""
        known = running.state.debts.get(write.path)
        if write.command in self._device_agents and (known is None or known.due < due):
            late_s = self._device_agents.command_age(write.command).total_seconds()
            self._keep(running, write, Debt(write.value, due, due, late_s, Stage.OPEN, why=UNREACHED))

    def _keep(self, running: Running, write: Write, debt: Debt) -> None:
        running.state.debts[write.path] = debt
        self._follow(write)

    def _follow(self, write: Write) -> None:
        self.device_at[write.path] = write.device
        self.devices.add(write.device)
        self._outputs.to_review[write.device] = None

    # -- review ----------------------------------------------------------------------------------------------------

    def review(self, device: Path, now: datetime) -> datetime | None:
        """Pay, settle or give up the debts at a device. Return the time of the next review, if any."""
        times = []
        for running in self._outputs.writers(device):
            for write in running.rule.devices.get(device, ()):
                debt = running.state.debts.get(write.path)
                if debt is not None and debt.stage is not Stage.SETTLED:
                    debt = self._reviewed(Bid(running, write, Want(debt.value, debt.due)), debt, now)
                    running.state.debts[write.path] = debt
                    times += self._deadlines(write, debt)
                if write.profile.is_door and running.rule.closes_late_s:
                    self._note_if_shut(running, write)
        return min((time for time in times if time > now), default=None)

    def _deadlines(self, write: Write, debt: Debt) -> list[datetime]:
        if debt.stage is Stage.SETTLED:
            return []
        if debt.sent_at is None:
            return [debt.until]
        pauses = (self._device_agents.command_age(write.command), timedelta(seconds=TRAVEL_S))
        return [debt.until, *(debt.sent_at + pause for pause in pauses)]

    def _reviewed(self, bid: Bid, debt: Debt, now: datetime) -> Debt:
        """Return a debt at its next stage."""
        if self._is_replaced(bid, debt):
            return replace(debt, stage=Stage.SETTLED)
        if debt.stage in (Stage.SENT, Stage.HELD):
            debt = self._follow_command(bid, debt, now)
        if debt.stage not in (Stage.OPEN, Stage.GIVEN_UP):
            return debt
        is_over = now >= debt.until and not self._facts.awaits_time_server
        if self._has_value(bid) and (self._facts[bid.write.path].is_live or is_over):
            return replace(debt, stage=Stage.SETTLED)
        if debt.stage is Stage.GIVEN_UP or is_over or self._is_forbidden(bid, debt, now):
            is_reported_anyway = bid.rule.is_state and bid.running.state.active
            return replace(debt, stage=Stage.SETTLED if is_reported_anyway else Stage.GIVEN_UP)
        if not self._can_pay(bid, debt, now):
            return debt
        want = Want(debt.value, now, is_waiting=True, is_wish=bid.rule.is_state, is_scheduled=not bid.needs_cause)
        self._outputs.want(bid.running, bid.write, want)
        self._outputs.settle(now)
        return replace(debt, stage=Stage.SENT, sent_at=now)

    def _follow_command(self, bid: Bid, debt: Debt, now: datetime) -> Debt:
        """Move a debt on by what has become of its command."""
        write = bid.write
        want = bid.running.state.wants.get(write.path)
        if want is not None and (want.is_waiting or want.postponed is not None or want.is_withheld):
            if bid.needs_cause:
                return replace(debt, stage=Stage.GIVEN_UP, why="a rule or a manual change came first")
            return replace(debt, stage=Stage.HELD)
        if debt.stage is Stage.HELD:
            debt = replace(debt, stage=Stage.SENT, since=now, sent_at=now)
        is_kept_by_others = want is not None and (want.is_wish or want.is_done) and not bid.needs_cause
        if is_kept_by_others or write.command not in self._device_agents:
            return replace(debt, stage=Stage.SETTLED)
        if self._outputs.is_unechoed(write.command):
            return debt if now < self._answer_due(bid, debt) else replace(debt, stage=Stage.OPEN, why=UNREACHED)
        command = self._facts[write.command]
        is_own = bid.running.has_written(command.author) and command.value == debt.value
        result = self._device_agents.final_result(write.command) if is_own else None
        if bid.needs_cause:
            return self._after_door_result(bid, debt, result, now)
        if result is None:
            is_being_tried = self._device_agents.is_busy(write.command) and not self._facts[write.path].problem
            if is_being_tried or now < self._answer_due(bid, debt):
                return debt
            return replace(debt, stage=Stage.OPEN, why=UNREACHED)
        if result.is_carried_out or (result.outcome is Outcome.OVERRULED and result != DEPOSED):
            return replace(debt, stage=Stage.SETTLED)
        return replace(debt, stage=Stage.OPEN, why=result.message)

    def _answer_due(self, bid: Bid, debt: Debt) -> datetime:
        """Return when a command without an outcome counts as lost. Until then, a door may still be on its way."""
        wait = timedelta(seconds=TRAVEL_S) if bid.needs_cause else self._device_agents.command_age(bid.write.command)
        return (debt.sent_at or debt.due) + wait

    def _after_door_result(self, bid: Bid, debt: Debt, result: Result | None, now: datetime) -> Debt:
        """Open a door's debt again only if its command has certainly not reached the door."""
        reading = self._facts[bid.write.path]
        if result is not None and (result.is_unsent or result.outcome is Outcome.EXPIRED):
            return replace(debt, stage=Stage.OPEN, why=result.message)
        if result is not None and not result.is_carried_out:
            was_stopped = result.outcome is Outcome.FAILED and result.took is not None
            has_own_error = was_stopped and self._gaps.was_in_view(bid.write.path, since=debt.sent_at or now)
            return replace(debt, stage=Stage.SETTLED if has_own_error else Stage.GIVEN_UP, why=result.message)
        if result is None and not self._device_agents.have_received(bid.write.command):
            if now < debt.until or now < self._answer_due(bid, debt):
                return debt  # its agent will refuse it as too old
            return replace(debt, stage=Stage.GIVEN_UP, why=UNREACHED)
        if result is not None and result.outcome is not Outcome.SENT:
            if reading.remembered_since is None:
                return replace(debt, stage=Stage.SETTLED)
            return replace(debt, stage=Stage.GIVEN_UP, why="it seemed to be there already")
        has_no_reading = result is not None and reading.problem == Quality.MISSING
        if has_no_reading or (result is not None and reading.is_live and self._has_value(bid)):
            return replace(debt, stage=Stage.SETTLED)
        is_being_tried = self._device_agents.is_busy(bid.write.command) and not reading.problem
        if is_being_tried or now < self._answer_due(bid, debt):
            return debt
        return replace(debt, stage=Stage.GIVEN_UP, why="it has not confirmed the command")

    def _is_forbidden(self, bid: Bid, debt: Debt, now: datetime) -> bool:
        """Return True for a door's value that must not be sent, however much time is left."""
        write = bid.write
        if not bid.needs_cause:
            return False
        if not write.closes(debt.value) or self._device_agents.is_held(write.command, now):
            return True
        if self._has_value(bid) or self._gaps.was_in_view(write.path, since=debt.due):
            return False
        has_moved = (self._outputs.last_manual_change_at(bid) or debt.due) > debt.due
        return has_moved or write.path in bid.running.state.shut_doors

    def _can_pay(self, bid: Bid, debt: Debt, now: datetime) -> bool:
        """Return True if another attempt is due: at the device's return, or when the last attempt has expired."""
        write = bid.write
        reading = self._facts[write.path]
        if self._facts.awaits_time_server or reading.problem == Quality.LOST or self._has_value(bid):
            return False
        if bid.needs_cause and not (reading.is_live and self._still_holds(bid.running, now)):
            return False
        if debt.sent_at is None or now >= debt.sent_at + self._device_agents.command_age(write.command):
            return True
        return reading.is_live and not self._gaps.was_in_view(write.path, since=debt.sent_at)

    def _still_holds(self, running: Running, now: datetime) -> bool:
        rule = running.rule
        if rule.is_state:
            return not running.status.is_in_doubt and running.state.delay_began_at is None
        try:
            return rule.only_if is None or self._facts.holds(rule, rule.only_if, now, running.run.given)
        except Unknown:
            return False

    def _note_if_shut(self, running: Running, door: Write) -> None:
        """Remember that a door was last seen shut. If the door is open after an outage, a person has opened it."""
        debt = running.state.debts.get(door.path)
        is_pending = debt is not None and debt.is_pending
        reading = self._facts[door.path]
        if is_pending or not reading.is_live or self._facts.awaits_time_server:
            return
        if is_number(reading.value) and door.profile.is_near(0, reading.value):
            running.state.shut_doors.add(door.path)
        else:
            running.state.shut_doors.discard(door.path)

    # -- newer values ----------------------------------------------------------------------------------------------

    def _is_replaced(self, bid: Bid, debt: Debt) -> bool:
        command = self._facts[bid.write.command]
        is_by_other = not command.author.startswith(AUTHOR)
        is_newer = command.time is not None and command.time > debt.due
        if is_by_other and is_newer and self._device_agents.have_carried_out(bid.write.command):
            return True
        return self._has_newer_value(bid, debt.due) or self._has_newer_manual_change(bid, debt.due)

    def _has_newer_manual_change(self, bid: Bid, due: datetime) -> bool:
        """Return True if a person has set the device since. A door that has moved unseen may have done so before."""
        manual_change_at = self._outputs.last_manual_change_at(bid)
        if manual_change_at is None or manual_change_at <= due:
            return False
        is_found_moved = bid.needs_cause and self._device_agents.was_changed_at_device(bid.write.command)
        return not is_found_moved or self._gaps.was_in_view(bid.write.path, since=due)

    def _has_newer_value(self, bid: Bid, due: datetime) -> bool:
        """Return True if a rule has a conflicting value from a later time. Among equal times, the last name wins."""
        for other, time in self._timed_values(bid):
            is_same_step = other.running is bid.running and time == due
            is_later = (time, other.rule.path.key) > (due, bid.rule.path.key)
            if is_later and not is_same_step and other.conflicts_with(bid):
                return True
        return False

    def _timed_values(self, bid: Bid) -> Iterator[tuple[Bid, datetime]]:
        """Yield the debts at a device, and the other values that have taken effect there, each with its time."""
        for running in self._outputs.writers(bid.write.device):
            for write in running.rule.devices[bid.write.device]:
                debt = running.state.debts.get(write.path)
                want = running.state.wants.get(write.path)
                if debt is not None and debt.stage is not Stage.HELD:
                    yield Bid(running, write, Want(debt.value, debt.due)), debt.due
                if (
                    want is None
                    or want.is_waiting
                    or want.is_withheld
                    or (debt is not None and debt.value == want.value)
                ):
                    continue
                if want.is_wish or want.is_done or running is bid.running:
                    yield Bid(running, write, want), want.time

    # -- errors ----------------------------------------------------------------------------------------------------

    def _has_value(self, bid: Bid) -> bool:
        """Return True if the last reading of a device has the value, even if the reading is not live."""
        wanted = bid.want.value
        reading = self._facts[bid.write.path].value
        if bid.write.profile.has_motor and is_number(wanted) and is_number(reading):
            return bid.write.profile.is_near(wanted, reading)
        return reading is not None and bid.write.profile.is_close(wanted, reading)

    def error(self, running: Running, now: datetime) -> RuleError | None:
        """Report a value that was given up, while the device differs and no hold or active rule is the reason.

        A person who has answered a question counts on the door, and learns of its first failure.
        """
        is_answered = any(ANSWER in run.inputs for run in running.state.runs[:1])
        for path, debt in running.state.debts.items():
            if debt.stage is Stage.SETTLED:
                continue
            write = next(write for write in running.rule.writes if write.path == path)
            why = debt.why
            if debt.stage is Stage.SENT:
                why = self._device_agents.why_unsent(write.command) or ""
            is_urgent = is_answered and bool(why) and write.needs_cause(debt.value)
            if debt.stage is not Stage.GIVEN_UP and not is_urgent:
                continue
            bid = Bid(running, write, Want(debt.value, debt.due))
            standing = Arbiter(self._outputs.bids(write.device), now).standing_bids
            is_outranked = any(other.conflicts_with(bid) and other.rule.rank > bid.rule.rank for other in standing)
            if self._has_value(bid) or is_outranked or self._device_agents.is_held(write.command, now):
                continue
            what = f"{path} was not set to {shown(debt.value)} for {running.rule.name}"
            message = f"{what}{write.still(self._facts[path].value)}: {why}"
            return UrgentError(MISSED, message) if is_urgent else RuleError(MISSED, message)
        return None


def cancel_all(state: State) -> None:
    """Stop delivering a rule's values, because the rule has paused, or has begun or ended since."""
    state.debts = {}


def _is_debt(running: Running, write: Write, want: Want) -> bool:
    """Return True for a timed level, and for the value of a door or a lock that reports its position."""
    if running.rule.is_on_trial or write.is_action or want.is_hold:
        return False
    if not write.needs_cause(want.value):
        return want.is_scheduled
    if running.rule.is_state and running.state.active:
        return write.closes(want.value)  # the reconciler reports the others
    return write.shows_position
