"""Why an output has its value. Pure.

The device's agent knows why it writes, and records that as the ``cause`` of the output's entry below ``@.commands``::

    {"reason": "command", "value": true, "time": ..., "by": "web", "user": "eva"}

``kv why``, the logbook and the web page all get their answer from :func:`explain`.
"""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import Any, Final, NamedTuple, Protocol, Self

from kvnode.core.path import Path
from kvnode.data.text.times import rfc3339
from kvnode.data.text.value_text import to_data

from .holds import DEVICE, Decision, Intent, Mark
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
    """The command path of the group, the member or the other part that was written."""

    def entry(self) -> dict[str, Any]:
        """Return the ``cause`` of a record."""
        fields = zip(self._fields, (self.reason.value, *self[1:]), strict=True)
        entry = {key: field for key, field in fields if field is not None}
        if not self.by:
            del entry["by"]
        return entry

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


_TYPES: Final[dict[str, type]] = {"time": datetime, "by": str, "user": str, "via": Path}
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


def _without_recorded_cause(
    value: Any, decision: Decision | None, command: Request | None, result: Result | None
) -> Attribution:
    """Explain an action, or an output whose agent records no causes, as far as its record is conclusive."""
    if decision is None:
        return _of_command(value, command, result)
    if decision.safety is not None:
        return Attribution(Reason.SAFETY, value, by=decision.safety) if decision.sent == value else UNKNOWN
    is_chosen = decision.choice is not None and not decision.replaced and decision.goal == value
    if is_chosen and decision.by == DEVICE:
        return Attribution(Reason.DEVICE, value, decision.since)
    has_asked_otherwise = command is not None and unmarked(command.author) == decision.by and command.value != value
    cause = _of_command(value, command, result)
    if cause is UNKNOWN and is_chosen and not has_asked_otherwise:  # through a group or another part
        return Attribution(Reason.COMMAND, value, decision.since, decision.by or "")
    return cause


def _of_command(value: Any, command: Request | None, result: Result | None) -> Attribution:
    """Return the last command as the cause, if it has asked for this value and was not refused."""
    if command is None or (result is not None and result.outcome in (Outcome.OVERRULED, Outcome.EXPIRED)):
        return UNKNOWN
    intent = Mark.of(command.author).intent
    if intent is Intent.RELEASE:
        return UNKNOWN
    if command.value == value:
        reason = Reason.HOLD if intent is Intent.HOLD else Reason.COMMAND
    elif _has_adjusted(result, value):
        reason = Reason.LIMIT
    else:
        return UNKNOWN
    return Attribution(reason, command.value, command.time, unmarked(command.author), command.principal)


def _has_adjusted(result: Result | None, value: Any) -> bool:
    return result is not None and result.outcome is Outcome.ADJUSTED and result.took == value
