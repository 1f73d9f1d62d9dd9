"""Controller state that survives a restart. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.energy.heat.circuit import INTEGRAL_RANGE, SLOPE_RANGE
from kvagents.energy.heat.controller import CLOCK_STEP_S, HeatController
from kvagents.energy.heat.source import IDLE
from kvagents.energy.times import DAY_S
from kvagents.framework.control import clamp, finite


def save(controller: HeatController) -> dict[str, Any]:
    """The value of the entry ``saved``. Its times are local times."""
    offset = controller.local - controller.now
    return {
        "local": round(controller.local),
        "mean": controller.mean,
        "boiler_season": controller.is_boiler_season,
        "disinfected": controller.water.disinfected if controller.water else None,
        "circuits": {one.circuit.name: {"integral": one.integral, "slope": one.slope} for one in controller.circuits},
        "sources": {
            one.source.name: {
                "busy": one.state not in IDLE,
                "starts": one.starts,
                "errors": one.errors,
                "error": one.error,
                "stopped": finite(one.stopped + offset),
                "failed": finite(one.failed + offset),
            }
            for one in controller.sources
        },
    }


def restore(controller: HeatController, saved: object) -> None:
    """Restore the result of :func:`save`. Missing or invalid values are ignored. Busy sources begin in ``down``."""
    now = controller.now
    local = controller.local
    saved = _map(saved)
    then = _number(saved, "local", 0)
    # A clock that is behind, as before it is set, cannot measure the pause, which then counts as zero.
    behind_s = then - local if then - local > CLOCK_STEP_S else 0
    local += behind_s
    if abs(local - then) < DAY_S and finite(saved.get("mean")) is not None:
        controller.mean = clamp(saved["mean"], -60, 60)
        controller.is_boiler_season = saved.get("boiler_season") is True
    if controller.water:
        controller.water.disinfected = _number(saved, "disinfected", local) - behind_s
    for circuit in controller.circuits:
        kept = _map(_map(saved.get("circuits")).get(circuit.circuit.name))
        circuit.integral = clamp(_number(kept, "integral", circuit.integral), *INTEGRAL_RANGE)
        circuit.slope = clamp(_number(kept, "slope", circuit.slope), *SLOPE_RANGE)
    for one in controller.sources:
        kept = _map(_map(saved.get("sources")).get(one.source.name))
        one.errors = max(0, int(_number(kept, "errors", 0)))
        one.error = str(kept.get("error")) if one.errors else ""
        one.starts = int(_number(kept, "starts", 0)) if then // DAY_S == local // DAY_S else 0
        one.stopped = now + min(0, _number(kept, "stopped", one.stopped) - local)
        one.failed = now + min(0, _number(kept, "failed", one.failed) - local)
        if kept.get("busy"):
            one.state = "down"
            one.stopped = now


def _map(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


def _number(values: Mapping[str, Any], key: str, default: float) -> float:
    number = finite(values.get(key))
    return default if number is None else number
