"""The owner does each everyday task of docs/agents/web.md on a tablet, and takes the guide's picture of it.

The pictures go into the folder that SCREENSHOTS names. ``make screenshot`` runs this story.
"""

from __future__ import annotations

import math
import os
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from playwright.sync_api import Locator

from tests.agents.web.house import button
from tests.failover.lan import until
from tests.family import models
from tests.family.devices import SWITCH
from tests.family.family import Family
from tests.family.stories.costs import enter_the_price, last_month
from tests.family.stories.home_screen import tile
from tests.family.views import kv
from tests.support.browser import Tab, expect

MORE_DEVICES = {"Freezer": ("Cellar", models.SONOFF_PLUG, SWITCH), "Dryer plug": ("Cellar", models.INNR_PLUG, SWITCH)}
ADDITIONS = """
agents: {series: {}}
values:
  home.people.eva: {name: Eva, kind: presence, initial: true}
entries:
  web.rooms: [Living, Bath, Kitchen, Bedroom, Hall]
"""
TABLET = {"width": 680, "height": 1400}
MARGIN = 10
Task = Callable[[Tab], list[Locator]]
"""Does something on the page, and returns the elements that its picture shows."""


def story(home: Family) -> None:
    prepare(home)
    for name, task in PICTURES.items():
        if name == "error":  # last, so that all is well in the other pictures
            unplug_the_freezer(home)
        home.page.on_another_phone(home.owners_login, partial(photograph, name, task), viewport=TABLET)


def photograph(name: str, task: Task, tab: Tab) -> None:
    """Do a task, and save the smallest part of the window that holds the elements which it returns."""
    elements = task(tab)
    for element in elements:
        expect(element).to_be_in_viewport(ratio=0.99)
    tab.page.evaluate("document.activeElement.blur()")
    tab.page.locator(".toasts").evaluate_all("all => all.forEach((toasts) => (toasts.style.visibility = 'hidden'))")
    margin = 0 if elements[0].evaluate("element => element.localName") == "dialog" else MARGIN
    tab.settle()
    boxes = [element.bounding_box() for element in elements]
    left, top = (max(0, min(box[axis] for box in boxes) - margin) for axis in "xy")
    right = max(box["x"] + box["width"] for box in boxes) + margin
    bottom = max(box["y"] + box["height"] for box in boxes) + margin
    clip = {"x": left, "y": top, "width": right - left, "height": bottom - top}
    tab.page.screenshot(path=Path(os.environ["SCREENSHOTS"], f"{name}.png"), clip=clip)


# -- what has happened in the house ----------------------------------------------------------------------------


def prepare(home: Family) -> None:
    """Give the house a past, lamps that are on, a rule that has acted, and a device to adopt."""
    home.apply("tour.yaml", ADDITIONS)
    for name in ("Washer plug", "Dryer plug"):
        home.zigbee[name].report("seMetering", currentSummDelivered=0)
    until(lambda: "home.dryer_plug.energy" in kv(home.admin, "series", "list").stdout, "the series agent")
    for readings in (last_month(), last_day()):
        file = home.admin.card / "past.csv"
        file.write_text(readings)
        home.kv("series", "import", file)
    home.kv("set", "home.sofa_lamp", "true")
    home.kv("set", "home.kitchen_lamp", "true")
    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=1)
    home.check({"Sofa lamp": True, "Kitchen lamp": True, "Hall motion": True, "Stairs lamp": True})
    home.zigbee.gateway.join(models.SONOFF_THERMOMETER, "New thermometer")


def last_day() -> str:
    """Return a day of temperatures in the bedroom, which approach its present 21.5 °C in two waves."""
    now = datetime.now(UTC)
    lines = ["time,path,value"]
    for minutes in range(24 * 60, 0, -10):
        degrees = 21.5 - 1.5 * math.sin(minutes / 230) - 0.4 * math.sin(minutes / 70)
        lines.append(f"{(now - timedelta(minutes=minutes)).isoformat()},home.bedroom_climate.temperature,{degrees:.2f}")
    return "\n".join(lines) + "\n"


def unplug_the_freezer(home: Family) -> None:
    impatient = {"id": "Freezer", "options": {"availability": {"timeout": 0.05}}}  # minutes, in place of ten
    home.zigbee.gateway.ask("bridge/request/device/options", impatient)
    home.zigbee["Freezer"].report("genOnOff", onOff=0)
    home.zigbee["Freezer"].unplug()


# -- the tasks -------------------------------------------------------------------------------------------------


def card(tab: Tab, heading: str) -> Locator:
    return tab.page.locator(".card", has=tab.page.get_by_role("heading", name=re.compile(f"^\\s*{heading}")))


def room(tab: Tab, name: str) -> Locator:
    return tab.page.locator(".room", has=tab.page.get_by_role("heading", name=name))


def open_details(tab: Tab, device: str) -> Locator:
    """Open a device's details, and return their heading."""
    tile(tab, device).get_by_role("link").tap()
    return tab.page.locator(".sheet .page-head")


def switch(tab: Tab) -> list[Locator]:
    overview = tab.page.locator(".overview")
    expect(overview).to_contain_text("3 lights on")
    return [overview, room(tab, "Living")]


def dim(tab: Tab) -> list[Locator]:
    heading = open_details(tab, "sofa_lamp")
    tab.page.get_by_role("slider", name="Brightness").fill("60")
    expect(tab.page.locator(".dimmer")).to_contain_text("60 %")
    expect(card(tab, "Why")).to_be_visible()
    return [heading, tab.page.locator(".hero")]


def hold(tab: Tab) -> list[Locator]:
    heading = open_details(tab, "bath_fan")
    button(tab.page, "Keep for 2 hours").tap()
    expect(tab.page.locator(".holder")).to_contain_text("Held by owner until")
    expect(card(tab, "Why")).to_contain_text("owner")
    return [heading, tab.page.locator(".hero")]


def see_why(tab: Tab) -> list[Locator]:
    heading = open_details(tab, "stairs_lamp")
    expect(card(tab, "Why")).to_contain_text(re.compile("the rule stairs.*Hall motion", re.DOTALL))
    return [heading, card(tab, "Why")]


def see_the_past(tab: Tab) -> list[Locator]:
    open_details(tab, "bedroom_climate")
    expect(tab.page.locator(".plot canvas")).to_be_visible()
    return [card(tab, "History")]


def set_a_week(tab: Tab) -> list[Locator]:
    page = tab.page
    open_details(tab, "bath_radiator")
    button(page, "Set times").tap()
    button(page, "Save").tap()
    expect(page.locator(".hero .next")).to_contain_text("°C until")
    expect(page.get_by_text("No running rule follows this week")).to_have_count(0)
    return [card(tab, "Week").get_by_role("heading").first, page.locator(".bar").last]


def make_a_rule(tab: Tab) -> list[Locator]:
    page = tab.open("#/rules")
    button(page, "New rule").tap()
    when, then = (page.get_by_role("group", name=name, exact=True) for name in ("When", "Then"))
    for group, device in ((when, "Terrace contact"), (then, "Shelf lamp")):
        button(group, "Device").click()
        group.get_by_label("Device").select_option(label=device)
    page.get_by_label("Name").fill("Terrace")
    expect(page.locator(".sentence")).to_contain_text(re.compile("Terrace contact becomes open.*Shelf lamp"))
    return [button(page, "While it lasts"), when, page.locator(".sentence")]


def save_a_scene(tab: Tab) -> list[Locator]:
    page = tab.page
    button(page, "Save this room as a scene: Kitchen").tap()
    button(page, "Rename").tap()
    page.locator("dialog.question").get_by_label("Name").fill("Cooking")
    page.keyboard.press("Enter")
    expect(button(room(tab, "Kitchen"), "Cooking")).to_be_visible()
    return [room(tab, "Kitchen")]


def see_the_costs(tab: Tab) -> list[Locator]:
    enter_the_price(tab)
    devices = tab.page.get_by_role("region", name="Devices")
    button(tab.page, "Previous period").tap()
    expect(devices).to_contain_text("€21.60")
    return [devices]


def adopt(tab: Tab) -> list[Locator]:
    tab.open("#/setup")
    expect(button(tab.page, "Adopt New thermometer")).to_be_visible()
    return [card(tab, "New devices"), card(tab, "Zigbee")]


def name_and_place(tab: Tab) -> list[Locator]:
    open_details(tab, "freezer")
    button(tab.page, "Name and room").tap()
    dialog = tab.page.locator("dialog.question")
    dialog.get_by_label("Ask first").check()
    return [dialog]


def invite(tab: Tab) -> list[Locator]:
    """Stop before the QR code, which is a login."""
    page = tab.open("#/setup")
    button(page, "Invite someone").tap()
    dialog = page.locator("dialog.question")
    dialog.get_by_label("Name").fill("Mia")
    dialog.get_by_label("Role").select_option("child")
    expect(dialog.get_by_label("May open outer doors and gates")).to_be_visible()
    return [dialog]


def read_an_error(tab: Tab) -> list[Locator]:
    tab.open("#/inbox")
    expect(card(tab, "Errors")).to_contain_text("Check its power or battery")
    return [card(tab, "Errors")]


PICTURES: dict[str, Task] = {
    "switch": switch,
    "dim": dim,
    "hold": hold,
    "why": see_why,
    "past": see_the_past,
    "week": set_a_week,
    "rule": make_a_rule,
    "scene": save_a_scene,
    "costs": see_the_costs,
    "adopt": adopt,
    "name": name_and_place,
    "invite": invite,
    "error": read_an_error,
}
