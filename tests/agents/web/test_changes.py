"""Typed texts and the one path of changes, with an impatient person on a phone."""

import pytest

from tests.agents.web.house import button
from tests.support.browser import PHONE, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]


@pytest.fixture
def tab(chromium, web):
    with new_tab(chromium, web.url, viewport=PHONE) as opened:
        opened.allow("400|412|ERR_FAILED")
        yield opened


@pytest.fixture
def german(chromium, web):
    with new_tab(chromium, web.url, viewport=PHONE, locale="de-DE") as opened:
        opened.allow("400")
        yield opened


def edit(tab, path, text, labels=("Edit", "Save")):
    page = tab.open(f"#/value/{path}")
    expect(page.locator(".crumbs ~ .card .mono")).to_have_text(path)
    button(page, labels[0]).click()
    page.locator("#edit").fill(text)
    button(page, labels[1]).click()
    return page


def test_an_edited_value_keeps_its_type(tab, web):
    web.write({"home.printer": "none", "home.pin": "", "home.holiday": False, "home.map": {"a": 1}})
    for path, typed, stored in (
        ("home.printer", "192.168.178.100", "192.168.178.100"),
        ("home.pin", "1234", "1234"),
        ("home.holiday", "on", True),
    ):
        expect(edit(tab, path, typed).locator("#edit")).to_have_count(0)
        assert web.read(path) == stored
    page = edit(tab, "home.map", '{"a": 2')
    expect(page.get_by_role("alert")).to_contain_text("expected JSON")
    expect(page.locator("#edit")).to_have_value('{"a": 2')
    assert web.read("home.map") == {"a": 1}


def test_a_german_page_asks_which_number_is_meant_and_refuses_in_german(german, web):
    web.write({"home.litres": 3})
    page = edit(german, "home.litres", "1.500", ("Bearbeiten", "Speichern"))
    button(page.get_by_role("dialog"), "1500").click()
    web.wait_for("home.litres", 1500)
    button(german.open("#/tree"), "Neuer Wert").click()
    page.locator("#new-path").fill("home..x")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_have_text("Das ist kein gültiger Pfad.")


def test_input_that_another_change_has_overtaken_can_be_saved_again(tab, web):
    web.write({"home.note": "first"})
    page = tab.open("#/value/home.note")
    button(page, "Edit").click()
    page.locator("#edit").fill("mine")
    web.write({"home.note": "theirs"})
    button(page, "Save").click()
    expect(page.get_by_role("alert")).to_contain_text("someone else")
    assert web.read("home.note") == "theirs"
    button(page, "Save").click()
    web.wait_for("home.note", "mine")


def test_a_helper_is_made_once_although_an_answer_is_lost_and_can_be_undone_after_its_use(tab, web):
    def lose_answer(route):
        route.fetch()
        route.abort()

    page = tab.open("#/setup")
    button(page, "New helper").click()
    page.get_by_label("Name").fill("Guests")
    page.route("**/edits", lose_answer, times=1)
    button(page, "Create").dblclick()
    expect(page.get_by_role("alert")).to_contain_text("not responding")
    expect(page.get_by_role("link", name="Guests", include_hidden=True)).to_have_count(1)
    button(page, "Create").click()
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert [row["path"] for row in web.ask("GET", "entries?path=home.helpers").data["rows"]] == ["home.helpers.guests"]

    page.get_by_role("link", name="Guests").click()
    with page.expect_response("**/entries/home.helpers.guests"):
        page.get_by_role("switch").click()
    button(tab.open("#/setup"), "Undo: Created Guests.").click()
    web.wait_for("@.about.home.helpers.guests", None)


def test_leaving_a_dialog_with_input_asks_first(tab):
    tab.open("#/")
    page = tab.open("#/setup")
    button(page, "New helper").click()
    page.get_by_label("Name").fill("Half done")
    for leave in (page.go_back, lambda: page.keyboard.press("Escape")):
        leave()
        button(page.get_by_role("dialog", name="Not saved yet"), "Cancel").click()
        expect(page.get_by_label("Name")).to_have_value("Half done")
    assert not page.evaluate("dispatchEvent(new Event('beforeunload', {cancelable: true}))")


def test_undo_names_the_later_change_that_is_in_its_way(tab, web):
    web.write({"home.level": 1})
    for typed in "23":
        expect(edit(tab, "home.level", typed).locator("#edit")).to_have_count(0)
    undo = button(tab.open("#/setup"), "Undo: Changed Level.")
    undo.last.click()
    expect(tab.page.locator(".toasts")).to_contain_text("First undo your later change")
    for left, value in ((1, 2), (0, 1)):
        undo.first.click()
        expect(undo).to_have_count(left)
        assert web.read("home.level") == value


def test_a_number_that_replaces_a_conflict_is_in_the_shown_unit(tab, web):
    web.write({"@.about.home.boiler": {"kind": "setpoint"}, "home.boiler": 23, "@.locale": "en-GB °F"})
    entry = web.ask("GET", "entries/home.boiler").data
    version = {"time": entry["time"], "author": "kv", "node": "n"}
    conflict = entry | {"siblings": [version | {"value": 23}, version | {"value": 19}]}
    tab.page.route("**/conflicts", lambda route: route.fulfill(json={"rows": [conflict]}))
    try:
        page = tab.open("#/inbox")
        expect(page.locator(".version .value")).to_have_text(["73 °F", "66 °F"])
        button(page, "Write another value").click()
        page.get_by_label("Value (°F)").fill("70")
        page.keyboard.press("Enter")
        web.wait_for("home.boiler", 21)
    finally:
        web.ask("DELETE", "entries/@.locale")
