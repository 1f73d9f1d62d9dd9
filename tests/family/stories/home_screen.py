"""The owner sees whether all is well, marks a device, and invites a child and a guest. All of it happens on phones."""

from __future__ import annotations

import json
import re
from functools import partial

from playwright.sync_api import Locator

from tests.agents.web.house import button
from tests.failover.lan import until
from tests.family import models
from tests.family.devices import SWITCH
from tests.family.family import Family
from tests.support.browser import Tab, expect

MORE_DEVICES = {"Freezer": ("Cellar", models.SONOFF_PLUG, SWITCH), "TV": ("Living", models.IKEA_PLUG, SWITCH)}
ADDITIONS = """
values:
  home.people.eva: {name: Eva, kind: presence, initial: true}
  home.people.tom: {name: Tom, kind: presence, initial: false}
  home.air_the_bath: {name: Air the bath, area: Bath, kind: button}
  home.alarm_clock: {name: Alarm clock, area: Bedroom, kind: time_of_day, initial: "06:45"}
rules:
  fan_timer: {when: home.air_the_bath, do: [{home.bath_fan: on}, 30 min, {home.bath_fan: off}]}
entries:
  web.rooms: [Living, Bath, Kitchen, Bedroom, Hall]
"""
WRITE = """([path, value]) => kvnode.kv.api.ask(`entries/${path}`, {method: "PUT", body: value})
  .then(() => "written", (error) => error.message)"""


def story(home: Family) -> None:
    owner = partial(home.page.on_another_phone, home.owners_login)
    home.apply("additions.yaml", ADDITIONS)
    until(lambda: re.search(r"fan_timer\s+ready", home.kv("rules", "list")), "the rule")
    for name in ("sofa_lamp", "kitchen_lamp", "freezer", "air_the_bath"):
        home.kv("set", f"home.{name}", "true")
    home.zigbee["Terrace contact"].report("genOnOff", onOff=1)
    home.check(dict.fromkeys(("Sofa lamp", "Kitchen lamp", "Freezer", "Bath fan", "Terrace contact"), True))

    owner(use_the_details)
    home.check({"Bath radiator": 17.5})
    owner(look_around)
    owner(mark_the_freezer)

    link = json.loads(home.kv("--format", "json", "web", "invite", "mia", "--child"))["link"]
    home.zigbee["Cellar leak"].sense(True)
    home.check({"Cellar leak": True, "Water main": False})
    home.page.on_another_phone(link.partition("#login=")[2], as_a_child, locale="de-DE")
    home.check()

    guest = partial(home.page.on_another_phone, owner(invite_a_guest))
    guest(as_a_guest)
    home.check({"Hall lamp": True})
    owner(revoke_the_guest)
    assert "Visitor" not in home.kv("user", "list")

    owner(make_a_rule)  # last, since a new rule has a warning until it has recorded its ten minutes
    assert "change_over(home.bath_climate.temperature, 10 min) >= 2.5" in home.kv("get", "agent.rules.house.Reminder")


def tile(tab: Tab, name: str) -> Locator:
    return tab.page.locator(f'[data-device="home.{name}"]')


def use_the_details(tab: Tab) -> None:
    page = tab.page
    tile(tab, "sofa_lamp").get_by_role("link").tap()
    dimmer = page.get_by_role("slider", name="Brightness")
    expect(dimmer).to_be_in_viewport(ratio=1)
    dimmer.fill("60")
    expect(page.locator(".dimmer")).to_contain_text("60 %")
    expect(page.get_by_text("Power on behavior")).to_be_hidden()
    tab.check("lamp")
    tab.open()
    tab.press(tile(tab, "bath_radiator").get_by_role("link"))
    tab.press(page.get_by_role("slider", name="Bath radiator", exact=True), "ArrowUp")
    expect(page.locator(".hero .big")).to_contain_text("17.5")
    tab.check("radiator")


def look_around(tab: Tab) -> None:
    page = tab.page
    expect(page.locator(".overview b")).to_have_text(["Eva", "Terrace contact open", "2 lights on", "All is well"])
    expect(tile(tab, "bath_fan")).to_contain_text(re.compile(r"\d:\d\d left"))
    for name, icon in {"bath_fan": "fan", "freezer": "snowflake", "tv": "tv"}.items():
        expect(tile(tab, name).locator(".glyph")).to_have_attribute("data-icon", icon)
    expect(tile(tab, "bath_radiator")).to_contain_text("room 20.0 °C")
    tab.check("home")
    tab.press(button(page, "Doors, windows"))
    expect(page.locator(".tile .name").first).to_have_text("Terrace contact")
    tab.check("doors")


def mark_the_freezer(tab: Tab) -> None:
    page = tab.page
    dialog = page.get_by_role("dialog")
    tile(tab, "freezer").get_by_role("link").tap()
    tab.press(button(page, "Name and room"))
    tab.press(dialog.get_by_text("Icon"))
    dialog.get_by_label("refrigerator").check()
    for mark in ("Ask first", "Adults only"):
        tab.press(dialog.get_by_label(mark), "Space")
    tab.check("marks")
    tab.press(button(dialog, "Save"))
    expect(page.locator(".hero .glyph")).to_have_attribute("data-icon", "refrigerator")
    tab.open()
    tile(tab, "freezer").get_by_role("switch").tap()
    expect(button(dialog, "Turn off")).to_be_visible()
    button(dialog, "Cancel").tap()


def make_a_rule(tab: Tab) -> None:
    page = tab.open("#/rules")
    button(page, "New rule").tap()
    when = page.get_by_role("group", name=re.compile("^When"))
    tab.press(button(when, "Rise or fall"))
    when.get_by_label("Device").select_option(label="Bath climate")
    when.get_by_label("Value").fill("2,5")
    tab.press(button(when, "Time"))
    expect(button(when, "vary randomly")).to_be_visible()
    when.get_by_label("Time of day: Kind").select_option(label="Alarm clock")
    tab.press(button(page.get_by_role("group", name="Only if"), "People"))
    tab.press(button(page.locator(".rule-form"), "Message"))
    page.get_by_role("textbox", name="Message").fill("Shall I air the bath?")
    tab.press(button(page, "Button"))
    page.get_by_role("textbox", name="Button 1").fill("Do it")
    then = page.locator(".branch").get_by_role("group", name="Then")
    button(then, "Device").click()
    then.get_by_label("Device").select_option(label="Air the bath")
    tab.press(button(page, "repeat every"))
    ending = page.get_by_role("group", name="Until")
    tab.press(button(ending, "People"))
    ending.get_by_label("People").select_option(label="Someone is at home")
    page.get_by_label("Name").fill("Reminder")
    for words in ("time of Alarm clock", "risen by 2.5 °C within 10 min", "nobody is at home", "answer is “Do it”"):
        expect(page.locator(".replay")).to_contain_text(words)
    expect(page.locator(".sentence")).to_contain_text("Repeat every 5 min, until someone is at home")
    tab.check("form")
    tab.press(button(page, "Save"))
    expect(page.get_by_role("article", name="house.Reminder")).to_be_visible()


def as_a_child(tab: Tab) -> None:
    page = tab.page
    expect(button(page, "Hinweise")).to_contain_text("Cellar leak")
    expect(tile(tab, "bath_fan")).to_contain_text("noch")
    expect(tile(tab, "freezer").get_by_role("switch")).to_have_count(0)
    tab.check("child")
    tab.allow("403")
    assert "for adults only" in page.evaluate(WRITE, ["home.freezer.switch.set", False])
    assert "overwrite the reading" in page.evaluate(WRITE, ["home.cellar_leak.moisture", False])


def invite_a_guest(tab: Tab) -> str:
    page = tab.open("#/setup")
    dialog = page.get_by_role("dialog")
    expect(page.get_by_role("link", name="Alarm clock")).to_be_visible()
    tab.press(button(page, "Invite someone"))
    dialog.get_by_label("Name").fill("Visitor")
    dialog.get_by_label("Role").select_option("guest")
    for room in ("Garage", "Hall"):
        tab.press(dialog.get_by_label(room), "Space")
    tab.check("invitation")
    tab.press(button(dialog, "Show QR code"))
    return page.get_by_label("Link").input_value().partition("#login=")[2]


def as_a_guest(tab: Tab) -> None:
    page = tab.page
    expect(page.locator(".room h2")).to_have_text(["Garage", "Hall"])
    expect(page.locator(".overview b")).to_have_text(["All off", "All is well"])
    tile(tab, "hall_lamp").get_by_role("switch").tap()
    expect(button(page, "Lights")).to_contain_text("1 light on")
    tab.check("guest")
    tile(tab, "hall_lamp").get_by_role("link").tap()
    expect(page.get_by_role("slider", name="Brightness")).to_be_visible()
    tab.check("guest-lamp")
    tab.allow("403")
    for path in ("home.front_lock.lock.set", "home.garage.door.set", "home.tv.switch.set"):
        assert "you may not" in page.evaluate(WRITE, [path, False])


def revoke_the_guest(tab: Tab) -> None:
    page = tab.open("#/setup")
    expect(page.get_by_text("Guest in Garage, Hall until")).to_be_visible()
    tab.check("people")
    tab.press(button(page, "Revoke Visitor"))
    tab.press(button(page.get_by_role("dialog"), "Revoke"))
    expect(button(page, "Revoke Visitor")).to_have_count(0)
