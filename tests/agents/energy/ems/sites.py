"""The controller in a closed loop with the plant, behind meters that report seldom and late."""

from typing import NamedTuple

from kvagents.energy.ems.controller import SiteController
from kvagents.energy.simulated.faults import ReadTiming, Sensors
from kvagents.energy.simulated.plant import INVERTER_SETPOINTS
from kvagents.energy.simulated.scenario import home_site
from kvagents.framework.control import Image, Sample
from tests.agents.energy.home import NOW, steady_plant

NO_BATTERY = {"enabled": False}


class Second(NamedTuple):
    time: int
    grid: float
    offers: dict
    pv: float


def car(name="car", **attributes):
    return {"type": "car", "at": f"home.{name}", **attributes}


class Loop:
    """It starts on a Tuesday at 20:00 local time. `values` has entries other than readings, by their image names."""

    def __init__(self, cars=None, load=500, pv=0, timings=None, **parts):
        self.plant = steady_plant(load, pv)
        self.plant.cars |= cars or {}
        self.sensors = Sensors(timings=timings or {"grid": ReadTiming(10, 3)})
        self.values, self.log, self.time, self._heard = {}, [], 0, {}
        self.configure(**({"battery": NO_BATTERY} | parts))

    def configure(self, **parts):
        """Start the controller anew, as after an edit."""
        self.site = home_site(**parts)
        self._names = {str(path).removeprefix("home."): name for name, path in self.site.inputs().items()}
        self._max_ages, self._has_battery = self.site.max_ages(), parts["battery"] is not NO_BATTERY
        self.controller = SiteController(self.site, self._image(), NOW + self.time)

    def weather(self, **powers):
        for name, watts in powers.items():
            setattr(self.plant.scenario, name, [watts] * len(self.plant.scenario.pv))

    def offer(self, name="car"):
        return self.plant.setpoints.get(f"{name}.set.current", 0)

    def why(self, name="car"):
        return self.decision.why["parts"][name]["reason"]

    def run(self, seconds):
        """Returns the log of these seconds."""
        for _ in range(seconds):
            if not self._has_battery:
                self.plant.setpoints |= {"battery.set.charge": 0, "battery.set.discharge": 0}
            self.plant.advance(NOW + self.time, 1)
            for name, value in self.sensors.report(self.plant.readings(), self.time).items():
                self._heard[name] = value, self.time
            if self.time % self.site.cycle_s == 0:
                self._cycle()
            offers = {name: self.offer(name) for name in self.plant.cars}
            self.log.append(Second(self.time, self.plant.grid, offers, self.plant.pv))
            self.time += 1
        return self.log[-seconds:]

    def _image(self):
        heard = ((self._names.get(name), value, at) for name, (value, at) in self._heard.items())
        samples = {name: Sample(value, self.time - at) for name, value, at in heard}
        return Image(samples | {name: Sample(value) for name, value in self.values.items()}, self._max_ages)

    def _cycle(self):
        self.decision = self.controller.step(self._image(), self.time, NOW + self.time)
        given = {str(path)[5:]: value for one in self.decision.orders for path, value in one.setpoints.items()}
        for name in {*given, *INVERTER_SETPOINTS, "pv.set.limit"}:
            self.plant.set(name, given.get(name))
        self.values |= {f"{name}/need": need and need.value() for name, need in self.decision.needs.items()}
