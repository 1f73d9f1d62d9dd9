"""Lets rules read their own writes before the node has confirmed them, and learn which came late. Pure."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from kvagents.rules.parsing.rule import Rule
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.hosts import agent_of

KEPT_FOR: Final = timedelta(seconds=5)
"""By then, the node has reported the write or refused it."""


class OwnWrite(NamedTuple):
    """A value that is on its way to the tree."""

    value: Any
    time: datetime
    author: str


class _Overdue(NamedTuple):
    value: Any
    time: datetime
    late_by: timedelta


class OwnWrites:
    """A rule sees its writes from its next step on. Other rules see them from the next trigger on.

    So rules with one trigger and opposite conditions do not undo each other.
    """

    def __init__(self) -> None:
        self._private: Final[dict[Path, dict[Path, OwnWrite]]] = {}
        self._shared: Final[OrderedDict[Path, OwnWrite]] = OrderedDict()
        self._overdue: Final[dict[Path, _Overdue]] = {}

    def __contains__(self, path: Path) -> bool:
        return path in self._shared

    def get(self, rule: Rule, path: Path) -> OwnWrite | None:
        """Return the write that a rule should see instead of the value in the tree."""
        return self._private.get(rule.path, {}).get(path) or self._shared.get(path)

    def note(self, rule: Rule, values: Mapping[Path, Any], now: datetime) -> None:
        """Show a rule what it is about to write."""
        self._private[rule.path] = {path: OwnWrite(value, now, rule.author) for path, value in values.items()}

    def share(self, rule: Rule, values: Mapping[Path, Any], now: datetime) -> None:
        """Show all rules what one has written."""
        self._private.pop(rule.path, None)
        for path, value in values.items():
            self._shared.pop(path, None)
            if value is not ABSENT:
                self._shared[path] = OwnWrite(value, now, rule.author)

    def note_due(self, path: Path, value: Any, due: datetime, now: datetime) -> None:
        """Record when a value or an event was `due`, so that it does not pass for a new cause in the next rule."""
        if now - due > KEPT_FOR:
            self._overdue[path] = _Overdue(value, now, now - due)
        else:
            self._overdue.pop(path, None)

    def late_by(self, path: Path, value: Any, time: datetime) -> timedelta:
        """Return how late a rule was with the value that a path got at `time`."""
        overdue = self._overdue.get(path)
        if overdue is None or overdue.value != value or abs(time - overdue.time) > KEPT_FOR:
            return timedelta()
        return overdue.late_by

    def on_change(self, path: Path, author: str) -> None:
        """Note a new write in the tree. One by these rules may be older than their last."""
        if path in self._shared and agent_of(author) != agent_of(self._shared[path].author):
            del self._shared[path]

    def expire(self, now: datetime) -> None:
        """Forget the old writes, and those from before the clock was set back."""
        while self._shared and not now - KEPT_FOR < next(iter(self._shared.values())).time <= now:
            self._shared.popitem(last=False)
