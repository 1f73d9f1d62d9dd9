"""Alarms that escalate in steps until they are acknowledged. Pure; :mod:`.alarms` runs them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec.structs import asdict, replace

from kvagents.framework.errors import shown
from kvagents.framework.planning.attributes import as_path
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.time_attributes import read_seconds
from kvnode.core.path import Path, PathError

GRACE: Final = timedelta(hours=1)
"""An alarm or step that is this late counts as missed."""
DEFAULT_DELAY_S: Final = 300.0
DEFAULT_TIMEOUT_S: Final = 10.0
_KEYS: Final = ("set", "value", "else", "send", "state", "timeout", "delay")

Time = Annotated[datetime, msgspec.Meta(tz=True)]
State = Literal["pending", "ringing", "snoozed", "acknowledged", "expired", "missed"]


@dataclass(frozen=True, slots=True)
class AlarmStep:
    """Write `value` to `set`, send an event to `send`, or both. The next step follows after `delay_s`, or after
    `timeout_s` if `state` has not taken the value by then. `idle` is written when the alarm ends.
    """

    set: Path | None = None
    send: Path | None = None
    state: Path | None = None
    value: Any = True
    idle: Any = False
    timeout_s: float = DEFAULT_TIMEOUT_S
    delay_s: float | None = None


@dataclass(frozen=True, slots=True)
class Alarm:
    """An alarm that an agent raises. `acknowledged` means that this happened outside the tree."""

    summary: str
    due: datetime
    acknowledged: bool = False


class Record(msgspec.Struct, frozen=True):
    """An alarm's entry in the tree. `step` counts the steps taken, `check` is the deadline for the current step's
    read-back, and `snoozed` the end of the last snooze.
    """

    summary: str
    due: Time
    state: State = "pending"
    step: Annotated[int, msgspec.Meta(ge=0)] = 0
    next: Time | None = None
    check: Time | None = None
    snoozed: Time | None = None

    @classmethod
    def from_value(cls, value: Any) -> Record | None:
        """None if the value is not a record."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return None

    def value(self) -> dict[str, Any]:
        """The value to store."""
        return {key: item for key, item in asdict(self).items() if item is not None or key == "next"}

    @property
    def deadline(self) -> datetime | None:
        """When it next changes by itself."""
        return min(filter(None, (self.next, self.check)), default=None)

    def shifted(self, step: timedelta) -> Record:
        """Return the record after a step of the clock. The delays of a ringing alarm keep their length."""
        if self.state != "ringing":
            return self
        return replace(self, next=self.next and self.next + step, check=self.check and self.check + step)


class Ack(msgspec.Struct, frozen=True):
    """An acknowledgement, or with `until` a snooze."""

    until: Time | None = None

    @classmethod
    def from_value(cls, value: Any) -> Ack | None:
        """None unless the value is true or a valid map."""
        try:
            return cls() if value is True else msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return None


def advance(
    alarm: Alarm,
    record: Record | None,
    ack: Ack | None,
    steps: Sequence[AlarmStep],
    now: datetime,
    has_followed: Callable[[AlarmStep], bool],
    *,
    doubt: timedelta = timedelta(0),
) -> Record | None:
    """The record as of `now`, at most one step further. None for an alarm that was long past when first seen.

    The clock may be ahead by `doubt`. An alarm that is missed only because of that stays as it is.
    """
    if record is None or record.due != alarm.due:
        if now - alarm.due >= GRACE:
            return None
        record = Record(alarm.summary, alarm.due, next=alarm.due)
    record = replace(record, summary=alarm.summary)
    if alarm.acknowledged or ack == Ack() or record.state == "acknowledged":
        return _ended(record, "acknowledged")
    if ack and ack.until and ack.until != record.snoozed:
        return replace(record, state="snoozed", step=0, next=max(ack.until, alarm.due), check=None, snoozed=ack.until)
    if record.check and (record.step >= len(steps) or has_followed(steps[record.step - 1])):
        record = replace(record, check=None)
    if record.deadline is None or now < record.deadline:
        return record
    late = now - record.deadline
    return record if late - doubt < GRACE <= late else _escalated(record, steps, now, late)


def _escalated(record: Record, steps: Sequence[AlarmStep], now: datetime, late: timedelta) -> Record:
    if record.state == "ringing" and record.step >= len(steps):
        return _ended(record, "expired")
    if late >= GRACE:
        return _ended(record, "missed")
    if record.step >= len(steps):
        return replace(record, state="ringing", next=now + GRACE)
    step = steps[record.step]
    return replace(
        record,
        state="ringing",
        step=record.step + 1,
        next=None if step.delay_s is None else now + timedelta(seconds=step.delay_s),
        check=now + timedelta(seconds=step.timeout_s) if step.state else None,
    )


def _ended(record: Record, state: State) -> Record:
    return replace(record, state=state, next=None, check=None)


def read_steps(attributes: Mapping[str, Any]) -> tuple[AlarmStep, ...]:
    """The attribute ``steps``, a list of maps. Raises :class:`AttributeProblem`."""
    given, steps = attributes.get("steps", ()), []
    for number, step in enumerate(given, 1):
        try:
            steps.append(_read_step(step, is_last=number == len(given)))
        except (AttributeProblem, PathError) as error:
            raise AttributeProblem("steps", f"step {number}: {error}") from None
    return tuple(steps)


def _read_step(given: Mapping[str, Any], *, is_last: bool) -> AlarmStep:
    for key in given:
        if key not in _KEYS:
            raise AttributeProblem(key, f"unknown key {shown(key)}; use {', '.join(_KEYS)}")
    paths = {key: given[key] for key in ("set", "send", "state") if key in given}
    if not all(path and isinstance(path, (str, Path)) for path in paths.values()):
        raise AttributeProblem("set", "set, send and state must be paths, such as home.siren")
    if not paths.keys() & {"set", "send"}:
        raise AttributeProblem("set", "needs set or send, such as set: home.siren or send: home.notify")
    value, idle = given.get("value", True), given.get("else", False)
    if value == idle:
        raise AttributeProblem("else", "value and else must differ, such as value: true with else: false")
    return AlarmStep(
        value=value,
        idle=idle,
        timeout_s=read_seconds(given, "timeout", DEFAULT_TIMEOUT_S),
        delay_s=None if is_last and "delay" not in given else read_seconds(given, "delay", DEFAULT_DELAY_S),
        **{key: as_path(path) for key, path in paths.items()},
    )
