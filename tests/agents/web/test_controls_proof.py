"""The page's controls in a real, secured house with a simulated KNX bus, on a phone."""

import json
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from kvagents.framework.cli.demo import simulator_command
from tests.agents.web.house import button
from tests.agents.web.test_zigbee_house_proof import owners_link
from tests.support.browser import PHONE, expect, new_tab
from tests.support.houses import RealHouse

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.needs("chromium"), pytest.mark.timeout(600)]

HOUSE = """
agents: {knx: {host: "GATEWAY"}}
values:
  home.lamp: {name: Lamp, area: Den, kind: light, set: true, knx: {address: 1/0/1, state_address: 1/1/1, dpt: "1.001"}}
  home.spot: {name: Spot, area: Den, kind: light, set: true, knx: {address: 1/0/2, state_address: 1/1/2, dpt: "1.001"}}
  home.pump: {name: Pump, area: Den, kind: switch, set: true, knx: {address: 1/0/3, state_address: 1/1/3, dpt: "1.001"}}
  home.blind:
    name: Blind
    area: Den
    set: true
    knx: {cover: {move: 2/2/1, stop: 2/2/2, position: 2/2/3, position_state: 2/2/4}}
  home.target: {name: Target, area: Den, kind: setpoint, initial: 20}
  home.flood: {name: Flood, area: Cellar, kind: switch, initial: false}
rules:
  dry_run: {while: home.flood, level: safety, do: {home.pump: false}}
"""
POSITION = "home.blind.position"
STATUS = "@.status.agent.knx.house"


@contextmanager
def running_house():
    with (
        TemporaryDirectory(prefix="kv") as root,
        subprocess.Popen(simulator_command("knx", "0"), stdout=subprocess.PIPE, text=True) as bus,
    ):
        try:
            house = RealHouse(Path(root))
            house.write(HOUSE.replace("GATEWAY", re.search(r"[\d.]+:\d+", bus.stdout.readline())[0]))
            with house.up():
                house.until(POSITION, 100)
                yield house
        finally:
            bus.terminate()


@pytest.fixture(scope="module")
def house():
    with running_house() as running:
        yield running


@contextmanager
def phone(chromium, house, login, **options):
    with new_tab(chromium, house.url, viewport=PHONE, has_touch=True, **options) as tab:
        tab.open(login)
        yield tab


@pytest.fixture
def owner(chromium, house):
    with phone(chromium, house, owners_link(house)) as tab:
        yield tab


def invited(house, name, *options):
    link = json.loads(house.kv("--format", "json", "web", "invite", name, *options))["link"]
    return "#" + link.partition("#")[2]


def tile(page, name):
    return page.locator(".tile", has=page.get_by_role("link", name=name))


def test_a_second_tap_stops_a_blind_and_it_obeys_up(house, owner):
    page = owner.page
    button(page, "Down: Blind").tap()
    house.until(POSITION, lambda position: position < 100)
    expect(tile(page, "Blind")).to_contain_text("closing")
    button(page, "Stop: Blind").tap()
    expect(button(page, "Down: Blind")).to_be_visible()
    page.get_by_role("link", name="Blind").tap()
    assert 0 < json.loads(house.kv("get", POSITION)) < 100
    button(page.get_by_role("dialog"), "Up: Blind").tap()
    house.until(POSITION, 100)
    expect(page.locator(".toast")).to_have_count(0)


def test_a_hold_is_on_its_tile_and_all_off_says_that_it_ends_it(house, owner):
    page = owner.page
    house.kv("hold", "home.lamp", "true", "--for", "2h")
    house.kv("set", "home.spot", "true")
    expect(tile(page, "Lamp")).to_contain_text(re.compile(r"Held until .*\d\d:\d\d"))
    expect(tile(page, "Spot").get_by_role("switch")).to_be_checked()
    owner.check("held")
    button(page, "All off: Den").tap()
    expect(page.locator(".toasts")).to_contain_text("No longer held: Lamp.")
    expect(tile(page, "Lamp")).not_to_contain_text("Held")


@pytest.mark.parametrize(
    "role", [("Eva",), ("Tom", "--child", "--no-entrances"), ("Kim", "--room", "Den", "--until", "3d")]
)
def test_each_role_sees_a_safety_hold_and_its_refusal_in_german(chromium, house, role):
    house.kv("set", "home.flood", "true")
    with phone(chromium, house, invited(house, *role), locale="de-DE") as tab:
        tab.allow("403|409")
        expect(tile(tab.page, "Pump")).to_contain_text("Zur Sicherheit gehalten")
        tile(tab.page, "Pump").get_by_role("switch").tap()
        expect(tab.page.locator(".toasts")).to_contain_text(
            re.compile("(die Sicherheitsregel|solange die Regel) „Dry run“")
        )
        tab.check(f"safety-{role[0]}")
    house.kv("set", "home.flood", "false")


def test_an_adult_hides_a_device_and_brings_it_back(chromium, house):
    house.kv("set", "home.spot", "true")
    with phone(chromium, house, invited(house, "Ada")) as tab:
        page = tab.page
        page.get_by_role("link", name="Spot").tap()
        button(page, "Name and room").tap()
        page.get_by_label("Hide").check()
        button(page, "Save").tap()
        house.until("@.about.home.spot", lambda about: about.get("hidden"))
        button(page, "Done").tap()
        expect(tile(page, "Spot")).to_have_count(0)
        expect(page.locator("[data-answer=lights]")).to_contain_text("All off")
        page.get_by_text("Hidden devices").tap()
        tab.check("hidden")
        button(page, "Show again: Spot").tap()
        expect(tile(page, "Spot")).to_be_visible()
        page.set_viewport_size(PHONE)
        button(page, "More").tap()
        button(page, "Recent changes").tap()
        tab.check("recent")
        button(page, "Undo: Spot is shown again.").tap()
        expect(tile(page, "Spot")).to_have_count(0)
    house.apply()


def test_the_change_of_a_role_can_be_undone(house, owner):
    invited(house, "Lee", "--room", "Den", "--until", "3d")
    page = owner.open("#/setup")
    person = page.locator(".person", has_text="Lee")
    button(person, "Edit").tap()
    page.get_by_label("Role").select_option("adult")
    button(page, "Save").tap()
    expect(person).to_contain_text("Adult")
    button(page.locator(".toasts"), "Undo").tap()
    expect(person).to_contain_text("Guest in Den")


def test_an_agent_is_restarted_stopped_and_started(house, owner):
    page = owner.open("#/agents/knx%2Fhouse")
    house.kv("set", "home.lamp", "true")
    before = json.loads(house.kv("get", STATUS))
    button(page, "Restart").dblclick()
    house.until(STATUS, lambda status: status["state"] == "running" and status["session"] != before["session"])
    assert house.log.count("restarting, as a user has asked") == 1

    button(page.locator(".agent-controls"), "Stop").tap()
    button(page.get_by_role("dialog"), "Stop").tap()
    expect(page.locator(".figures")).to_contain_text("disabled")
    house.until(STATUS, lambda status: status.get("disabled"))
    assert "disabled" in house.kv("agent", "status", code=None)
    owner.check("stopped-agent")
    lamp = tile(owner.open(), "Lamp")
    expect(lamp).to_contain_text("no contact")
    expect(lamp).to_have_attribute("data-colour", "yellow")
    owner.check("stopped-tiles")

    button(owner.open("#/agents/knx%2Fhouse"), "Start").tap()
    house.until(STATUS, lambda status: "disabled" not in status)
    expect(tile(owner.open(), "Lamp")).to_have_attribute("data-quality", "fresh")
    tile(page, "Lamp").get_by_role("switch").tap()
    house.until("home.lamp", False)


def test_units_are_chosen_apart_from_the_language(house, owner):
    page = owner.open("#/setup")
    for label, value, entry in (("Temperatures", "°F", "°F"), ("Language", "de-DE", "de-DE °F")):
        page.get_by_label(label, exact=True).select_option(value)
        house.until("@.locale", entry)
        page.wait_for_function("tag => JSON.parse(localStorage.locale ?? null)?.tag === tag", arg=entry[:-2].strip())
        expect(page.locator("#locale-degrees")).to_have_value("°F")
    expect(page.locator("h1")).to_have_text("Einrichten")
    owner.check("units")
    expect(tile(owner.open(), "Target")).to_contain_text("68 °F")
    assert any("de-DE °F" in (house.folder / name).read_text() for name in house.kv("export").split())
    assert "locale" not in house.kv("plan", code=None)
