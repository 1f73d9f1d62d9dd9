"""Readings by which the house would produce power, with the real agent on the plant."""

import anyio
import pytest

from kvagents.energy.simulated.scenario import CAR
from tests.agents.energy.home import open_home, steady_plant

pytestmark = [pytest.mark.anyio, pytest.mark.slow]


def misread(monkeypatch, plant, sensor, distort):
    true_readings = plant.readings
    monkeypatch.setattr(plant, "readings", lambda: true_readings() | {sensor: distort(true_readings()[sensor])})


@pytest.mark.parametrize(("sensor", "load"), [("battery.power", 4800), ("grid.power", 16000)])
@pytest.mark.parametrize("control", ["limits", "grid"])
async def test_a_reversed_sign_is_reported_and_charges_no_car_at_night(monkeypatch, sensor, load, control):
    plant = steady_plant(load, 0)
    with monkeypatch.context() as wiring:
        misread(wiring, plant, sensor, lambda watts: -watts)
        async with open_home(plant, car={**CAR, "mode": "pv"}, battery={"priority_soc": 0, "control": control}) as home:
            home.world.kv.put("home.energy.mode", "self")
            for _ in range(20):
                await anyio.sleep(10)
                assert not plant.setpoints.get("car.set.current")
            (error,) = home.world.kv.errors()
            assert "the house consumes -" in error
            assert f"home.{sensor}" in error
            wiring.undo()
            await anyio.sleep(80)
            assert not home.world.kv.errors()


@pytest.mark.parametrize(("pv", "unmeasured"), [(0, 60), (9000, 800)], ids=["hybrid inverter", "plug-in PV"])
async def test_a_small_difference_is_normal(monkeypatch, pv, unmeasured):
    plant = steady_plant(20, pv)
    misread(monkeypatch, plant, "pv.power", lambda watts: watts - unmeasured)
    async with open_home(plant, car={**CAR, "mode": "pv"}, battery={"priority_soc": 0}) as home:
        await anyio.sleep(200)
        assert not home.world.kv.errors()
        assert bool(plant.setpoints.get("car.set.current")) == bool(pv)
