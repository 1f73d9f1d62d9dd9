"""One setting gives the family °F and twelve hours, or German. What is stored, and what the rules mean, stays."""

from __future__ import annotations

import json
import re
from functools import partial

from tests.agents.web.house import button
from tests.failover.lan import until
from tests.family.family import Family
from tests.family.stories.leak import open_the_main
from tests.family.stories.no_terminal import RADIATOR, Visit, rule_is_running
from tests.support.browser import Tab, expect

SETPOINT = "home.bath_radiator.climate.setpoint"
HOUSE = f"""
values:
  home.report: {{kind: button}}
  home.freezer: {{kind: temperature, name: Freezer, area: Kitchen, initial: -5}}
  home.oven_light: {{kind: switch, name: Ofen, area: Kitchen, initial: false}}
rules:
  report:
    when: home.report
    if: {SETPOINT} > 20
    do: {{event: {{home.notify: {{template: "The bath is set to {{{{ {SETPOINT} }}}} °C"}}}}}}
  night: {{at: "22:30", if: home.oven_light, do: {{{SETPOINT}: 17}}}}
"""


def story(home: Family) -> None:
    owner = partial(home.page.on_another_phone, home.owners_login)
    home.apply("units.yaml", HOUSE)
    rule_is_running(home, "report")
    american(home, owner)
    german(home, owner)
    home.apply("locale.yaml", "")
    home.check({"Bath radiator": 21.5})


def american(home: Family, owner: Visit) -> None:
    home.kv("set", SETPOINT, "21")
    home.check({"Bath radiator": 21})
    owner(partial(choose, title="English (United States)"))
    owner(raise_the_heating)
    assert json.loads(home.kv("get", SETPOINT)) == 21.5
    owner(edit_the_night)
    assert json.loads(home.kv("--format", "json", "get", "agent.rules.house.night"))["do"] == {SETPOINT: 18.5}
    owner(report_the_freezer)
    owner(open_the_price)
    home.kv("set", "home.report", "true")
    until(lambda: "The bath is set to 70.7 °F" in str(home.phone.messages), "the message in °F")
    (message,) = [message for message in home.phone.messages if "The bath is set" in message]
    assert "freezer 23 °F" in message
    until(lambda: "urgent" in home.kv("get", "@.notify.house.phone"), "the priority of the last message")
    home.kv("delete", "@.locale")


def choose(tab: Tab, title: str) -> None:
    page = tab.open("#/setup")
    with page.expect_event("load"):
        page.get_by_label("Language", exact=True).select_option(label=title)
    page.wait_for_function("() => window.kvnode?.kv.locale === 'en-US' && localStorage.locale")
    expect(page.get_by_label("Language", exact=True)).to_have_value("en-US")
    tab.check("locale")


def raise_the_heating(tab: Tab) -> None:
    expect(tab.page.locator('[data-device="home.bath_radiator"] .status')).to_contain_text("70 °F")
    page = tab.open(RADIATOR)
    with page.expect_response("**/commands/*"):
        page.locator(".dial").get_by_role("button", name="Raise").tap()
    expect(page.locator(".hero .big")).to_have_text("71°F")
    button(page, "Set times").tap()
    expect(page.locator(".day-times")).to_contain_text("63 °F")
    expect(page.locator(".hours")).to_contain_text(re.compile(r"6\sPM"))
    tab.check("fahrenheit")


def edit_the_night(tab: Tab) -> None:
    page = tab.open("#/rules/night")
    button(page, "Edit house.night").click()
    expect(page.locator(".sentence")).to_contain_text(re.compile(r"At 10:30\sPM.* to 63 °F"))
    page.get_by_role("group", name="Then", exact=True).get_by_label("Value").fill("65")
    expect(page.locator(".sentence")).to_contain_text("65 °F")
    tab.check("fahrenheit-rule")
    tab.press(button(page, "Save"))
    expect(page.locator(".sentence")).to_have_count(0)


def report_the_freezer(tab: Tab) -> None:
    page = tab.open("#/rules/report")
    button(page, "Edit house.report").click()
    condition = page.get_by_role("group", name="Only if", exact=True)
    condition.get_by_label("Device").select_option("home.freezer")
    expect(condition.get_by_label("Value")).to_have_attribute("inputmode", "text")
    condition.get_by_label("Value").fill("-4")
    text = page.get_by_role("textbox", name="Message")
    text.fill(f"{text.input_value()}, freezer")
    page.get_by_label("Insert a reading").select_option("home.freezer")
    expect(text).to_have_value(re.compile(r", freezer \[Kitchen freezer\] °F$"))
    page.get_by_label("Urgent").check()
    expect(page.locator(".sentence")).to_contain_text("as urgent")
    tab.check("message-with-value")
    tab.press(button(page, "Save"))
    expect(page.locator(".sentence")).to_have_count(0)


def open_the_price(tab: Tab) -> None:
    page = tab.open("#/energy")
    button(page, "Price per kWh").click()
    expect(page.get_by_label("Currency")).to_have_value("USD")


def german(home: Family, owner: Visit) -> None:
    home.apply("locale.yaml", "locale: de_DE\n")
    home.zigbee["Cellar leak"].sense(True)
    until(lambda: "false" in home.kv("get", "home.water_main"), "the closed valve")
    owner(be_refused)
    home.zigbee["Cellar leak"].sense(False)
    open_the_main(home)
    home.kv("delete", "home.oven_light")
    home.kv("set", "agent.notify.house.phone", '{"webhook": "http://10.77.0.100:8080/", "after": 1}')
    until(lambda: "Der Regel „Night“ fehlt Ofen" in str(home.phone.messages), "the message in German")
    home.kv("set", "home.oven_light", "false")


def be_refused(tab: Tab) -> None:
    page = tab.page
    expect(page.get_by_role("heading", name="Noch ohne Raum")).to_be_visible()
    tab.allow("409")
    page.locator('[data-device="home.water_main"]').get_by_role("switch").tap()
    expect(page.locator(".toasts")).to_contain_text(re.compile("die Sicherheitsregel „.*[Ll]eak“ hält es fest"))
    tab.check("refusal-german")
