"""Between OCPP's messages and the parts of a charger. Pure; keys are in snake case, as the library has them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

from kvagents.framework.control import finite

SUBPROTOCOL: Final = "ocpp1.6"
STARTED: Final = ("Charging", "SuspendedEV", "SuspendedEVSE")
PLUGGED_IN: Final = ("Preparing", *STARTED, "Finishing")
UNPLUGGED: Final = ("Available", "Reserved")
STATES: Final = (*UNPLUGGED, *PLUGGED_IN, "Unavailable", "Faulted")
MEASURANDS: Final = ("Power.Active.Import", "Energy.Active.Import.Register", "Current.Import", "Voltage")
"""Only these are requested, the most needed first, because asking for all reboots some boxes."""
VOLTAGE: Final = 230
IDLE_A: Final = 1.0
"""A phase that carries less is not in use."""
CLOCK_MARGIN_S: Final = 15 * 3600
"""A schedule starts this long ago, so that it also applies if either clock is wrong by any time zone."""
_PARTS: Final = dict(zip(MEASURANDS, ("power", "energy", "current", "voltage"), strict=True)) | {"SoC": "soc"}
_PHASES: Final = {name: f"l{n}" for n in (1, 2, 3) for name in (f"L{n}", f"L{n}-N")}


class Load(NamedTuple):
    """The current on the busiest phase, and the number of phases in use, or 0 if that is unknown."""

    current: float
    phases: int = 0


def load_of(readings: Mapping[str, float], phases: int) -> Load | None:
    """The load that readings prove. Totals are spread over all `phases` of the box, so they may understate it."""
    currents = [value for part, value in readings.items() if part.startswith("current.")]
    if currents:
        return Load(max(currents), sum(current >= IDLE_A for current in currents))
    if "current" in readings or "power" in readings:
        return Load(max(readings.get("current", 0), readings.get("power", 0) / VOLTAGE) / phases)
    return None


def power_of(readings: Mapping[str, float]) -> float:
    """Current times voltage, for a box that measures no power. The nominal voltage stands in for a missing one."""
    suffixes = [suffix for suffix in (".l1", ".l2", ".l3") if f"current{suffix}" in readings] or [""]
    common = readings.get("voltage") or readings.get("voltage.l1") or VOLTAGE
    return round(sum(readings[f"current{one}"] * (readings.get(f"voltage{one}") or common) for one in suffixes), 0)


def dated(meter_values: object, now: datetime) -> list[tuple[float, dict[str, Any]]]:
    """The entries of a MeterValues message with their ages, the oldest first. One without a date is taken as new."""
    entries = [(_age_s(entry.get("timestamp"), now), entry) for entry in maps(meter_values)]
    return sorted(entries, key=lambda aged: -aged[0])


def _age_s(timestamp: object, now: datetime) -> float:
    try:
        time = datetime.fromisoformat(str(timestamp))
    except ValueError:
        return 0.0
    return (now - time.replace(tzinfo=time.tzinfo or UTC)).total_seconds()


def readings_of(meter_values: object) -> dict[str, float]:
    """The newest readings of a MeterValues message, by part, in W, kWh, A, V and percent."""
    found = dict(reading for entry in maps(meter_values) for reading in _samples(entry))
    for part in ("power", "energy"):
        phases = [found.pop(name) for name in (f"{part}.l1", f"{part}.l2", f"{part}.l3") if name in found]
        if phases:
            found.setdefault(part, sum(phases))
    return found


def _samples(entry: dict[str, Any]) -> Iterator[tuple[str, float]]:
    for sample in maps(entry.get("sampled_value")):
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
        yield part if phase is None else f"{part}.{_PHASES[str(phase)]}", round(value, 3)


def maps(value: object) -> list[dict[str, Any]]:
    """The maps in a field that should be a list of them."""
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
        "charging_profile_kind": kind,
        "charging_schedule": {"charging_rate_unit": unit, "charging_schedule_period": steps, **schedule},
    }


def default_use(level: int) -> dict[str, Any]:
    """The fields that make a profile apply to all transactions."""
    return {"charging_profile_id": 1, "charging_profile_purpose": "TxDefaultProfile", "stack_level": level}


def transaction_use(level: int, transaction: int | None) -> dict[str, Any]:
    """The fields that make a profile apply to the running transaction, where it overrides all defaults."""
    purpose = {"charging_profile_id": 2, "charging_profile_purpose": "TxProfile", "transaction_id": transaction}
    return default_use(level) | purpose


def time_text(time: datetime) -> str:
    """A UTC time in the plainest form that OCPP allows."""
    return f"{time:%Y-%m-%dT%H:%M:%SZ}"
