"""The values of a rule's ``when`` that its stored state keeps, so that the next lead notices a change it has missed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.framework import Inputs
from kvagents.rules.engine.engine import Engine
from kvagents.rules.parsing.rule import Rule
from kvnode.core.path import Path


class Seen:
    """The values that one rule has stored."""

    def __init__(self, rule: Rule) -> None:
        self._paths: Final = tuple(rule.when.values())
        self._values: Final[dict[Path, Any]] = {}

    def update(self, engine: Engine, inputs: Inputs, *, is_saving: bool) -> bool:
        """Take the present values, and return True if that changes the entry.

        A number may change every second, so it is kept only if the rule `is_saving` its state anyway.
        """
        has_changed = False
        for path in self._paths:
            value = engine.last_value(path)
            if value == self._values.get(path) or inputs.point(str(path)).is_event:
                continue
            if value is not None and (is_saving or isinstance(value, (bool, str))):
                self._values[path] = value
                has_changed = True
            elif path in self._values:
                del self._values[path]
                has_changed = True
        return has_changed

    def entry(self) -> dict[str, Any]:
        """Return its part of the stored state."""
        if not self._values:
            return {}
        if len(self._paths) == 1:
            return {"seen": next(iter(self._values.values()))}
        return {"seen_at": {str(path): value for path, value in self._values.items()}}


def seen_in(stored: Mapping[str, Any], rule: Rule) -> dict[Path, Any]:
    """Read what :meth:`Seen.entry` wrote."""
    paths = rule.when.values()
    if len(paths) == 1:
        return {path: stored["seen"] for path in paths if "seen" in stored}
    seen = stored.get("seen_at")
    return {path: seen[str(path)] for path in paths if isinstance(seen, dict) and str(path) in seen}
