"""Between OCPP's messages and the parts of a charger. Pure; keys are in snake case, as the library has them."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.control import finite

SUBPROTOCOL: Final = "ocpp1.6"
PLUGGED_IN: Final = ("Preparing", "Charging", "SuspendedEV", "SuspendedEVSE", "Finishing")
UNPLUGGED: Final = ("Available", "Reserved")
STATES: Final = (*UNPLUGGED, *PLUGGED_IN, "Unavailable", "Faulted")
MEASURANDS: Final = ("Power.Active.Import", "Energy.Active.Import.Register", "Current.Import")
"""Only these are requested, the most needed first, because asking for all reboots some boxes."""
PROFILE_ID: Final = 1
CLOCK_MARGIN_S: Final = 600
"""A schedule starts this long ago, so that it also applies in a box whose clock is behind."""
_PARTS: Final = dict(zip(MEASURANDS, ("power", "energy", "current"), strict=True)) | {
    "Voltage": "voltage",
    "SoC": "soc",
}
_PHASES: Final = {name: f"l{n}" for n in (1, 2, 3) for name in (f"L{n}", f"L{n}-N")}


def readings_of(meter_values: object) -> dict[str, float]:
    """The newest readings of a MeterValues message, by part, in W, kWh, A, V and percent."""
    found = dict(reading for entry in _maps(meter_values) for reading in _samples(entry))
    for part in ("power", "energy"):
        phases = [found.pop(name) for name in (f"{part}.l1", f"{part}.l2", f"{part}.l3") if name in found]
        if phases:
            found.setdefault(part, sum(phases))
    return found


def _samples(entry: dict[str, Any]) -> Iterator[tuple[str, float]]:
    for sample in _maps(entry.get("sampled_value")):
        part = _PARTS.get(str(sample.get("measurand", "Energy.Active.Import.Register")))
        phase, unit = sample.get("phase"), str(sample.get("unit", ""))
        try:
            value = finite(float(sample.get("value", "")))
        except (TypeError, ValueError, OverflowError):
            continue
        if part is None or value is None or (phase is not None and (part == "soc" or str(phase) not in _PHASES)):
            continue
        if part == "energy" and (not value or sample.get("context") == "Transaction.Begin"):
            continue  # some boxes count from zero there
        value *= (1000 if unit.startswith("k") else 1) / (1000 if part == "energy" else 1)
        yield part if phase is None else f"{part}.{_PHASES[phase]}", round(value, 3)


def _maps(value: object) -> list[dict[str, Any]]:
    return [one for one in value if isinstance(one, dict)] if isinstance(value, list) else []


def timed_profile(
    limit: float, safe: float, unit: str, now: datetime, lasts_s: float, *, phases: int | None = None
) -> dict[str, Any]:
    """A profile that the box itself ends: `limit` for `lasts_s`, and `safe` from then on."""
    start = now - timedelta(seconds=CLOCK_MARGIN_S)
    periods = {0: limit, CLOCK_MARGIN_S + round(lasts_s): safe}
    return _profile("Absolute", unit, periods, phases, start_schedule=time_text(start))


def lasting_profile(limit: float, unit: str, *, phases: int | None = None) -> dict[str, Any]:
    """The simplest profile, for boxes that take no other."""
    return _profile("Relative", unit, {0: limit}, phases)


def _profile(kind: str, unit: str, periods: dict[int, float], phases: int | None, **schedule: str) -> dict[str, Any]:
    steps = [{"start_period": start_s, "limit": round(limit, 1)} for start_s, limit in periods.items()]
    if phases is not None:
        steps = [step | {"number_phases": phases} for step in steps]
    return {
        "charging_profile_id": PROFILE_ID,
        "stack_level": 0,
        "charging_profile_purpose": "TxDefaultProfile",
        "charging_profile_kind": kind,
        "charging_schedule": {"charging_rate_unit": unit, "charging_schedule_period": steps, **schedule},
    }


def time_text(time: datetime) -> str:
    """A UTC time in the plainest form that OCPP allows."""
    return f"{time:%Y-%m-%dT%H:%M:%SZ}"
