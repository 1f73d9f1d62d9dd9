"""The energy page in a browser."""

import re
import time

import pytest

from kvagents.energy.times import moment
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.energy.bench import write
from tests.agents.energy.ems.test_controller import Rig
from tests.agents.energy.home import plan
from tests.agents.energy.schedule.test_scheduler import planned
from tests.support.browser import chromium, expect, tab, web

__all__ = ["chromium", "tab", "web"]
pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium"), pytest.mark.proof]


def test_it_shows_flows_plan_and_reasons_and_sets_the_mode(tab, web, node):
    page, rig = tab.open("#/energy"), Rig()
    expect(page.get_by_text("No site is configured")).to_be_visible()
    web.write({"agent.ems.home": {"dest": "home.energy"}})
    expect(page.get_by_text("No decision in the last 30 seconds")).to_be_visible()
    rig.run({"plan": plan(), "battery/power": -3000, "grid/power": 3600, "roof/power": 400})
    outlook = planned({"pv": None, "clearness": 3}, time.time()) | {"breaches": {"<b>car</b>": 2}}
    why = {**rig.decision.why, "time": moment(time.time() + 600)}
    why["parts"] = {**why["parts"], "zoe": {"state": "running", "reason": "", "car": {"at": "home.zoe", "power": 0}}}
    start = moment(time.time() - 86_400)
    session = {"start": start, "end": None, "energy": 12.5, "solar": 10, "cost": 0.8, "currency": "EUR"}
    past = {
        "@.sources.home.energy.quarter.import": Source("ems/home", Path.parse("agent.ems.home")).value(),
        f"home.energy.accounts.day.{start:%Y-%m-%d}": {"accounts": {"pv": {"energy": 18}, "export": {"energy": 6}}},
        f"home.energy.sessions.zoe.{start:%Y-%m-%dT%H%M}": session,
    }
    why["parts"]["battery"] |= {"measured": 1200, "problem": "battery was told to <i>charge</i>"}
    write(node.address, past | {"home.energy.why": why, "home.energy.plan": outlook})
    tab.open(f"#/energy?period={start:%Y-%m-%d}").reload()
    expect(page.get_by_role("row", name=re.compile("^Solar"))).to_contain_text("18.00 kWh")
    expect(page.get_by_role("row", name="Fed in")).to_contain_text("6.00 kWh")
    expect(page.locator(".sessions")).to_contain_text("12.5 kWh80 % solar")
    tab.press(page.get_by_text("Rules for battery"), "Enter")
    for text in ("3.6 kW", "plan (decides)", "Charge from the grid", "<b>car</b> misses 2 kWh"):
        expect(page.get_by_text(text).first).to_be_visible()
    for text in ("battery Decided: 3.0 kW, charging", "Measured: 1.2 kW, discharging", "told to <i>charge</i>"):
        expect(page.get_by_text(text)).to_be_visible()
    expect(page.locator(".flow ul").last).to_contain_text("Battery")
    expect(page.locator("figure.buy .axis span")).to_have_text([re.compile(r"^([A-Z][a-z]{2}|12:00)$")] * 4)
    tab.press(page.get_by_role("button", name="Hold"), "Enter")
    web.wait_for("home.energy.mode", "hold")
    expect(page.get_by_role("button", name="Hold", pressed=True)).to_be_visible()
    tab.check("energy")
