"""One step of a heating plant: what is needed, which source delivers it, and how. Pure: no I/O, no clock."""

from __future__ import annotations

import math
from typing import Final

from kvagents.energy.heat.circuit import CircuitControl
from kvagents.energy.heat.config import Circuit, Plant, Source, Water
from kvagents.energy.heat.inputs import Inputs, Readings, Setpoints
from kvagents.energy.heat.sg_ready import SgReady
from kvagents.energy.heat.source import FIRING, IDLE, MIN_LOAD, Sequencer, guard, hazard
from kvagents.energy.heat.tanks import HEAT, HYGIENE, LOW, TOP, Layers, WaterControl
from kvagents.energy.times import DAY_S, HOUR_S
from kvagents.framework.control import clamp

GAP_S: Final = 20
CLOCK_STEP_S: Final = 60
MEAN_S: Final = 12 * HOUR_S
SEASON_HOLD_S: Final = 3 * HOUR_S
SHORT_S: Final = 5400
BUFFER_LIMIT: Final = 85

# Kelvins, relative to the supply temperature that the circuits need.
START, STOP, PELLETS_STOP = 1.2, 4.5, 26
PLAN_LIFT: Final = 4
DIRECT_BAND: Final = 8

JOBS: Final = frozenset(("test", "frost", "hygiene", "water", "rooms", "fill", "blind"))
"""The reasons for which a source runs.

The others are ``trial``, ``manual``, ``unknown``, ``hot``, ``standby`` and ``idle``.
"""


class HeatController:
    """The state of a plant. `now` is a monotonic clock, `local` the local time; both are in seconds."""

    def __init__(self, plant: Plant, now: float, local: float) -> None:
        self.sources: list[Sequencer] = []
        self.circuits: list[CircuitControl] = []
        self.water: WaterControl | None = None
        self.sg_ready: dict[str, SgReady] = {}
        self.sensors: Final = Layers()
        self.layers: list[float] = []
        self.reasons: Final[dict[str, str]] = {}
        self.guarded: Final[set[str]] = set()
        """The sources that the guard keeps off, whoever wants them on."""
        self.lead: Sequencer | None = None
        self.now, self.local = now, local
        self.mean: float | None = None
        self.supply: float | None = None
        self.outside = self.start = self.lift = 0.0
        self.is_boiler_season = self.needs_help = False
        self._deficit = self.short_s = 0.0
        self.is_charging = self._is_frost = False
        self.season_since = -math.inf
        self.configure(plant)

    def configure(self, plant: Plant) -> None:
        """Go on with an edited plant. Each part keeps the state that it had under its name."""
        self.plant = plant
        sources = sorted(plant.all(Source), key=lambda source: source.fuel is not None)
        self.sources = [self._sequencer_for(source) for source in sources]
        self._boilers_first = sorted(self.sources, key=lambda sequencer: sequencer.source.fuel is None)
        self._disinfectors = [sequencer for sequencer in self._boilers_first if sequencer.source.max >= HYGIENE + 5]
        self.circuits = [self._control_for(circuit) for circuit in plant.all(Circuit)]
        self.water = next(map(self._water_for, plant.all(Water)), None)
        names = [part.name for part in plant.parts if part.type == "sg_ready"]
        self.sg_ready = {name: self.sg_ready.get(name) or SgReady(self.now) for name in names}
        self.buffer = next((part.name for part in plant.parts if part.type == "buffer"), None)
        self.below = max((source.below for source in sources), default=-math.inf)
        self.layers = []

    def _sequencer_for(self, source: Source) -> Sequencer:
        for sequencer in self.sources:
            if sequencer.source.name == source.name:
                sequencer.configure(source, self.now)
                return sequencer
        sequencer = Sequencer(source, self.now)
        if any(other.source.writes["on"] == source.writes["on"] and other.state not in IDLE for other in self.sources):
            sequencer.cool_down(self.now)
        return sequencer

    def _control_for(self, circuit: Circuit) -> CircuitControl:
        for control in self.circuits:
            if control.circuit.name == circuit.name:
                control.configure(circuit)
                return control
        return CircuitControl(circuit)

    def _water_for(self, water: Water) -> WaterControl:
        control = self.water or WaterControl(water, bool(self._disinfectors), self.local)
        control.water = water
        control.can_disinfect = bool(self._disinfectors)
        return control

    def step(self, inputs: Inputs, now: float, local: float) -> dict[str, Setpoints]:
        """Advance to `now` and return the setpoints of each part."""
        dt = self._tick(now, local)
        for name in inputs.on_trial:
            self.interrupt(name, now)
        self._follow_weather(inputs, dt)
        self._step_rooms(inputs, dt)
        self._step_tanks(inputs, dt)
        self._choose_lead(inputs, dt)
        self.guarded.clear()
        setpoints = {one.source.name: self._run_source(one, inputs, dt) for one in self.sources}
        hot = self.layers[HEAT] if self.layers else None
        must_flow = False
        if self.buffer is None:
            outlets = (inputs.parts[name].get("out") for name in setpoints)
            hot = max((out for out in outlets if out is not None), default=None)
            must_flow = any(one["pump"] and not one.get("water") for one in setpoints.values())
        for one in self.circuits:
            is_sink = must_flow and (one.is_on or self.supply is None)
            name = one.circuit.name
            setpoints[name] = one.setpoints(inputs.parts[name], hot, is_sink, 0 if name in inputs.on_trial else dt)
        for name, pump in self.sg_ready.items():
            setpoints[name] = pump.step(inputs.planned, self._is_comfortable(), now)
        return setpoints

    def interrupt(self, name: str, now: float) -> None:
        """Note that a part may have taken its fail-safe values. A source then cools down and rests as after any run."""
        for one in self.sources:
            if one.source.name == name:
                one.is_interrupted |= one.state in FIRING
                one.stop(now)
                one.manual.command = None
        for circuit in self.circuits:
            if circuit.circuit.name == name:
                circuit.manual.command = None

    def notice_clock_step(self, now: float, local: float) -> None:
        """Call this before a step if the local time can jump.

        The program follows a jump at once. The last hygiene cycle keeps its age, and preheating learns nothing.
        """
        step_s = (local - self.local) - (now - self.now)
        if abs(step_s) <= CLOCK_STEP_S:
            return
        if self.water:
            self.water.disinfected += step_s
        for circuit in self.circuits:
            circuit.is_preheating = False

    def _tick(self, now: float, local: float) -> float:
        dt = now - self.now
        if dt >= GAP_S:  # the setpoints may have expired
            for part in self.plant.parts:
                self.interrupt(part.name, now)
        if local // DAY_S != self.local // DAY_S:
            for one in self.sources:
                one.starts = 0
        self.now, self.local = now, local
        return clamp(dt, 0, GAP_S)

    def _follow_weather(self, inputs: Inputs, dt: float) -> None:
        if (outside := inputs.outside) is not None:
            self.mean = outside if self.mean is None else self.mean + (outside - self.mean) * dt / MEAN_S
        mean = self.mean or 0.0
        self.outside = mean if outside is None else outside
        expected = mean if inputs.forecast is None else (mean + inputs.forecast) / 2
        is_cold = expected < self.below + (2 if self.is_boiler_season else 0)
        if is_cold != self.is_boiler_season and self.now - self.season_since >= SEASON_HOLD_S:
            self.is_boiler_season = is_cold
            self.season_since = self.now

    def _step_rooms(self, inputs: Inputs, dt: float) -> None:
        # In a frost a heat pump has little power to spare, so it could not make up for a deep night setback.
        by_heat_pump = self.lead is not None and self.lead.source.fuel is None
        reserve = clamp((self.outside + 6) / 10, 0.05, 1) if by_heat_pump else 1
        self.supply = None
        self._deficit = -math.inf
        self._is_frost = False
        for one in self.circuits:
            readings = inputs.parts[one.circuit.name]
            one.manual.step(readings.get("pump"), self.now)
            learned = one.integral, one.slope
            one.step(readings.get("room"), self.outside, inputs.mode, reserve, self.local, dt)
            if inputs.on_trial:
                one.integral, one.slope = learned
            if one.is_on:
                self.supply = max(self.supply or 0, one.demand)
                self._deficit = max(self._deficit, 0.3 if one.deficit is None else one.deficit)
                self._is_frost |= one.is_frost

    def _step_tanks(self, inputs: Inputs, dt: float) -> None:
        if self.buffer is not None:
            is_heating = self.supply is not None and not inputs.on_trial
            self.layers = self.sensors.step(inputs.parts[self.buffer], dt if is_heating else 0)
        if water := self.water:
            top = self.layers[TOP] if self.layers else None
            water.step(inputs.parts[water.water.name].get("temp", top), inputs.mode, self.local, dt)
        follows_plan = self.layers and not self._is_frost and self.lead and self.lead.source.fuel is None
        planned = inputs.planned if follows_plan else None
        self.lift = PLAN_LIFT if planned == "now" else 0
        if self.supply is not None and self.layers:
            _, heat, _, low = self.layers
            self.start = self.supply + self.lift + (0 if planned == "later" else START)
            self.is_charging = heat < self.start or (self.is_charging and low <= self.supply + self.lift + STOP)
        else:
            self.is_charging = False
            if self.supply is not None:
                # In mild weather the water never cools by the whole band, since the rooms are nearly as warm.
                room = max(one.target for one in self.circuits if one.is_on)
                self.start = self.supply - clamp((self.supply - room) / 2, 0, DIRECT_BAND)

    def _choose_lead(self, inputs: Inputs, dt: float) -> None:
        """Select the lead source, and decide whether the others must assist it."""
        for one in self.sources:
            one.manual.step(inputs.parts[one.source.name].get("on"), self.now)
        is_blind = self.buffer is not None and not self.layers
        candidates = self._boilers_first if self.is_boiler_season or is_blind else self.sources
        self.lead = lead = self._first_available(candidates, inputs)
        hot = None
        if self.layers:
            hot = self.layers[HEAT]
        elif lead is not None:
            hot = inputs.parts[lead.source.name].get("out")
        is_short = self.supply is not None and hot is not None and hot < self.supply - 2.5 and self._deficit > 0.25
        is_short |= self.water is not None and self.water.is_short
        self.short_s = self.short_s + dt if is_short and not inputs.on_trial else 0
        self.needs_help = self.short_s >= SHORT_S

    def _first_available(self, sources: list[Sequencer], inputs: Inputs) -> Sequencer | None:
        for one in sources:
            name = one.source.name
            if name not in inputs.on_trial and one.is_available(inputs.parts[name], self.now):
                return one
        return None

    def _is_comfortable(self) -> bool:
        deficits = [one.deficit for one in self.circuits]
        is_warm = bool(deficits) and all(deficit is not None and deficit < 0.3 for deficit in deficits)
        return is_warm and not self._is_frost and not (self.water and self.water.is_wanted)

    def _run_source(self, one: Sequencer, inputs: Inputs, dt: float) -> Setpoints:
        source = one.source
        readings = inputs.parts[one.source.name]
        reason = self._job(one, readings, inputs)
        obstacle = "trial" if source.name in inputs.on_trial else self._obstacle(one, readings, reason)
        self.reasons[source.name] = reason = obstacle or reason
        if reason in JOBS or one.state in IDLE:
            one.to_water = reason in ("water", "hygiene") and one.state not in IDLE
            if reason == "blind":
                one.to_water = self._blind_water(inputs)
        if self.buffer is None and not one.to_water and "flow" not in readings and "pump" not in readings:
            pumps = [inputs.parts[circuit.circuit.name].get("pump", True) for circuit in self.circuits]
            readings = {**readings, "pump": any(pumps) or not pumps}
        if reason == "hot" and one.state in FIRING and max(self.layers, default=0) > BUFFER_LIMIT:
            one.stop(self.now)
        else:
            one.step(readings, is_wanted=reason in JOBS, is_test=reason == "test", now=self.now)
        outlet, load = (None, 0) if one.state in IDLE else self._effort(one, readings, reason)
        setpoints = one.setpoints(readings, outlet, load, dt)
        if source.fuel is None and self.layers and self.water and "water" in setpoints:
            setpoints["water"] = one.water_valve(readings, self.water.temp, dt)
        setpoints = guard(source, readings, setpoints)
        if hazard(source, readings):
            self.guarded.add(source.name)
            setpoints["on"] = False
        is_judged = source.name not in inputs.on_trial and not inputs.has_stand_ins
        one.tracker.step(one.compare(inputs.parts[source.name], setpoints) if is_judged else None, self.now)
        return setpoints

    def _job(self, one: Sequencer, readings: Readings, inputs: Inputs) -> str:
        """The highest-priority demand that this source should serve."""
        source = one.source
        water = self.water
        if inputs.test == source.name:
            return "test"
        wants_water = water is not None and water.is_wanted and not self._is_frost
        if wants_water and water and water.is_hygiene:
            if one is self._first_available(self._disinfectors, inputs):
                return "hygiene"
            wants_water = (water.temp or 0) < water.water.target - (0 if one.to_water else 2)
        if self.lead is not None and one is not self.lead and not self.needs_help:
            return "standby"
        return "water" if wants_water else self._heating_job(one, readings, inputs)

    def _heating_job(self, one: Sequencer, readings: Readings, inputs: Inputs) -> str:
        """The demand of the rooms or the buffer."""
        if self.buffer is not None and not self.layers:
            return "blind" if self._tries_blind(one, readings, inputs) else "idle"
        source = one.source
        is_firing = one.state in FIRING
        if self.layers:
            is_needed = self.is_charging
        else:
            threshold = 2 * (self.supply or 0) - self.start if is_firing else self.start
            is_needed = self.supply is not None and (readings.get("out") or 0) < threshold
        if is_needed:
            return "frost" if self._is_frost else "rooms"
        is_filling = is_firing and source.fuel == "pellets" and self.layers and self.layers[LOW] < self.full(source)
        return "fill" if is_filling else "idle"

    def full(self, source: Source) -> float:
        """The temperature at the bottom of the buffer that ends a pellet boiler's run."""
        return min(65, source.max - 10, (self.supply or 28) + PELLETS_STOP)

    def _blind_water(self, inputs: Inputs) -> bool:
        return self.water is not None and self.water.temp is None and inputs.mode not in ("away", "off")

    def _tries_blind(self, one: Sequencer, readings: Readings, inputs: Inputs) -> bool:
        """Without buffer sensors, the water that returns to a running source shows how full the buffer is."""
        if self.supply is None and not self._blind_water(inputs):
            return False
        if one.state not in FIRING:
            return self.now - one.stopped >= HOUR_S
        return (readings.get("in") or 0) < max((self.supply or 0) + 10, 50 if one.to_water else 0)

    def _obstacle(self, one: Sequencer, readings: Readings, job: str) -> str:
        source = one.source
        out = readings.get("out")
        if one.manual.is_active:
            return "manual"
        if out is None:
            return "unknown"
        is_hot = False
        if job in JOBS or one.state not in IDLE:
            is_hot = max(self.layers, default=0) > BUFFER_LIMIT
        if job in JOBS and one.state not in FIRING:
            inlet = self.layers[HEAT if job == "water" else LOW] if self.layers else out
            is_hot |= out >= source.cutout or (source.fuel is None and inlet > source.max - 6)
        return "hot" if is_hot else ""

    def _effort(self, one: Sequencer, readings: Readings, reason: str) -> tuple[float | None, float]:
        """The outlet temperature to hold by pump speed, and the load."""
        is_pellets = one.source.fuel == "pellets"
        goal = (self.supply or 28) + 1.5 + self.lift
        if reason == "hygiene":
            return HYGIENE + 6, 100
        if one.to_water and self.water and not (is_pellets and self.layers):
            return self.water.goal + 4, 90
        if not self.layers:
            load = 60 if self.buffer else MIN_LOAD + 12 * (goal + 2 - (readings.get("out") or 0))
            return None, load
        _, heat, mid, low = self.layers
        if is_pellets:
            return None, MIN_LOAD + 4 * (goal + 8 - mid)
        return max(goal + 2, low + 5), MIN_LOAD + 12 * (goal - mid) + 12 * max(0, goal - 1.5 - heat)
