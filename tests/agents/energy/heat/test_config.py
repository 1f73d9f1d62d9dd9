"""Configuration, and inputs as they come from the tree."""

import math

import pytest

from kvagents.energy.heat.inputs import Wiring
from kvagents.energy.heat.simulated.house import home_entries, plant_of
from kvagents.energy.heat.simulated.winter import START
from kvagents.energy.heat.weekly import Weekly
from kvagents.energy.plan import EnergyPlan, Losses, Slot
from kvagents.framework.control import Image, Sample


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"pump": {"below": 1}}, "pump: below: does not apply to type heat_pump"),
        ({"pump": {"limit": 60}}, "at least 2 K above max"),
        ({"pump": {"max": math.nan}}, "pump: max"),
        ({"pump": {"at": "home.pellet"}}, "both pellet and pump would write"),
        ({"pump": {"paths": {"out": None}}}, "out is required"),
        ({"pump": {"paths": {"outlet": "a"}}}, "unknown name 'outlet'"),
        ({"pellet": {"max": 50}}, "set fuel"),
        ({"pump": None, "pellet": None}, "add a boiler or heat_pump"),
        ({"buffer": None}, "water: at: is required"),
        ({"second": {"type": "buffer", "at": "b"}}, "at most one"),
        ({"rooms": {"night": 22}}, "must not exceed day"),
        ({"rooms": {"times": {"m-f": "6-22"}}}, "expected days such as mon-fri"),
        ({"rooms": {"times": {"": "6-22"}}}, "expected days such as mon-fri"),
        ({"rooms": {"times": {"mon": "6:00-25:00"}}}, "it ends at 24:00"),
        ({"agent": {"day": 20}}, "belongs in the entry of a part"),
        ({"agent": {"cycle": "1min"}}, "at most 10 s"),
        ({f"c{n}": {"type": "circuit", "at": f"c{n}"} for n in range(30)}, "at most 32 parts"),
    ],
)
def test_mistakes_are_named(changes, message):
    with pytest.raises(ValueError, match=message):
        plant_of(home_entries(**changes))


def test_times_as_people_type_them():
    clean = Weekly.parse({"mon-fri": "06:00-08:30,16:00-24:00"})
    assert Weekly.parse({" Monday \N{EN DASH} Fri": "16 - 0:00; 6\N{EN DASH}8.30, 7-8,"}) == clean


def test_times_wrap_around_midnight_and_the_week():
    times = Weekly.parse({"sun": "22:00-02:00"})
    assert [times.until_day_s(START + hour * 3600) / 3600 for hour in (-3, -2, 1, 2)] == [1, 0, 0, 164]
    assert Weekly.parse({}).until_day_s(START) == math.inf
    assert Weekly().until_day_s(START) == 0


@pytest.mark.parametrize(
    "sample", [None, Sample(math.nan), Sample(-127), Sample("1"), Sample(1, is_fresh=False), Sample(1, age_s=1e5)]
)
def test_every_failed_sensor_is_unknown_rather_than_absent(sample):
    wiring = Wiring(plant_of(home_entries()))
    assert wiring.read(Image({}), 0).parts["pump"] == {"out": None}
    assert wiring.read(Image(dict.fromkeys(wiring.paths, Sample(1))), 0).parts["pump"]["flow"] == 1
    inputs = wiring.read(Image(dict.fromkeys(wiring.paths, sample) if sample else {}, wiring.max_ages), 0)
    known = {signal for part in inputs.parts.values() for signal, value in part.items() if value is not None}
    assert known == ({"on", "pump", "ice"} if sample and sample.age_s else set()), "switches report only changes"
    assert (inputs.parts["pump"]["flow"], inputs.outside, inputs.mode) == (None, None, "auto")


def test_a_sensor_that_was_removed_is_not_missed():
    wiring = Wiring(plant_of(home_entries(pump={"paths": {"flow": None, "in": "elsewhere"}})))
    wiring.expect(["pump.flow"])
    assert wiring.read(Image({}), 0).parts["pump"] == {"out": None, "in": None}


def test_plan_and_forecast_are_read():
    slots = [Slot(START + n * 900, 900, *[0] * 8, heat, {}) for n, heat in enumerate((0, 1500, 0))]
    plan = EnergyPlan(START, START + 7200, slots).value(Losses())
    forecast = {"start": START, "step": 4 * 3600, "values": [2, None, 4, 30]}
    image, wiring = Image({"plan": Sample(plan), "forecast": Sample(forecast)}), Wiring(plant_of(home_entries()))
    found = [wiring.read(image, START + seconds) for seconds in (0, 900, 1800, 86400)]
    assert [(one.planned, one.forecast) for one in found] == [("later", 3), ("now", 3), (None, 3), (None, None)]
