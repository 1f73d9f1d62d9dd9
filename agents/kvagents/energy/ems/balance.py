"""Notices readings that cannot all be right, because by them the house would produce power. Pure.

The usual cause is a reversed sign. A discharging battery then looks as if it were charging, and so like PV surplus.
Readings are taken at different times, so a short imbalance is normal.
"""

from __future__ import annotations

from typing import Final

from kvagents.energy.ems.estimate import reading_age_s
from kvagents.energy.ems.safe_states import is_lost
from kvagents.energy.ems.situation import Situation, Timer
from kvagents.energy.site import Pv, Site, Storage

DARK_TOLERANCE_W: Final = 300.0
SUNNY_TOLERANCE_W: Final = 1000.0
"""This leaves room for a plug-in PV system without a meter."""
METER_ERROR: Final = 0.05
LASTING_S: Final = 60.0
"""The time after which an imbalance is reported, and after which its end is."""
SLOWEST_PV_S: Final = 900.0


class Balance:
    """Follows the consumption that the readings imply. `fault` describes a lasting imbalance."""

    def __init__(self) -> None:
        self.fault = ""
        self._is_negative = False
        self._negative: Final = Timer()
        self._plausible: Final = Timer()

    @property
    def is_doubtful(self) -> bool:
        """True if a surplus that is computed from the readings may not exist."""
        return self._is_negative or bool(self.fault)

    def update(self, site: Site, now: Situation, cars_w: float) -> None:
        """Take the readings of a cycle. `cars_w` is the least that the cars draw."""
        missing_w = _unexplained_w(site, now, cars_w)
        self._is_negative = missing_w > 0
        negative_s = self._negative.held_s(self._is_negative, now.now)
        if self._plausible.held_s(not self._is_negative, now.now) >= LASTING_S:
            self.fault = ""
        elif not self.fault and negative_s >= LASTING_S + _pv_age_s(site, now):
            suspects = ", ".join(str(part.paths["power"]) for part in (*site.all(Storage), site.grid, *site.all(Pv)))
            self.fault = (
                f"by the readings, the house consumes {-missing_w / 1000:.1f} kW, which cannot be right; "
                f"check the signs of {suspects} (positive is towards the house), and that all PV is listed"
            )


def _unexplained_w(site: Site, now: Situation, cars_w: float) -> float:
    """Return the power that has no source, or 0 if it is within the tolerance, or if a source is not measured."""
    arrays = site.all(Pv)
    if now.grid is None or now.blind:
        return 0.0
    if not arrays or any(is_lost(array, now) for array in arrays):
        return 0.0
    missing_w = cars_w - (now.grid + now.pv + now.battery)
    tolerance_w = SUNNY_TOLERANCE_W if now.pv else DARK_TOLERANCE_W
    tolerance_w += METER_ERROR * max(abs(now.grid), abs(now.battery), now.pv)
    return missing_w if missing_w > tolerance_w else 0.0


def _pv_age_s(site: Site, now: Situation) -> float:
    """Return the time for which the sun may have grown stronger unnoticed."""
    if not now.pv:
        return 0.0
    return max(reading_age_s(now.image, array.key("power"), SLOWEST_PV_S) for array in site.all(Pv))
