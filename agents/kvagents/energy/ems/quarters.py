"""Energy and prices per quarter hour, from which forecasts and backtests are made. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from kvagents.energy.times import QUARTER_S

PRICES: Final = ("buy", "sell")
ENERGIES: Final = ("import", "export", "pv", "battery", "load", "flexible")
THROTTLED: Final = "throttled"
"""The percentage of the time in which PV was held back."""
KWH_PER_WATT: Final = 0.25 / 1000
COVERAGE: Final = 0.5
"""The share of a quarter hour that must have been measured. With less, its total is unknown."""


class Quarters:
    """Averages powers and prices."""

    def __init__(self) -> None:
        self._quarter: int | None = None
        self._sums: Final[dict[str, float]] = defaultdict(float)
        self._seconds: Final[dict[str, float]] = defaultdict(float)

    def add(self, wall: float, dt_s: float, values: Mapping[str, float | None]) -> dict[str, float | None]:
        """Add one cycle. At the start of a quarter hour, returns the totals of the previous one."""
        quarter = int(wall // QUARTER_S)
        totals = {}
        if quarter != self._quarter:
            if self._quarter == quarter - 1:
                totals = {name: self._total(name) for name in (*ENERGIES, *PRICES, THROTTLED)}
            self._quarter = quarter
            self._sums.clear()
            self._seconds.clear()
        for name, value in values.items():
            if value is not None:
                self._sums[name] += value * dt_s
                self._seconds[name] += dt_s
        return totals

    def _total(self, name: str) -> float | None:
        if self._seconds[name] < COVERAGE * QUARTER_S:
            return None
        return round(self._sums[name] / self._seconds[name] * (KWH_PER_WATT if name in ENERGIES else 1), 4)
