"""The page says "All is well" only while no conflict is open."""

import pytest

from tests.agents.web.house import THEN
from tests.support.browser import expect

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

FAN = "home.bath.fan"


def test_an_open_conflict_needs_attention_on_each_page(tab, web):
    web.write({f"@.about.{FAN}": {"kind": "switch"}, FAN: True})
    for address in ("#/", "#/inbox"):
        expect(tab.open(address).get_by_text("All is well")).to_be_visible()

    versions = [
        {"dot": f"{node}~0123456789abcdef:1", "value": value, "time": THEN["$time"], "author": "kv", "node": node}
        for node, value in (("attic", True), ("shed", False))
    ]
    rows = [{"path": FAN, "value": True, "dots": [], "siblings": versions}]
    tab.page.route("**/conflicts", lambda route: route.fulfill(json={"rows": rows}))
    page = tab.page
    page.reload()
    expect(page.get_by_role("article", name="Conflict at")).to_be_visible()
    expect(page.get_by_text("All is well")).to_have_count(0)

    attention = tab.open("#/").locator("[data-answer=attention]")
    expect(attention).to_contain_text("1 message")
    attention.click()
    expect(page.locator(".listed")).to_contain_text("Conflict at Bath")
