"""The Network page in a browser."""

from __future__ import annotations

import pytest

from tests.agents.inv.house import HOUSE
from tests.support.browser import chromium, expect, tab, web

__all__ = ["chromium", "tab", "web"]
pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]
MORE = {
    "inv.host.nas.eth0": {"to": "switch.p10"},
    "inv.host.nas.eth1": {"to": "printer.eth1"},
    "inv.host.broken": 7,
    "inv.seen.02::00::00::00::00::07": {"address": "192.0.2.7", "by": "cellar"},
    "inv.seen.02::00::00::00::00::99": {"address": "192.0.2.143", "name": "tv", "by": "cellar"},
}


def test_the_diagram_follows_the_tree(tab, web):
    web.write(HOUSE)
    page = tab.open("#/inv")
    diagram = page.get_by_role("group", name="Diagram")
    diagram.get_by_role("link", name="printer").press("Enter")
    for text in ("192.0.2.7, 2001:db8:1::7", "panel.b3 → switch.p3", "<b>{{ 6 * 7 }}</b>"):
        expect(page.locator("#inv-details")).to_contain_text(text)
    web.write(MORE)
    expect(diagram.locator(".extra")).to_have_count(1)
    expect(page.get_by_role("group", name="Unknown devices").locator("tbody tr")).to_have_count(1)
    page.get_by_label("Find hosts").fill("198.51")
    expect(diagram.locator(".host.chosen .label")).to_have_text(["router"])


@pytest.mark.proof
def test_it_is_accessible_on_desktop_and_phone(tab, web):
    web.write(HOUSE | MORE)
    expect(tab.open("#/inv/switch").locator("#inv-details")).to_contain_text("nas.eth0")
    tab.check("network")


def test_a_phone_is_chosen_among_those_that_were_seen(tab, web):
    web.write({"inv.seen.02::00::00::00::00::42": {"address": "192.0.2.42", "name": "pixel", "by": "house"}})
    page = tab.open("#/setup")
    card = page.get_by_role("region", name="Who is at home")
    card.get_by_role("button", name="Choose: pixel").click()
    expect(page.get_by_role("dialog")).to_contain_text("private Wi-Fi address")
    page.get_by_role("dialog").get_by_label("Name").fill("Zoë Marie")
    page.get_by_role("button", name="Save").click()
    entry = {"dest": "home.people.zoe_marie", "phone": "02:00:00:00:00:42"}
    web.wait_for("agent.inv.house.home-people-zoe_marie", entry)
    expect(card.get_by_role("link", name="Zoe marie")).to_be_visible()
