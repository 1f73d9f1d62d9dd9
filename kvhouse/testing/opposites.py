"""The opposite of a value, and the inverse of a rule. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

_OPERAND: Final = re.compile(r"(?P<not>not )?(?P<name>[a-z_][\w.]*)(?: (?P<sign>[<>])(?P<equal>=?) (?P<limit>\d+))?")
_CONDITIONS: Final = ("while", "until", "if")
_BRANCHES: Final = ("do", "then", "else")


class Mirror(NamedTuple):
    """Maps the values of a point to their opposites. A number and its opposite add up to `total`; a switch has none."""

    total: int | None

    def opposite(self, value: Any) -> Any:
        """Return the mirror image of a value. A missing value stays missing."""
        if not isinstance(value, (int, float)):
            return value
        if self.total is None:
            return not value
        return self.total - value


def inverse_rule(entry: Mapping[str, Any], mirrors: Mapping[str, Mirror]) -> dict[str, Any]:
    """Return the rule that does with these mirrored points what `entry` does with the original ones."""
    return _Inverter(entry, mirrors).inverse_step(entry)


class _Inverter:
    """Rewrites the conditions and actions of one rule."""

    def __init__(self, entry: Mapping[str, Any], mirrors: Mapping[str, Mirror]) -> None:
        self._entry: Final = entry
        self._mirrors: Final = mirrors

    def inverse_step(self, step: Mapping[str, Any]) -> dict[str, Any]:
        """Return the inverse of the rule itself, or of one step of its actions."""
        inverse = dict(step)
        for key, value in step.items():
            if key in _CONDITIONS:
                inverse[key] = self._inverse_expression(value)
            elif key in _BRANCHES:
                inverse[key] = self._inverse_action(value)
            elif step is not self._entry:
                inverse[key] = self._inverse_value(self._mirror_of(key), value)
        return inverse

    def _mirror_of(self, name: str) -> Mirror | None:
        if name == "value":
            name = self._entry.get("when", name)
        name = self._entry.get("use", {}).get(name, name)
        return self._mirrors.get(name) or self._mirrors.get(f"{self._entry.get('in')}.{name}")

    def _inverse_action(self, action: Any) -> Any:
        if isinstance(action, list):
            return [self._inverse_action(step) for step in action]
        if isinstance(action, dict):
            return self.inverse_step(action)
        return action

    def _inverse_value(self, output: Mirror | None, value: Any) -> Any:
        if not isinstance(value, dict) or "expr" not in value:
            return value if output is None else output.opposite(value)
        expression = self._inverse_expression(value["expr"])
        if output is None:
            return {"expr": expression}
        if output.total is None:
            return {"expr": f"not ({expression})"}
        return {"expr": f"{output.total} - ({expression})"}

    def _inverse_expression(self, expression: str) -> str:
        return _OPERAND.sub(self._inverse_operand, expression)

    def _inverse_operand(self, match: re.Match[str]) -> str:
        name = match["name"]
        mirror = self._mirror_of(name)
        if mirror is None:
            return match[0]
        if mirror.total is None:
            return name if match["not"] else f"not {name}"
        negation = match["not"] or ""
        if match["sign"] is None:
            return f"{negation}({mirror.total} - {name})"
        sign = "<" if match["sign"] == ">" else ">"
        return f"{negation}{name} {sign}{match['equal']} {mirror.opposite(int(match['limit']))}"
