"""The optimiser's input and output. Power is in kW, unlike in the tree, and energy in kWh."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Self

from kvagents.energy.plan import Losses
from kvagents.energy.schedule.milp import Array
from kvagents.energy.site import Car, HeatPump, Site, Storage
from kvagents.framework.control import clamp


class Hardware(NamedTuple):
    """The limits of the grid connection, and of all batteries combined."""

    capacity: float
    reserve: float
    full: float
    power: float
    inverter: float
    import_max: float
    feed_max: float
    losses: Losses

    @classmethod
    def of(cls, site: Site) -> Self:
        """Combine the devices of a site."""
        batteries = site.all(Storage)
        return cls(
            sum(one.capacity for one in batteries),
            sum(one.capacity * one.reserve / 100 for one in batteries),
            sum(one.capacity * one.full / 100 for one in batteries),
            sum(min(one.max_power, one.phase_max * one.phases) for one in batteries) / 1000,
            sum(one.inverter_max for one in batteries) / 1000 or float("inf"),
            site.grid.import_max / 1000,
            site.grid.feed_max / 1000,
            site.losses,
        )

    def run(self, wish: float, stored: float, step: Sequence[float], hours: float) -> tuple[float, float]:
        """Simulate a step of (pv, load, buy, sell) at battery power `wish`, within limits. Returns cost and charge."""
        pv, load, buy, sell = step
        losses = self.losses
        fuse_low, fuse_high = losses.to_dc(load - self.import_max), losses.to_dc(load + self.feed_max)
        wish = clamp(clamp(wish + pv, fuse_low, fuse_high), -self.inverter, self.inverter) - pv
        lowest = -clamp((self.full - stored) / losses.battery / hours, 0, self.power)
        battery = clamp(wish, lowest, clamp((stored - self.reserve) * losses.battery / hours, 0, self.power))
        grid = max(load - losses.to_ac(min(pv + battery, self.inverter)), -self.feed_max)
        price = buy if grid > 0 else max(sell, 0)  # at a negative price PV is curtailed
        return (grid * price + max(battery, 0) * losses.wear) * hours, stored - losses.drawn(battery) * hours


class Charge(NamedTuple):
    """A car that needs `energy` no later than `within` hours after the start of the plan."""

    car: Car
    energy: float
    within: float


class DeferrableLoad(NamedTuple):
    """A deferrable load. Once it has begun, `profile` is what remains."""

    name: str
    profile: Sequence[float]
    within: float
    has_begun: bool = False


class Heating(NamedTuple):
    """A heat pump, the heat in its tank, and the outside temperature in each slot."""

    pump: HeatPump
    stored: float
    is_on: bool
    outside: Array


@dataclass(frozen=True, slots=True)
class Problem:
    """A planning problem. Arrays have one element per slot; `first` is the number of the first quarter hour."""

    hardware: Hardware
    first: int
    hours: Array
    pv: Array
    load: Array
    buy: Array
    sell: Array
    stored: float
    end_value: float
    """The value of a kWh that is left in the battery at the end."""
    pv_error: Array | float = 0.0
    """The standard deviation of `pv`."""
    load_error: Array | float = 0.0
    """The standard deviation of `load` in a quarter hour."""
    eagerness: float = 0.0001
    """A reward per stored kWh and hour. Without it plans put off charging until the last forecast sunshine."""
    consumers: Sequence[Charge | DeferrableLoad | Heating] = ()
    full_within: float | None = None
    demand_charge: float = 0.0
    peak: float = 0.0


class Solution(NamedTuple):
    """A schedule. `value` is the marginal value of a stored kWh; `breaches` has the kWh missing per requirement."""

    grid: Array
    battery: Array
    stored: Array
    value: Array
    loads: Mapping[str, Array]
    breaches: Mapping[str, float]
    objective: float
