"""The heating page in a browser."""

import json

import pytest

from kvagents.energy.heat.simulated.house import home_entries
from tests.agents.energy.heat.rigs import DIRECT, Desk
from tests.support.browser import chromium, expect, tab, web

__all__ = ["chromium", "tab", "web"]  # fixtures
pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium"), pytest.mark.proof]


def test_the_page_draws_the_plant_says_why_and_sets_the_mode(tab, web):
    def show(desk):
        why = desk.run(60).why()
        web.write({"home.heating.why": json.loads(json.dumps(why, default=str))})
        expect(page.get_by_text(why["summary"])).to_be_attached()

    page = tab.open("#/heat")
    expect(page.get_by_text("No heating yet")).to_be_visible()
    web.write(home_entries())
    expect(page.get_by_text("No decision")).to_be_visible()

    desk = Desk()
    desk.read["buffer"] |= {"heat": 39.5, "mid": 37.1, "low": 32}
    desk.read["rooms"]["supply"] = None
    show(desk)
    expect(page.locator(".plant")).to_contain_text("37.1 °C")
    expect(page.locator(".summary")).to_have_text("Heating the rooms")
    expect(page.get_by_text("Rooms: a sensor gives no reading")).to_be_visible()
    tab.check("heat")
    for mode in ("Away", "Auto"):
        tab.press(page.get_by_role("button", name=mode, exact=True), "Enter")
        web.wait_for("home.heating.mode", mode.lower())
        expect(page.get_by_role("button", name=mode, exact=True)).to_have_attribute("aria-pressed", "true")

    show(Desk(**DIRECT, **{f"floor{n}": {"type": "circuit", "at": f"floor{n}"} for n in range(30)}))
    expect(page.locator(".plant .box")).to_have_count(32)
