"""The page Rules on a phone, for someone who taps twice, types odd things, goes back, and loses the network."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page

from tests.agents.rules.test_sentences import rules_of_the_manual
from tests.agents.web.adopted import ADOPTED
from tests.agents.web.house import button
from tests.agents.web.server import WebProcess
from tests.support.browser import PHONE, Tab, chromium, expect, new_tab, web

__all__ = ["chromium", "web"]
pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

LAMP = "home.lamp.light.switch"
HALL = "agent.rules.house.hall"
RULE = {"while": "home.cellar.meter.power > 2000.0", "do": {LAMP: True}, "else": {LAMP: False}}


def rules_at(web: WebProcess) -> list[str]:
    return [row["path"] for row in web.ask("GET", "entries?path=agent.rules").data["rows"]]


@pytest.fixture(autouse=True)
def house(web: WebProcess) -> Iterator[None]:
    web.write(ADOPTED | {"@.history.agent": {"pattern": "agent.#", "versions": 10}, HALL: RULE})
    yield
    if paths := rules_at(web):
        web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in paths]})


@pytest.fixture
def tab(chromium: Browser, web: WebProcess) -> Iterator[Tab]:
    with new_tab(chromium, web.url, viewport=PHONE) as opened:
        yield opened


@pytest.fixture
def german(chromium: Browser, web: WebProcess) -> Iterator[Tab]:
    with new_tab(chromium, web.url, viewport=PHONE, locale="de-DE") as opened:
        yield opened


def undo(page: Page, text: str) -> None:
    button(page.locator(".toast", has_text=text), "Undo").click()


def test_pausing_and_switching_off_are_undone_in_turn(tab: Tab, web: WebProcess):
    page = tab.open("#/rules")
    tag = page.locator("article .tag")
    button(page, "Pause house.hall").click()
    button(page.get_by_role("dialog"), "Pause").dblclick()
    expect(tag).to_have_text("paused")
    button(page, "Switch off house.hall").dblclick()
    expect(tag).to_have_text("disabled")
    assert web.read(HALL) == RULE | {"enabled": False}
    tab.check("switched-off")
    tab.open("#/setup")
    for change in ("Switched off the rule Hall.", "Paused Hall."):
        button(page, f"Undo: {change}").click()
        expect(button(page, f"Undo: {change}")).to_have_count(0)
    assert web.read(HALL) == RULE
    web.write({HALL: RULE | {"enabled": False}})
    button(tab.open("#/rules"), "Switch on house.hall").click()
    web.wait_for(HALL, RULE)


def test_a_draft_is_not_dropped_without_a_question(tab: Tab, web: WebProcess):
    tab.open("#/")
    page = tab.open("#/rules")
    button(page, "Edit house.hall").click()
    expect(page.locator(".sentence")).to_be_visible()
    button(page, "Cancel").click()
    button(page, "Edit house.hall").click()
    page.get_by_label("Value").fill("1500")
    question = page.get_by_role("dialog", name="Not saved yet")
    for leave in (lambda: button(page, "Cancel").click(), lambda: page.evaluate("history.back()")):
        tab.settle()
        leave()
        button(question, "Cancel").click()
        expect(page.get_by_label("Value")).to_have_value("1500")
    tab.allow("412")
    web.write({HALL: RULE | {"rank": 3}})
    button(page, "Save").click()
    expect(page.locator("form").get_by_role("alert")).to_contain_text("Someone else has changed this rule")
    button(page, "Save").click()
    web.wait_for(HALL, RULE | {"while": "home.cellar.meter.power > 1500"})


def test_a_save_whose_answer_is_lost_makes_one_rule(tab: Tab, web: WebProcess):
    page = tab.open("#/rules")
    tab.allow("ERR_FAILED")
    button(page, "New rule").dblclick()
    page.get_by_label("Recipe").select_option("Light on motion")
    page.get_by_label("Sensor").select_option("home.pir.motion")
    page.get_by_label("Light", exact=True).select_option(label="Ceiling lamp")
    page.route("**/edits", lambda route: (route.fetch(), route.abort()), times=1)
    button(page, "Save").click()
    expect(page.locator("form").get_by_role("alert")).to_contain_text("not responding")
    expect(page.get_by_role("article")).to_have_count(2)
    page.get_by_label("Minutes until off").fill("1 h")
    button(page, "Save").dblclick()
    expect(page.locator(".rule-form")).to_have_count(0)
    (made,) = set(rules_at(web)) - {HALL}
    assert web.read(made)["linger"] == "60 min"


def test_typed_numbers_mean_what_a_german_means(german: Tab, web: WebProcess):
    page = german.open("#/rules")
    german.allow("400|422")
    button(page, "Bearbeiten house.hall").click()
    field, alert = page.get_by_label("Wert", exact=True), page.locator("form").get_by_role("alert")
    field.fill("viel")
    button(page, "Speichern").click()
    expect(alert).to_contain_text("Erwartet wird eine Zahl in W")
    field.fill("2,5 kW")
    expect(page.locator(".sentence")).to_contain_text("über 2500 W liegt: Ceiling lamp einschalten")
    field.fill("1.500")
    button(page, "Speichern").click()
    button(page.get_by_role("dialog"), "1500").click()
    web.wait_for(HALL, RULE | {"while": "home.cellar.meter.power > 1500"})
    button(page, "Bearbeiten house.hall").click()
    button(page, "Als Text").click()
    page.get_by_label("Die Regel als Text").fill(f"when: {LAMP}\ndo: {{{LAMP}: {{expr: not {LAMP}}}}}")
    button(page, "Speichern").click()
    expect(alert).to_have_text("Die Regel ist Teil einer Schleife, in der Regeln einander auslösen: „Hall“ → „Hall“.")
    german.check("refused")


def test_the_rules_of_the_manual_are_german_sentences(german: Tab, web: WebProcess):
    rules = {f"agent.rules.manual.r{number}": rule for number, rule in enumerate(rules_of_the_manual())}
    shared = {"in": "home", "zone": "UTC", "place": [52.5, 13.4]}
    web.write(rules | {"agent.rules.manual": shared, "@.about.home.bedroom.alarm": {"kind": "time_of_day"}})
    page = german.open("#/rules/manual")
    expect(page.get_by_role("article")).to_have_count(len(rules))
    for text in page.locator(".rule-head + p").all_inner_texts():
        own_words = re.sub(r"„[^“]*“|Hall motion and climate sensor", "", text)
        assert not re.search(r"[<>=*{}_]|home\.|undefined|Fehler|\b(while|is|and|or|not|turn|set)\b", own_words), text


def test_a_new_rule_keeps_its_input_while_its_name_is_refused(tab: Tab, web: WebProcess):
    page = tab.open("#/rules")
    button(page, "New rule").click()
    page.get_by_label("Name").fill("Hall")
    page.get_by_label("Recipe").select_option("Time switch")
    page.get_by_label("Device").select_option(label="Ceiling lamp")
    button(page, "Save").click()
    expect(page.locator("form").get_by_role("alert")).to_have_text("There is a rule of this name already.")
    page.get_by_label("Name").fill("Evening")
    button(page, "Save").click()
    expect(page.get_by_role("article", name="house.Evening")).to_contain_text("turn Ceiling lamp on")


def test_a_rule_without_its_description_can_still_be_switched_off(tab: Tab, web: WebProcess):
    tab.allow("400")
    tab.page.route("**/rules.describe", lambda route: route.continue_(post_data="{}"))
    page = tab.open("#/rules")
    expect(page.get_by_role("article")).to_contain_text("Its description could not be loaded.")
    button(page, "Switch off house.hall").click()
    web.wait_for(HALL, RULE | {"enabled": False})
