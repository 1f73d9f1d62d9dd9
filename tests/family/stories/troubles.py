"""A battery runs low, the freezer's plug dies, and then there is smoke and water. The owner mends things by phone."""

from __future__ import annotations

import re
from functools import partial

from tests.agents.web.house import button
from tests.family import models
from tests.family.devices import SWITCH
from tests.family.family import Family
from tests.family.stories.home_screen import tile
from tests.support.browser import Tab, expect

MORE_DEVICES = {"Freezer": ("Cellar", models.SONOFF_PLUG, SWITCH)}


def story(home: Family) -> None:
    owner = partial(home.page.on_another_phone, home.owners_login)
    home.apply("troubles.yaml", "values: {home.party: {name: Party, area: Living, kind: switch, initial: false}}\n")
    home.zigbee["Bath window"].report("genPowerCfg", batteryPercentageRemaining=10)
    impatient = {"id": "Freezer", "options": {"availability": {"timeout": 0.05}}}  # minutes, in place of ten
    home.zigbee.gateway.ask("bridge/request/device/options", impatient)
    home.zigbee["Freezer"].report("genOnOff", onOff=0)
    home.zigbee["Freezer"].unplug()
    owner(look_at_the_freezer)

    home.zigbee["Hall smoke"].sense(True)
    home.zigbee["Kitchen leak"].sense(True)
    owner(see_the_alarms)
    owner(look_for_a_successor)
    owner(delete_a_helper)


def look_at_the_freezer(tab: Tab) -> None:
    page = tab.page
    expect(button(page, "Attention")).to_contain_text("Freezer (Cellar): no contact")
    button(page, "Attention").tap()
    expect(page.locator(".listed .tile .name")).to_have_text(["Freezer", "Bath window"])
    tab.open("#/inbox")
    expect(page.get_by_text("Check its power or battery").first).to_be_visible()
    assert not re.search(r"agent\.mqtt|zigbee2mqtt|0x[0-9a-f]{16}", page.locator("main").inner_text())
    page.get_by_text("Details").first.click()
    expect(page.get_by_text("agent.mqtt.house").first).to_be_visible()
    page.get_by_text("Details").first.click()
    tab.check("freezer")


def see_the_alarms(tab: Tab) -> None:
    alarms = tab.page.get_by_role("alert")
    expect(alarms).to_have_text([re.compile("Smoke!.*Hall"), re.compile("Water!.*Kitchen")])
    expect(alarms.last).to_be_in_viewport(ratio=1)
    tab.check("alarms")


def look_for_a_successor(tab: Tab) -> None:
    page = tab.page
    tile(tab, "freezer").get_by_role("link").tap()
    expect(page.locator(".hero .reason")).to_be_hidden()
    button(page, "Replace").tap()
    page.get_by_label("New device").select_option(label="Coffee plug, Kitchen")
    tab.check("replace")


def delete_a_helper(tab: Tab) -> None:
    page = tab.page
    tile(tab, "party").get_by_role("link").tap()
    held = []
    page.route("**/api/v1/edits", lambda route: held.append(route), times=1)
    button(page, "Delete").tap()
    expect(page.get_by_text("Working …")).to_be_visible()
    tab.check("working")
    held[0].continue_()
    tab.press(button(page.locator("dialog.question"), "Delete"))
    expect(page.locator(".toasts")).to_contain_text("Deleted Party")
