"""Starting and stopping a heat pump or boiler: the state table, and the guard behind it. Pure."""

from __future__ import annotations

import math
from typing import Final

from kvagents.energy.heat.config import Source
from kvagents.energy.heat.inputs import Readings, Setpoints
from kvagents.energy.heat.manual import Manual
from kvagents.energy.times import HOUR_S
from kvagents.energy.tracking import Comparison, Tracker
from kvagents.framework.control import Gains, Pid, clamp

FIRING: Final = frozenset(("wait_power", "wait_temp", "run", "ice"))
IDLE: Final = frozenset(("off", "wait_time"))
RUNNING_W: Final = 200
STANDBY_W: Final = 500
"""A source that is off may take this much for its pumps and its crankcase heater."""
PELLETS_WARM: Final = 55
PELLETS_COOL: Final = 62
TAKEOVER_S: Final = 6 * HOUR_S
MIN_LOAD: Final = 30
PUMP_FIRST_S: Final = 20
PUMP_AFTER_S: Final = 60
VALVE_DELAY_S: Final = 1200
MIN_SPREAD: Final = 0.5
"""A source whose outlet is not this much warmer than its inlet gives no heat."""
TRIPPED_S: Final = 30
NO_HEAT_S: Final = 600
NO_HEAT: Final = "runs but gives no heat"
_TIMED_OUT: Final = {
    "wait_flow": "no flow",
    "wait_power": "did not start",
    "wait_temp": "did not warm up",
    "ice": "did not finish defrosting",
}


def has_flow(source: Source, readings: Readings) -> bool:
    """Check for flow by the meter, or else by the pump's read-back. A pump that reads off always means no flow."""
    if "flow" not in readings:
        return bool(readings.get("pump", True))
    return (readings["flow"] or 0) > source.min_flow and readings.get("pump") != 0


def hazard(source: Source, readings: Readings) -> str:
    """The reason why the source must not fire, or an empty string."""
    out = readings.get("out")
    if out is None:
        return "outlet temperature unknown"
    if not out < source.limit:
        return "too hot"
    return "" if has_flow(source, readings) else "no flow"


def guard(source: Source, readings: Readings, setpoints: Setpoints) -> Setpoints:
    """Apply the stateless safety interlock. It also overrides a source that was switched on by hand."""
    if setpoints.get("on", readings.get("on")) and (not setpoints["pump"] or hazard(source, readings)):
        return {**setpoints, "on": False}
    return setpoints


class Sequencer:
    """The state machine of a source. `passed` has the elapsed time and reading for each stage of its latest start."""

    def __init__(self, source: Source, now: float) -> None:
        self.source = source
        self.manual: Final = Manual()
        self.tracker: Final = Tracker()
        self.state = "off"
        self.since = self._pumping_since = self._fired = now
        self.stopped = self.failed = -math.inf
        self.errors = self.starts = 0
        self.error = ""
        self.to_water = self.has_tripped = False
        self.is_interrupted = False
        """True while it cools down because its setpoints have lapsed."""
        self._heated_at = now
        self._valve_delay_s: float = VALVE_DELAY_S
        self.passed: dict[str, tuple[float, float | None]] = {}
        self._speed: Final = Pid(Gains(kp=-6, ki=-2 / 60), low=35, high=100)
        self._speed.integral = 60

    def configure(self, source: Source, now: float) -> None:
        """Go on with edited attributes. Other wiring ends a run, since each device must start with its pump."""
        if (source.writes, source.fuel) != (self.source.writes, self.source.fuel):
            self.stop(now)
        self.source = source

    def cool_down(self, now: float) -> None:
        """Begin in ``down``, because the source may have been firing until now."""
        self.state = "down"
        self.stopped = now

    def ready_at(self, is_test: bool = False) -> float:
        """The earliest time of the next start. A test run skips the retry delay after an error."""
        retry_s = min(HOUR_S, 150 << min(self.errors, 5)) if self.errors and not is_test else 0
        return max(self.stopped + self.source.timing.rest_s, self.failed + retry_s)

    def is_available(self, readings: Readings, now: float) -> bool:
        """True unless it has failed repeatedly, is under manual control, or has no outlet reading."""
        has_failed = self.errors >= 2 and now - self.failed < TAKEOVER_S
        return not has_failed and not self.manual.is_active and readings.get("out") is not None

    def stop(self, now: float, error: str = "") -> None:
        """Shut down at once."""
        if error:
            self.errors = self.errors + 1
            self.error = error
            self.failed = now
        if self.state in FIRING:
            self.stopped = now
        if self.state not in IDLE:
            self.state, self.since = "down", now

    def step(self, readings: Readings, is_wanted: bool, is_test: bool, now: float) -> None:
        """Make at most one transition."""
        state = self.state
        source = self.source
        self._watch_output(readings, now)
        if state == "off":
            if is_wanted:
                self.state, self.since = "wait_time", now
        elif state in FIRING and (error := hazard(source, readings)):
            self.stop(now, error)
        elif state in FIRING and (self.manual.is_active or (readings["out"] or 0) >= source.cutout):
            self.stop(now)
        elif now - self._heated_at >= NO_HEAT_S:
            self.stop(now, NO_HEAT)
        elif (new := self._next(readings, is_wanted, is_test, now)) != state:
            self._enter(new, readings, now)
        elif now - self.since >= source.timing.timeouts.get(state, math.inf):
            if state == "down":
                self._enter("off", readings, now)
            else:
                self.stop(now, _TIMED_OUT[state])

    def _watch_output(self, readings: Readings, now: float) -> None:
        """Note when a running source last gave heat. If it takes no power either, it has tripped."""
        out, inlet, power = readings.get("out"), readings.get("in"), readings.get("power")
        is_dead = power is not None and power <= RUNNING_W
        is_cold = is_dead if out is None or inlet is None else out - inlet < MIN_SPREAD
        if self.state != "run" or not (is_cold or (is_dead and self.source.fuel is None)):
            self._heated_at = now
        self.has_tripped = is_dead and is_cold and now - self._heated_at >= TRIPPED_S

    def _next(self, readings: Readings, is_wanted: bool, is_test: bool, now: float) -> str:
        state = self.state
        power = readings.get("power")
        if state == "wait_time":
            if not is_wanted:
                state = "off"
            elif now >= self.ready_at(is_test):
                state = "wait_flow"
        elif state == "wait_flow":
            if not is_wanted:
                state = "down"
            elif now - self.since >= PUMP_FIRST_S and not hazard(self.source, readings):
                state = "wait_power"
        elif state == "wait_power":
            if power is None or power > RUNNING_W:
                state = "wait_temp"
        elif state == "down":
            if now - self.since >= PUMP_AFTER_S and self._is_cool(readings):
                state = "off"
        else:
            state = self._next_while_firing(readings, is_wanted, now)
        return state

    def _next_while_firing(self, readings: Readings, is_wanted: bool, now: float) -> str:
        if readings.get("ice"):
            return "ice"
        if self.state == "wait_temp" and not self._is_warm(readings):
            return "wait_temp"
        if self.state == "run" and now - self._fired >= self.source.timing.min_run_s:
            self.errors, self.error = 0, ""
            return "run" if is_wanted else "down"
        return "run"

    def _enter(self, state: str, readings: Readings, now: float) -> None:
        if state == "down":
            self.stop(now)
            return
        self.is_interrupted = False
        if signal := {"wait_flow": "flow", "wait_power": "power", "wait_temp": "out"}.get(self.state):
            self.passed[signal] = now - self._pumping_since, readings.get(signal)
        if state == "wait_flow":
            self._pumping_since = now
            self.passed = {}
        elif state == "wait_power":
            self._fired = now
            self.starts = self.starts + 1
        self.state, self.since = state, now

    def _is_warm(self, readings: Readings) -> bool:
        out, inlet = readings["out"] or 0, readings.get("in")
        return out > PELLETS_WARM if self.source.fuel == "pellets" else inlet is None or out - inlet > 2

    def _is_cool(self, readings: Readings) -> bool:
        out, inlet = readings.get("out"), readings.get("in")
        if out is None or (readings.get("power") or 0) > RUNNING_W:
            return False
        if self.source.fuel == "pellets" and out < PELLETS_COOL:
            return True
        return self.source.fuel != "pellets" if inlet is None else out - inlet < 3

    def compare(self, readings: Readings, setpoints: Setpoints) -> Comparison | None:
        """Compare a resting source with its setpoints. The states' time-outs notice one that does too little."""
        if self.state not in IDLE or self.manual.is_active:
            return None
        power = readings.get("power") or 0
        if power > STANDBY_W:
            return Comparison(
                reading=power,
                high=STANDBY_W,
                decided="stay off",
                measured=f"measured {power:.0f} W",
                remedy="check its relay and meter, the frost thermostat, and its own heating and hot water programs",
            )
        if readings.get("pump") and not setpoints["pump"]:
            return Comparison(
                reading=1,
                high=0,
                decided="stop its pump",
                measured="the pump stayed on",
                remedy="check the pump's relay and its agent, and look at kv holds",
            )
        return None

    def water_valve(self, readings: Readings, water: float | None, dt: float) -> bool:
        """The valve of a heat pump with a buffer. It stays on the buffer while the outlet would cool the hot `water`.

        The delay is limited, because the outlet may never get hot enough while it is fed from the buffer's bottom.
        """
        if not self.to_water or self.state == "ice":
            self._valve_delay_s = VALVE_DELAY_S
        elif (readings.get("out") or 0) >= (water or 0):
            self._valve_delay_s = 0
        else:
            self._valve_delay_s -= dt
        return self._valve_delay_s <= 0

    def setpoints(self, readings: Readings, outlet: float | None, load: float, dt: float) -> Setpoints:
        """The setpoints for this cycle. If `outlet` is given, a heat pump holds that temperature by pump speed."""
        source = self.source
        state = self.state
        out = readings.get("out")
        self.manual.command = is_on = state in FIRING
        if state in IDLE:
            # Whatever has heated it, the heat must be carried away.
            is_hot = (out or 0) >= source.cutout or (self.manual.is_active and not self._is_cool(readings))
            speed = 100.0 if is_hot or readings.get("on") else 0.0
        elif state == "ice" or source.fuel or outlet is None or out is None:
            speed = 100
        elif state == "run":
            speed = self._speed.step(min(outlet, source.max), out, dt)
        else:
            speed = 100 if state == "wait_flow" else max(50, self._speed.low)
        _, full_flow = self.passed.get("flow", (0, None))
        if is_on and full_flow:
            self._speed.low = clamp(140 * source.min_flow / full_flow, 35, 100)  # keep clear of the guard
            speed = max(speed, self._speed.low)
        if self.manual.is_active:
            return {"pump": 100 if speed else 0}
        if is_on:
            headroom = (source.cutout + 0.5 - (out or 0)) * (12.5 if source.fuel else 25)
            if state != "run":
                load = 60 if source.fuel else 50
            load = clamp(min(load, headroom), MIN_LOAD, 100)
        return {"on": is_on, "pump": round(speed), "load": round(load) if is_on else 0, "water": self.to_water}
