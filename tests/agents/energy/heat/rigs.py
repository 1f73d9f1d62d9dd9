"""Two rigs for the controller: readings that a test sets, and the simulated house with faults. Both check the laws."""

import math
from functools import cache

from kvagents.energy.heat.controller import HeatController
from kvagents.energy.heat.inputs import Inputs, plausible
from kvagents.energy.heat.saved import restore, save
from kvagents.energy.heat.simulated.house import home_entries, plant_of
from kvagents.energy.heat.simulated.run import Simulation
from kvagents.energy.heat.simulated.winter import START, Winter
from kvagents.energy.heat.why import explain

MINUTE, HOUR, DAY = 60, 3600, 86400
TRANSITIONS = {
    "off": {"wait_time"},
    "wait_time": {"off", "wait_flow"},
    "wait_flow": {"wait_power", "down"},
    "wait_power": {"wait_temp", "down"},
    "wait_temp": {"run", "ice", "down"},
    "run": {"ice", "down"},
    "ice": {"run", "down"},
    "down": {"off"},
}
DIRECT = {"pump": None, "pellet": None, "buffer": None, "water": None, "gas": {"type": "boiler", "at": "home.gas"}}


def checked_step(controller, inputs, now, local):
    before = [one.state for one in controller.sources]
    setpoints = controller.step(inputs, now, local)
    for one, old in zip(controller.sources, before, strict=True):
        assert one.state == old or one.state in TRANSITIONS[old]
        written, read = setpoints[one.source.name], inputs.parts[one.source.name]
        if written.get("on"):
            assert written["pump"] > 0
            assert read["flow"] > 0.3 if "flow" in read else read.get("pump", True)
            assert read["out"] < one.source.limit
    for one in controller.circuits:
        assert one.supply <= one.circuit.max
    return setpoints


class Desk:
    """Noon on a mild Monday. Everything is warm, and a source that is started would report that it runs."""

    def __init__(self, plant=None, **changes):
        self.now, self.local = 0, START + 12 * HOUR
        self.controller = HeatController(plant or plant_of(home_entries(**changes)), self.now, self.local)
        self.read = {part.name: {} for part in self.controller.plant.parts} | {
            "pump": {"out": 40, "in": 35, "flow": 1, "power": 1000, "ice": False},
            "pellet": {"out": 70, "in": 35, "flow": 1, "power": 9000},
            "gas": {"out": 40},
            "buffer": {"water": 55, "heat": 50, "mid": 50, "low": 50},
            "rooms": {"room": 21},
        }
        self.inputs = Inputs(self.read, outside=5)
        self.sources = {one.source.name: one for one in self.controller.sources}
        self.rooms = next(iter(self.controller.circuits), None)

    def run(self, seconds=10):
        for _ in range(math.ceil(seconds / 10)):
            self.now, self.local = self.now + 10, self.local + 10
            self.set = checked_step(self.controller, self.inputs, self.now, self.local)
        return self

    def until(self, name, state):
        """Returns how long it took."""
        began = self.now
        while self.sources[name].state != state:
            assert self.run().now - began < 3 * HOUR, self.why()
        return self.now - began

    def buffer(self, temp):
        self.read["buffer"] |= {"heat": temp, "mid": temp, "low": temp}
        return self

    def jobs(self):
        return list(self.run().controller.reasons.values())

    def why(self, name=None):
        why = explain(self.controller, self.inputs, self.set, self.local)
        return next(row for row in why["parts"] if row["name"] == name) if name else why


winter = cache(Winter)


class Trial(Simulation):
    """The simulated house. `faults` maps a part and signal to a false reading, or to ``frozen``."""

    def __init__(self, day, seed=1, **changes):
        super().__init__(plant_of(home_entries(**changes)), winter(seed), day)
        self.faults = {}
        self.coldest = self.house.room

    def control(self, readings):
        readings["agent"] = {"outside": self.inputs.outside}
        for (name, signal), value in self.faults.items():
            if value == "frozen":
                value = self.faults[name, signal] = readings[name][signal]
            readings[name][signal] = plausible(signal, value)
        self.inputs.parts, self.inputs.outside = readings, readings["agent"]["outside"]
        self.coldest = min(self.coldest, self.house.room)
        return checked_step(self.controller, self.inputs, self.house.time, START + self.house.time)

    def state(self, name):
        return next(one.state for one in self.controller.sources if one.source.name == name)

    def until(self, name, state):
        began = self.house.time
        while self.state(name) != state:
            self.run(10)
            assert self.house.time - began < 2 * DAY

    def crash(self, seconds):
        """The last setpoints hold for 30 s, then the fail-safe values."""
        saved = save(self.controller)
        for second in range(0, seconds, 10):
            self.house.step(self.setpoints if second < 30 else {})
        self.controller = HeatController(self.controller.plant, self.house.time, START + self.house.time)
        self.setpoints = {}
        restore(self.controller, saved)

    def assert_unharmed(self):
        for one in self.controller.sources:
            heater = self.house.heaters[one.source.name]
            assert heater.dry_s == 0
            assert heater.hottest <= one.source.limit
