"""One rule's connection to the tree, and the report of its errors."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from kvagents.framework import Inputs, Known, Link
from kvagents.rules.engine.seen import Seen
from kvagents.rules.model.fact import Explained, Undecided, Unknown
from kvagents.rules.model.state import State
from kvagents.rules.model.status import RuleError, UrgentError
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.runtime.outbox import Pending
from kvagents.rules.runtime.results import Results
from kvnode.core.path import Path
from kvnode.data.errors import Severity

_NOT_REPORTED: Final = RuleError("new", "")


@dataclass(eq=False)
class Member:
    """A running rule with its link."""

    rule: Rule
    link: Link
    inputs: Inputs
    pending: Pending
    known: Mapping[str, Known]
    """The inputs as the engine has them."""
    state_name: str
    """The name of the rule's stored state among the inputs."""
    seen: Seen
    results: Results
    check_at: datetime | None = None
    """When time alone may next change an input. None if something has happened since the last check."""
    is_checking: bool = False
    reported: RuleError | None = _NOT_REPORTED
    unmerged: dict[str, State] = field(default_factory=dict)
    """The states of other hosts. Each waits for the inputs that its host has seen."""
    compared: Collection[Path] = ()
    """The values of ``when`` that were compared with its stored state at the start."""

    @property
    def keeps_seen(self) -> bool:
        """True if its state keeps the values of ``when``: for the next lead, or for the sake of a door."""
        return self.link.roams or self.rule.moves_doors

    def report(self, error: RuleError | None) -> None:
        """Report or clear a rule's error, if it has changed."""
        if error == self.reported:
            return
        self.reported = error
        if error is None or error.code == Explained.code:
            self.link.works(self.rule.path)
        elif error.code == Unknown.code:
            self.link.lacks(self.rule.path, error.code, error.message)
        elif error.code == Undecided.code:
            self.link.reporter.awaits(self.rule.path)
        else:
            severity = Severity.CRITICAL if isinstance(error, UrgentError) else Severity.ERROR
            self.link.failed(self.rule.path, error.code, error.message, severity)
