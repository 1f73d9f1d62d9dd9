"""Collects the commands and events of one step of the engine. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from kvagents.rules.model.running import Running
from kvagents.rules.parsing.rule import Rule
from kvnode.core.path import Path


@dataclass(slots=True)
class Act:
    """The commands and events that one rule produced. They are normally written in one batch with its state."""

    rule: Rule
    writes: dict[Path, Any] = field(default_factory=dict)
    events: list[tuple[Path, Any]] = field(default_factory=list)
    withdrawn: list[Path] = field(default_factory=list)
    """The questions that it no longer waits for."""
    authors: dict[Path, str] = field(default_factory=dict)
    """The author of each write, which marks the wishes."""
    levels: set[Path] = field(default_factory=set)
    """The writes that merely follow the rule's inputs. Of these, only the newest value matters."""
    may_precede_state: bool = False
    """True if the writes may be stored before the state. If that is lost, the next instance makes the same wishes."""


class Acts(dict[Running, Act]):
    """The acts that have yet to be taken, in the order in which their rules first acted."""

    def __missing__(self, running: Running) -> Act:
        self[running] = Act(running.rule)
        return self[running]

    def write(self, running: Running, path: Path, value: Any, author: str) -> None:
        """Add a write. It replaces those to the same path that would be carried out after it."""
        act = self[running]
        act.writes[path] = value
        act.authors[path] = author
        for later in reversed(self.values()):
            if later is act:
                break
            later.writes.pop(path, None)
            later.authors.pop(path, None)
