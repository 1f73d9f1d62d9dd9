"""The real Zigbee2MQTT in a house under ``kv up``, with no right granted to an agent by hand."""

from __future__ import annotations

import shutil

import pytest

from tests.support.browser import expect, launch, new_tab
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.releases import RELEASES
from tests.support.zigbee2mqtt import LAMP, NEEDS, PLUG, Zigbee2Mqtt

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(600), NEEDS]

LIGHT = "home.desk_lamp.light"
RULE = f"""
values:
  home.desk.dark: {{kind: switch}}
rules:
  desk: {{use: {{dark: home.desk.dark}}, when: dark, do: {{{LIGHT}: {{expr: value}}}}}}
"""


def gateway_of(house: RealHouse) -> Zigbee2Mqtt:
    login = house.mqtt_login("zigbee", "zigbee2mqtt", "homeassistant")
    return Zigbee2Mqtt(house.root / "zigbee2mqtt", house.ports["broker"], login)


def adopt(house: RealHouse, name: str) -> None:
    wait_for(lambda: name in house.kv("mqtt", "discovered"), "the announcement")
    house.kv("mqtt", "adopt", "house", "zigbee2mqtt/#", "home", "--device", name, "--into", ".")
    house.apply()


def make_rule_on_the_page(house: RealHouse) -> None:
    link = (house.root / "kvnode/admin/login-link").read_text().strip()
    with launch() as browser, new_tab(browser, house.url) as tab:
        tab.allow("401")
        tab.open(link.removeprefix(house.url))
        page = tab.open("#/rules")
        page.get_by_role("button", name="New rule").click()
        page.get_by_label("Recipe").select_option("Light on motion")
        page.get_by_label("Name").fill("reading")
        page.get_by_label("Sensor").select_option("home.hall.motion")
        page.get_by_label("Light", exact=True).select_option(LIGHT)
        page.get_by_role("button", name="Try on last week").click()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_role("article", name="house.reading")).to_be_visible()


@pytest.mark.needs("chromium")
def test_a_lamp_is_adopted_and_switched_by_hand_by_a_file_and_by_the_page(real_house: RealHouse) -> None:
    house = real_house
    house.init()
    with house.up(), gateway_of(house) as gateway:
        lamp = gateway.join(LAMP, "Desk lamp")
        adopt(house, "Desk lamp")
        house.until(f"@.sources.{LIGHT}", bool)

        house.kv("set", LIGHT, "true")
        wait_for(lambda: lamp.is_on, "the lamp, by kv set")
        house.until(LIGHT, True)
        house.kv("release", LIGHT, code=None)

        house.kv("set", "home.desk.dark", "true")
        house.write(RULE, "desk.yaml")
        house.apply()
        house.until("@.rules.house.desk", lambda state: True)
        house.kv("set", "home.desk.dark", "false")
        wait_for(lambda: not lamp.is_on, "the lamp, by the rule in the files")

        (house.folder / "desk.yaml").unlink()
        house.apply()
        house.kv("set", "home.hall.motion", "false")
        make_rule_on_the_page(house)
        house.kv("set", "home.hall.motion", "true")
        wait_for(lambda: lamp.is_on, "the lamp, by the rule from the page")
        assert "denied" not in house.kv("errors", "--format", "json", code=None)


def test_a_house_that_0_3_0_founded_starts_unchanged_and_switches_an_adopted_plug(real_house: RealHouse) -> None:
    house, recorded = RealHouse(real_house.root, "attic"), RELEASES / "0.3.0"
    house.kv("restore", recorded / "host.tar.gz")
    shutil.copytree(recorded / "house", house.folder, dirs_exist_ok=True)
    with house.up("--free-ports"):
        assert house.kv("plan", ".") == "no changes"
        with gateway_of(house) as gateway:
            plug = gateway.join(PLUG, "Kettle")
            adopt(house, "Kettle")
            house.until("@.sources.home.kettle.switch", bool)
            house.kv("set", "home.kettle.switch", "true")
            wait_for(lambda: plug.is_on, "the plug")
