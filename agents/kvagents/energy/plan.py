"""The plan that ``schedule`` writes, and how it is followed: as a rule, never as a fixed power. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, Self

from kvagents.energy.times import HOUR_S, moment, timestamp
from kvagents.framework.control import finite

VALID_S: Final = 2 * HOUR_S
MARGIN: Final = 0.0005
"""The gain per kWh below which leaving self-consumption is not worthwhile."""
ROUNDING: Final = 0.0002
"""A planned trade goes on until value and price are equal, so equal within rounding must count as worth it."""
SUN_FOR_HEAT: Final = "sun_for_heat"
"""True in the ``why`` of ``ems``, beside the plan, while heat pumps should run on sun that would be throttled."""


class Losses(NamedTuple):
    """One-way efficiencies from 0 to 1, and the cost of wear per kWh discharged."""

    battery: float = 0.975
    inverter: float = 0.965
    wear: float = 0.01

    def to_ac(self, dc: float) -> float:
        """The inverter's AC power for this DC power."""
        return dc * self.inverter if dc > 0 else dc / self.inverter

    def to_dc(self, ac: float) -> float:
        """The inverter's DC power for this AC power."""
        return ac / self.inverter if ac > 0 else ac * self.inverter

    def drawn(self, discharged: float) -> float:
        """The power drawn from the cells for this power at the terminals."""
        return discharged / self.battery if discharged > 0 else discharged * self.battery


class Advice(NamedTuple):
    """An action, and the range of battery power to which it restricts self-consumption."""

    action: str = "self"
    low: float = -math.inf
    high: float = math.inf


def advise(planned: float, value: float, buy: float, sell: float, losses: Losses) -> Advice:
    """Compare the `value` of one more stored kWh with the prices. `planned` is the planned battery power."""
    battery, inverter, wear = losses
    if planned < 0 and value * battery * inverter > buy - ROUNDING:
        return Advice("charge", high=planned)
    if planned > 0 and (sell * inverter - wear) * battery > value - ROUNDING:
        return Advice("sell", low=planned)
    advice = Advice()
    if sell * inverter > value * battery + MARGIN:
        advice = Advice("feed", low=min(planned, 0))
    if value > (buy * inverter - wear) * battery + MARGIN:
        advice = advice._replace(action="hold", high=max(planned, 0))
    return advice


class Slot(NamedTuple):
    """One step of a plan. Powers are means in W; `soc` is at its end; `heat` sums the heat pumps among `loads`."""

    start: float
    step: float
    grid: float
    battery: float
    soc: float
    value: float
    buy: float
    sell: float
    pv: float
    load: float
    heat: float
    loads: Mapping[str, float]

    def advice(self, losses: Losses) -> Advice:
        """The battery's action during this slot."""
        return advise(self.battery, self.value, self.buy, self.sell, losses)


@dataclass(frozen=True, slots=True)
class EnergyPlan:
    """The part of a published plan that controllers use."""

    made: float
    until: float
    slots: Sequence[Slot]

    def slot_at(self, now: float) -> Slot | None:
        """The slot to follow now; None once the plan has expired."""
        if now >= self.until:
            return None
        return next((slot for slot in self.slots if slot.start <= now < slot.start + slot.step), None)

    def value(self, losses: Losses) -> dict[str, Any]:
        """The plan as an entry of the tree."""
        slots = [
            {**one._asdict(), "start": moment(one.start), "action": one.advice(losses).action} for one in self.slots
        ]
        return {"made": moment(self.made), "until": moment(self.until), "slots": slots}

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse an entry. Returns None unless it is a complete plan with finite numbers."""
        try:
            made, until = (_number(timestamp(value[key])) for key in ("made", "until"))
            return cls(made, min(until, made + VALID_S), [_slot(slot) for slot in value["slots"]])
        except (TypeError, KeyError, ValueError):
            return None


def _slot(value: Any) -> Slot:
    loads = {name: _number(power) for name, power in dict(value["loads"]).items()}
    return Slot._make([_number(timestamp(value["start"])), *(_number(value[key]) for key in Slot._fields[1:-1]), loads])


def _number(value: object) -> float:
    number = finite(value)
    if number is None:
        raise ValueError("not a number")
    return number
