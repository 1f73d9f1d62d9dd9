"""The controller on given inputs."""

import math
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.energy.ems.agent import Ems
from kvagents.energy.ems.controller import SiteController
from kvagents.energy.ems.storage import split_phases
from kvagents.energy.simulated.scenario import CAR, HOME, ROOT, home_entries, home_site
from kvagents.energy.words import MODES
from kvagents.framework.control import Image, Sample, finite
from kvagents.framework.planning.config import Config
from kvnode.core.path import Path
from kvnode.model.sources import Source, source_of
from tests.agents.energy.home import NOW, plan

BATTERY = {"power": 0, "soc": 50, "limit.charge": 5000, "limit.discharge": 5000}
WASHER = {"type": "load", "at": "home.washer", "profile": [2000, 300], "by": "21:00"}
RUBBISH = (math.nan, math.inf, -math.inf, None, 1e300, -(10**400), "on", True, [], {"slots": 3}, -1, 0)


class Rig:
    """It starts at 20:00 local time."""

    def __init__(self, **parts):
        self.site, self.now = home_site(**parts), NOW
        self.values = {f"{name}/{signal}": value for signal, value in BATTERY.items() for name in ("battery", "second")}
        self.values["grid/power"] = 1000
        self.restart()

    def image(self):
        return Image({name: Sample(value) for name, value in self.values.items()})

    def restart(self):
        self.controller = SiteController(self.site, self.image(), self.now)

    def run(self, values, seconds=5):
        """The setpoints after so long, by their paths below home."""
        self.values |= values
        for _ in range(seconds // 5):
            self.decision = self.controller.step(self.image(), self.now, self.now)
            self.now += 5
        self.values |= {f"{name}/need": need and need.value() for name, need in self.decision.needs.items()}
        return {str(path)[5:]: value for one in self.decision.orders for path, value in one.setpoints.items()}

    def car(self, values, seconds=5):
        setpoints = self.run(values, seconds)
        return setpoints.get("car.set.phases"), setpoints["car.set.current"]


@pytest.mark.slow
@pytest.mark.parametrize("control", ["limits", "grid", "power"])
@pytest.mark.parametrize("count", [500, pytest.param(20_000, marks=pytest.mark.proof)])
def test_no_input_makes_it_exceed_a_hard_limit(control, count):
    rig, dice, states = Rig(battery={"control": control, "phases": 3}, car=CAR, washer=WASHER), random.Random(1), set()
    for _ in range(count):
        values = dict.fromkeys(rig.site.inputs()) | {"mode": dice.choice(MODES), "battery/soc": dice.uniform(0, 100)}
        values |= {name: dice.uniform(-20_000, 20_000) for name in values if "/power" in name}
        values |= {name: dice.uniform(0, 7000) for name in values if "/limit" in name}
        values |= {
            "plan": plan(rig.now, battery=dice.uniform(-9000, 9000), value=dice.random() / 2),
            "car/mode": "fast",
        }
        values |= {name: dice.choice(RUBBISH) for name in values if dice.random() < 0.05}
        setpoints = rig.run(values)
        charge, discharge = (
            0 if values["battery/alarm"] else min(max(finite(values[f"battery/limit.{way}"]) or 0, 0), 5000)
            for way in ("charge", "discharge")
        )
        assert all(map(math.isfinite, setpoints.values()))
        assert -charge <= setpoints.get("battery.set.power", 0) <= discharge
        assert 0 <= setpoints.get("battery.set.charge", 0) <= charge
        assert 0 <= setpoints.get("battery.set.discharge", 0) <= discharge
        assert 6 <= (setpoints.get("car.set.current") or 6) <= 16
        states.add(rig.decision.orders[0].state)
    assert states == {"driving", "released", "blocked"}


@pytest.mark.parametrize(
    ("slot", "grid", "expected"),
    [
        ({"battery": 0, "value": 0.2}, 1000, (5000, 0, None)),
        ({"battery": -3000, "value": 0.3}, 1000, (5000, 0, -3000)),
        ({"battery": -3000, "value": 0.3}, -4000, (5000, 0, None)),
        ({"battery": 0, "value": 0.05}, -1000, (0, 5000, None)),
        ({"battery": 4000, "value": 0.05}, 1000, (0, 5000, 4000)),
        ({"battery": -3000, "value": 0.12}, 1000, (5000, 5000, None)),
        ({"battery": math.nan}, 1000, (5000, 5000, None)),
    ],
    ids=["hold", "charge", "more sun than planned", "feed", "sell", "the sun did not come", "invalid"],
)
def test_the_plan_is_followed_as_a_rule(slot, grid, expected):
    setpoints = Rig().run({"plan": plan(**slot), "grid/power": grid})
    assert tuple(setpoints.get(f"battery.set.{name}") for name in ("charge", "discharge", "power")) == expected


@pytest.mark.parametrize("mode", ["off", "Off", False])
def test_mode_off_releases_all_devices_however_it_is_spelled(mode):
    assert Rig(car=CAR).run({"mode": mode, "plan": plan()}) == {}


def test_a_released_inverter_still_gets_the_bms_limits():
    assert Rig().run({"grid/power": None, "battery/limit.charge": 300})["battery.set.charge"] == 300


def test_a_full_charge_goes_past_the_usual_maximum():
    rig = Rig(battery={"full": 90})
    assert rig.run({"battery/soc": 99})["battery.set.charge"] == 0
    assert rig.run({"battery/full_charge": True})["battery.set.power"] == -500


def test_two_batteries_share_the_load_until_one_is_empty():
    rig = Rig(battery={"control": "power"}, second={**HOME["battery"], "at": "home.second", "control": "power"})
    for soc, expected in ((50, [500, 500]), (10, [1000, 0])):
        setpoints = rig.run({"second/soc": soc}, 60)
        assert [setpoints["battery.set.power"], setpoints["second.set.power"]] == pytest.approx(expected, abs=2)


def test_with_dc_pv_a_cloud_cannot_overload_the_battery():
    rig = Rig(battery={"control": "power", "dc_pv": True})
    assert rig.run({"roof/power": 4000, "grid/power": 9000}, 30)["battery.set.power"] == 5000 + 0.4 * 4000


@given(st.floats(-9000, 9000), st.lists(st.floats(-9000, 9000), min_size=3, max_size=3))
def test_no_phase_charges_while_another_discharges(total, demands):
    shares = split_phases(total, demands, 3000)
    assert sum(shares) == pytest.approx(total, abs=0.01)
    assert all(share * total >= 0 and abs(share) <= 3000 for share in shares)


def test_a_car_starts_after_one_minute_of_surplus_and_stops_after_three_without():
    rig = Rig(car=CAR)
    assert rig.car({"grid/power": -2300}, 55) == (1, 0)
    assert rig.car({}, 10) == (1, 10)
    assert rig.car({"grid/power": 2800, "car/power": 2300}, 175) == (1, 6)
    assert rig.car({}, 10) == (1, 0)
    assert rig.car({"car/mode": "min+pv"}) == (1, 6)
    assert rig.car({"car/mode": "off"}) == (1, 0)


def test_after_a_restart_a_car_pauses_if_its_power_does_not_tell_the_phases():
    rig = Rig(car=CAR | {"max_current": 32})
    assert rig.car({"grid/power": 0, "car/power": 5520}, 60) == (None, 0)  # 1 x 24 A, or 3 x 8 A
    assert rig.car({"grid/power": -5520, "car/power": 0}, 5) == (3, 0)
    assert rig.car({}, 20) == (3, 8)


def test_two_cars_share_the_fuse_and_leave_the_battery_alone():
    fast = {**CAR, "mode": "fast", "switch_phases": False}
    setpoints = Rig(car=fast, van={**fast, "at": "home.van"}).run({"grid/power": 12_040, "car/power": 11_040})
    assert [setpoints[name] for name in ("car.set.current", "van.set.current", "battery.set.discharge")] == [
        16,
        7.1,
        1000,
    ]


def test_a_target_is_met_by_plan_or_at_the_last_moment_also_across_a_restart():
    rig = Rig(car={**CAR, "mode": "target", "energy": 2, "by": "20:30", "switch_phases": False})
    assert rig.car({"plan": plan(loads={"car": 6900})})[1] == 10
    assert rig.car({"plan": None}, 450)[1] == 0
    assert rig.car({}, 60)[1] == 16
    rig.run({"car/power": 11_040}, 340)
    rig.restart()
    assert rig.car({}, 340)[1] == 0
    assert rig.decision.why["parts"]["car"]["reason"] == "target reached"


@pytest.mark.parametrize(
    ("cause", "after_s"), [({}, 1800), ({"grid/power": -2500}, 65), ({"plan": plan(loads={"washer": 2000})}, 5)]
)
def test_a_load_runs_once_and_is_never_interrupted(cause, after_s):
    rig = Rig(washer=WASHER)
    assert not rig.run({"washer/request": True})["washer.set.on"]
    assert rig.run(cause, after_s)["washer.set.on"]
    rig.restart()
    rig.now += 300
    assert rig.run({"grid/power": None}, 1780)["washer.set.on"]
    assert not rig.run({"grid/power": -5000}, 120)["washer.set.on"]


@pytest.mark.parametrize("jump_s", [86_400, -86_400, 3e8, -NOW])
def test_a_jump_of_the_clock_neither_starts_a_load_nor_changes_its_run(jump_s):
    def state(elapsed_s, offset_s):
        return rig.controller.step(rig.image(), rig.now + elapsed_s, rig.now + elapsed_s + offset_s).orders[1].state

    rig = Rig(washer=WASHER)
    rig.run({"washer/request": True})
    assert state(0, jump_s) == "waiting"
    rig.run({}, 10)
    rig.run({"plan": plan(rig.now, loads={"washer": 2000})})
    assert [state(elapsed_s, jump_s) for elapsed_s in range(0, 1900, 10)] == ["running"] * 180 + ["idle"] * 10


def test_a_run_from_before_a_boot_with_an_old_clock_ends_on_time():
    rig = Rig(washer=WASHER)
    rig.run({"washer/request": True, "plan": plan(rig.now, loads={"washer": 2000})}, 10)
    controller = SiteController(rig.site, rig.image(), rig.now - 86_400)
    steps = [(0, -86_400), *((at, 0) for at in range(10, 1900, 10))]
    states = [controller.step(rig.image(), at, rig.now + at + error_s).orders[1].state for at, error_s in steps]
    assert states == ["waiting"] + ["running"] * 180 + ["idle"] * 9


@pytest.mark.parametrize("boot_time", [NOW + 10, 0])
@pytest.mark.parametrize(("off_h", "is_owed"), [(3, True), (30, False)])
def test_a_deadline_that_has_passed_in_a_power_cut_is_owed_for_a_day(boot_time, off_h, is_owed):
    rig = Rig(washer=WASHER, car=CAR | {"mode": "target", "by": "22:30", "energy": 4})
    rig.run({"washer/request": True, "car/connected": True, "car/power": 0}, 10)
    deadlines = {name: need.by for name, need in rig.decision.needs.items()}
    controller = SiteController(rig.site, rig.image(), boot_time)
    controller.step(rig.image(), 0, boot_time)
    decision = controller.step(rig.image(), 5, NOW + off_h * 3600)
    assert (decision.needs["washer"].started is not None) == is_owed
    assert (decision.needs["car"].by == deadlines["car"]) == is_owed
    assert decision.given_up == (set() if is_owed else {"washer", "car"})


def test_energy_is_booked_once_the_clock_is_set():
    rig = Rig()
    rig.run({"grid/power": 3600})
    rig.controller.accounts.amounts.clear()
    for elapsed_s, wall in ((0, 0), (5, 5), (10, NOW)):
        rig.controller.step(rig.image(), rig.now + elapsed_s, wall)
    day, month = rig.controller.accounts.amounts.values()
    assert day["import"]["energy"] == month["import"]["energy"] == pytest.approx(0.015)


def test_quarter_hours_keep_flexible_consumers_apart():
    rig = Rig(car=CAR)
    rig.run({"grid/power": 3000, "car/power": 2000, "plan": plan()}, 905)
    assert {name: total for name, total in rig.decision.quarter.items() if total} == {
        "import": 0.75,
        "load": 0.25,
        "flexible": 0.5,
        "buy": 0.2,
        "sell": 0.08,
    }


@pytest.mark.parametrize(
    ("parts", "message"),
    [
        ({"battery": {"capacity": 10_000}}, "capacity: expected kWh"),
        ({"battery": {"peak": 5}}, "peak: does not apply to type battery"),
        ({"battery": {"reserve": 100}}, "reserve: must be below full"),
        ({"battery": {"paths": {"charge": "a"}}}, "paths: unknown name 'charge'"),
        ({"shed": {"type": "pv", "at": "shed"}}, "shed: peak: is required"),
        ({"grid": {"enabled": False}}, "exactly one"),
        ({"car": {**CAR, "by": "early"}}, "by: expected a time of day"),
        ({f"pv{number}": HOME["roof"] for number in range(30)}, "at most 32 devices"),
    ],
)
def test_a_mistake_is_named(parts, message):
    with pytest.raises(ValueError, match=message):
        home_site(**parts)


def test_the_check_names_an_input_that_is_written_too_seldom():
    entries = {Path.parse(path): value for path, value in home_entries().items()}
    sources = {source_of(Path.parse("home.grid.power")): Source("modbus/m", Path.parse("agent.modbus.m"), 660).value()}
    found = Ems().plan(Config(Path.parse(ROOT), entries, sources))
    assert found.bindings
    assert "set heartbeat to 5 and stale_after to 15 at agent.modbus.m" in str(*found.problems)
