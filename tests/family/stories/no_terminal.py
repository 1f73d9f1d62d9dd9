"""The owner makes rules, scenes and a heating week on a phone, and Eva moves the heating's times on hers."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from functools import partial

from tests.agents.web.house import MARKUP, button
from tests.failover.lan import until
from tests.family.family import Family
from tests.support.browser import Tab, expect

WEEK = "home.weeks.bath_radiator"
RADIATOR = "#/value/home.bath_radiator.climate.setpoint"
Visit = Callable[..., None]


def story(home: Family) -> None:
    link = json.loads(home.kv("--format", "json", "web", "invite", "eva"))["link"]
    home.kv("set", "agent.series.house", '{"pattern": "home.#"}')
    owner = partial(home.page.on_another_phone, home.owners_login)
    eva = partial(home.page.on_another_phone, link.partition("#login=")[2])
    for chapter in (heating, remote_and_scene, rule_and_helper, wording):
        chapter(home, owner, eva)


def rule_is_running(home: Family, name: str) -> None:
    until(lambda: re.search(rf"{name}\s+(ready|off)", home.kv("rules", "list")), f"the rule {name}")


# -- the week --------------------------------------------------------------------------------------------------


def heating(home: Family, owner: Visit, eva: Visit) -> None:
    def in_force() -> float:
        return json.loads(home.kv("get", "home.bath_radiator.climate.setpoint.set"))

    owner(add_a_week)
    assert home.kv("get", WEEK).strip('"\n') == "mon-sun 06:00 21, 22:00 17"
    eva(move_a_time)
    assert home.kv("get", WEEK).strip('"\n') == "mon-tue 07:30 21.5, 22:00 17; wed-sun 06:00 21, 22:00 17"
    eva(go_away)
    home.check({"Bath radiator": 16})
    eva(come_back, locale="de-DE")
    until(lambda: in_force() != 16, "the week's own value")
    home.check({"Bath radiator": in_force()})


def add_a_week(tab: Tab) -> None:
    page = tab.open(RADIATOR)
    tab.press(button(page, "Set times"))
    tab.press(button(page, "Save"))
    expect(page.locator(".hero .next")).to_have_text(re.compile(r"(21 °C until 22:00|17 °C until 06:00)"))


def move_a_time(tab: Tab) -> None:
    page = tab.open()
    expect(page.locator('[data-device="home.bath_radiator"] .next')).to_contain_text("°C until")
    expect(button(page, "Save this room as a scene")).to_have_count(0)
    page.get_by_role("link", name="Bath radiator").tap()
    monday = page.locator('.bar[data-day="0"]')
    monday.scroll_into_view_if_needed()
    tab.settle()
    box = monday.bounding_box()
    devtools = page.context.new_cdp_session(page)
    for touch, hours in (
        ("touchStart", [6]),
        ("touchMove", [7]),
        ("touchMove", [9]),
        ("touchMove", [7.5]),
        ("touchEnd", []),
    ):
        points = [{"x": box["x"] + box["width"] * hour / 24, "y": box["y"] + 20} for hour in hours]
        devtools.send("Input.dispatchTouchEvent", {"type": touch, "touchPoints": points})
        tab.settle()
    button(page, "Raise the value from 07:30").tap()
    button(page, "Copy day").tap()
    page.locator("dialog.question").get_by_label("Tuesday").tap()
    button(page.locator("dialog.question"), "Copy").tap()
    tab.check("week")
    tab.press(button(page, "Save"))
    expect(page.get_by_text("Not saved yet")).to_have_count(0)
    assert page.evaluate("kvnode.kv.may('read', 'agent.rules.house')") is False


def go_away(tab: Tab) -> None:
    page = tab.open(RADIATOR)
    tab.press(button(page, "Away until"))
    for _ in range(2):
        tab.press(button(page, "Lower the value meanwhile"))
    tab.check("away")
    tab.press(button(page.locator("dialog.question"), "Save"))
    expect(page.locator(".absence")).to_contain_text(re.compile("Away until Sunday.*16:00: 16 °C"))


def come_back(tab: Tab) -> None:
    page = tab.open(RADIATOR)
    expect(page.locator(".hero .next")).to_contain_text("16 °C bis")
    tab.check("week-german")
    button(page, "Wir sind zurück").click()
    expect(page.locator(".absence")).to_have_count(0)


# -- a remote and a scene --------------------------------------------------------------------------------------


def remote_and_scene(home: Family, owner: Visit, eva: Visit) -> None:
    owner(partial(tie, remote="Living remote", lamp="Kitchen lamp", answer="now switches and dims Kitchen lamp"))
    rule_is_running(home, "living_remote_kitchen_lamp_on")
    home.zigbee["Living remote"].send("genOnOff", "on")
    home.kv("set", "home.living_blind", "30")
    home.check({"Kitchen lamp": True, "Sofa lamp": True, "Shelf lamp": True, "Living blind": 30})
    home.kv("set", "home.sofa_lamp.light.colour", '{"red": 0, "green": 0, "blue": 255}')

    owner(save_a_scene)
    rule_is_running(home, "living_scene_1")
    assert "sofa_lamp.light.colour_temp" not in home.kv("get", "agent.rules.house.living_scene_1")
    home.zigbee["Living remote"].send("genOnOff", "off")
    home.kv("set", "home.living_blind", "100")
    home.check({"Kitchen lamp": False, "Sofa lamp": False, "Shelf lamp": False, "Living blind": 100})
    eva(play_the_scene)
    home.check({"Sofa lamp": True, "Shelf lamp": True, "Living blind": 30})


def tie(tab: Tab, remote: str, lamp: str, answer: str) -> None:
    page = tab.page
    page.get_by_role("link", name=remote).tap()
    button(page, "Control a lamp").tap()
    expect(button(page, lamp)).to_be_visible()
    tab.check("remote")
    button(page, lamp).tap()
    expect(page.locator(".toasts")).to_contain_text(answer)


def save_a_scene(tab: Tab) -> None:
    page = tab.page
    button(page, "Save this room as a scene: Living").tap()
    button(page, "Rename").tap()
    page.locator("dialog.question").get_by_label("Name").fill(MARKUP)
    page.keyboard.press("Enter")
    expect(button(page, MARKUP)).to_be_visible()
    tab.check("rooms")


def play_the_scene(tab: Tab) -> None:
    with tab.page.expect_response("**/entries/home.scenes.*"):
        button(tab.page, MARKUP).tap()


# -- a rule with a branch --------------------------------------------------------------------------------------


def rule_and_helper(home: Family, owner: Visit, eva: Visit) -> None:
    owner(make_a_rule)
    rule_is_running(home, "Terrace")
    home.zigbee["Terrace contact"].report("genOnOff", onOff=1)
    home.check({"Terrace contact": True, "Hall lamp": True})
    owner(show_the_rule, locale="de-DE")


def make_a_rule(tab: Tab) -> None:
    page = tab.open("#/setup")
    tab.press(button(page, "New helper"))
    page.locator("dialog.question").get_by_label("Name").fill("Guests")
    page.keyboard.press("Enter")
    expect(page.get_by_role("link", name="Guests")).to_be_visible()
    tab.check("setup")

    tab.open("#/rules")
    tab.press(button(page, "New rule"))
    when = page.get_by_role("group", name="When", exact=True)
    tab.press(button(when, "Device"))
    when.get_by_label("Device").select_option(label="Terrace contact")
    only_if = page.get_by_role("group", name="Only if")
    tab.press(button(only_if, "Days"))
    for day in ("Saturday", "Sunday"):
        tab.press(only_if.get_by_label(day), "Space")
    tab.press(button(page, "Branch"))
    branch = page.locator(".branch")
    branch.get_by_role("group", name="If", exact=True).get_by_label("Device").select_option(label="Guests")
    for title, lamp in (("Then", "Stairs lamp"), ("Otherwise", "Hall lamp")):
        actions = branch.get_by_role("group", name=title, exact=True)
        button(actions, "Device").click()
        actions.get_by_label("Device").select_option(label=lamp)
    page.get_by_label("Name").fill("Terrace")
    expect(page.locator(".sentence")).to_contain_text("When Terrace contact becomes open")
    expect(page.locator(".replay")).to_contain_text("Stairs lamp is also set by")
    tab.check("editor")
    tab.press(button(page, "Save"))
    expect(page.get_by_role("article", name="house.Terrace")).to_be_visible()
    tab.check("rules")


def show_the_rule(tab: Tab) -> None:
    page = tab.open("#/rules/airing")
    button(page, "Bearbeiten house.airing").click()
    expect(page.locator(".sentence")).to_contain_text("Solange Bath window offen ist")
    tab.check("editor-german")


# -- wording ---------------------------------------------------------------------------------------------------


def wording(home: Family, owner: Visit, eva: Visit) -> None:
    home.apple_home.say("Bedroom lamp", ON=True)
    home.check({"Bedroom lamp": True})
    eva(read_the_logbook)
    owner(look_at_the_energy)
    home.zigbee.stop()
    owner(doubt_the_rooms)
    home.zigbee.start()


def read_the_logbook(tab: Tab) -> None:
    lines = tab.open("#/logbook").locator(".logbook li")
    expect(lines.filter(has_text="Bedroom lamp: on")).to_contain_text("by Apple Home")
    tab.check("logbook")
    blind = lines.filter(has_text=re.compile("Living blind[^:]*:")).locator("b")
    expect(blind.nth(2)).to_be_visible()
    assert blind.all_inner_texts()[:3] == ["30 % open", "open", "30 % open"]
    expect(lines.filter(has_text="Sofa lamp colour").first).to_contain_text("Sofa lamp colour: blue")


def look_at_the_energy(tab: Tab) -> None:
    page = tab.open("#/energy")
    expect(page.get_by_label("Which meter")).to_have_value("")
    expect(page.get_by_role("link", name="Washer plug")).to_be_visible()
    expect(page.locator(".flow")).to_have_count(0)
    tab.check("energy")


def doubt_the_rooms(tab: Tab) -> None:
    living = tab.page.locator(".room", has=tab.page.get_by_role("heading", name="Living")).locator("header")
    expect(living).to_contain_text("3 devices unknown")
    expect(living).not_to_contain_text("lights on")
