"""Accounts, in the controller and in the tree."""

import anyio
import pytest

from kvagents.energy.ems.agent import Ems
from kvagents.energy.ems.tables import TABLES, csv_text
from kvagents.energy.simulated.cars import SimulatedCar
from kvnode.core.path import Path
from tests.agents.energy.ems.sites import Loop, car
from tests.agents.energy.home import open_home, plan

DAY = ("accounts", "day", "2026-04-14")


def test_consumers_share_the_bill_and_the_sun():
    vehicle = SimulatedCar(ramp=16, delay_s=0, standby=0)
    loop = Loop({"car": vehicle}, load=960, pv=6000, timings={"pv": (1, 0)}, car=car(mode="fast"))
    loop.values["plan"] = plan(buy=0.3, battery=0)
    loop.run(600)
    vehicle.is_plugged = False
    loop.run(5)
    accounts = loop.controller.accounts
    day, (session,) = accounts.amounts[DAY], accounts.records.values()
    assert day["car.car"]["energy"] == session["energy"] == pytest.approx(11.04 / 6, rel=0.02)
    assert session["solar"] / session["energy"] == pytest.approx(0.5, abs=0.01)
    assert day["import"]["cost"] == pytest.approx(0.3 * day["import"]["energy"], rel=0.001)
    assert day["car.car"]["cost"] + day["house"]["cost"] == pytest.approx(day["import"]["cost"], rel=0.04)
    assert (session["end"] - session["start"]).seconds == 595


def test_energy_from_the_battery_keeps_the_price_at_which_it_was_stored():
    loop = Loop(battery={"capacity": 0.1, "max_power": 5000})
    loop.values |= {"plan": plan(buy=0.2), "mode": "charge"}
    loop.run(600)
    loop.values["mode"], loop.plant.soc = "self", 60
    loop.run(20)
    loop.values["plan"] = plan(buy=0.9)
    loop.run(120)
    discharge = loop.controller.accounts.amounts[DAY]["discharge"]
    assert discharge["cost"] / discharge["energy"] == pytest.approx(0.2, abs=0.02)


@pytest.mark.slow
@pytest.mark.anyio
async def test_totals_survive_a_restart_and_a_wrong_clock():
    def imported():
        return home.world.kv.at(str(Path(("home", "energy", *DAY))))["accounts"]["import"]["energy"]

    async with open_home() as home:
        await anyio.sleep(100)
        await home.ems.stop()
        before = imported()
        assert before == pytest.approx(4.1 * 110 / 3600, rel=0.1)
        home.world.start(Ems())
        for step_s in (0, 3e7, -3e7):
            home.world.clock_offset_s += step_s
            await anyio.sleep(125)
        assert imported() > before * 1.5
        assert home.world.kv.at("home.energy.accounts.today")["accounts"]["import"]["energy"] == imported()


def test_csv_keeps_names_as_text_and_leaves_an_unknown_cost_empty():
    _, columns, rows = TABLES["sessions"]
    entries = {("=car", "x"): {"energy": 4, "solar": 1, "unpriced": 4, "currency": "EUR"}}
    assert csv_text(columns, list(rows(entries, None))).splitlines()[1] == ",,'=car,4.0,25,,EUR,4.0"
