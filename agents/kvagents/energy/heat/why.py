"""Builds the entry ``why``, which explains the controller's last decision. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from statistics import fmean
from typing import Any, Final

from kvagents.energy.heat.circuit import CircuitControl
from kvagents.energy.heat.config import FROST
from kvagents.energy.heat.controller import BUFFER_LIMIT, JOBS, PLAN_LIFT, STOP, HeatController
from kvagents.energy.heat.inputs import Inputs, Setpoints
from kvagents.energy.heat.manual import Manual
from kvagents.energy.heat.sg_ready import BLOCKED, NORMAL, RAISED
from kvagents.energy.heat.source import FIRING, NO_HEAT, Sequencer
from kvagents.energy.heat.tanks import HEAT, HYGIENE, LOW, WaterControl
from kvagents.energy.times import DAY_S, moment
from kvagents.framework.control import clamp

_DOING: Final = {
    "wait_time": "rests",
    "wait_flow": "waits for flow",
    "wait_power": "starts",
    "wait_temp": "warms up",
    "run": "is set to run at {load} %",
    "ice": "defrosts",
    "down": "cools down",
}
_PLAIN_REASONS: Final = {
    "test": "test run",
    "trial": "on trial, so left to the old controller",
    "manual": "switched by hand",
    "unknown": "outlet temperature unknown",
}
_SG_READY: Final = {
    BLOCKED: ("blocked", "heat is planned for later"),
    NORMAL: ("normal", "under its own control"),
    RAISED: ("raised", "heat is planned now"),
}


def figure(value: float | None) -> str:
    """Format a temperature that may be unknown."""
    return "unknown" if value is None else f"{value:.1f}"


def level(controller: HeatController) -> int | None:
    """The buffer's charge in percent of its working range, for the planner."""
    if not controller.layers:
        return None
    if controller.supply is None:
        return 100
    return round(clamp(100 * (fmean(controller.layers[HEAT:]) - controller.supply) / (STOP + PLAN_LIFT), 0, 100))


def explain(
    controller: HeatController, inputs: Inputs, setpoints: Mapping[str, Setpoints], wall: float
) -> dict[str, Any]:
    """Describe the step that has just turned `inputs` into `setpoints`."""
    parts: dict[str, dict[str, Any]] = {}
    for one in controller.sources:
        parts[one.source.name] = _source(controller, one, inputs, wall)
    for name, pump in controller.sg_ready.items():
        parts[name] = dict(zip(("state", "reason"), _SG_READY[pump.state], strict=True))
        if pump.state == RAISED and inputs.has_spare_sun:
            parts[name]["reason"] = "there is spare sun"
    if controller.buffer is not None:
        stuck = ", ".join(controller.sensors.stuck)
        problem = stuck and f"no change in 4 h of heating, so ignored: {stuck}"
        if max(controller.layers, default=0) > BUFFER_LIMIT:
            problem = f"above {BUFFER_LIMIT} °C, so no source may run"
        parts[controller.buffer] = {"problem": problem}
    if controller.water:
        parts[controller.water.water.name] = _water(controller.water, controller.local)
        if inputs.on_trial:
            parts[controller.water.water.name]["problem"] = ""
    for circuit in controller.circuits:
        parts[circuit.circuit.name] = _circuit(controller, circuit)
    for part in controller.plant.parts:
        row = parts[part.name]
        readings = inputs.parts[part.name]
        lost = ", ".join(str(part.reads[signal]) for signal, value in readings.items() if value is None)
        if part.type == "buffer" and not readings:
            lost = ", ".join(map(str, part.reads.values()))
        row["problem"] = "; ".join(filter(None, (row.get("problem"), lost and f"no usable reading at {lost}")))
        row |= {"name": part.name, "type": part.type, "readings": dict(readings), "set": setpoints.get(part.name, {})}
    active = [
        f"{name} {_DOING[row['state']].format(load=row['set'].get('load'))}: {row['reason']}"
        for name, row in parts.items()
        if row.get("state") in _DOING
    ]
    active += [f"{name} is set to {parts[name]['state']}: {parts[name]['reason']}" for name in controller.sg_ready]
    lead = parts[controller.lead.source.name] if controller.lead else next(iter(parts.values()))
    return {
        "time": moment(wall),
        "mode": inputs.mode,
        "summary": "; ".join(active) or f"no source is set to run: {lead['reason']}",
        "outside": inputs.outside,
        "problem": f"no usable reading at {controller.plant.reads['outside']}" if inputs.outside is None else "",
        "parts": list(parts.values()),
    }


def _clock(controller: HeatController, time: float) -> str:
    return f"{moment(controller.local + time - controller.now):%H:%M}"


def _by_hand(controller: HeatController, manual: Manual) -> str:
    if not manual.is_active:
        return ""
    verdict = f"switched by hand, left alone until {_clock(controller, manual.until)}"
    if manual.read_back is None:
        return verdict
    contrast = "off, but read on" if manual.read_back else "on, but read off"
    return f"was told to be {contrast}, so it counts as {verdict}; if nobody did that, check its relay"


def _source(controller: HeatController, one: Sequencer, inputs: Inputs, wall: float) -> dict[str, Any]:
    job = controller.reasons[one.source.name]
    reason = _reason(controller, one, job, inputs)
    if one.state == "wait_time" and (ready := one.ready_at(job == "test")) > controller.now:
        reason += f"; next start at {_clock(controller, ready)}"
    elif one.state in FIRING and job not in JOBS:
        reason = f"completing its shortest run of {one.source.timing.min_run_s / 60:g} min"
    elif one.state == "down" and one.failed == one.since:
        reason = one.error
    elif one.source.fuel and job in JOBS and one is not controller.lead and controller.needs_help:
        reason += "; helping after 90 min of too little heat"
    return {
        "state": one.state,
        "since": moment(round(wall + one.since - controller.now)),
        "job": job,
        "reason": reason,
        "starts": one.starts,
        "errors": one.errors,
        "passed": {signal: list(stage) for signal, stage in one.passed.items()},
        "problem": _by_hand(controller, one.manual) or _source_problem(one, job),
    }


def _source_problem(sequencer: Sequencer, job: str) -> str:
    if sequencer.has_tripped:
        return NO_HEAT
    if sequencer.is_interrupted and job != "trial":
        return "shut down, because its setpoints did not reach it for a while"
    return sequencer.tracker.problem or sequencer.error


def _reason(controller: HeatController, one: Sequencer, job: str, inputs: Inputs) -> str:
    layers = controller.layers
    water = controller.water
    has = f"buffer {layers[HEAT]:.1f}" if layers else f"outlet {figure(inputs.parts[one.source.name].get('out'))}"
    match job:
        case "water" | "hygiene" if water:
            who = "hot water wants" if job == "water" else f"{job} wants"
            reason = f"{who} {water.goal:.1f} °C, has {figure(water.temp)}"
        case "rooms" | "frost":
            who = "rooms want" if job == "rooms" else "frost protection wants"
            storing = "; storing spare sun" if inputs.has_spare_sun else "; storing heat as planned"
            ahead = storing if controller.lift else ""
            reason = f"{who} {figure(controller.supply)} °C, {has}{ahead}"
        case "fill":
            reason = f"filling the buffer to {controller.full(one.source):.1f} °C, bottom {layers[LOW]:.1f}"
        case "standby" if controller.lead:
            reason = f"not needed while {controller.lead.source.name} heats"
            if math.isfinite(controller.below) and one.errors < 2:
                forecast = "" if inputs.forecast is None else f", forecast {inputs.forecast:.1f} °C"
                reason += f"; outside {figure(controller.mean)} °C on average{forecast}"
                reason += f"; the boiler heats below {controller.below:g} °C"
        case "hot":
            is_full = max(layers, default=0) > BUFFER_LIMIT
            reason = f"buffer above {BUFFER_LIMIT} °C" if is_full else f"water too hot to start into, {has}"
        case "blind" | "idle" if controller.buffer is not None and not layers:
            reason = "buffer temperatures unknown, trying once an hour"
        case "idle":
            reason = "no heat wanted" if controller.supply is None else f"{has}, starts at {controller.start:.1f}"
        case _:
            reason = _PLAIN_REASONS[job]
    return reason


def _water(water: WaterControl, local: float) -> dict[str, Any]:
    problem = ""
    if local - water.disinfected > water.water.hygiene_s:
        problem = f"hygiene is overdue: not at {HYGIENE} °C for {(local - water.disinfected) // DAY_S:.0f} days"
    if not water.can_disinfect and water.water.target < HYGIENE and math.isfinite(water.water.hygiene_s):
        problem = problem and f"{problem}, and no source has a max of {HYGIENE + 5} or more"
    threshold = f"stops at {water.goal:.1f}" if water.is_wanted else f"starts at {water.start:.1f}"
    reason = f"{figure(water.temp)}, {threshold}{' for hygiene' if water.is_hygiene else ''}"
    return {"state": "on" if water.is_wanted else "off", "reason": reason, "temp": water.temp, "problem": problem}


def _circuit(controller: HeatController, one: CircuitControl) -> dict[str, Any]:
    seen = f"outside {controller.outside:.1f}" if one.deficit is None else f"room {one.target - one.deficit:.1f}"
    frost = f"the room is below the frost limit of {FROST:g} °C" if one.is_frost else ""
    reason = f"{seen}, target {one.target:.1f}{' and rising' if one.is_preheating else ''}"
    return {
        "state": "on" if one.is_on else "off",
        "reason": f"{reason}, needs a supply of {one.supply:.1f}" if one.is_on else reason,
        "target": round(one.target, 1),
        "problem": "; ".join(filter(None, (frost, _by_hand(controller, one.manual)))),
    }
