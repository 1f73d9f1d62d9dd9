"""The data of a device's state machine: the state of each part, and the effects. Pure.

Times are monotonic seconds, and None stands for an unknown value.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum, auto
from typing import Any, NamedTuple

from kvagents.framework.driving.commands import Command, Record
from kvagents.framework.driving.part.binding import Binding
from kvagents.framework.driving.part.causes import Causes
from kvagents.framework.driving.part.losses import Loss, Losses
from kvagents.framework.driving.part.outages import Outages
from kvagents.framework.driving.part.presence import Presence
from kvagents.framework.driving.part.received import Received
from kvagents.framework.driving.part.record_versions import RecordVersions
from kvagents.framework.driving.part.repeat_timer import RepeatTimer
from kvagents.framework.driving.part.reports import Reports
from kvagents.framework.driving.part.watchdog import Watchdog
from kvagents.framework.driving.target import Cause, Slots, Target
from kvagents.framework.planning.output_rules import NOTHING, OutputRules
from kvagents.framework.planning.profiles import Profile
from kvnode.core.path import Path
from kvnode.data.errors import Severity
from kvnode.model.causes import Attribution
from kvnode.model.device_model.entrances import OPENING_S, is_awaited
from kvnode.model.holds import MID_RUN, Decision, SafetyHold, named_rest
from kvnode.model.outcomes import Last, Outcome, Result


@dataclass(frozen=True, slots=True)
class Traits:
    """An output, as described to ``drive``. An output that `is_read` has readings."""

    src: Path
    rules: OutputRules
    profile: Profile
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

    def rest_of(self, lease: Command) -> Any:
        """Return the rest value that a lease names, unless the output has a fail-safe value or it would move a door."""
        value = named_rest(lease.author, self.src)
        if self.rules.fail_safe is not NOTHING or self.rules.is_action:
            return None
        return None if value is None or self.is_timed(value) else value

    def must_not_repeat(self, value: Any) -> bool:
        """Return True if a second write of this value could do harm, as for an action or a door."""
        return self.rules.is_action or self.profile.moves_once(value)

    def is_ageless(self, value: Any) -> bool:
        """Return True if a command with this value never gets too old."""
        rules = self.rules
        is_due_anyway = rules.renew_within_s is not None and value == rules.fail_safe
        return (rules.restore or is_due_anyway) and not self.is_timed(value)

    def is_timed(self, value: Any) -> bool:
        """Return True if this value must not be sent late, because it moves a door or lets someone in."""
        return self.profile.needs_cause(value) or self.profile.lets_in(value)

    def age_limit_s(self, command: Command) -> float:
        """Return for how long after it was given a command may be sent."""
        if is_awaited(command.author) and self.profile.lets_in(command.value):
            return min(self.rules.command_age_s, OPENING_S)
        return self.rules.command_age_s

    @property
    def is_restored(self) -> bool:
        """True if even an ordinary command applies again when the device returns. A door keeps its position."""
        return (self.resumes or self.rules.restore) and not self.profile.is_door

    @property
    def is_set_at_start(self) -> bool:
        """True if the value found at the start says nothing about what people want."""
        return self.forgets or self.is_restored or self.rules.repeat_s is not None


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
    """Invariant: WRITING exactly while this is its part's `writing`."""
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
    """The reason why the device has lost the value, if the delivery restores the value."""
    keeps_on: bool = False
    """True for a controller's lease on a switch that is on. After an outage, the controller sees the reading first."""

    def begin_attempt(self, now: float, reported: Any) -> None:
        """Enter the phase WRITING."""
        if self.begun == math.inf:
            self.begun = now
            self.before = reported
        self.phase = Phase.WRITING
        self.attempts += 1
        self.has_reported = False

    def await_report(self, until: float) -> None:
        """Enter the phase AWAITED, or stay there for longer."""
        self.phase = Phase.AWAITED
        self.due = until

    def make_due(self, due: float) -> None:
        """Enter the phase DUE, or move the next attempt."""
        self.phase = Phase.DUE
        self.due = due

    def miss(self, retry_at: float, *, must_ask: bool) -> None:
        """Go back to DUE after an attempt that has failed."""
        self.make_due(retry_at)
        self.has_missed = True
        self.must_ask = must_ask

    def hasten(self, due: float) -> None:
        """End the present pause or wait by this time."""
        self.due = min(self.due, due)

    def extend(self, expires: float) -> None:
        """Stay valid at least until this time."""
        self.expires = max(self.expires, expires)

    def note_report(self) -> None:
        """Note that the device has reported something."""
        self.has_reported = True

    def serve(self, target: Target, command: Command | None) -> None:
        """Go on for another target or command that has the same value."""
        self.target = target
        self.command = command

    def take_question(self) -> bool:
        """Return True once if the device must be asked for its value before the next attempt."""
        must_ask = self.must_ask
        self.must_ask = False
        return must_ask

    def overtake(self, earlier: Delivery | None) -> None:
        """Remember the value of an `earlier` delivery that has gone out, which the device may yet report."""
        if earlier is not None and earlier.attempts and earlier.value != self.value:
            self.overtakes = earlier.value

    def become_hand_hold(self, *, is_ageless: bool) -> None:
        """Go on for the hand hold that the command has asked for."""
        self.cause = Cause.HAND_HOLD
        if is_ageless:
            self.expires = math.inf

    def end_with_attempt(self, notice: Command, now: float) -> None:
        """Make the present attempt at a wish the last one. The `notice` of its end gets the outcome."""
        self.cause = Cause.COMMAND
        self.command = notice
        self.expires = now


@dataclass(eq=False, slots=True, kw_only=True)
class PartState:
    """The state of the output configured at `key`. The state outlives a restart of its binding."""

    key: Path
    traits: Traits
    main: PartState | None = field(default=None, repr=False)
    others: list[PartState] = field(default_factory=list, repr=False)
    """The device's other parts. Outputs that listen to the same command path are twins, not parts."""

    # Each of these changes only through its own methods, except that ``safety`` fills its slot itself
    records: RecordVersions
    received: Received
    watchdog: Watchdog
    reports: Reports
    losses: Losses
    causes: Causes = field(default_factory=Causes)
    presence: Presence = field(default_factory=Presence)
    slots: Slots = field(default_factory=Slots)
    binding: Binding = field(default_factory=Binding)
    outages: Outages = field(default_factory=Outages)
    repeat: RepeatTimer = field(default_factory=RepeatTimer)

    # Only ``Sender`` changes these: the delivery that is pursued, the one being written, and the last one that went out
    delivery: Delivery | None = None
    """Invariant: the delivery is for the part's target."""
    writing: Delivery | None = None
    applied: Delivery | None = None
    tried_at: float = -math.inf

    # Only ``restarts`` changes these
    before_stop: Any = None
    """The value that the fail-safe value of a stop has replaced."""
    put_back_by: float | None = None
    """After a short stop, and until it is decided whether that value returns, the last time at which it may."""

    error: str | None = None
    """The code of the error that ``CommandErrors`` has open."""
    origins: list[Any] | None = None
    """The binding's notes on how to undo the last commands. The machine only stores the notes."""

    @property
    def renewal_due(self) -> float:
        """The time at which ``renew_within`` strikes. A command that has not reached the device renews nothing."""
        if self.watchdog.renew_by == math.inf or self.delivery is not None:
            return self.watchdog.renew_by
        result = self.result(self.watchdog.command)
        has_failed = result is not None and result.outcome in (Outcome.FAILED, Outcome.EXPIRED)
        return min(self.watchdog.renew_by, self.watchdog.unrenewed_by) if has_failed else self.watchdog.renew_by

    @property
    def hold(self) -> SafetyHold | None:
        """The safety hold on this part, unless a controller's guard forbids its value."""
        hold = self.received.hold
        guard = self.watchdog.guard
        return None if hold is not None and guard is not None and hold.value != guard.value else hold

    @property
    def is_left_on(self) -> bool:
        """True if the relay of a door reports "on" without a request."""
        return self.traits.profile.opens_a_way and self.reports.value is True and not self.slots.own_value

    @property
    def needs_restoring(self) -> bool:
        """True if a safety hold has ended, and the part has yet to be sent its own value."""
        delivery = self.delivery
        if delivery is None:
            return self.losses.reason is Loss.SAFETY_HOLD and not self.slots.is_locked
        return delivery.loss is Loss.SAFETY_HOLD and delivery is not self.applied

    @property
    def has_delivered_step(self) -> bool:
        """True if the request is a step of a sequence that the device has had, and that ``restore`` does not keep."""
        request = self.slots.request
        if request is None or request.command is None or self.traits.is_restored:
            return False
        is_delivered = self.delivery is None and self.records.current.dot == request.command.dot
        return is_delivered and MID_RUN in request.command.mark.after

    def result(self, command: Command | None) -> Result | None:
        """Return the recorded result of a command."""
        last = self.records.current.last
        if last is None or command is None:
            return None
        is_its = last.dot == command.dot or (last.holder is not None and last.holder == command.holder)
        return last.result if is_its else None

    def answer(self, command: Command | None, result: Result) -> None:
        """Record a result, unless a newer command has one. The newer command would be pending for ever."""
        if command is None:
            return
        holder = command.holder
        if holder is None or not command.is_automatic:  # a control loop's result stands for many numbers
            result = self.traits.profile.with_rounding(command.value, result)
        if holder is not None and (known := self.result(command)) is not None and known.outcome is result.outcome:
            return
        last = self.records.current.last
        newest = self.received.newest
        is_newest_answered = last is not None and newest is not None and last.dot == newest.dot
        is_update = last is not None and last.dot == command.dot
        if is_update or not is_newest_answered:
            self.records.note_result(Last(command.dot, result, holder))

    def overrule(self, command: Command | None, why: str) -> None:
        """Record that the device obeys another command."""
        self.answer(command, Result(Outcome.OVERRULED, why))

    def note_executed(self, command: Command | None) -> None:
        """Keep a restart from executing a command again. A setpoint with a turn is never found again."""
        rules = self.traits.rules
        if command is not None and self.traits.turn is None:
            self.records.note_executed(command, is_harmless_twice=rules.restore or rules.repeat_s is not None)

    def note_last_value(self) -> None:
        """Take the reported value as the one to go back to, if the part has never been given any."""
        if self.slots.last_value.value is None:
            self.slots.remember(self.reports.value)

    def forget_unsent_value(self) -> None:
        """Go back to the last value that the part really had."""
        self.slots.remember(self.reports.value if self.reports.sent is None else self.reports.sent)

    def has(self, value: Any) -> bool:
        """Return True if the device reports this value. A lamp that is off has no brightness."""
        profile = self.traits.profile
        if self.main is not None and self.main.reports.value is False and profile.surely_switches:
            return profile.power(value) is False
        return profile.is_close(value, self.reports.value)

    def is_door_sent_away_from(self, position: Any, now: float) -> bool:
        """Return True for a door that has just been sent elsewhere. A door with one contact reads open until shut."""
        profile = self.traits.profile
        if not profile.is_door or self.applied is None:
            return False
        is_recent = now < self.tried_at + profile.timeout_s
        return is_recent and self.applied.value != position

    def contradicts(self, value: Any, other: PartState, its_value: Any) -> bool:
        """Return True if `value` at this part undoes `its_value` at another part."""
        if other.traits.src == self.traits.src:
            return False
        if self.traits.rules.is_action and not other.traits.rules.is_action:
            return True
        return {self.traits.profile.power(value), other.traits.profile.power(its_value)} == {True, False}


class Rollback(NamedTuple):
    """A delivery that has gone out, with the state from before, and the ID of the resulting manual change."""

    part: PartState
    delivery: Delivery
    last_values: dict[PartState, Any]
    decision: Decision
    counted_at: float
    manual_change_id: str | None

    @property
    def has_failed(self) -> bool:
        """True if the delivery has failed, and the device is unchanged."""
        result = self.part.result(self.delivery.command)
        if result is None or self.delivery.cause is Cause.HAND_HOLD or self.part.has(self.delivery.value):
            return False
        return result.outcome is Outcome.FAILED and self.part.reports.value == self.delivery.before


class SharedWrite(NamedTuple):
    """A write to a group as seen by the members, or the other way round."""

    traits: Traits
    delivery: Delivery
    cause: Attribution | None = None


class Write(NamedTuple):
    """Set these parts in one message, and say for each whether that was accepted or refused."""

    values: dict[PartState, Any]
    is_fail_safe: bool
    is_recorded_first: bool = False
    """True if the record must be on disk before, so that no crash can repeat the write."""
    send_by: float = math.inf
    """The time at which the write is given up if the bus has not taken it."""


class Ask(NamedTuple):
    """Ask the device for the value of the part."""


class Save(NamedTuple):
    """Write a record, no later than the reading behind the change."""

    src: Path
    record: Record


class ErrorUpdate(NamedTuple):
    """Open the error for the commands of a part. Without a code, close the error."""

    part: Path
    code: str | None = None
    message: str = ""
    severity: Severity = Severity.ERROR
