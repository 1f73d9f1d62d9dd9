"""Keeps the safety holds in the tree equal to the states of an agent's rules."""

from __future__ import annotations

import math
from typing import Any, Final

import anyio

from kvagents.rules.engine.engine import Engine
from kvagents.rules.engine.running import Trouble
from kvagents.rules.parsing.rule import Rule
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.holds import SafetyHold

ENFORCED_S: Final = 10.0
"""A hold that no agent has taken up within this time is an error."""
AGAIN_S: Final = 5.0
"""The wait for a write to show in the tree, before it is made again."""


class Safety:
    """Compares the holds that rules want with those that the tree has."""

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._present: Final[dict[str, dict[Path, SafetyHold]]] = {}
        """By holder."""
        self._written: Final[dict[Path, tuple[Any, float]]] = {}
        self._ignored_since: Final[dict[Path, float]] = {}

    def take(self, path: Path, value: Any) -> None:
        """Note an entry below ``@.holds``."""
        self._written.pop(path, None)
        if (hold := SafetyHold.from_entry(path, value)) is not None:
            self._present.setdefault(hold.holder, {})[path] = hold
        else:
            self._present.get(str(path[-1]), {}).pop(path, None)

    def writes(self, rule: Rule) -> dict[Path, Any]:
        """Return the writes that bring a rule's holds up to date."""
        present = self._present.get(rule.author, {})
        if not present and not rule.is_safety:
            return {}
        if rule.is_on_trial and self._engine.state(rule.path).active:
            return {}  # ending its hold now would let a wish through, just before the trial takes the device
        wanted = {hold.path: hold for hold in self._engine.holds(rule.path)}
        due = dict.fromkeys(present.keys() - wanted.keys(), ABSENT)
        writes: dict[Path, Any] = due | {
            path: hold.entry() for path, hold in wanted.items() if present.get(path) != hold
        }
        now = anyio.current_time()
        for path, value in list(writes.items()):
            before, at = self._written.get(path, (None, -math.inf))
            if before == value and now < at + AGAIN_S:
                del writes[path]
            else:
                self._written[path] = value, now
        return writes

    def trouble(self, rule: Rule) -> Trouble | None:
        """Report a hold that no agent enforces."""
        now = anyio.current_time()
        for hold in self._engine.holds(rule.path):
            if not self._engine.is_ignored(hold, rule):
                self._ignored_since.pop(hold.path, None)
            elif now >= self._ignored_since.setdefault(hold.path, now) + ENFORCED_S:
                why = "it is down, cut off, or of release 0.2"
                return Trouble("not_held", f"no agent enforces the hold on {hold.src}: {why}")
        if not self._engine.holds(rule.path):
            for path in [path for path in self._ignored_since if path[-1] == rule.author]:
                del self._ignored_since[path]
        return None

    def left_by(self, holder: str) -> list[Path]:
        """Return the holds of a rule."""
        return list(self._present.get(holder, ()))
