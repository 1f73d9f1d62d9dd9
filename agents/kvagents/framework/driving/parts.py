"""The data of a device's state machine: what it keeps for each part, and what comes out. Pure.

Times are monotonic seconds, and None stands for an unknown value.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from kvagents.framework.driving.commands import Command, Record
from kvagents.framework.driving.target import Cause, Slots, Target
from kvagents.framework.planning.habits import Habits
from kvagents.framework.planning.output_rules import NOTHING, OutputRules
from kvnode.core.path import Path
from kvnode.data.errors import Severity
from kvnode.model.holds import MID_RUN, Decision, SafetyHold
from kvnode.model.outcomes import Last, Outcome, Result

SETTLE_S: Final = 5.0
"""For this long after a write or a return, a change at the device is not taken for a person's."""


@dataclass(frozen=True, slots=True)
class Traits:
    """An output, as its agent describes it to ``drive``. One that `is_read` has readings."""

    src: Path
    rules: OutputRules
    habits: Habits
    turn: Path | None = None
    is_read: bool = False
    tells_absence: bool = False
    forgets: bool = False
    resumes: bool = False
    cooldown_s: float = 0.0
    joins: bool = False

    @property
    def takes_wishes(self) -> bool:
        """False if a wish counts as an ordinary command, because commands must not outlast their writer."""
        return not self.rules.is_action and self.turn is None and self.rules.renew_within_s is None

    def has_run_out(self, written: datetime | None, wall: datetime) -> bool:
        """Return True if ``renew_within`` has ended a command of this date."""
        within_s = self.rules.renew_within_s
        return within_s is not None and (written is None or (wall - written).total_seconds() >= within_s)

    def is_ageless(self, value: Any) -> bool:
        """Return True if a command with this value is carried out however old it is."""
        rules = self.rules
        is_due_anyway = rules.renew_within_s is not None and value == rules.fail_safe
        return (rules.restore or is_due_anyway) and not self.habits.needs_cause(value)

    @property
    def is_restored(self) -> bool:
        """True if even an ordinary command applies again when the device returns. A door keeps its position."""
        return (self.resumes or self.rules.restore) and not self.habits.is_door

    @property
    def is_set_at_start(self) -> bool:
        """True if the value found at the start says nothing about what people want."""
        return self.forgets or self.is_restored or self.rules.repeat_s is not None


class Loss(Enum):
    """The reason why a device no longer has the value that it should have."""

    SAFETY_HOLD = auto()
    FAIL_SAFE = auto()
    OUTAGE = auto()
    RESTART = auto()
    """Its agent or its binding has restarted."""
    GROUP = auto()
    OLD_WISH = auto()
    """A host that started alone has repeated a wish which another host had replaced."""


class Phase(Enum):
    """The state of a delivery."""

    DUE = auto()
    WRITING = auto()
    AWAITED = auto()


@dataclass(eq=False, slots=True)
class Delivery:
    """A value on its way to the device. `command` gets the outcome. `due` is the next attempt, or the end of a wait."""

    target: Target
    value: Any
    cause: Cause
    command: Command | None = None
    expires: float = math.inf
    phase: Phase = Phase.DUE
    due: float = -math.inf
    begun: float = math.inf
    attempts: int = 0
    has_missed: bool = False
    must_ask: bool = False
    before: Any = None
    """The device's value at the first attempt."""
    has_reported: bool = False
    """True if the device has reported anything since the last attempt."""
    overtakes: Any = NOTHING
    """The value of an earlier delivery, which the device may yet report."""
    loss: Loss | None = None
    """Why the device has lost the value, if this gives it back."""
    keeps_on: bool = False
    """True for a controller's lease on a switch that is on. After an outage, the controller sees the reading first."""


@dataclass(eq=False, slots=True)
class Travel:
    """A motor's way from `start` to `end`, which is expected to be over by `until`."""

    start: Any
    end: Any
    begun: float
    until: float
    nearest: Any
    """The position nearest to the end that the motor has reported on its way."""
    has_moved: bool = False
    is_announced: bool = False
    """True if a gateway has reported the end before the motor could be there."""


class ExpectedChange(NamedTuple):
    """A write elsewhere is expected to change a part until a certain time: to `value`, if that is known."""

    until: float = -math.inf
    value: Any = None


@dataclass(eq=False, slots=True)
class Reports:
    """The reported and the expected value of a part."""

    value: Any = None
    sent: Any = None
    """The value that it was last given, by the agent or by someone else."""
    expected: Any = None
    expected_since: float = -math.inf
    """The time of the write that it has yet to answer."""
    travel: Travel | None = None
    part_effect: ExpectedChange = field(default_factory=ExpectedChange)
    """The effect of a write to another part, or to a member of this group."""
    group_effect: ExpectedChange = field(default_factory=ExpectedChange)
    is_unread: bool = True
    """True if it has not reported since the binding started, or since it went away."""
    is_silent: bool = False
    """True if it has left a write unanswered since its last report, which may therefore be out of date."""
    blackout_until: float = -math.inf
    """The house may have lost its power. Until then, or until the device has spoken, a difference is due to that."""
    may_be_outdated: bool = False
    """True if another host may have driven the device since its record, and then lost its store."""
    elsewhere: Decision | None = None
    """Another instance's record, if it may explain the next reading: the first one, or that of a safety hold."""
    reads_until: float = math.inf
    """If finite, wishes and retries wait until then for the first reading, because it may reveal a choice."""
    away: str | None = None
    returns_until: float = math.inf
    """If finite, the device has just returned, and a difference until then means that it has lost its value."""


@dataclass(eq=False, slots=True)
class PartState:
    """The state of the output configured at `key`. It outlives a restart of its binding."""

    key: Path
    traits: Traits
    earlier: Record
    """The record with which this state began."""
    record: Record
    saved: Record
    noted: tuple[Any, ...] = ()
    """The facts from which the record's decision was last built."""
    slots: Slots = field(default_factory=Slots)
    reports: Reports = field(default_factory=Reports)
    main: PartState | None = field(default=None, repr=False)
    others: list[PartState] = field(default_factory=list, repr=False)
    """The device's other parts. Outputs that listen to the same command path are twins, not parts."""

    # The binding, and its node
    started_at: float | None = None
    was_down: bool = False
    """True if the house may have lost its power since the `earlier` record."""
    awaits_hosts: bool = False
    """True if a host that is still off since that cut may have a newer record. Any write ends that."""
    was_ever_caught_up: bool = False
    """True if any binding has caught up since this state began."""
    knows_holds: bool = False
    has_command: bool = False
    """True if the present binding has received a command."""
    is_caught_up: bool = False
    """True once the command that the tree had at the start has arrived, if there is one."""
    disconnected_since: float | None = None
    lags: bool = False
    """True after a reconnect, while commands that were missed may still arrive."""
    returned_at: float = -math.inf
    returns: int = 0
    """The number of outages that have ended under the newest wish."""

    # The tree: the newest write, the newest one that counted as a command, and the newest wish
    newest: Command | None = None
    taken: Command | None = None
    wish: Command | None = None
    outdated: str | None = None
    """The ID of a wish that must not be carried out any more."""
    hold: SafetyHold | None = None
    may_hold_lease: bool = False
    is_abandoned: bool = False
    """True if the device may have a value that no writer backs. Without a request, it gets the fail-safe value."""
    renew_by: float = math.inf
    unrenewed_by: float = math.inf
    """The deadline from before the last command, which applies if that fails."""

    # The delivery that is pursued, the one that is being written, and the last one that went out
    delivery: Delivery | None = None
    writing: Delivery | None = None
    applied: Delivery | None = None
    tried_at: float = -math.inf
    repeat_at: float = math.inf
    is_repeat_paused: bool = False
    """True from a change by a wall switch or a group until the next delivery, since a repetition would undo it."""
    lost_to: Loss | None = None
    """Why the device has lost its value. It stays set until the value is sent again."""
    error: str | None = None
    lost_command: str | None = None
    """The ID of a command or a step whose value the device has lost. Only its writer knows if it is still wanted."""
    is_loss_unexplained: bool = False
    """True if that may be a person's doing as well as a loss of power."""
    origins: list[Any] | None = None
    """The binding's notes on how to undo the last commands. The machine only keeps them in the record."""

    @property
    def is_leased(self) -> bool:
        """True if the last command is a lease that has not ended."""
        return self.taken is not None and self.taken.lease_s is not None and not self.taken.is_over

    @property
    def renewal_due(self) -> float:
        """The time at which ``renew_within`` strikes. A command that has not reached the device renews nothing."""
        if self.renew_by == math.inf or self.delivery is not None:
            return self.renew_by
        result = self.result(self.taken)
        has_failed = result is not None and result.outcome in (Outcome.FAILED, Outcome.EXPIRED)
        return min(self.renew_by, self.unrenewed_by) if has_failed else self.renew_by

    @property
    def is_left_on(self) -> bool:
        """True if the relay of a door reports that it is on, although it was not meant to be."""
        return self.traits.habits.opens_a_way and self.reports.value is True and not self.slots.own_value

    @property
    def is_owed_its_value(self) -> bool:
        """True if a safety hold has ended, and the part has yet to be sent the value that it returns to."""
        delivery = self.delivery
        if delivery is None:
            return self.lost_to is Loss.SAFETY_HOLD and not self.slots.is_locked
        return delivery.loss is Loss.SAFETY_HOLD and delivery is not self.applied

    @property
    def has_delivered_step(self) -> bool:
        """True if the request is a step of a sequence that the device has had, and that ``restore`` does not keep."""
        request = self.slots.request
        if request is None or request.command is None or self.traits.is_restored:
            return False
        is_delivered = self.delivery is None and self.record.dot == request.command.dot
        return is_delivered and MID_RUN in request.command.mark.after

    def result(self, command: Command | None) -> Result | None:
        """Return the recorded result of a command."""
        last = self.record.last
        if last is None or command is None:
            return None
        is_its = last.dot == command.dot or (last.holder is not None and last.holder == command.holder)
        return last.result if is_its else None

    def answer(self, command: Command | None, result: Result) -> None:
        """Record a result, unless a newer command has one. That would be pending for ever without it."""
        if command is None:
            return
        record = self.record
        holder = command.holder
        if holder is not None and (known := self.result(command)) is not None and known.outcome is result.outcome:
            return
        last = record.last
        is_newest_answered = last is not None and self.newest is not None and last.dot == self.newest.dot
        is_update = last is not None and last.dot == command.dot
        if is_update or not is_newest_answered:
            self.record = Record(record.time, record.dot, Last(command.dot, result, holder), record.decision)

    def overrule(self, command: Command | None, why: str) -> None:
        """Record that the device obeys another command."""
        self.answer(command, Result(Outcome.OVERRULED, why))

    def note_return(self, now: float) -> None:
        """Note the end of an outage of the device, of its binding, or of the link to the rules."""
        self.returned_at = now
        self.returns += 1

    def note_loss(self, command: str | None, *, is_explained: bool) -> None:
        """Note the ID of a command whose value the device has lost. The first loss of it counts."""
        if command != self.lost_command:
            self.lost_command = command
            self.is_loss_unexplained = not is_explained

    def note_executed(self, command: Command | None) -> None:
        """Keep a restart from executing a command again. Where that does no harm, renewals spare the disk."""
        rules = self.traits.rules
        last = self.record.last
        if command is None or self.traits.turn is not None:
            return
        is_harmless = rules.restore or rules.repeat_s is not None
        is_renewal = last is not None and last.holder is not None and last.holder == command.holder
        if not (is_harmless and is_renewal):
            self.record = Record(command.written, command.dot, last, self.record.decision)

    def note_last_value(self) -> None:
        """Take the reported value as the one to go back to, if the part has never been given any."""
        if self.slots.last_value.value is None:
            self.slots.last_value.value = self.reports.value

    def forget_unsent_value(self) -> None:
        """Go back to the last value that the part really had."""
        self.slots.last_value.value = self.reports.value if self.reports.sent is None else self.reports.sent

    def has(self, value: Any) -> bool:
        """Return True if the device reports this value. A lamp that is off has no brightness."""
        habits = self.traits.habits
        if self.main is not None and self.main.reports.value is False and habits.surely_switches:
            return habits.power(value) is False
        return habits.is_close(value, self.reports.value)

    def is_door_sent_away_from(self, position: Any, now: float) -> bool:
        """Return True for a door that has just been sent elsewhere. With one contact, it reads open until it shuts."""
        habits = self.traits.habits
        if not habits.is_door or self.applied is None:
            return False
        is_recent = now < self.tried_at + habits.patience_s
        return is_recent and self.applied.value != position

    def contradicts(self, value: Any, other: PartState, its_value: Any) -> bool:
        """Return True if `value` at this part undoes `its_value` at another part."""
        if other.traits.src == self.traits.src:
            return False
        if self.traits.rules.is_action and not other.traits.rules.is_action:
            return True
        return {self.traits.habits.power(value), other.traits.habits.power(its_value)} == {True, False}


class Rollback(NamedTuple):
    """A delivery that has gone out, with what it has replaced. `choice` is the ID of the choice that it has made."""

    part: PartState
    delivery: Delivery
    last_values: dict[PartState, Any]
    decision: Decision
    counted_at: float
    choice: str | None

    @property
    def has_failed(self) -> bool:
        """True if the delivery has failed, and the device is as it was."""
        result = self.part.result(self.delivery.command)
        if result is None or self.delivery.cause is Cause.HAND_HOLD or self.part.has(self.delivery.value):
            return False
        return result.outcome is Outcome.FAILED and self.part.reports.value == self.delivery.before


class SharedWrite(NamedTuple):
    """A write to a group as its members see it, or the other way round."""

    traits: Traits
    delivery: Delivery


class Write(NamedTuple):
    """Set these parts in one message, and say for each whether that was accepted or refused."""

    values: dict[PartState, Any]
    is_fail_safe: bool
    is_recorded_first: bool = False
    """True if the record must be on disk before, so that no crash can repeat the write."""


class Ask(NamedTuple):
    """Ask the device for the value of the part."""


class Save(NamedTuple):
    """Write a record, no later than the reading that has caused it."""

    src: Path
    record: Record


class ErrorUpdate(NamedTuple):
    """Open the error for the commands of a part; without a code, close it."""

    part: Path
    code: str | None = None
    message: str = ""
    severity: Severity = Severity.ERROR
