"""The owner says on a phone what things are: a gate, a group and a lamp. The files and the rules agree."""

from __future__ import annotations

import json
import re
from functools import partial

from tests.agents.web.house import button
from tests.failover.lan import until
from tests.family import models
from tests.family.family import Family
from tests.family.stories.no_terminal import Visit, rule_is_running
from tests.family.stories.yard_gate import CONTACT, Gate
from tests.support.browser import Tab, expect

MORE_DEVICES = {"Yard drive": ("Yard", models.SONOFF_RELAY, None)}
HOUSE = f"""
values:
  home.yard_reed: {{kind: open, name: Yard reed, area: Yard, knx: {{address: {CONTACT}}}}}
  home.guests: {{kind: switch}}
  home.sunrise: {{kind: button, name: Sunrise, area: Bedroom}}
rules:
  old_style: {{when: home.sunrise, do: {{cover in home: 100}}}}
"""
ALARM = """
rules:
  alarm: {when: home.terrace_contact, if: value and not home.guests, do: {home.hall_lamp: true}}
"""


def story(home: Family) -> None:
    owner = partial(home.page.on_another_phone, home.owners_login)
    home.apply("things.yaml", HOUSE)
    for chapter in (gate_and_blinds, group, page_and_file, alarm):
        chapter(home, owner)


# -- a gate is no blind ----------------------------------------------------------------------------------------


def gate_and_blinds(home: Family, owner: Visit) -> None:
    gate = Gate(home)
    until(lambda: gate.report() or "home.yard_reed" in home.kv("list", "home"), "the contact")
    owner(make_it_a_gate)
    until(lambda: f"{gate.path}.position" in home.kv("list", gate.path), "the gate's position")
    owner(partial(move_the_gate, gate=gate))
    assert gate.pulses == 2

    owner(raise_all_blinds)
    rule_is_running(home, "Blinds")
    assert "blind in home" in home.kv("get", "agent.rules.house.Blinds")
    for blind in ("home.living_blind", "home.bedroom_blind"):
        home.kv("set", blind, "30")
    home.check({"Living blind": 30, "Bedroom blind": 30})
    home.kv("set", "home.sunrise", "true")
    home.check({"Living blind": 100, "Bedroom blind": 100})
    gate.follow_relay()
    assert gate.pulses == 2


def make_it_a_gate(tab: Tab) -> None:
    page = tab.page
    page.get_by_role("link", name="Yard drive").tap()
    button(page, "Name and room").tap()
    dialog = page.locator("dialog.question")
    expect(dialog.get_by_label("An entrance (outer door or gate)")).not_to_be_checked()
    dialog.get_by_label("Type").select_option(label="Garage door or gate")
    expect(dialog.get_by_label("An entrance (outer door or gate)")).to_be_checked()
    dialog.get_by_label("Contact while it is shut").select_option(label="Yard reed")
    dialog.get_by_label("Seconds from one end").fill("3")
    tab.check("gate-dialog")
    button(dialog, "Save").click()
    expect(page.locator(".toasts")).to_contain_text("Changed Yard drive")


def move_the_gate(tab: Tab, gate: Gate) -> None:
    page = tab.page
    page.get_by_role("link", name="Yard drive").tap()
    state = page.locator(".hero .big")
    expect(state).to_have_text("Closed")
    expect(page.locator("main").get_by_role("switch")).to_have_count(0)
    expect(page.get_by_role("slider")).to_have_count(0)
    tab.check("gate")
    button(page, "Open: Yard drive").click()
    button(page.locator("dialog.question"), "Open").click()
    until(lambda: gate.follow_relay() or state.inner_text() == "Open", "the open gate")
    button(page, "Close: Yard drive").click()
    until(lambda: gate.follow_relay() or state.inner_text() == "Closed", "the closed gate")


def raise_all_blinds(tab: Tab) -> None:
    page = tab.open("#/rules")
    tab.press(button(page, "New rule"))
    when = page.get_by_role("group", name="When", exact=True)
    tab.press(button(when, "Device"))
    when.get_by_label("Device").select_option(label="Bedroom sunrise")
    then = page.get_by_role("group", name="Then", exact=True)
    tab.press(button(then, "Device"))
    expect(then.get_by_role("option", name="All lights", exact=True)).to_have_count(1)
    then.get_by_label("Device").select_option(label="All blinds")
    page.get_by_label("Name").fill("Blinds")
    expect(page.locator(".sentence")).to_contain_text("open all blinds")
    tab.check("all-blinds")
    tab.press(button(page, "Save"))
    expect(page.get_by_role("article", name="house.Blinds")).to_be_visible()


# -- a group of a Zigbee lamp and a KNX lamp -------------------------------------------------------------------


def group(home: Family, owner: Visit) -> None:
    owner(make_a_group)
    home.page.tap("home.groups.way_up", "switch")
    home.check({"Hall lamp": True, "Stairs lamp": True})
    assert home.kv("get", "home.groups.way_up").strip() == "true"
    owner(look_at_the_group)
    home.kv("set", "home.groups.way_up", "off")
    home.check({"Hall lamp": False, "Stairs lamp": False})
    assert home.kv("get", "home.groups.way_up").strip() == "false"


def make_a_group(tab: Tab) -> None:
    page = tab.open("#/setup")
    button(page, "New group").tap()
    dialog = page.locator("dialog.question")
    dialog.get_by_label("Name").fill("Way up")
    for lamp in ("Hall lamp", "Stairs lamp"):
        dialog.get_by_label(lamp).tap()
    expect(dialog.get_by_label("Living blind")).to_be_disabled()
    expect(dialog.get_by_label("Yard drive")).to_have_count(0)
    tab.check("group-dialog")
    button(dialog, "Create").click()
    expect(page.get_by_role("link", name="Way up")).to_be_visible()


def look_at_the_group(tab: Tab) -> None:
    expect(tab.page.locator('[data-device="home.groups.way_up"] .status')).to_have_text(re.compile(r"\s*on\s*"))
    tab.page.get_by_role("link", name="Way up").tap()
    expect(tab.page.locator(".hero").get_by_role("switch")).to_be_checked()
    tab.check("group")


# -- the page and a file describe one device -------------------------------------------------------------------


def page_and_file(home: Family, owner: Visit) -> None:
    named = home.zigbee.house_file().replace('"name": "Yard drive"', '"name": "Yard drive", "icon": "fence"')
    home.apply("zigbee.yaml", named)
    about = json.loads(home.kv("--format", "json", "get", "@.about.home.yard_drive"))
    assert (about["icon"], about["type"], about["travel"]) == ("fence", "door", 3)
    owner(find_the_banner)


def find_the_banner(tab: Tab) -> None:
    banner = tab.open("#/setup").get_by_text("run kv export")
    expect(banner).to_be_visible()
    tab.open("#/rules")
    expect(banner).to_have_count(0)


# -- an alarm that cannot decide -------------------------------------------------------------------------------


def alarm(home: Family, owner: Visit) -> None:
    home.kv("set", "home.guests", "false")
    home.apply("alarm.yaml", ALARM)
    rule_is_running(home, "alarm")
    home.kv("delete", "home.guests")
    until(lambda: re.search(r"alarm\s+error", home.kv("rules", "list")), "the rule's error")
    home.check(cause="home.guests")
    home.kv("set", "home.guests", "false")
    home.check()
