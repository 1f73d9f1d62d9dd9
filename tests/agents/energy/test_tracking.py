"""A device that does not follow its controller opens an error, and one that obeys as well as it can opens none."""

import random

import anyio
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.energy.battery.config import Pack
from kvagents.energy.battery.monitor import Monitor
from kvagents.energy.ems.controller import SiteController
from kvagents.energy.pid.agent import Pid
from kvagents.energy.simulated.cars import SimulatedCar
from kvagents.energy.simulated.faults import ReadTiming
from kvagents.energy.simulated.scenario import Scenario
from kvagents.energy.tracking import Comparison, Tracker
from kvagents.energy.words import MODES
from kvagents.framework import IDENTITY, AgentKind, Output, OutputRules, Plan, as_path
from kvagents.framework.control import Image, Sample, clamp
from kvagents.framework.driving.drive import drive
from kvhouse.testing import play
from kvnode.core.path import Path
from tests.agents.energy.ems.sites import Loop, car
from tests.agents.energy.ems.test_controller import WASHER, Rig
from tests.agents.energy.heat.rigs import Desk
from tests.agents.energy.home import NOW, open_home, plan
from tests.agents.energy.setups import PACK, installed
from tests.agents.energy.world import open_world

CONTROLS = ("limits", "grid", "power")
SECOND = {"type": "battery", "at": "home.second", "capacity": 10}


def comparison(reading, **changes):
    texts = {"decided": "stay", "measured": f"read {reading}", "remedy": "look"}
    return Comparison(reading=reading, low=-1, high=1, **texts | changes)


def problems(readings, step_s=5, **changes):
    tracker = Tracker()
    comparisons = [None if reading is None else comparison(reading, **changes) for reading in readings]
    return [tracker.step(one, index * step_s) for index, one in enumerate(comparisons)]


# -- the judge -------------------------------------------------------------------------------------------------


@given(st.lists(st.tuples(st.sampled_from([None, -5, 0, 5]), st.integers(1, 20)), max_size=8))
def test_an_error_opens_after_a_minute_on_one_side_and_closes_after_a_quarter_of_one(stretches):
    readings = [reading for reading, cycles in stretches for _ in range(cycles)]
    is_open = False
    for index, problem in enumerate(problems(readings)):
        minute = readings[max(index - 12, 0) : index + 1]
        if minute in ([5] * 13, [-5] * 13):
            is_open = True
        elif not any(minute[-3:]):
            is_open = False
        assert bool(problem) == is_open


def test_the_message_keeps_its_figures_until_the_side_changes():
    said = problems([5] * 13 + [6] * 13 + [-7] * 13)
    assert set(said[12:-1]) == {"was told to stay, but read 5; look"}
    assert said[-1] == "was told to stay, but read -7; look"


def test_a_device_on_its_way_an_old_reading_and_a_gap_prove_nothing():
    assert not any(problems(range(50, 2, -1), progress=3))
    assert not any(problems([5] * 18, age_s=60))
    assert problems([5] * 19, age_s=60)[-1]
    assert not any(problems([5, 5, 5], step_s=600))


# -- batteries -------------------------------------------------------------------------------------------------


def site(rig, demand, seconds=70, *, values=None, **powers):
    """Run with batteries that deliver these powers whatever they are told. Return the errors."""
    readings = {f"{name}/power": power for name, power in powers.items()}
    rig.run({"roof/power": max(500 - demand, 0), **readings, **(values or {})}, 5)
    for cycle in range(seconds // 5):
        rig.run({"grid/power": demand - sum(powers.values()) + cycle % 2})
    return rig.decision.not_followed


@pytest.mark.parametrize("control", CONTROLS)
@pytest.mark.parametrize(
    ("values", "demand", "power"),
    [
        ({}, 500, -3000),
        ({}, 500, 0),
        ({}, -3000, 0),
        ({}, 500, 3000),
        ({"mode": "self"}, 4000, 500),
        ({"mode": "hold"}, 1000, 1000),
        ({"mode": "charge"}, 1000, 1000),
        ({"mode": "charge"}, 1000, 0),
        ({"mode": "charge"}, -2500, -2500),
        ({"mode": "sell"}, 2500, 2500),
        ({"plan": plan()}, 1000, 1000),
        ({"plan": plan(battery=0, value=0.31)}, 1000, 1000),
        ({"battery/soc": 9}, 1000, 1000),
        ({"battery/soc": 100, "mode": "sell"}, 0, 0),
        ({"battery/soc": 8, "mode": "charge"}, 500, 0),
        ({"battery/alarm": "too hot"}, 1000, 1000),
        ({"battery/limit.charge": 1000}, -3000, -3000),
        ({"battery/limit.charge": 1000, "mode": "off"}, -3000, -3000),
    ],
)
def test_a_battery_that_disobeys_is_reported(control, values, demand, power):
    rig = Rig(battery={"control": control})
    assert not site(rig, demand, 50, values=values, battery=power)
    errors = site(rig, demand, 40, battery=power)
    assert f"but measured {abs(power)} W" in errors["battery"]
    assert "remote control" in errors["battery"]
    assert rig.decision.why["parts"]["battery"]["measured"] == power


@pytest.mark.parametrize("control", CONTROLS)
@pytest.mark.parametrize(
    ("attributes", "values", "demand", "power"),
    [
        pytest.param({}, {"battery/soc": 100}, -3000, 0, id="full"),
        pytest.param({}, {"battery/soc": 93, "mode": "charge"}, 500, -150, id="tapering"),
        pytest.param({}, {"battery/soc": 18}, 2000, 0, id="own reserve"),
        pytest.param({}, {"battery/soc": 5}, 2000, -500, id="trickle charge"),
        pytest.param({}, {"mode": "charge"}, 500, -2000, id="small charger"),
        pytest.param({"bms": False}, {"mode": "charge"}, 500, -800, id="cold"),
        pytest.param({}, {"battery/limit.discharge": 0}, 2000, 0, id="bms"),
        pytest.param({"inverter_max": 5000}, {"roof/power": 4800}, 3000, 200, id="inverter busy with pv"),
        pytest.param({}, {"mode": "hold"}, 2000, 60, id="standby"),
        pytest.param({}, {"battery/power": None}, 2000, 0, id="lost reading"),
    ],
)
def test_a_battery_at_a_limit_of_its_own_is_not_reported(control, attributes, values, demand, power):
    assert not site(Rig(battery={"control": control, **attributes}), demand, 200, values=values, battery=power)


@pytest.mark.parametrize(
    ("control", "mode", "demand", "first", "second", "culprits"),
    [
        ("limits", "self", 2000, 2000, 0, []),
        ("limits", "self", 500, 3500, -3000, ["second"]),
        ("limits", "self", 8000, 5000, 0, ["second"]),
        ("limits", "charge", 500, -2500, 3000, ["second"]),
        ("limits", "hold", 1000, 1000, 0, ["battery"]),
        ("power", "self", 2000, 1000, 0, ["second"]),
        ("power", "sell", 500, 0, 5000, ["battery"]),
    ],
)
def test_of_two_batteries_only_the_one_that_disobeys_is_reported(control, mode, demand, first, second, culprits):
    rig = Rig(battery={"control": control}, second=SECOND | {"control": control})
    assert list(site(rig, demand, 90, values={"mode": mode}, battery=first, second=second)) == culprits


@pytest.mark.parametrize("options", [{"on_trial": frozenset({"battery"})}, {"has_stand_ins": True}])
def test_a_battery_that_gets_no_commands_is_not_judged(options):
    rig = Rig()
    rig.controller = SiteController(rig.site, rig.image(), NOW, **options)
    assert not site(rig, 500, battery=-3000)


@pytest.mark.slow
@pytest.mark.anyio
async def test_the_agent_closes_the_error_when_the_inverter_follows_again():
    async with open_home() as home:
        obey = home.plant.set
        home.plant.set = lambda name, value: obey(name, None)
        home.plant.setpoints.clear()
        await anyio.sleep(75)
        (error,) = home.world.kv.errors()
        assert error.startswith("battery was told to charge 3000 W, but measured 1036 W discharging; enable")
        home.plant.set = obey
        home.world.kv.put("home.energy.mode", "charge")
        await anyio.sleep(30)
        assert home.world.kv.errors() == []


# -- cars, appliances and PV -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("mode", "values", "error"),
    [
        ("off", {"car/power": 4000}, "car was told to pause, but measured 4000 W; enable"),
        ("pv", {"car/power": 4000, "car/connected": False}, "car was told to pause, but measured 4000 W"),
        ("fast", {"car/power": 0, "car/soc": 30}, "car was told to charge at 3 x 6 A, but measured 0 W; turn off"),
        ("fast", {"car/power": 0, "car/soc": 80}, ""),
        ("fast", {"car/power": 0}, ""),
        ("fast", {"car/power": 0, "car/soc": 30, "car/connected": False}, ""),
        ("fast", {"car/power": 1400, "car/soc": 30}, ""),
    ],
)
def test_a_car_may_draw_less_but_not_more(mode, values, error):
    rig = Rig(battery={"enabled": False}, car=car(mode=mode))
    rig.run({"grid/power": 500 + values["car/power"], "car/connected": True, **values}, 400)
    said = rig.decision.not_followed.get("car", "")
    assert (said[: len(error)], bool(said)) == (error, bool(error))


def test_a_car_that_wakes_up_is_not_reported():
    loop = Loop({"car": SimulatedCar(is_asleep=True)}, car=car(mode="fast"))
    for _ in range(40):
        loop.run(5)
        assert not loop.decision.not_followed
    assert loop.plant.cars["car"].power > 10_000


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ({"washer/switch": True}, "washer was told to stay off, but home.washer.on was on"),
        ({"washer/switch": False, "washer/power": 1900}, "washer was told to stay off, but measured 1900 W"),
        ({"washer/switch": False, "washer/power": 8}, ""),
        ({"washer/request": True, "plan": plan(loads={"washer": 2000}), "washer/power": 0}, ""),
        ({"mode": "off", "washer/switch": True}, ""),
    ],
)
def test_an_appliance_may_pause_but_not_run_unasked(values, error):
    rig = Rig(battery={"enabled": False}, washer=WASHER, dryer=WASHER | {"at": "home.dryer"})
    rig.run({"dryer/switch": False, "dryer/power": 0, **values}, 100)
    assert [said.partition(";")[0] for said in rig.decision.not_followed.values()] == ([error] if error else [])


@pytest.mark.parametrize(("pv", "is_reported"), [(9500, True), (6400, False), (100, False)])
def test_pv_may_deliver_less_than_its_limit_but_not_more(pv, is_reported):
    rig = Rig(battery={"enabled": False}, grid={"feed_max": 6000})
    rig.run({"roof/power": pv, "grid/power": 500 - pv}, 70)
    assert ("roof" in rig.decision.not_followed) == is_reported


# -- the other controllers -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cell", "current", "error"),
    [
        (3.7, -20, "was told to open its relay, but measured 20.0 A"),
        (3.7, 0.5, ""),
        (3.58, -40, "was told to charge at most 0 W, but measured 143 W"),
        (2.9, 40, "was told to discharge at most 0 W, but measured 116 W"),
        (3.49, -50, ""),
        (3.3, 0, ""),
    ],
)
def test_a_pack_notices_a_welded_relay_and_ignored_limits(cell, current, error):
    monitor = Monitor(Pack(Path(("battery",)), Path(("pack",)), 1, 200, 100, 100), None, NOW)
    image = Image({"current": Sample(current), "cell.1": Sample(cell), "temperature.1": Sample(20)})
    for second in range(65):
        monitor.step(image, second)
    assert monitor.tracker.problem.partition(";")[0] == error


@pytest.mark.slow
@pytest.mark.anyio
async def test_the_battery_agent_opens_and_closes_the_error():
    async with installed(PACK) as home:
        await home.read({"home.pack.cell.1": 3.58, "home.pack.current": -40}, 70)
        assert home.kv.errors()[0].startswith("home.battery was told to charge at most 0 W")
        await home.read({"home.pack.current": 0}, 25)
        assert home.kv.errors() == []


@pytest.mark.parametrize(
    ("readings", "error"),
    [
        ({"power": 1800}, "was told to stay off, but measured 1800 W"),
        ({"pump": True}, "was told to stop its pump, but the pump stayed on"),
        ({"power": 300}, ""),
    ],
)
def test_a_source_that_runs_unasked_is_reported_until_it_stops(readings, error):
    desk = Desk()
    desk.read["pellet"]["power"] = 0
    desk.read["pump"] |= {"power": 0} | readings
    assert desk.run(70).why("pump")["problem"].partition(";")[0] == error
    assert desk.why("pellet")["problem"] == ""
    desk.read["pump"] |= {"power": 0, "pump": False}
    assert desk.run(20).why("pump")["problem"] == ""


@pytest.mark.slow
def test_a_valve_that_is_held_is_not_reported():
    play("""
        hosts pi
        device plc modbus on pi
        setpoint valve on plc {flash: false, heartbeat: 10}
        entry temp 16
        entry agent.pid.house.bath {input: temp, goal: 22, output: valve, kp: 10}
        agent pid house on pi
        run 10 s
        hold valve 0 for 10 min
        run 2 min
        expect no errors
    """)


class Valve(AgentKind[str]):
    """Takes every command, and moves towards it by `speed` percent a second."""

    kind = "valve"

    def __init__(self, speed):
        self.speed = speed
        self.goal = 0

    def plan(self, config):
        return Plan({config.root: "valve"})

    async def run(self, path, spec, link):
        link.up()
        link.feeds(as_path("valve"), path, 60, set=as_path("valve.set"))
        position = 0
        async with anyio.create_task_group() as tasks:
            output = Output(path, as_path("valve.set"), as_path("valve"), IDENTITY, OutputRules())
            tasks.start_soon(drive, link, output, self._set)
            while True:
                position += clamp(self.goal - position, -self.speed, self.speed)
                await link.write({as_path("valve"): position})
                await anyio.sleep(1)

    async def _set(self, value):
        self.goal = value


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_loop_reports_a_stuck_valve_but_not_a_slow_one():
    loop = {"input": "temp", "goal": 22, "output": "valve", "kp": 10}
    async with open_world({"agent.pid.home.bath": loop, "temp": 16}) as world:
        valve = Valve(speed=0.1)
        world.start(valve)
        await anyio.sleep(5)
        world.start(Pid())
        await anyio.sleep(100)
        assert world.kv.errors() == []
        valve.speed = 0
        await anyio.sleep(75)
        (error,) = world.kv.errors()
        assert error.startswith("valve was told to go to 60, but reported 10")
        valve.speed = 10
        await anyio.sleep(30)
        assert world.kv.errors() == []


@pytest.mark.proof
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("control", CONTROLS)
def test_an_afternoon_with_obedient_devices_behind_slow_meters_opens_no_error(control, seed):
    timings = {"grid": ReadTiming(10, 3), "battery": ReadTiming(5, 5), "pv": ReadTiming(30), "car": ReadTiming(20, 5)}
    cars = {"car": SimulatedCar(soc=20 + 30 * seed, delay_s=10, sleeps_after_s=1800)}
    loop = Loop(cars, timings=timings, grid={"feed_max": 3000 * seed}, battery={"control": control}, car=car())
    weather = Scenario(seed, 1, start=NOW)
    noon = weather.index(NOW + 16 * 3600)
    loop.plant.scenario.load = weather.load[noon:] + weather.load[:noon]
    loop.plant.scenario.pv = weather.pv[noon:] + weather.pv[:noon]
    dice = random.Random(seed)
    for second in range(0, 8 * 3600, 10):
        if second % 1800 == 0:
            loop.values["mode"] = dice.choice(("auto", "auto", *MODES))
            loop.values["car/mode"] = dice.choice(("pv", "pv", "min+pv", "fast", "off"))
        loop.run(10)
        assert not loop.decision.not_followed, (second, loop.values["mode"], loop.plant.soc)
