"""The sun that a feed-in limit hides. Pure.

While export sits at its limit, PV delivers what the house takes, so the meters cannot show a surplus. Lifting the limit
to look would break it. The only way to find the surplus is to use it: a waiting consumer starts on an estimate, and a
running one takes a step more than the readings allow. If PV does not follow, the site imports, and the sun is known.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from kvagents.energy.ems.situation import HiddenSun, Situation, Timer
from kvagents.energy.site import HeatPump

PROBE_W: Final = 200.0
"""This much is let through on top of the limit, so that a battery with room starts to charge."""
STEP_W: Final = 500.0
TOLERANCE: Final = 0.02
"""A share of the peak power. Inverters take their limit in whole percent."""
PV_FOLLOWS_S: Final = 60.0
"""The time that PV may take to follow a consumer, through a slow meter and its own limit."""
REST_S: Final = 240.0
"""Once PV has fallen short, its reading counts as all there is for this long."""
RISE_S: Final = 3600.0
"""The estimate takes this long from darkness to the peak power, so that nothing starts at dawn."""
FALL_S: Final = 600.0
"""The time constant with which the estimate falls to the reading, so that it outlasts a passing cloud."""
HEAT_SHORT_S: Final = 180.0
HEAT_PAUSE_S: Final = 1800.0
"""The pause after the sun has fallen short of a heat pump, which spares its compressor."""


class Probe:
    """Decides when to take more than the readings allow: while PV may be throttled, unless it lately fell short."""

    def __init__(self) -> None:
        self._throttled_at = self._failed_at = -math.inf
        self._is_on = False

    def is_on(self, now: float, *, is_short: bool, may_be_throttled: bool) -> bool:
        """Call this once in each cycle."""
        if may_be_throttled and not is_short and now - self._failed_at >= REST_S:
            self._throttled_at = now
        was_on = self._is_on
        self._is_on = now - self._throttled_at < PV_FOLLOWS_S
        if was_on and not self._is_on and is_short:
            self._failed_at = now
        return self._is_on


class Throttling:
    """Watches the PV of a site, whether this agent limits it or the inverter itself."""

    def __init__(self, peak: float) -> None:
        self.configure(peak)
        self._for_batteries: Final = Probe()
        self._for_others: Final = Probe()
        self._sun = peak
        self._last_pv = 0.0
        self._is_throttled = False

    def configure(self, peak: float) -> None:
        """Go on with the peak power of the edited site."""
        self._peak = peak
        self._tolerance = max(TOLERANCE * peak, PROBE_W / 2)

    def step(self, now: float, dt_s: float, *, pv: float, unsold: float, battery: float, room: float) -> HiddenSun:
        """`unsold` is the power that may still be fed in, and `room` the power that the batteries could still take."""
        is_importing = unsold > self._tolerance
        is_at_limit = not is_importing and unsold > -PROBE_W - self._tolerance
        # A battery that feeds the house can push PV down to nothing, so recent sun counts too.
        has_sun = pv > 0 or (self._sun > self._tolerance and battery > 0)
        is_probing = self._for_batteries.is_on(now, is_short=is_importing, may_be_throttled=is_at_limit and has_sun)

        is_recovering = self._is_throttled and pv - self._last_pv > PROBE_W / 2
        is_unwanted = room < self._tolerance or unsold < -PROBE_W / 2 or is_recovering
        is_short = unsold + max(battery, 0) > self._tolerance
        self._is_throttled = self._for_others.is_on(
            now, is_short=is_short, may_be_throttled=is_at_limit and pv > 0 and is_unwanted
        )
        self._last_pv = pv
        battery_step = STEP_W if is_probing else 0.0
        if not self._is_throttled:
            self._sun = pv + max(self._sun - pv, 0) * math.exp(-dt_s / FALL_S)
            return HiddenSun(battery_step=battery_step)
        self._sun = min(max(self._sun, pv) + self._peak * dt_s / RISE_S, self._peak)
        return HiddenSun(power=max(self._sun - pv, 0), car_step=STEP_W, battery_step=battery_step)


class SunForHeat:
    """Offers throttled sun to the heat pumps, until the house draws on grid or battery. ``heat`` starts them."""

    def __init__(self, pumps: Sequence[HeatPump]) -> None:
        self.configure(pumps)
        self._enough: Final = Timer()
        self._short: Final = Timer()
        self._withdrawn_at = -math.inf
        self._is_offered = False

    def configure(self, pumps: Sequence[HeatPump]) -> None:
        """Go on with the heat pumps of the edited site."""
        self._least = min((pump.min_power or pump.max_power / 2 for pump in pumps), default=math.inf)

    def is_offered(self, now: Situation) -> bool:
        """Call this once in each cycle."""
        is_short = now.grid is None or bool(now.blind) or now.grid + max(now.battery, 0) > PROBE_W or now.pv <= 0
        short_s = self._short.held_s(is_short, now.now)
        enough_s = self._enough.held_s(now.hidden.power >= self._least, now.now)
        if self._is_offered and short_s >= HEAT_SHORT_S:
            self._is_offered = False
            self._withdrawn_at = now.now
        elif enough_s >= PV_FOLLOWS_S and now.now - self._withdrawn_at >= HEAT_PAUSE_S:
            self._is_offered = True
        return self._is_offered and now.mode != "off"
