"""A part's record below ``@.commands``, on its way from the state machine to the tree. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from kvagents.framework.driving.commands import Command, Record
from kvnode.model.holds import Decision
from kvnode.model.outcomes import Last


@dataclass(eq=False, slots=True)
class RecordVersions:
    """The versions of a part's record."""

    at_start: Record
    """The record with which this state began, or a newer one of another host."""
    current: Record
    saved: Record
    """Invariant: equal to `current` after each event."""
    noted: tuple[Any, ...] = ()
    """The facts from which the record's decision was last built."""

    def note_result(self, last: Last) -> None:
        """Replace the last outcome."""
        record = self.current
        self.current = Record(record.time, record.dot, last, record.decision)

    def note_executed(self, command: Command, *, is_harmless_twice: bool) -> None:
        """Keep a restart from executing a command again. Where that would do no harm, renewals spare the disk."""
        last = self.current.last
        is_renewal = last is not None and last.holder is not None and last.holder == command.holder
        if not (is_harmless_twice and is_renewal):
            self.current = Record(command.written, command.dot, last, self.current.decision)

    def note_decision(self, decision: Decision | None, facts: tuple[Any, ...] = ()) -> None:
        """Replace the statement of who decides."""
        record = self.current
        self.current = Record(record.time, record.dot, record.last, decision)
        self.noted = facts

    def adopt(self, record: Record) -> None:
        """Count what another host has executed as the work of an earlier run."""
        self.at_start = replace(record, decision=self.current.decision)
        self.current = self.at_start

    def save(self) -> Record:
        """Return the record, which then counts as written."""
        self.saved = self.current
        return self.current
