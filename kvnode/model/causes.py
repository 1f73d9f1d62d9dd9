"""Why an output has its value. Pure.

The device's agent knows why it writes, and records that as the ``cause`` of the output's entry below ``@.commands``::

    {"reason": "command", "value": true, "time": ..., "by": "web", "user": "eva"}

``kv why``, the logbook and the web page all get their answer from :func:`explain`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final, NamedTuple, Protocol, Self

from kvnode.core.path import Path
from kvnode.data.text.times import rfc3339
from kvnode.data.text.value_text import to_data

from .holds import DEVICE, Decision, Intent, Mark, is_automatic
from .outcomes import Outcome, Result, unmarked


class Reason(StrEnum):
    """The kinds of causes."""

    COMMAND = "command"
    """A person, a rule or a controller has asked for the value."""
    HOLD = "hold"
    SAFETY = "safety"
    HOLD_ENDED = "hold_ended"
    """A hand hold or a safety hold has ended, so a rule's wish or the earlier value applies."""
    RESTORE = "restore"
    """The device had lost the value, and was given it again."""
    LIMIT = "limit"
    """The device has answered a command with another number."""
    AGENT_STOPPED = "fail_safe_stop"
    NODE_LOST = "fail_safe_node"
    WRITER_LOST = "fail_safe_writer"
    """The last command has run out, or its writer is gone."""
    TRIAL = "fail_safe_trial"
    MEMBERS = "members"
    """The value of a group follows from those of its members."""
    OUTAGE = "outage"
    """The value was found after a power cut, or after the device had been out of reach."""
    DEVICE = "device"
    """The agent was watching, and none of its writes explains the change."""
    UNKNOWN = "unknown"


FAIL_SAFES: Final = (Reason.AGENT_STOPPED, Reason.NODE_LOST, Reason.WRITER_LOST, Reason.TRIAL)
OBSERVED: Final = (Reason.MEMBERS, Reason.OUTAGE, Reason.DEVICE, Reason.UNKNOWN)
"""The reasons of changes that the agent has only seen. All others are those of its own writes."""
KVNODE: Final = "kvnode"
"""The logbook's author of a write that nobody has asked for, such as a fail-safe value."""


class Attribution(NamedTuple):
    """The cause of a value. That of a lease has no `value` or `time`, or each renewal would write to the disk."""

    reason: Reason
    value: Any = None
    """The value that was asked for or found. A motor may still be on its way there."""
    time: datetime | None = None
    by: str = ""
    """The author of the command, or the holder."""
    user: str | None = None
    """The login with which the command was written."""
    via: Path | None = None
    """The command path of the group or the other part that was written."""
    program: bool = False
    """True if the author is a program rather than a person."""

    @classmethod
    def of(cls, author: str, user: str | None, value: Any, time: datetime) -> Self:
        """Return a write by this author as a cause."""
        is_program = is_automatic(author)
        is_hold = Mark.of(author).intent is Intent.HOLD and not is_program
        return cls(Reason.HOLD if is_hold else Reason.COMMAND, value, time, unmarked(author), user, None, is_program)

    def entry(self) -> dict[str, Any]:
        """Return the ``cause`` of a record."""
        entry: dict[str, Any] = {"reason": self.reason.value}
        if self.value is not None:
            entry["value"] = self.value
        return entry | {key: field for key, field in zip(self._fields[2:], self[2:], strict=True) if field}

    @classmethod
    def recorded_in(cls, decision: Decision | None) -> Self | None:
        """Parse the ``cause`` of a record. Return None if it has none. A reason of a later version reads as unknown."""
        if decision is None or decision.cause is None:
            return None
        entry = decision.cause
        if entry.get("reason") not in tuple(Reason):
            return cls(Reason.UNKNOWN)
        known = {key: entry[key] for key, kind in _TYPES.items() if isinstance(entry.get(key), kind)}
        return cls(Reason(entry["reason"]), entry.get("value"), **known)

    def row(self) -> dict[str, Any]:
        """Return the fields that scripts and pages get."""
        row = self.entry()
        if self.value is not None:
            row["value"] = to_data(self.value)
        if self.time is not None:
            row["time"] = rfc3339(self.time)
        if self.via is not None:
            row["via"] = str(self.via)
        return row


_TYPES: Final[dict[str, type]] = {"time": datetime, "by": str, "user": str, "via": Path, "program": bool}
_SKEW: Final = timedelta(milliseconds=50)
"""A run is dated by the rules' clock, and its commands by their node's."""
_WITHOUT_EFFECT: Final = (Outcome.FAILED, Outcome.EXPIRED, Outcome.OVERRULED)
UNKNOWN: Final = Attribution(Reason.UNKNOWN)


class Request(Protocol):
    """A write to a command path. A client's ``Reading`` has these attributes."""

    @property
    def value(self) -> Any:
        """The value that it asks for."""

    @property
    def time(self) -> datetime:
        """The time at which it was written."""

    @property
    def author(self) -> str:
        """The program that wrote it, with its marks."""

    @property
    def principal(self) -> str | None:
        """The login of that program."""


def explain(value: Any, decision: Decision | None, command: Request | None, result: Result | None) -> Attribution:
    """Return the cause of an output's `value`, given its record and its last command with that command's `result`."""
    cause = Attribution.recorded_in(decision)
    if cause is None:
        return _without_recorded_cause(value, decision, command, result)
    if cause.value is None:  # the command has what the cause of a lease leaves out
        last = _of_command(value, command, result)
        return last if last.by and last.by == cause.by and cause.via is None else cause
    if cause.value == value:
        return cause
    if cause.reason is Reason.AGENT_STOPPED:  # the device's answer has come too late for the agent
        return _of_command(value, command, result)
    if isinstance(value, bool | str):  # a number may be on its way
        return UNKNOWN
    if cause.by and _has_adjusted(result, value):
        return cause._replace(reason=Reason.LIMIT)
    return cause


def logged_reason(cause: Any, by: str) -> Reason:
    """Return the reason of a line of the logbook. It has a `cause` only where its author `by` does not say it."""
    if cause in tuple(Reason):
        return Reason(cause)
    if cause or not by:
        return Reason.UNKNOWN
    return Reason.DEVICE if by == DEVICE else Reason.COMMAND


def run_behind(runs: Any, time: datetime | None, places: Collection[Path] = ()) -> Mapping[str, Any] | None:
    """Return the last of a rule's stored `runs` that had begun by a time. With `places`, it wrote to one of them."""
    for run in runs if isinstance(runs, list) else ():
        if not isinstance(run, dict) or run.get("did") == "skipped":
            continue
        wrote = run.get("wrote")
        if places and not (isinstance(wrote, dict) and any(str(place) in wrote for place in places)):
            continue
        began = run.get("time")
        if time is None or not isinstance(began, datetime) or began <= time + _SKEW:
            return dict(run)
    return None


def _without_recorded_cause(
    value: Any, decision: Decision | None, command: Request | None, result: Result | None
) -> Attribution:
    """Explain an action, or an output whose agent records no causes, as far as its record is conclusive."""
    if decision is None:
        return _of_command(value, command, result)
    if decision.safety is not None:
        return Attribution(Reason.SAFETY, value, by=decision.safety) if decision.sent == value else UNKNOWN
    is_manual = decision.manual_change_id is not None and not decision.replaced and decision.goal == value
    if is_manual and decision.by == DEVICE:
        return Attribution(Reason.DEVICE, value, decision.since)
    has_asked_otherwise = command is not None and unmarked(command.author) == decision.by and command.value != value
    cause = _of_command(value, command, result)
    if cause is not UNKNOWN:
        return cause
    is_on_its_way = not isinstance(value, bool | str) and decision.by != DEVICE
    if is_on_its_way and command is not None and command.value == decision.sent:
        return _of_command(decision.sent, command, result)
    if is_manual and not has_asked_otherwise:  # through a group or another part
        return Attribution(Reason.COMMAND, value, decision.since, decision.by or "")
    return UNKNOWN


def _of_command(value: Any, command: Request | None, result: Result | None) -> Attribution:
    """Return the last command as the cause, if it has asked for this value and has not failed."""
    if command is None or (result is not None and result.outcome in _WITHOUT_EFFECT):
        return UNKNOWN
    if Mark.of(command.author).intent is Intent.RELEASE:
        return UNKNOWN
    asked = Attribution.of(command.author, command.principal, command.value, command.time)
    if command.value == value:
        return asked
    return asked._replace(reason=Reason.LIMIT) if _has_adjusted(result, value) else UNKNOWN


def _has_adjusted(result: Result | None, value: Any) -> bool:
    return result is not None and result.outcome is Outcome.ADJUSTED and result.took == value
