"""A command as an output receives it, and the record in which the output answers. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from kvnode.data.lateness import delay_of
from kvnode.model.holds import Decision, Mark
from kvnode.model.outcomes import Last, unmarked

ONE_STEP: Final = timedelta(milliseconds=5)
"""Writes by one author within this interval count as one step."""


@dataclass(frozen=True, slots=True)
class Command:
    """A write to a command path, with the ID `dot`. A lease has no mark, and `is_over` once it has ended."""

    value: Any
    written: datetime
    dot: str
    author: str
    mark: Mark
    is_automatic: bool
    lease_s: float | None = None
    is_over: bool = False
    user: str | None = None
    is_withdrawn: bool = False
    """True for a lease that was deleted without the mark of a release, as when its controller stops for a while."""

    @property
    def holder(self) -> str | None:
        """The author of a lease. An outcome also stands for its renewals, or a control loop would wear out the disk."""
        return None if self.lease_s is None else unmarked(self.author)

    @property
    def is_by_rule(self) -> bool:
        """True if a rule has written it."""
        return self.author.startswith("rules/")

    def age_s(self, wall: datetime) -> float:
        """Return the time since the command was given, which includes its wait for a node."""
        return (wall - self.written).total_seconds() + delay_of(self.author)

    def is_in_step_with(self, other: Command) -> bool:
        """Return True if one author has given both commands together."""
        return unmarked(self.author) == unmarked(other.author) and abs(self.written - other.written) <= ONE_STEP


@dataclass(frozen=True, slots=True)
class Record:
    """An output's entry below ``@.commands``. `time` and `dot` are those of the last command that was executed."""

    time: datetime | None = None
    dot: str = ""
    last: Last | None = None
    decision: Decision | None = None

    def spent(self) -> Record:
        """Return the record of an output that is removed. Its command is over, but a successor gets a rule's wish."""
        last = self.last
        if last is not None and last.result.is_retried:
            return Record(self.time, last.dot)
        return Record(self.time, self.dot, None if last is None or last.result.is_carried_out else last)

    def has_executed(self, command: Command) -> bool:
        """Return True if it names this command. Records of release 0.2 have only the time."""
        return command.dot == self.dot if self.dot else self.time is not None and command.written <= self.time
