"""A part's record below ``@.commands``, on its way from the state machine to the tree. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from kvagents.framework.driving.commands import Command, Record
from kvnode.model.holds import Decision
from kvnode.model.outcomes import Last


@dataclass(eq=False, slots=True)
class Ledger:
    """The versions of a part's record."""

    earlier: Record
    """The record with which this state began, or a newer one of another host."""
    record: Record
    saved: Record
    noted: tuple[Any, ...] = ()
    """The facts from which the record's decision was last built."""

    def note_result(self, last: Last) -> None:
        """Replace the last outcome."""
        record = self.record
        self.record = Record(record.time, record.dot, last, record.decision)

    def note_executed(self, command: Command) -> None:
        """Name the last command that was executed."""
        self.record = Record(command.written, command.dot, self.record.last, self.record.decision)

    def note_decision(self, decision: Decision | None, facts: tuple[Any, ...] = ()) -> None:
        """Replace the statement of who decides."""
        record = self.record
        self.record = Record(record.time, record.dot, record.last, decision)
        self.noted = facts

    def adopt(self, record: Record) -> None:
        """Count what another host has executed as the work of an earlier run."""
        self.earlier = replace(record, decision=self.record.decision)
        self.record = self.earlier

    def save(self) -> Record:
        """Return the record, and count it as written."""
        self.saved = self.record
        return self.record
