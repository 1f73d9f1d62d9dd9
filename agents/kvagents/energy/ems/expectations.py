"""The readings that the decisions of a cycle allow, with each device's own limits. Pure.

The bands are wide on purpose: a device that obeys as well as it can must open no error.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final, NamedTuple

from kvagents.energy.ems.estimate import reading_age_s
from kvagents.energy.ems.report import flow_words, measured_flow
from kvagents.energy.ems.situation import Situation
from kvagents.energy.site import Load, Pv, SiteDevice, Storage
from kvagents.energy.tracking import SILENCE_S, Comparison
from kvagents.framework.control import clamp

TOLERANCE_W: Final = 200.0
RATED_TOLERANCE: Final = 0.04
"""A share of the rated power, for losses and for setpoints in whole percent."""
RELATIVE_TOLERANCE: Final = 0.1
TAPER_FROM: Final = 90.0
"""From this state of charge on, a battery may take as little as it likes."""
OWN_RESERVE: Final = 20.0
"""Inverters keep up to this state of charge for themselves."""
TRICKLE: Final = 0.15
"""The share of its rating with which an inverter may top up a battery that is nearly empty."""
OWN_LIMIT: Final = 1 / 3
UNREPORTED_LIMIT: Final = 1 / 10
"""A battery that does this share of the decision is at a limit of its own. The lower one applies without a BMS."""
STANDBY_W: Final = 100.0
TAKES_COMMANDS: Final = "check that its agent takes commands (src), and look at kv holds"


class Band(NamedTuple):
    """The least and the most power."""

    low: float
    high: float


class BatteryDecision(NamedTuple):
    """The `power` that a battery should deliver, and the `limits` that its inverter is given."""

    power: float
    limits: Band
    grid_target: float | None = None
    """The grid power that the inverter keeps by itself, within the limits. None if it is told its power."""
    is_forced: bool = False
    """True if the mode or the plan has it charge from the grid, or sell."""


def age_of(now: Situation, part: SiteDevice, signal: str) -> float:
    """Return the age of a reading, as far as the device may have changed unnoticed."""
    max_age_s = part.max_age[signal]
    return reading_age_s(now.image, part.key(signal), max_age_s if math.isfinite(max_age_s) else SILENCE_S)


def compare_battery(part: Storage, now: Situation, decision: BatteryDecision, reading: float) -> Comparison:
    """Compare a battery's power with a decision to drive it, or to stop it."""
    band = _with_own_loop(now, decision, reading)
    band = _with_own_limits(part, now, band)
    tolerance = _tolerance(part, now, decision.power)
    low = band.low - tolerance
    high = band.high + tolerance
    if not _ignores_forcing(now, decision, reading, tolerance):
        share = OWN_LIMIT if part.bms else UNREPORTED_LIMIT
        if band.low > 0:
            low = min(low, max(share * band.low, STANDBY_W))
        if band.high < 0:
            high = max(high, min(share * band.high, -STANDBY_W))
    return Comparison(
        reading=reading,
        low=low,
        high=high,
        decided=flow_words(decision.power) if round(decision.power) else "neither charge nor discharge",
        measured=f"measured {measured_flow(reading)}",
        remedy=_battery_remedy(part, now, decision, reading, tolerance),
        age_s=age_of(now, part, "power"),
        progress=tolerance,
    )


def compare_released_battery(part: Storage, now: Situation, limits: Band, reading: float) -> Comparison:
    """Compare a battery's power with the limits within which its inverter is on its own."""
    limit = limits.low if reading < 0 else limits.high
    band = _with_own_limits(part, now, limits)
    tolerance = _tolerance(part, now, limit)
    return Comparison(
        reading=reading,
        low=band.low - tolerance,
        high=band.high + tolerance,
        decided=f"{'charge' if reading < 0 else 'discharge'} at most {abs(limit):.0f} W",
        measured=f"measured {measured_flow(reading)}",
        remedy=f"enable the inverter's remote control, {TAKES_COMMANDS}",
        age_s=age_of(now, part, "power"),
        progress=tolerance,
    )


def _tolerance(part: Storage, now: Situation, power: float) -> float:
    converted = part.max_power + (now.pv if part.dc_pv else 0)
    return max(TOLERANCE_W, RATED_TOLERANCE * converted) + RELATIVE_TOLERANCE * abs(power)


def _with_own_loop(now: Situation, decision: BatteryDecision, reading: float) -> Band:
    """An inverter that keeps the grid at a target may deliver whatever the others leave, unless that feeds them."""
    if decision.grid_target is None or now.grid is None:
        return Band(decision.power, decision.power)
    missing = now.grid - decision.grid_target
    left_over = reading + missing
    of_all_batteries = now.battery + missing
    if left_over * of_all_batteries < 0:
        left_over = 0
    left_over = clamp(left_over, *decision.limits)
    return Band(min(decision.power, left_over), max(decision.power, left_over))


def _with_own_limits(part: Storage, now: Situation, band: Band) -> Band:
    """Widen a band for a battery that is nearly full or empty, and for an inverter that PV keeps busy."""
    low, high = band
    soc = now.image.number(part.key("soc"), 0, 100)
    if soc is None or soc >= TAPER_FROM:
        high = max(high, 0)
    if soc is None or soc <= OWN_RESERVE:
        low = min(low, -TRICKLE * part.max_power)
    most_output = min(part.inverter_max, part.phase_max * part.phases if part.dc_pv else math.inf)
    return Band(min(low, most_output - now.pv), high)


def _ignores_forcing(now: Situation, decision: BatteryDecision, reading: float, tolerance: float) -> bool:
    """Return True if the battery goes on with self-consumption. That is not a limit, even in the right direction."""
    if not decision.is_forced or now.grid is None or now.demand is None:
        return False
    is_throttled = now.grid + now.feed_limit < tolerance or bool(now.hidden.battery_step)
    within_demand = clamp(reading, min(now.demand, 0), max(now.demand, 0))
    return not is_throttled and abs(now.grid) < TOLERANCE_W and abs(reading - within_demand) < tolerance


def _battery_remedy(part: Storage, now: Situation, decision: BatteryDecision, reading: float, tolerance: float) -> str:
    remedy = f"enable the inverter's remote control, turn off its own charging times, {TAKES_COMMANDS}"
    others = now.battery - reading
    if abs(decision.power) > tolerance and abs(reading + decision.power) < tolerance:
        return f"check the sign of {part.paths['power']} (charging is negative); otherwise {remedy}"
    if decision.grid_target is not None and reading * others < 0 and min(abs(reading), abs(others)) > tolerance:
        return f"one battery charges another, so for each of them, {remedy}"
    if abs(reading) < abs(decision.power) and reading * decision.power > -STANDBY_W * abs(decision.power):
        return f"{remedy}; if the inverter stops at limits of its own, set reserve, full or max_power to match"
    return remedy


def compare_pv(array: Pv, now: Situation, limit: float, reading: float) -> Comparison:
    """Compare an array's power with its limit. Less is never a fault, since the sun may be weak."""
    tolerance = max(TOLERANCE_W, RATED_TOLERANCE * array.peak)
    return Comparison(
        reading=reading,
        high=limit + tolerance,
        decided=f"deliver at most {limit:.0f} W",
        measured=f"measured {reading:.0f} W",
        remedy=f"enable the inverter's remote power limit, {TAKES_COMMANDS}",
        age_s=age_of(now, array, "power"),
        progress=tolerance,
    )


def compare_stopped_load(load: Load, now: Situation) -> Comparison | None:
    """Compare an appliance with the decision to keep it off.

    A running one is not compared by its power, since its own thermostat may pause it.
    """
    if now.image.flag(load.key("switch")):
        return Comparison(
            reading=1,
            high=0,
            decided="stay off",
            measured=f"{load.switch} was on",
            remedy=f"if nobody has switched it on, {TAKES_COMMANDS}",
        )
    power = now.image.number(load.key("power"))
    if power is None:
        return None
    return Comparison(
        reading=power,
        high=_standby_w(load.profile),
        decided="stay off",
        measured=f"measured {power:.0f} W",
        remedy=f"lengthen its profile if a run takes longer; otherwise check its relay, {TAKES_COMMANDS}",
        age_s=age_of(now, load, "power"),
    )


def _standby_w(profile: Sequence[float]) -> float:
    return clamp(max(profile) / 2, 10, STANDBY_W)
