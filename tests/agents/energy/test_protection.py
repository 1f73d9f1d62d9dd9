"""Each protective attribute, from its entry to the device: it lets the usual action through, and stops the other."""

from dataclasses import replace

import anyio
import pytest

from kvnode.client import ABSENT
from tests.agents.energy.setups import BOILER, HOUSEHOLD, PACK, PLANT, SETUPS, VALVE, VICTRON, WALLBOX, below, installed

pytestmark = [pytest.mark.anyio, pytest.mark.slow]

INVERTER = replace(
    VICTRON, entries={name: entry for name, entry in VICTRON.entries.items() if name != "schedule.house"}
)
GRID = "ems.house.grid"
BATTERY = "ems.house.battery"
CAR = "ems.house.car"


@pytest.mark.parametrize(
    ("attributes", "allowed", "amps", "forbidden", "alarm"),
    [
        ({"charge_current": 20}, {"current": -24}, (20, 100), {"current": -25}, "overcurrent"),
        ({"discharge_current": 20}, {"current": 24}, (100, 20), {"current": 25}, "overcurrent"),
        ({"charge_current": 20, "positive": "charge"}, {"current": -90}, (20, 100), {"current": 25}, "overcurrent"),
        ({"charge_temperature": [15, 25, 30, 40]}, {"current": -30}, (50, 100), {"temperature_1": 15}, "charging"),
        ({"charge_temperature": [0, 5, 15, 25]}, {"current": -30}, (50, 100), {"temperature_1": 25}, "charging"),
        ({"discharge_temperature": [15, 25, 30, 40]}, {"current": 30}, (100, 50), {"temperature_1": 10}, "too cold"),
        ({"discharge_temperature": [0, 5, 15, 25]}, {"current": 30}, (100, 50), {"temperature_1": 30}, "too hot"),
        ({"high": [3.2, 3.4, 3.45]}, {}, (50, 100), {"cell_1": 3.45}, "cell 1 overvoltage"),
        ({"low": [3.35, 3.25, 3.2]}, {}, (100, 50), {"cell_1": 3.2}, "cell 1 undervoltage"),
    ],
)
async def test_a_limit_of_a_pack(attributes, allowed, amps, forbidden, alarm):
    readings = PACK.readings | below("home.pack", **allowed)
    async with installed(PACK.but("battery.house", attributes, readings=readings, settles_s=2)) as home:
        limits = [home.kv.at(f"home.battery.limit.{way}") / 3.3 for way in ("charge", "discharge")]
        assert limits == pytest.approx(amps, abs=0.5)
        await home.read(below("home.pack", **forbidden), 5)
        assert home.devices.outputs == PACK.safe
        assert home.kv.errors()[0].startswith(alarm)


@pytest.mark.parametrize(
    ("setup", "entry", "attributes", "readings", "value"),
    [
        (WALLBOX, GRID, {"dim_limit": 7360}, {"home.grid.dimmed": True}, 10),
        (WALLBOX, GRID, {"import_max": 12_000}, {"home.grid.power": 16_140}, 10),
        (WALLBOX, GRID, {"max_current": 20}, {"home.grid.power": 13_340}, 10),
        (WALLBOX, CAR, {"max_soc": 70}, {"home.car.soc": 70}, 0),
        (WALLBOX, CAR, {"min_current": 11}, {"home.grid.limit.import": 7360}, 0),
        (INVERTER, BATTERY, {"reserve": 40}, {"home.battery.soc": 40}, 500),
        (INVERTER, BATTERY, {"full": 60}, {"home.battery.soc": 60, "home.grid.power": -5200}, 500),
        (INVERTER, BATTERY, {"phase_max": 3800}, {"home.grid.power": 20_000}, 3800),
        (INVERTER, BATTERY, {"phase_max": 3800}, {"home.pv.power": 4500, "home.battery.alarm": "too hot"}, 3800),
        (PLANT, "heat.house.pump", {"min_flow": 0.8}, {"home.heat_pump.flow": 0.8}, False),
        (PLANT, "heat.house.pump", {"max": 45}, {"home.heat_pump.out": 46}, False),
        (BOILER, "heat.house.boiler", {"limit": 77}, {"flat.boiler.out": 73}, False),
        (VALVE, "pid.house.bath", {"max": 50}, {"home.bath.temp": 10}, 50),
        (replace(VALVE, outputs={"home.bath.valve": 50}), "pid.house.bath", {"min": 20}, {"home.bath.temp": 30}, 20),
    ],
)
async def test_a_limit_of_an_output(setup, entry, attributes, readings, value):
    async with installed(setup.but(entry, attributes)) as home:
        await home.read(readings, 20)
        assert next(iter(home.devices.outputs.values())) == value


async def test_phase_max_limits_the_phase_with_all_the_load():
    async with installed(SETUPS["victron on three phases"].but(BATTERY, {"phase_max": 1500})) as home:
        await home.read(below("home.grid.power", l1=0, l2=5000, l3=0))
        assert max(value for _, value in home.devices.moves) == 1500


async def test_phase_max_also_limits_a_released_inverter():
    setup = HOUSEHOLD.but(BATTERY, {"phase_max": 3500}, outputs={"home.battery.set.charge": 3500})
    async with installed(setup) as home:
        await home.read({"home.grid.power": ABSENT})
        assert home.devices.moves == []


@pytest.mark.parametrize(("last", "limit"), [(3000, 2000), (1000, 1000)])
async def test_feed_fallback_applies_without_the_operator_unless_the_last_limit_is_stricter(last, limit):
    readings = below("home", grid_power=0, pv_power=0, grid_limit_feed=last)
    roof = WALLBOX.but("ems.house.roof", HOUSEHOLD.entries["ems.house.roof"], readings=readings)
    async with installed(roof.but(GRID, {"feed_fallback": 2000}, outputs={"home.pv.set.limit": last})) as home:
        await home.read({"home.grid.limit.feed": ABSENT})
        assert home.devices.outputs == {"home.pv.set.limit": limit}
        assert home.kv.errors() == [f"feed-in is limited to {limit} W: home.grid.limit.feed is missing"]


async def test_dimming_outlasts_a_restart_without_its_contact():
    async with installed(WALLBOX.but(GRID, {"dim_limit": 7360})) as home:
        await home.read({"home.grid.dimmed": True})
        await home.end("stop")
        await home.read({"home.grid.dimmed": ABSENT})
        home.start()
        await anyio.sleep(20)
        assert home.devices.outputs == {"home.car.set.current": 10}
        assert home.kv.errors() == ["the connection stays dimmed: home.grid.dimmed is missing"]


async def test_min_run_and_rest_keep_their_beginnings_across_an_edit():
    async with installed(BOILER.but("heat.house.boiler", {"min_run": 150, "rest": 150})) as home:
        for outlet, is_on, wait_s in ((65, True, 50), (25, False, 80)):
            await home.read({"flat.boiler.out": outlet}, wait_s)
            home.edit("heat.house.boiler", {"max_age": 1000 + outlet})
            await anyio.sleep(65)
            assert home.devices.outputs["flat.boiler.set.on"] is is_on
            await anyio.sleep(25)
            assert home.devices.outputs["flat.boiler.set.on"] is not is_on


async def test_max_age_says_when_a_silent_cell_opens_the_relay():
    async with installed(PACK.but("battery.house", {"max_age": 30}, settles_s=1)) as home:
        del home.devices.readings[PACK.vital]
        await anyio.sleep(25)
        assert home.devices.moves == []
        await anyio.sleep(8)
        assert home.devices.outputs == PACK.safe
