"""The functions of a value's recent past that a rule can call. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from kvnode.core.path import Path

SINCE: Final = "since"
FUNCTIONS: Final = (SINCE, "sum_over", "mean_over", "min_over", "max_over", "change_over")
MIN_PERIOD_S: Final = 60.0
CALL: Final = re.compile(rf"""'[^']*'|"[^"]*"|(?<![\w.])(?P<how>{"|".join(FUNCTIONS)})\s*\((?P<arguments>[^()]*)\)""")
"""A text in quotes, or a call of one of the functions."""
_TRACED: Final = re.compile(r"\(seconds since (.+) changed\)|\((\w+) of (.+) over ([\d.e+]+) h\)")


@dataclass(frozen=True, slots=True)
class Recent:
    """A function of the past of the value at `path`. ``since`` has no period."""

    how: str
    path: Path
    period_s: float = 0.0
    is_counter: bool = False
    text: str = ""
    """The call, as the rule has it."""
    is_meter: bool = False

    @property
    def key(self) -> str:
        """Names the record that it needs."""
        return f"{self.path} {self.period_s:.0f}"

    @classmethod
    def from_trace(cls, text: str) -> Recent | None:
        """Read the text that a trace has for it, which gives the period only to the minute. Raises PathError."""
        parts = _TRACED.fullmatch(text)
        if parts is None:
            return None
        changed, how, path, hours = parts.groups()
        if changed:
            return cls(SINCE, Path.parse(changed))
        return cls(f"{how}_over", Path.parse(path), round(float(hours) * 60) * 60)

    def __str__(self) -> str:
        if self.how == SINCE:
            return f"(seconds since {self.path} changed)"
        return f"({self.how.removesuffix('_over')} of {self.path} over {self.period_s / 3600:.4g} h)"
