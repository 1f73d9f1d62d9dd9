"""The controller on the simulated house: crashes, failed sensors, and whole winters."""

import math

import pytest

from kvagents.energy.heat.simulated.house import home_entries, plant_of
from kvagents.energy.heat.simulated.run import Simulation
from kvagents.energy.heat.simulated.winter import DAYS, Winter
from kvagents.energy.heat.why import explain
from tests.agents.energy.heat.rigs import DAY, DIRECT, HOUR, TRANSITIONS, Trial

COLD_DAY = 76
LEADS = {"pump": {"pellet": {"below": -30}}, "pellet": {"pellet": {"below": 30}}}
SENSORS = [
    ("agent", "outside"),
    *(("rooms", signal) for signal in ("room", "supply", "return", "pump")),
    *(("buffer", signal) for signal in ("water", "heat", "mid", "low", "water heat mid low")),
    *((name, signal) for name in LEADS for signal in ("out", "in", "flow", "power", "on", "pump")),
    ("pump", "ice"),
]


@pytest.mark.parametrize("name", LEADS)
def test_a_crash_in_each_state(name):
    trial = Trial(COLD_DAY, **LEADS[name])
    for state in TRANSITIONS:
        if (name, state) != ("pellet", "ice"):
            trial.until(name, state)
            trial.crash(120)
            assert trial.state(name) == ("off" if state in ("off", "wait_time") else "down")
    trial.until(name, "run")
    trial.assert_unharmed()
    assert trial.coldest > 19


@pytest.mark.slow
def test_a_day_stays_warm_although_the_heat_pump_fails():
    simulation = Simulation(plant_of(home_entries()), Winter(1), 73)
    simulation.run(DAY)
    controller, summaries = simulation.controller, []
    for second in range(0, DAY, 10):
        if second % (2 * HOUR) == 0 or any(one.failed == controller.now for one in controller.sources):
            summaries.append(explain(controller, simulation.inputs, simulation.setpoints, controller.local)["summary"])
        simulation.house.heaters["pump"].is_blocked = second >= 17 * HOUR
        simulation.run(10)
    text = "\n".join(summaries)
    assert text.index("pump is set to run") < text.index("no flow") < text.rindex("pellet is set to run")
    assert simulation.result().cold_room_h == 0


@pytest.mark.proof
@pytest.mark.parametrize("fault", [None, math.nan, "frozen"])
@pytest.mark.parametrize(("part", "signals"), SENSORS)
def test_two_days_with_a_failed_sensor(part, signals, fault):
    name = "pellet" if part == "pellet" else "pump"
    trial = Trial(COLD_DAY, **LEADS[name])
    trial.until(name, "run")
    trial.faults = {(part, signal): fault for signal in signals.split()}
    trial.run(2 * DAY)
    trial.assert_unharmed()
    assert trial.coldest > 18.5


@pytest.mark.parametrize("days", [0.25, pytest.param(14, marks=pytest.mark.proof)])
@pytest.mark.parametrize(
    "changes", [DIRECT, {"pellet": None, "buffer": None, "water": {"at": "home.water"}}], ids=["gas", "heat pump"]
)
def test_plants_without_a_buffer(changes, days):
    trial = Trial(COLD_DAY, **changes)
    trial.run(days * DAY)
    print(result := trial.result())  # noqa: T201 - the figures, shown by -rP
    trial.assert_unharmed()
    assert trial.coldest > 19
    assert result.cold_room_h <= 10
    assert 0 < max(result.starts_a_day.values()) <= 16


@pytest.mark.proof
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", [1, 2, 3, 4])
@pytest.mark.parametrize("below", [1, -10], ids=["mixed", "boiler_in_frost"])
def test_a_winter(below, seed):
    trial = Trial(0, seed, pellet={"below": below})
    for _ in range(DAYS * 24):
        trial.run(HOUR)
        assert trial.controller.local - trial.controller.water.disinfected <= 7 * DAY
    print(result := trial.result())  # noqa: T201 - the figures, shown by -rP
    trial.assert_unharmed()
    assert result.cold_room_h <= 10
    assert result.cold_water_min <= 90
    if below == 1:  # in the cold the heat pump costs more and starts more often: see the agent's page
        assert max(result.starts_a_day.values()) <= 1.5
        assert result.cost <= 1.25 * result.ideal_cost
