"""The outcomes of commands: entries below ``@.commands``. Pure.

A command is a write to a point's command path, SRC. The device's agent records what became of the last one::

    @.commands.KIND.NAME.SRC   {"time": ..., "last": {"dot": "attic~12ab:7", "outcome": "adjusted", "took": 80}}
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final, Protocol, Self

from kvnode.core.path import Path
from kvnode.data.text.value_text import to_data

from .quality import DISABLED, Verdict
from .sources import Quality, Source, agent_path

COMMANDS: Final = Path(("@", "commands"))
DEFAULT_COMMAND_AGE_S: Final = 60.0
"""For this long, a command waits for a device that is out of reach."""
_RULE_AS_AUTHOR: Final = r"(?<![^\s(])(?<!agent )(rule )?rules/"


class Outcome(StrEnum):
    """The fate of a command."""

    PENDING = "pending"
    """The device's agent has not answered yet."""
    DONE = "done"
    """The device has confirmed the value."""
    SENT = "sent"
    """The command went out, and there is no read-back."""
    ADJUSTED = "adjusted"
    """The device answered with another number, as a dimmer does that is limited to 80 %."""
    FAILED = "failed"
    EXPIRED = "expired"
    """The command was too old when it reached the agent."""
    OVERRULED = "overruled"
    """The device obeys another command."""


class Command(Protocol):
    """The attributes of a written command that identify it. A client's ``Reading`` has them."""

    @property
    def dot(self) -> object:
        """The ID of the write."""

    @property
    def author(self) -> str:
        """The program that wrote it."""

    @property
    def lease(self) -> object:
        """Its lease, or None."""


@dataclass(frozen=True, slots=True)
class Result:
    """An outcome, with the reason unless it is ``done``.

    `took` is the device's value after ``adjusted``. After ``sent``, it is the number that went out, if that is rounded.
    """

    outcome: Outcome
    message: str = ""
    took: Any = None
    is_retried: bool = field(default=False, compare=False)
    """True if it has failed because the device is out of reach, and the agent goes on trying for ``command_age``."""
    is_unsent: bool = field(default=False, compare=False)
    """True for a door's command that has certainly not reached the door."""

    @property
    def is_open(self) -> bool:
        """True if the command has not been carried out, but still may be."""
        return self.outcome is Outcome.PENDING or self.is_retried

    @property
    def is_carried_out(self) -> bool:
        """True for ``done``, ``sent`` and ``adjusted``."""
        return self.outcome in (Outcome.DONE, Outcome.SENT, Outcome.ADJUSTED)

    def row(self) -> dict[str, Any]:
        """Return the fields that scripts and pages get."""
        row: dict[str, Any] = {"outcome": str(self.outcome)}
        if self.message:
            row["message"] = self.message
        if self.took is not None:
            row["took"] = to_data(self.took)
        if self.is_retried:
            row["retried"] = True
        return row

    def __str__(self) -> str:
        word = "still trying" if self.is_retried else str(self.outcome)
        return f"{word}: {in_words(self.message)}" if self.message else word


ON_ITS_WAY: Final = Result(Outcome.SENT, "the device may take a while")
"""The result for a slow device, such as a lock, until it has answered. A caller with time waits for the next one."""


@dataclass(frozen=True, slots=True)
class Last:
    """The result of the command written as `dot`.

    If that is a lease, the result also stands for the later leases of the same author, the `holder`. A control
    loop would otherwise cause a write to disk in every cycle.
    """

    dot: str
    result: Result
    holder: str | None = None

    def value(self) -> dict[str, Any]:
        """Return the ``last`` of a record."""
        result = self.result
        more = {"message": result.message or None, "took": result.took, "holder": self.holder}
        if result.is_retried:
            more["retried"] = True
        if result.is_unsent:
            more["unsent"] = True
        return {"dot": self.dot, "outcome": str(result.outcome)} | {k: v for k, v in more.items() if v is not None}

    @classmethod
    def from_record(cls, record: Any) -> Self | None:
        """Parse the ``last`` of a record. Return None if it has none."""
        last = record.get("last") if isinstance(record, dict) else None
        if not isinstance(last, dict) or last.get("outcome") not in tuple(Outcome):
            return None
        result = Result(
            Outcome(last["outcome"]),
            str(last.get("message", "")),
            last.get("took"),
            is_retried=bool(last.get("retried")),
            is_unsent=bool(last.get("unsent")),
        )
        holder = last.get("holder")
        return cls(str(last.get("dot")), result, holder if isinstance(holder, str) else None)

    def answers(self, command: Command) -> bool:
        """Return True if this is the result of `command`."""
        return self.dot == str(command.dot) or (self.holder is not None and self.holder == holder_of(command))


def holder_of(command: Command) -> str | None:
    """Return the author of a command that is a lease, or None."""
    return None if command.lease is None else unmarked(command.author)


def unmarked(author: str) -> str:
    """Return an author without the marks in brackets that follow it, such as the turn that it answers."""
    return author.partition(" [")[0]


def in_words(text: str) -> str:
    """Name the rules in an author or a message as ``kv rules`` does: ``rules/house.hall`` is the rule house.hall."""
    return re.sub(_RULE_AS_AUTHOR, lambda found: found[1] or "the rule ", text)


def record_of(source: Source) -> Path | None:
    """Return the path of the record for a point's commands, or None if it takes none."""
    return None if source.set is None else COMMANDS / agent_path(source.agent) / source.set


def result_of(source: Source, command: Command, last: Last | None, verdict: Verdict) -> Result:
    """Return what has become of a command so far. `verdict` is the present quality of its point."""
    if last is not None and last.dot == str(command.dot):
        return last.result
    is_out_of_reach = verdict.quality is Quality.LOST or verdict.reason.startswith(DISABLED)
    if is_out_of_reach:  # the outcome of an earlier lease then says nothing about this one
        return Result(Outcome.FAILED, verdict.reason)
    if last is not None and last.answers(command):
        return last.result
    if source.accepts is None:
        return Result(Outcome.SENT, f"the agent {source.agent} is too old to report outcomes")
    return Result(Outcome.PENDING, f"the agent {source.agent} has not answered yet")
