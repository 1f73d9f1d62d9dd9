"""The page of the web interface, with a real agent behind it."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator

import pytest

from kvnode.testing.processes import NodeProcess, environment
from tests.agents.web.server import WebProcess
from tests.support.browser import Tab, chromium, expect, tab, web

__all__ = ["chromium", "tab", "web"]
pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

HALL = {"in": "home.hall", "while": "motion and lux < 20", "do": {"lamp": True}, "else": {"lamp": False}}
FRIDGE = {"in": "home.kitchen", "while": "fridge == '<b>open</b>'", "do": {"event": {"home.notify": "Open"}}}

BATH = {
    "in": "home.bath",
    "when": "tap",
    "do": [
        {"lamp.fade": {"seconds": 30, "brightness": 80}},
        "20 min or until level > 90",
        {"event": {"home.notify": {"template": "Filled to {{ level }}"}, "home.hass.call.vacuum.start": {}}},
    ],
}

IMPATIENT_KV = """
from kvagents.framework.running import agent
from kvnode.__main__ import run

agent.START_UP_PERIODS = 0  # report a missing input at once
run()
"""


@pytest.fixture
def agent(node: NodeProcess) -> Iterator[None]:
    command = [sys.executable, "-c", IMPATIENT_KV, "agent", "run", "rules", "house", "--node", node.address]
    with subprocess.Popen(command, env=environment()) as process:
        yield
        process.kill()


@pytest.mark.usefixtures("web", "agent")
def test_a_rule_is_traced_paused_and_resumed(tab: Tab, web: WebProcess):
    page = tab.open("#/rules")
    expect(page.get_by_text("No rules yet")).to_be_visible()
    web.write({"home.hall.motion": True, "home.hall.lux": 7})
    web.write({"agent.rules.house.hall": HALL, "agent.rules.house.fridge": FRIDGE})
    hall, fridge = (page.get_by_role("article", name=name) for name in ("house.hall", "house.fridge"))
    expect(hall.locator(".tag")).to_have_text("active")
    expect(fridge).to_contain_text("Kitchen fridge has no value.")
    expect(fridge).to_contain_text("While fridge is “<b>open</b>”: send “Open”.")
    tab.press(hall.locator("summary"))
    expect(hall.get_by_role("listitem")).to_contain_text("lux was 7")
    hall.get_by_role("button", name="Pause").press("Enter")
    page.get_by_role("dialog").get_by_role("button", name="Pause").press("Enter")
    expect(hall.locator(".tag")).to_have_text("paused")
    tab.check("rules")
    web.write({"home.hall.motion": False})
    hall.get_by_role("button", name="Resume").press("Enter")
    web.wait_for("agent.rules.house.hall", HALL)
    web.wait_for("home.hall.lamp", False)
    web.write({"agent.rules.house.bath": BATH})
    expect(page.get_by_role("article", name="house.bath")).to_contain_text(
        "fade lamp to 80 over 30 s, wait up to 20 min until level is above 90, "
        "send “Filled to [level]”, call vacuum.start in Home Assistant."
    )
    cases = [{"if": "cause == 'door'", "then": ["5 s", {"lamp": True}]}, {"else": {"lamp": False}}]
    web.write({"agent.rules.house.gate": {"in": "home.gate", "when": ["door", "key"], "do": {"choose": cases}}})
    expect(page.get_by_role("article", name="house.gate")).to_contain_text(
        "When door changes or when key changes: if it was started by door (wait 5 s, turn lamp on), "
        "otherwise (turn lamp off)."
    )
    page.get_by_role("searchbox", name="Filter rules").fill("kitchen")
    expect(page.get_by_role("article")).to_have_count(1)


@pytest.mark.usefixtures("web")
def test_the_form_shows_the_order_of_rules_and_saves_none_that_stops_another(tab: Tab, web: WebProcess):
    older = {"in": "home.hall", "while": "door", "do": {"lamp": False}, "else": {"lamp": True}}
    web.write({"agent.rules.porch.newer": HALL, "agent.rules.porch.older": older})
    page = tab.open("#/rules/porch")
    page.get_by_role("button", name="Edit porch.newer").click()
    order = "follows whichever of this rule and “Older” began last. If that is wrong"
    expect(page.locator(".replay")).to_contain_text(order)

    page.get_by_role("button", name="Cancel").click()
    web.write({"agent.rules.porch.a": {"in": "home.hall", "while": "bell", "do": {"door": {"expr": "not door"}}}})
    page.get_by_role("button", name="Edit porch.a", exact=True).click()
    page.get_by_label("Formula").fill("lamp")
    page.get_by_role("button", name="Save").click()
    expect(page.locator("form").get_by_role("alert")).to_contain_text("part of a loop")
