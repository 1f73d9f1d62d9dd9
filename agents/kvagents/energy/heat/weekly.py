"""A weekly heating program. Pure. *Local time* is seconds since 1970 as the clock on the wall shows them."""

from __future__ import annotations

import math
import re
from bisect import bisect_right
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Self

from kvagents.energy.times import DAY_S
from kvnode.model.times_of_day import read_days, read_range

WEEK_S: Final = 7 * DAY_S
_FIRST_MONDAY: Final = 4 * DAY_S


@dataclass(frozen=True, slots=True)
class Weekly:
    """A weekly program. `edges` alternates between starts and ends of day periods, in seconds since Monday 00:00."""

    edges: tuple[float, ...] = (0, WEEK_S)

    @classmethod
    def parse(cls, times: Mapping[str, str]) -> Self:
        """Read ``{"mon-fri": "06:00-08:00, 16:00-22:00"}``. A period may pass midnight. Raises ValueError."""
        periods = []
        for key, text in times.items():
            days = read_days(key)
            for start, end in map(_period, filter(str.strip, re.split("[,;]", text))):
                midnights = (day * DAY_S + week * WEEK_S for day in days for week in (-1, 0, 1))
                periods += [(midnight + start, midnight + end) for midnight in midnights]
        edges: list[float] = []
        for start, end in sorted(periods):
            if edges and start <= edges[-1]:
                edges[-1] = max(edges[-1], end)
            else:
                edges += start, end
        return cls((*edges, math.inf))

    def until_day_s(self, local: float) -> float:
        """The time until the next day period; 0 during one."""
        position = (local - _FIRST_MONDAY) % WEEK_S
        index = bisect_right(self.edges, position)
        return 0.0 if index % 2 else self.edges[index] - position


def _period(text: str) -> tuple[int, int]:
    start, end = read_range(text, is_24_hour=True)
    if start == DAY_S:
        raise ValueError(f"expected times such as 06:00-22:00, not {text.strip()!r}")
    return start, end if end > start else end + DAY_S
