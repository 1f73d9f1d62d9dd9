"""The second day on a phone: messages are set up, things are renamed and deleted, and a plug dies."""

from __future__ import annotations

import json
import re

import pytest

from kvagents.framework.testing.http_server import LocalServer, Response
from tests.agents.web.house import button
from tests.house.plugs import plugs_at
from tests.support.browser import PHONE, Tab, expect, launch, new_tab
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]

HOUSE = """\
zone: Asia/Tokyo
agents:
  mqtt: {}
values:
  home.armed: {kind: switch, name: Armed, area: Hall, initial: true}
  home.door: {kind: open, area: Hall, initial: false}
  home.plug: {kind: switch, name: Bath fan, area: Bath, initial: false}
rules:
  airing: {in: Bath, when: home.door, if: home.armed, do: {fan: true}}
"""
SILENT = r"Freezer \(Cellar\) has not answered since \d.*:\d\d\."


@pytest.mark.proof
@pytest.mark.timeout(600)
@pytest.mark.needs("chromium")
def test_the_second_day(real_house: RealHouse) -> None:
    house = real_house
    house.write(HOUSE)
    with (
        house.up(),
        plugs_at(house) as gateway,
        LocalServer(lambda _: Response({"id": "a1", "event": "message"})) as phone,
        launch() as browser,
        new_tab(browser, house.url, viewport=PHONE) as tab,
    ):
        tab.allow("401")
        tab.open((house.root / "kvnode/admin/login-link").read_text().strip().removeprefix(house.url))
        address = gateway.pair()
        adopt_the_freezer(tab, house)
        set_up_messages(tab, house, phone)
        rename_twice_and_undo(tab, house)
        delete_a_helper(tab)
        house.kv("edit", "agent.notify.house.phone", "after=1")
        await_message(phone, "cannot act without Armed")  # a channel that starts gives lost devices another minute
        gateway.unplug(address)
        await_message(phone, SILENT)
        assert re.search(SILENT, house.kv("errors"))
        mend_from_the_inbox(tab, house)


def await_message(phone: LocalServer, pattern: str) -> None:
    wait_for(lambda: any(re.search(pattern, one.body.decode()) for one in list(phone.requests)), pattern)


def adopt_the_freezer(tab: Tab, house: RealHouse) -> None:
    page = tab.open("#/setup")
    button(page, "Adopt 0x").click()
    page.get_by_role("dialog").get_by_label("Name").fill("Freezer")
    page.get_by_role("dialog").get_by_label("Room").fill("Cellar")
    page.keyboard.press("Enter")
    house.until("home.cellar_freezer.switch", False)


def set_up_messages(tab: Tab, house: RealHouse, phone: LocalServer) -> None:
    page = tab.page
    button(page, "New channel").click()
    page.get_by_label("Address of the topic").fill("family")
    page.get_by_label("Token").fill(" tk_sesame ")
    button(page, "Save and test").click()
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("expected a URL")
    tab.check("channel")
    page.get_by_label("Address of the topic").fill(f"{phone.url}/family")
    button(page, "Save and test").click()
    expect(page.get_by_text("The test message was sent.")).to_be_visible(timeout=60_000)
    assert phone.requests[0].headers["authorization"] == "Bearer tk_sesame"
    assert "sesame" not in house.kv("dump", "agent") + house.log


def rename_twice_and_undo(tab: Tab, house: RealHouse) -> None:
    page = tab.open("#/value/home.plug")
    for name in ("Extractor", "Blower"):
        button(page, "Name and room").click()
        page.get_by_role("dialog").get_by_role("textbox", name="Name").fill(name)
        page.keyboard.press("Enter")
        expect(page.locator(".toasts")).to_contain_text(f"Changed {name}.")
    house.kv("set", "home.door", "true")
    house.until("home.plug", True)
    tab.open("#/setup")
    page.reload()
    expect(button(page, "Undo: Changed Blower")).to_be_visible()
    tab.check("setup")
    for name in ("Blower", "Extractor"):
        button(page, f"Undo: Changed {name}").click()
        expect(button(page, f"Undo: Changed {name}")).to_have_count(0)
    assert json.loads(house.kv("get", "@.about.home.plug", "--format", "json"))["name"] == "Bath fan"
    expect(page.get_by_text("This house is kept in files")).to_have_count(0)


def delete_a_helper(tab: Tab) -> None:
    page = tab.open("#/value/home.armed")
    button(page, "Delete").first.click()
    expect(page.get_by_role("dialog")).to_contain_text("It will no longer work with Armed (Hall).")
    tab.check("deleting")
    button(page.get_by_role("dialog"), "Delete").click()
    expect(page.locator(".toasts")).to_contain_text("Deleted Armed.")


def mend_from_the_inbox(tab: Tab, house: RealHouse) -> None:
    page = tab.open("#/inbox")
    expect(page.get_by_role("heading", name=re.compile(SILENT))).to_be_visible()
    expect(page.get_by_role("heading", name="The rule “Airing” cannot act without Armed.")).to_be_visible()
    tab.check("inbox")
    page.get_by_role("link", name="Open the rule").click()
    expect(page.get_by_role("article", name="house.airing").locator(".tag")).to_have_text("error")
    button(tab.open("#/setup"), "Undo: Deleted Armed").click()
    house.until("home.armed", True)
    expect(tab.open("#/rules").get_by_role("article", name="house.airing").locator(".tag")).to_have_text("ready")
