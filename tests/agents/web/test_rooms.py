"""Lamps, scenes, helpers and gestures on a phone."""

import re

import pytest

from tests.agents.web.adopted import BLIND, LAMP, STATUS, device
from tests.agents.web.house import MARKUP, button
from tests.support.browser import PHONE, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

COLOURS = {"colour_temp": ("colour_temp", 2700, "set"), "colour": (None, {"red": 255, "green": 0, "blue": 0}, "set")}
HELPERS = {"guests": "switch", "alarm": "time_of_day", "target": "setpoint", "note": "text", "storm": "problem"}
HOUSE = (
    STATUS
    | device("home.sofa", LAMP | COLOURS, type="light", name="Sofa lamp", area="Den")
    | device("home.desk", LAMP, type="light", name="Desk lamp", area="Den")
    | device("home.fridge", {"switch": ("switch", True, "set")}, name="Fridge", area="Den")
    | device("home.window", {"contact": ("open", True)}, name="Window", area="Den")
    | device("home.air", {"temperature": ("temperature", 21.5)}, name=MARKUP, area="Den")
    | device("home.front", {"lock": ("lock", True, "set")}, name="Front", area="Porch")
    | device("home.drive", BLIND, type="cover", name="Gate", area="Porch")
    | device("home.0x01", {"switch": ("switch", False, "set")}, name="0x01")
    | device("home.0x02", {"switch": ("switch", False, "set")}, name="0x02")
    | {f"@.about.home.study.{name}": {"kind": kind} for name, kind in HELPERS.items()}
    | {"@.about.home.study": {"area": "Study"}, "@.about.home.automation.flag": {"kind": "switch"}}
    | {"@.about.home.hall.lamp": {"kind": "light", "name": "Ceiling", "area": "Hall"}}  # a sample, which gets no room
    | {"@.about.home.film": {"kind": "button", "name": "Film", "area": "Den"}}
)


@pytest.fixture(scope="module")
def tab(chromium, web):
    web.write(HOUSE)
    with new_tab(chromium, web.url, viewport=PHONE, has_touch=True, locale="en-US") as opened:
        opened.open("#/")
        expect(opened.page.get_by_role("switch", name="Desk lamp")).to_be_visible()
        yield opened


@pytest.fixture
def commands(tab):
    """The paths that the page has commanded."""
    sent = []

    def note(request):
        sent.extend(re.findall(r"/commands/(.+)", request.url))

    tab.page.on("request", note)
    yield sent
    tab.page.remove_listener("request", note)


def swipe(page, slider, dx, dy):
    box, session = slider.bounding_box(), page.context.new_cdp_session(page)
    x, y = box["x"] + 0.9 * box["width"], box["y"] + box["height"] / 2
    for step in range(9):
        point = {"x": x + dx * step / 8, "y": y + dy * step / 8}
        session.send(
            "Input.dispatchTouchEvent", {"type": "touchMove" if step else "touchStart", "touchPoints": [point]}
        )
    session.send("Input.dispatchTouchEvent", {"type": "touchEnd", "touchPoints": []})


def test_a_finger_that_slides_commands_and_one_that_scrolls_does_not(tab, web, commands):
    page = tab.open("#/value/home.desk.switch")
    swipe(page, page.get_by_role("slider", name="Brightness, Desk lamp"), -310, 0)
    web.wait_for("home.desk.brightness.set", 0)
    slider = tab.open("#/value/home.sofa.switch").get_by_role("slider", name="Brightness, Sofa lamp")
    swipe(page, slider, 0, -120)
    page.wait_for_function("() => document.querySelector('main').scrollTop > 0")
    tab.settle()
    expect(slider).to_have_value("60")
    expect(page.locator(".dimmer b")).to_have_text("60 %")
    assert commands == ["home.desk.brightness"]


def test_unlocking_and_opening_a_gate_ask_first(tab, web, commands):
    page, dialog = tab.page, tab.page.get_by_role("dialog")
    tab.open().get_by_role("switch", name="Front").click()
    button(dialog, "Cancel").click()
    expect(page.get_by_role("switch", name="Front")).to_be_checked()
    page.locator(".tile", has_text="Gate").click()
    button(page, "Open: Gate").click()
    button(dialog, "Cancel").click()
    button(page, "Close: Gate").click()
    web.wait_for("home.drive.move.set", True)
    assert commands == ["home.drive.move"]
    tab.open().get_by_role("switch", name="Front").click()
    button(dialog, "Unlock").click()
    web.wait_for("home.front.lock.set", False)
    tab.allow("409")
    expect(page.locator(".toasts")).to_contain_text("nothing will be sent any more", timeout=30_000)
    assert web.read("home.front.lock.set") is None


def test_a_scene_that_opens_a_door_asks_first(tab, web):
    status = "@.status.agent.rules.doors"
    opening = {"path": "home.den.welcome", "on": True}
    web.write({"@.about.home.den.welcome": {"kind": "switch", "name": "Welcome"}, "home.den.welcome": False})
    web.write({status: {"agent": "rules/doors", "state": "stopped", "openings": [opening]}})
    page = tab.open()
    page.get_by_role("switch", name="Welcome").click()
    expect(page.get_by_role("dialog")).to_contain_text("This may let someone into the house.")
    button(page.get_by_role("dialog"), "Continue").click()
    web.wait_for("home.den.welcome", True)
    page.get_by_role("switch", name="Welcome").click()
    web.wait_for("home.den.welcome", False)
    paths = (status, "@.about.home.den.welcome", "home.den.welcome")
    web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in paths]})


def test_the_overview_answers_whether_all_is_well_and_opens_its_lists(tab, web):
    page = tab.open()
    answers = page.locator(".overview b")
    expect(answers).to_have_text(["Gate open, Window open", "2 lights on", "All is well"])
    added = device("home.sink", {"wet": ("leak", True), "temperature": ("temperature", None)}, area="Den")
    added |= device("home.people.eva", {"here": ("presence", True)})
    added |= device("home.hatch", {"contact": ("open", None), "battery": ("battery", 5, "diagnostic")}, area="Den")
    web.write(added)
    expect(answers).to_have_text(
        ["Eva", "Gate open, Window open, Hatch unknown", "2 lights on", "Sink (Den): wet and 1 more"]
    )
    tab.press(button(page, "Attention"))
    expect(page.locator(".tile .status")).to_have_text(["wet", "no report yet"])
    page.keyboard.press("Enter")
    web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in added]})


def test_a_marked_device_asks_first_and_a_siren_is_never_shown_as_on(tab, web, commands):
    siren = device("home.horn", {"siren": ("switch", True, "set")}, area="Porch")
    web.write(siren | {"@.about.home.fridge": {"area": "Den", "confirm": True, "icon": "beer"}})
    fridge = tab.open().locator(".tile", has=tab.page.locator("[data-icon=beer]"))
    expect(tab.page.locator(".tile:not(.on)", has_text="Horn")).to_contain_text("set off")
    for choice in ("Cancel", "Turn off"):
        fridge.tap()
        button(tab.page.get_by_role("dialog"), choice).tap()  # after a click, the next tap would count as a double one
    web.wait_for("home.fridge.switch.set", False)
    assert commands == ["home.fridge.switch"]
    web.write({"home.fridge.switch": False})


def test_a_room_has_lamps_scenes_readings_and_a_summary(tab, web, commands):
    page, den = tab.page, tab.page.locator(".room", has_text="Den")
    expect(den.locator("header")).to_contain_text("2 lights on, Window open")
    expect(den.locator(".status")).to_have_text(["on 60 %", "on 60 %", "off", "open", "21.5 °C"])
    tab.check("den")
    den.get_by_role("link", name="Sofa lamp").click()
    page.get_by_label("Colour, Sofa lamp").fill("#0080ff")
    web.wait_for("home.sofa.colour.set", {"red": 0, "green": 128, "blue": 255})
    page.locator(".warmth").fill("4000")
    web.wait_for("home.sofa.colour_temp.set", 4000)
    button(tab.open(), "Film").click()
    web.wait_for("home.film", True)
    commands.clear()
    button(page, "All off: Den").click()
    for lamp in ("sofa", "desk"):
        web.wait_for(f"home.{lamp}.switch.set", False)
    tab.settle()
    assert sorted(commands) == ["home.desk.switch", "home.sofa.switch"]


def test_helpers_have_controls_before_they_have_values(tab, web):
    study = tab.page.locator(".room", has_text="Study")
    study.get_by_role("switch", name="Guests").click()
    for label, text in (("Alarm", "06:30"), ("Target", "19.5"), ("Note", "Hello")):
        study.get_by_role("link", name=label).click()
        tab.page.locator(".hero input").fill(text)
        tab.page.keyboard.press("Enter")
        tab.open()
    for name, value in {"guests": True, "alarm": "06:30", "target": 19.5, "note": "Hello"}.items():
        web.wait_for(f"home.study.{name}", value)
    expect(tab.page.get_by_text("Flag")).to_have_count(0)


def test_a_group_of_dimmers_is_made_listed_and_deleted(tab):
    page = tab.open("#/setup")
    dialog = page.get_by_role("dialog")
    button(page, "New group").click()
    dialog.get_by_label("Name").fill("Both")
    for lamp in ("Sofa lamp", "Desk lamp"):
        dialog.get_by_label(lamp).click()
    button(dialog, "Create").click()
    page.get_by_role("link", name="Both").click()
    expect(page.get_by_role("slider").first).to_be_visible()
    button(page, "Delete").click()
    button(dialog, "Delete").click()
    expect(page.get_by_role("switch", name="Desk lamp")).to_be_visible()
    expect(page.get_by_role("link", name="Both")).to_have_count(0)


def test_the_knob_of_a_dial_is_dragged(tab, web):
    web.write({"home.study.target": 10})
    page = tab.open("#/value/home.study.target")
    expect(page.locator(".dial")).to_contain_text("10 °C")
    page.get_by_role("slider").drag_to(page.locator(".dial"), target_position={"x": 125, "y": 10})
    web.wait_for("home.study.target", 17.5)
    tab.open()


def test_new_devices_are_placed_and_rooms_are_ordered(tab, web):
    page, dialog = tab.page, tab.page.get_by_role("dialog")
    button(page, "Name and place").click()
    for number in (1, 2):
        expect(dialog).to_contain_text(f"Device {number} of 2")
        expect(dialog.get_by_label("Room")).to_have_value("")
        dialog.get_by_label("Name").fill(f"Plug {number}")
        button(dialog, "Porch").click()
        button(dialog, "Save").click()
    web.wait_for("@.about.home.0x02", {"name": "Plug 2", "area": "Porch"})
    expect(page.locator(".room h2")).to_have_text(["Den", "Porch", "Study"])
    button(page, "Order of rooms").click()
    for _ in range(2):
        button(dialog, "Up: Study").click()
    button(dialog, "Save").click()
    expect(page.locator(".room h2")).to_have_text(["Study", "Den", "Porch"])


def test_words_tabs_and_the_clock(tab, web):
    tab.page.reload()  # the tab Rules stays if a refresh has met the rules agent of an earlier test
    expect(tab.page.locator(".nav a")).to_have_text(["Home", "Inbox", "Set up", "Values", "Agents", "Nodes"])
    assert tab.page.evaluate("kvnode.kv.values.clock('2026-01-02T15:04:05Z')") == "15:04"
    web.write({"home.study.storm": False})
    expect(tab.open("#/value/home.study.storm").locator(".hero .big")).to_have_text("all clear")
    expect(tab.open("#/value/home.sofa.colour").locator(".hero .big")).to_have_text("red")


def test_an_adopted_device_is_replaced_and_removed(tab, web):
    plug, request = {"id": "old", "path": "home.plug", "name": "Plug"}, "agent.mqtt.house.plug"
    entries = device("home.plug", {"switch": ("switch", True, "set")}, name="Plug")
    entries["@.sources.home.plug.switch"]["config"] = {"$path": f"{request}.switch"}
    entries |= {f"{request}.switch": {"device": plug, "announced": {"id": "a"}}}
    web.write(entries | {"@.mqtt.discovered.house.new": {"id": "new", "name": MARKUP}})
    page = tab.open("#/value/home.plug.switch")
    button(page, "Replace").click()
    page.get_by_label("New device").select_option(label=MARKUP)
    button(page.get_by_role("dialog"), "Replace").click()
    web.wait_for(request, {"adopt_device": "new", "dest": "home.plug"})
    web.write({f"{request}.switch": {"device": plug | {"id": "new"}, "announced": {"id": "b"}}})
    button(page, "Remove").click()
    button(page.get_by_role("dialog"), "Remove").click()
    web.wait_for(request, {"adopt_device": "new", "dest": "home.plug", "enabled": False})
    expect(page).to_have_url(f"{tab.url}#/rooms")


def test_the_devices_of_another_kind_are_adopted_and_replaced_in_the_same_way(tab, web):
    request, porch = "agent.esphome.house.porch", {"adopt_device": "old", "dest": "home.porch_board"}
    offers = {f"@.esphome.discovered.house.{id}": {"id": id, "name": id} for id in ("old", "new")}
    offers["@.esphome.discovered.house.old"]["adopt"] = {"path": request, "value": porch}
    web.write(offers)
    page = tab.open("#/setup")
    button(page, "Adopt old").click()
    button(page.get_by_role("dialog"), "Adopt").click()
    web.wait_for(request, porch)
    entries = device("home.porch_board", {"relay": ("switch", True, "set")}, name="Porch")
    entries["@.sources.home.porch_board.relay"]["device"]["id"] = "old"
    entries["@.sources.home.porch_board.relay"]["config"] = {"$path": f"{request}.points.relay"}
    web.write(entries)
    page = tab.open("#/value/home.porch_board.relay")
    button(page, "Replace").click()
    page.get_by_label("New device").select_option(label="new")
    button(page.get_by_role("dialog"), "Replace").click()
    web.wait_for(request, porch | {"adopt_device": "new"})
