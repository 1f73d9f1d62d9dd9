"""Jürgen is a child, and Tante Erna comes to stay. He tries to get around bedtime, and to open the house."""

from __future__ import annotations

from functools import partial
from urllib.parse import unquote

from tests.agents.web.house import button
from tests.failover.lan import until
from tests.family.family import Family
from tests.family.stories.home_screen import tile
from tests.support.browser import Tab, expect

ADDITIONS = """
agents: {series: {}}
values:
  home.school_night: {name: School night, area: Bedroom, kind: switch, initial: false, adults: true}
  home.welcome: {name: Welcome, area: Hall, kind: button}
  home.good_night: {name: Good night, area: Hall, kind: button}
rules:
  bedtime: {while: home.school_night, do: {home.bedroom_lamp: off}}
  welcome: {when: home.welcome, do: {home.front_lock.lock: false}}
  good_night:
    when: home.good_night
    do:
      - event: {home.ask: {message: "Lock the front door?", actions: [Lock, Unlock]}}
      - 10 min or until answered
      - {if: answer == 'Unlock', then: {home.front_lock.lock: false}}
      - {if: answer == 'Lock', then: {home.front_lock.lock: true}}
"""


def story(home: Family) -> None:
    owner = partial(home.page.on_another_phone, home.owners_login)
    home.keep_out_of_apple_home("home.welcome", "home.good_night")  # they may unlock the door
    home.apply("children.yaml", ADDITIONS)
    until(lambda: "home.good_night" in home.kv("get", "@.status.agent.rules.house"), "the rules")
    child = partial(home.page.on_another_phone, owner(invite_the_child))

    child(switch_the_lamp_on)
    home.check({"Bedroom lamp": True})
    home.kv("set", "home.school_night", "true")
    home.check({"Bedroom lamp": False})
    child(try_at_bedtime)
    home.check()

    home.kv("set", "home.front_lock.lock", "false")
    home.check({"Front lock": False})
    child(lock_the_door)
    home.check({"Front lock": True})

    guest = partial(home.page.on_another_phone, owner(invite_the_aunt))
    guest(look_at_the_past)


def invite(tab: Tab, name: str, role: str) -> None:
    page = tab.open("#/setup")
    expect(page.get_by_role("link", name="School night")).to_be_visible()
    button(page, "Invite someone").tap()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Name").fill(name)
    dialog.get_by_label("Role").select_option(role)
    expect(dialog).to_contain_text("Apple Home and Home Assistant have their own users")


def login_of(tab: Tab) -> str:
    tab.press(button(tab.page.get_by_role("dialog"), "Show QR code"))
    return tab.page.get_by_label("Link").input_value().partition("#login=")[2]


def invite_the_child(tab: Tab) -> str:
    invite(tab, "Jürgen", "child")
    expect(tab.page.get_by_label("May open outer doors and gates")).not_to_be_checked()
    tab.check("invite-child")
    return login_of(tab)


def invite_the_aunt(tab: Tab) -> str:
    invite(tab, "Tante Erna", "guest")
    tab.page.get_by_role("dialog").get_by_label("Bedroom").check()
    login = login_of(tab)
    assert unquote(login).startswith("Tante Erna:")
    return login


def switch_the_lamp_on(tab: Tab) -> None:
    page = tab.page
    tile(tab, "bedroom_lamp").get_by_role("switch").tap()
    tile(tab, "bedroom_lamp").get_by_role("link").tap()
    expect(page.locator("main")).to_contain_text("by Jürgen")
    expect(button(page, "Keep for 2 hours")).to_have_count(0)


def try_at_bedtime(tab: Tab) -> None:
    page = tab.page
    tab.allow("403")
    tile(tab, "bedroom_lamp").get_by_role("switch").tap()
    expect(page.locator(".toasts")).to_contain_text("while the rule “Bedtime” is active")
    button(page, "Welcome").tap()
    button(page.get_by_role("dialog"), "Continue").tap()
    expect(page.locator(".toasts")).to_contain_text("Front lock, which is an entrance")
    tab.check("bedtime")


def lock_the_door(tab: Tab) -> None:
    page = tab.page
    tab.allow("403")
    button(page, "Good night").tap()
    question = tab.open("#/inbox").get_by_role("article", name="Lock the front door?")
    question.get_by_role("button", name="Unlock").tap()
    expect(page.locator(".toasts")).to_contain_text("an entrance")
    question.get_by_role("button", name="Lock", exact=True).tap()
    expect(question).to_contain_text("Jürgen answered: Lock")


def look_at_the_past(tab: Tab) -> None:
    page = tab.page
    tile(tab, "bedroom_lamp").get_by_role("link").tap()
    expect(page.locator(".plot canvas")).to_be_visible()
    expect(page.locator(".logbook").last).to_contain_text("by Jürgen")
    tab.check("guest-past")
