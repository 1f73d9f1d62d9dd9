"""Remembers what was written to a thermostat without a ``shift``, so that ``restore`` can write that again. Pure.

Suppose that 21 °C was written, and night mode shows it as 17 °C. A window rule that gave back those 17 °C would make
them the comfort setpoint.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple, Self

from kvagents.knx.setpoint_origins import MAX_ORIGINS

SETBACK_K: Final = 1.9
"""A mode lowers the setpoint by more than this."""


class WrittenSetpoints(NamedTuple):
    """The `last` temperature that anyone has written, and the one `behind` each value that a command has replaced.

    None stands for a temperature that was hidden by a mode, and never written while the agent listened.
    """

    last: float | None
    behind: dict[Any, float | None]

    @classmethod
    def from_origins(cls, stored: Sequence[Any] | None) -> Self:
        """Read the origins in an output's record."""
        entries = [entry for entry in stored or () if isinstance(entry, dict) and "written" in entry]
        behind = {entry.get("value"): entry["written"] for entry in entries}
        return cls(behind.pop(None, None), behind)

    def origins(self) -> list[Any]:
        """Return the form for an output's record."""
        replaced = [{"value": value, "written": written} for value, written in self.behind.items()]
        return [*replaced[-MAX_ORIGINS:], {"written": self.last}]

    def replacing(self, value: Any, goal: float) -> WrittenSetpoints:
        """Note that `goal` is about to replace what the rules know as `value`. A second attempt changes nothing."""
        if goal == self.last or value is None:
            return self._replace(last=goal)
        others = {known: written for known, written in self.behind.items() if known != value}
        return WrittenSetpoints(goal, {**others, value: self.last})

    def unmoved(self, value: Any, shown: float | None) -> WrittenSetpoints:
        """Note that no mode has moved the last write. So a `value` that was `shown` before came from the dial."""
        written = self.behind.get(value)
        if value not in self.behind or shown is None:
            return self
        if written is not None and shown < written - SETBACK_K:
            return self  # that write may have ended the night
        return self._replace(behind={**self.behind, value: shown})
