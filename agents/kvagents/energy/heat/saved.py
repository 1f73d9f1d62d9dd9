"""Controller state that survives a restart. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, Final

from kvagents.energy.heat.circuit import INTEGRAL_RANGE, SLOPE_RANGE
from kvagents.energy.heat.controller import CLOCK_STEP_S, HeatController
from kvagents.energy.heat.manual import LEAVE_S, Manual
from kvagents.energy.heat.sg_ready import BLOCKED, NORMAL, RAISED
from kvagents.energy.heat.source import IDLE
from kvagents.energy.times import DAY_S
from kvagents.framework.control import clamp, finite
from kvagents.framework.toolbox.memory import Memory, dated_by, each, greatest

_CIRCUIT: Final = Memory(facts={"manual": greatest}, decisions=("integral", "slope", "on", "frost"))
_SOURCE: Final = Memory(
    facts={
        **dict.fromkeys(("stopped", "failed", "manual"), greatest),
        **dict.fromkeys(("errors", "error"), dated_by("failed")),
    },
    decisions=("busy", "starts"),
)
_SG_READY: Final = Memory(facts={"blocked": greatest}, decisions=("state", "since"))
MEMORY: Final = Memory(
    facts={"disinfected": greatest, "circuits": each(_CIRCUIT), "sources": each(_SOURCE), "sg_ready": each(_SG_READY)},
    decisions=("local", "mean", "boiler_season", "season_since", "fitted", "charging", "hot_water", "short"),
)


def save(controller: HeatController) -> dict[str, Any]:
    """The value of the entry ``saved``. Its times are local times."""
    offset = controller.local - controller.now
    return {
        "local": round(controller.local),
        "mean": controller.mean,
        "boiler_season": controller.is_boiler_season,
        "disinfected": controller.water.disinfected if controller.water else None,
        "season_since": finite(controller.season_since + offset),
        "charging": controller.is_charging,
        "hot_water": controller.water is not None and controller.water.is_wanted,
        "short": round(controller.short_s),
        "sg_ready": {
            name: {
                "state": pump.state,
                "since": finite(pump.since + offset),
                "blocked": finite(pump.blocked_at + offset),
            }
            for name, pump in controller.sg_ready.items()
        },
        "circuits": {
            one.circuit.name: {
                "integral": one.integral,
                "slope": one.slope,
                "on": one.is_on,
                "frost": one.is_frost,
                "manual": finite(one.manual.until + offset),
            }
            for one in controller.circuits
        },
        "sources": {
            one.source.name: {
                "busy": one.state not in IDLE,
                "starts": one.starts,
                "errors": one.errors,
                "error": one.error,
                "stopped": finite(one.stopped + offset),
                "failed": finite(one.failed + offset),
                "manual": finite(one.manual.until + offset),
            }
            for one in controller.sources
        },
    }


def decisions(controller: HeatController) -> list[object]:
    """Return the parts of the state that must be saved as soon as they change."""
    return [
        [(sequencer.state, sequencer.errors) for sequencer in controller.sources],
        [(circuit.is_on, circuit.is_frost) for circuit in controller.circuits],
        [manual.is_active for manual in manuals(controller)],
        [pump.state for pump in controller.sg_ready.values()],
        controller.water is not None and controller.water.is_wanted,
        controller.is_charging,
        controller.is_boiler_season,
        controller.needs_help,
    ]


def restore(controller: HeatController, saved: object) -> None:
    """Restore the result of :func:`save`. Missing or invalid values are ignored. Busy sources begin in ``down``."""
    now = controller.now
    local = controller.local
    saved = _map(saved)
    then = _number(saved, "local", 0)
    behind_s = _behind_s(saved, local)
    local += behind_s
    if abs(local - then) < DAY_S and finite(saved.get("mean")) is not None:
        controller.mean = clamp(saved["mean"], -60, 60)
        controller.is_boiler_season = saved.get("boiler_season") is True
    if abs(local - then) < DAY_S:
        _restore_demand(controller, saved, local)
    if controller.water:
        controller.water.disinfected = _number(saved, "disinfected", local) - behind_s
    for circuit in controller.circuits:
        kept = _map(_map(saved.get("circuits")).get(circuit.circuit.name))
        circuit.integral = clamp(_number(kept, "integral", circuit.integral), *INTEGRAL_RANGE)
        circuit.slope = clamp(_number(kept, "slope", circuit.slope), *SLOPE_RANGE)
        _leave_alone(circuit.manual, kept, now, local)
    for one in controller.sources:
        kept = _map(_map(saved.get("sources")).get(one.source.name))
        one.errors = max(0, int(_number(kept, "errors", 0)))
        one.error = str(kept.get("error")) if one.errors else ""
        one.starts = int(_number(kept, "starts", 0)) if then // DAY_S == local // DAY_S else 0
        one.stopped = now + min(0, _number(kept, "stopped", one.stopped) - local)
        one.failed = now + min(0, _number(kept, "failed", one.failed) - local)
        _leave_alone(one.manual, kept, now, local)
        if kept.get("busy"):
            one.cool_down(now)


def _restore_demand(controller: HeatController, saved: Mapping[str, Any], local: float) -> None:
    """Restore the decisions that the readings leave open, between the thresholds for starting and stopping."""

    def past(values: Mapping[str, Any], key: str) -> float:
        return controller.now + min(0, _number(values, key, -math.inf) - local)

    controller.season_since = past(saved, "season_since")
    controller.is_charging = saved.get("charging") is True
    controller.short_s = _number(saved, "short", 0)
    if controller.water:
        controller.water.is_wanted = saved.get("hot_water") is True
    for circuit in controller.circuits:
        kept = _map(_map(saved.get("circuits")).get(circuit.circuit.name))
        circuit.is_on = kept.get("on") is True
        circuit.is_frost = kept.get("frost") is True
    for name, pump in controller.sg_ready.items():
        kept = _map(_map(saved.get("sg_ready")).get(name))
        if kept.get("state") in (BLOCKED, NORMAL, RAISED):
            pump.state = int(kept["state"])
            pump.since = past(kept, "since")
            pump.blocked_at = past(kept, "blocked")


def count_outage(controller: HeatController, saved: object, started: float, step_s: float) -> None:
    """Age the restored times by the time without power, which the first setting of the clock has revealed.

    Call this before the controller hears of the step. It was made at the steady time `started`.
    """
    local_at_start = controller.local - (controller.now - started)
    outage_s = max(step_s - _behind_s(_map(saved), local_at_start), 0)
    if controller.water and controller.water.disinfected < local_at_start:
        controller.water.disinfected -= outage_s
    for sequencer in controller.sources:
        if sequencer.stopped < started:
            sequencer.stopped -= outage_s
        if sequencer.failed < started:
            sequencer.failed -= outage_s
    for manual in manuals(controller):
        if manual.until <= started + LEAVE_S:
            manual.until -= outage_s


def take_facts(controller: HeatController, merged: object) -> None:
    """Take over what has happened while another host ran the plant."""
    now = controller.now
    local = controller.local
    merged = _map(merged)
    if water := controller.water:
        water.disinfected = clamp(_number(merged, "disinfected", water.disinfected), water.disinfected, local)
    for circuit in controller.circuits:
        _leave_alone(circuit.manual, _map(_map(merged.get("circuits")).get(circuit.circuit.name)), now, local)
    for name, pump in controller.sg_ready.items():
        blocked = _number(_map(_map(merged.get("sg_ready")).get(name)), "blocked", -math.inf)
        pump.blocked_at = clamp(now + blocked - local, pump.blocked_at, now)
    for sequencer in controller.sources:
        kept = _map(_map(merged.get("sources")).get(sequencer.source.name))
        sequencer.errors = max(0, int(_number(kept, "errors", sequencer.errors)))
        sequencer.error = str(kept.get("error")) if sequencer.errors else ""
        sequencer.stopped = clamp(now + _number(kept, "stopped", -math.inf) - local, sequencer.stopped, now)
        sequencer.failed = clamp(now + _number(kept, "failed", -math.inf) - local, sequencer.failed, now)
        _leave_alone(sequencer.manual, kept, now, local)


def manuals(controller: HeatController) -> list[Manual]:
    """Return the switches that a person can take over."""
    return [sequencer.manual for sequencer in controller.sources] + [circuit.manual for circuit in controller.circuits]


def _leave_alone(manual: Manual, kept: Mapping[str, Any], now: float, local: float) -> None:
    left_s = _number(kept, "manual", -math.inf) - local
    manual.until = max(manual.until, now + min(left_s, LEAVE_S))


def _behind_s(saved: Mapping[str, Any], local: float) -> float:
    """A clock that is behind, as before it is set, cannot measure the pause, which then counts as zero."""
    behind_s = _number(saved, "local", 0) - local
    return behind_s if behind_s > CLOCK_STEP_S else 0


def _map(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


def _number(values: Mapping[str, Any], key: str, default: float) -> float:
    number = finite(values.get(key))
    return default if number is None else number
