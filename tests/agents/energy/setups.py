"""The set-ups that the controllers' guides show, each in a steady state, behind a driver with fail-safe values."""

import re
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path as FilePath

import anyio
from ruamel.yaml import YAML

from kvagents.framework import IDENTITY, AgentKind, Output, OutputRules, Plan, as_path
from kvagents.framework.driving.drive import drive
from kvagents.framework.running import registry
from kvnode.client import ABSENT
from tests.agents.energy.home import plan
from tests.agents.energy.world import open_world

CONTROLLERS = ("ems", "battery", "schedule", "heat", "pid")


def guide(page, blocks=None):
    """The controllers' entries in the first YAML blocks of a page. Later blocks add to earlier ones."""
    text = (FilePath(__file__).parents[3] / f"docs/{page}.md").read_text()
    entries = {}
    for block in re.findall(r"(?s)```yaml[^\n]*\n(.*?)```", text)[:blocks]:
        content = YAML(typ="safe").load(block)
        for key, attributes in content.get("agents", content).items():
            if key.partition(".")[0] in CONTROLLERS:
                entries.setdefault(key if "." in key else f"{key}.house", {}).update(attributes)
    return entries


@dataclass(frozen=True)
class Setup:
    """With these `readings`, the devices get `outputs`. Without the `vital` one, they get the values in `safe`."""

    entries: dict
    readings: dict
    outputs: dict
    vital: str
    safe: dict
    values: dict = field(default_factory=dict)
    settles_s: float = 25
    recovers_s: float = 20
    has_live_car: bool = False
    """True if the car's draw is added to the readings."""

    def but(self, entry, attributes, **changes):
        return replace(self, entries=self.entries | {entry: self.entries.get(entry, {}) | attributes}, **changes)


def below(top, **values):
    return {f"{top}.{name.replace('_', '.')}": value for name, value in values.items()}


def storage(demand, power):
    """The readings of a site whose battery obeys, and so delivers `power` of the `demand`."""
    battery = below("home.battery", power=power, soc=50, limit_charge=4000, limit_discharge=4000)
    return battery | below("home", pv_power=500, grid_power=demand - power)


WALLBOX = Setup(
    guide("agents/ems", 1),
    below("home", grid_power=11_500, car_power=11_040),
    outputs={"home.car.set.current": 16},
    vital="home.grid.power",
    safe={"home.car.set.current": 6},
)
SUNNY_CAR = WALLBOX.but(
    "ems.house.car",
    {"mode": "pv"},
    readings=below("home", grid_power=-6900, car_power=0),
    outputs={"home.car.set.current": 10},
    settles_s=90,
    has_live_car=True,
)
HOUSEHOLD = Setup(
    guide("agents/ems"),
    storage(1000, -3000) | below("home", car_power=0, car_soc=80),
    outputs=below("home", dishwasher_set_on=True, battery_set_power=-3000, car_set_current=0),
    vital="home.battery.soc",
    safe=below("home", dishwasher_set_on=True, battery_set_power=None),
    values={"home.dishwasher.request": True, "home.energy.plan": plan(loads={"dishwasher": 2000})},
)
VICTRON = Setup(
    guide("how-to/energy-victron"),
    storage(5000, 3200),
    outputs={"home.battery.set.power": 3700},
    vital="home.grid.power",
    safe={"home.battery.set.power": 0},
)
PACK = Setup(
    guide("agents/battery"),
    below("home.pack", current=0, cell_1=3.3, temperature_1=20),
    outputs={"home.battery.set.relay": True},
    vital="home.pack.cell.1",
    safe={"home.battery.set.relay": False},
    recovers_s=65,
)
BOILER = Setup(
    guide("how-to/heating"),
    below("flat", outside_temp=0, boiler_out=25),
    outputs=below("flat", boiler_set_on=True, radiators_set_pump=True),
    vital="flat.boiler.out",
    safe=below("flat", boiler_set_on=False, radiators_set_pump=True),
    settles_s=50,
    recovers_s=650,
)
PLANT = Setup(
    guide("agents/heat"),
    below("home", outside_temp=5, living_temp=18, pellet_out=20)
    | below("home.buffer", water=56, heat=30, mid=30, low=30)
    | below("home.heat_pump", out=40, flow=1),
    outputs={"home.heat_pump.set.on": True, "home.pellet.set.on": False, "home.radiators.set.pump": True},
    vital="home.heat_pump.flow",
    safe={"home.heat_pump.set.on": False},
    settles_s=50,
    recovers_s=650,
)
SG_READY = Setup(
    {"heat.house": PLANT.entries["heat.house"], "heat.house.pump": {"type": "sg_ready", "at": "home.pump"}},
    {"home.outside.temp": 5},
    outputs={"home.pump.set.state": 3},
    vital="home.outside.temp",
    safe={"home.pump.set.state": 3},
    values={"home.energy.plan": plan(heat=2000)},
    settles_s=610,
)
VALVE = Setup(
    guide("agents/pid"),
    {"home.bath.temp": 20.5},
    outputs={"home.bath.valve": 30},
    vital="home.bath.temp",
    safe={"home.bath.valve": None},
)
SETUPS = {
    "wallbox": WALLBOX,
    "car on surplus": SUNNY_CAR,
    "household": HOUSEHOLD,
    "modbus": replace(
        VICTRON,
        entries=guide("how-to/energy-modbus"),
        readings=storage(5000, -4000),
        values={"home.energy.mode": "charge"},
        outputs=below("home.battery.set", power=-4000, discharge=0),
        safe=below("home.battery.set", power=None, discharge=4000),
    ),
    "victron": VICTRON,
    "victron on three phases": VICTRON.but(
        "ems.house.battery", {"phases": 3}, outputs={"home.battery.set.l2": 1233}, safe={"home.battery.set.l2": 0}
    ),
    "victron by grid setpoint": VICTRON.but(
        "ems.house.battery",
        {"control": "grid", "dc_pv": False},
        outputs={"home.grid.set": 1500},
        safe={"home.grid.set": None},
    ),
    "pack": PACK,
    "boiler": BOILER,
    "plant": PLANT,
    "sg-ready": SG_READY,
    "valve": VALVE,
}


class Devices(AgentKind[str]):
    """Reports `readings`, and notes each change of `outputs` in `moves`. The fail-safe value is None."""

    kind = "devices"

    def __init__(self, setup):
        self.readings = dict(setup.readings)
        self.outputs = dict.fromkeys(setup.outputs)
        self.moves = []
        self._has_live_car = setup.has_live_car

    def plan(self, config):
        return Plan({config.root: "all"})

    async def run(self, path, spec, link):
        link.up()
        async with anyio.create_task_group() as tasks:
            for name in self.outputs:
                output = Output(path / (name,), as_path(name), None, IDENTITY, OutputRules(fail_safe=None))
                tasks.start_soon(drive, link, output, partial(self._set, name))
            while True:
                await link.write({as_path(name): self._reading(name) for name in self.readings})
                await anyio.sleep(5)

    def _reading(self, name):
        value = self.readings[name]
        if self._has_live_car and value is not ABSENT:
            return value + 690 * (self.outputs["home.car.set.current"] or 0)
        return value

    async def _set(self, name, value):
        if self.outputs[name] != value:
            self.outputs[name] = value
            self.moves.append((name, value))


class Installation:
    def __init__(self, world, setup):
        self.world = world
        self.kv = world.kv
        self.devices = Devices(setup)
        self._kinds = sorted({entry.partition(".")[0] for entry in setup.entries})
        world.start(self.devices)
        self.start()

    def start(self):
        self._agents = [self.world.start(type(registry.load(kind))(), "house") for kind in self._kinds]

    async def end(self, how):
        for agent in self._agents:
            await getattr(agent, how)()

    def edit(self, entry, attributes):
        path = f"agent.{entry}"
        self.kv.put(path, ABSENT if attributes is ABSENT else (self.kv.at(path) or {}) | attributes)

    async def read(self, readings, seconds=12):
        self.devices.readings |= readings
        await anyio.sleep(seconds)


@asynccontextmanager
async def installed(setup):
    """The set-up, once it has settled."""
    entries = {f"agent.{entry}": attributes for entry, attributes in setup.entries.items()}
    for root in entries.keys() & {"agent.ems.house", "agent.heat.house"}:
        entries[root] = entries[root] | {"zone": "UTC"}
    async with open_world(entries | setup.readings | setup.values) as world:
        home = Installation(world, setup)
        await anyio.sleep(setup.settles_s + 0.4)
        assert (home.devices.outputs, home.kv.errors()) == (setup.outputs, [])
        home.devices.moves.clear()
        yield home
