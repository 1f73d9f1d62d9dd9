"""The page of a real ``kv up`` house behind the real Zigbee2MQTT, on a phone."""

import json
import subprocess
from datetime import UTC, datetime

import pytest

from tests.agents.web.house import button
from tests.support.browser import PHONE, expect, new_tab
from tests.support.houses import real_house
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import CONTACT, LAMP, NEEDS, Zigbee2Mqtt

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.proof, NEEDS, pytest.mark.needs("chromium", "mosquitto_pub")]

HOUSE = 'agents: {mqtt: {}, rules: {}, series: {pattern: "home.#"}}\n'
RULE = "rules: {night: {while: home.window.door, do: {home.lamp.light: true}}}\n"
FAIL_SAFE = """
values:
  home.plug:
    kind: switch
    set: true
    mqtt:
      topic: zigbee2mqtt/Lamp
      field: state
      table: {"ON": true, "OFF": false}
      command_topic: zigbee2mqtt/Lamp/set
      command_field: state
      fail_safe: false
"""
SIDE = {"name": "Side", "unique_id": "side", "device_class": "garage", "command_topic": "zigbee2mqtt/side/set"}
SIDE |= {"device": {"name": "Opener 7", "identifiers": ["side"]}}


def publish(house, login, topic, payload):
    server = ["-h", "127.0.0.1", "-p", str(house.ports["broker"]), "-u", login[0], "-P", login[1]]
    subprocess.run(["mosquitto_pub", *server, "-i", "sensor", "-q", "1", "-r", "-t", topic, "-m", payload], check=True)


def owners_link(house):
    return "#" + (house.root / "kvnode/admin/login-link").read_text().strip().partition("#")[2]


def test_all_readers_name_the_fail_safe_value_of_an_ended_lease(real_house, chromium):
    house = real_house
    house.write(HOUSE)
    with house.up():
        login = house.mqtt_login("zigbee", "zigbee2mqtt", "homeassistant")
        with Zigbee2Mqtt(house.root / "z2m", house.ports["broker"], login) as gateway:
            lamp = gateway.join(LAMP, "Lamp")
            house.write(FAIL_SAFE, "safe.yaml")
            house.apply()
            lamp.report("genOnOff", onOff=0)
            house.until("home.plug", False)
            house.kv("set", "home.plug", "true", "--ttl", "2")
            wait_for(lambda: "fail-safe value" in house.kv("why", "home.plug"), "the fail-safe value")
            assert not lamp.is_on
            house.kv("set", "home.plug", "true")
            house.until("home.plug", True)
            why = house.kv("why", "home.plug")
            assert "kv set it" in why
            assert "the series agent records it" in why
            assert "true" in house.kv("series", "query", "home.plug")
            with new_tab(chromium, house.url, viewport=PHONE) as tab:
                page = tab.open(owners_link(house))
                expect(page.locator(".nav")).to_be_visible()
                tab.open("#/value/home.plug")
                expect(page.locator(".chain")).to_contain_text("Set to on by someone at the command line")
                expect(page.locator(".logbook")).to_contain_text("its fail-safe value, because its last command")
                tab.check("causes")


def test_an_invited_guest_learns_why_the_light_was_on(real_house, chromium):
    house = real_house
    house.write(HOUSE)
    with house.up():
        login = house.mqtt_login("zigbee", "zigbee2mqtt", "homeassistant")
        with Zigbee2Mqtt(house.root / "z2m", house.ports["broker"], login) as gateway:
            lamp, window = gateway.join(LAMP, "Lamp"), gateway.join(CONTACT, "Window")
            publish(house, login, "homeassistant/cover/side/config", json.dumps(SIDE))
            house.kv("mqtt", "adopt", "house", "zigbee2mqtt/#", "home", "--into", ".")
            house.write(RULE, "rules.yaml")
            house.apply()
            window.sense(True)
            wait_for(lambda: lamp.is_on, "the lamp")
            house.until("home.lamp.light", True)
            at_three = datetime.now(UTC).isoformat()
            lamp.report("genOnOff", onOff=0)
            house.until("home.lamp.light", False)
            why = house.kv("why", "home.lamp.light", "--at", at_three)
            assert all(text in why for text in ("= true", "the rule house.night", "while home.window.door"))

            with new_tab(chromium, house.url, viewport=PHONE) as tab:
                page = tab.open(owners_link(house))
                page.get_by_role("link", name="Opener 7", exact=True).click()
                button(page, "Open: Opener 7").click()
                button(page.locator("dialog.question"), "Cancel").click()
                tab.open("#/setup")
                expect(page.locator(".card", has_text="People").locator("h3")).to_have_text(["owner operator"])
                button(page, "Invite someone").click()
                page.get_by_label("Name").fill("Eva")
                page.keyboard.press("Enter")
                link = page.get_by_label("Link").input_value()
            assert link.startswith(house.url)
            assert f"{house.url}#login=mia:" in house.kv("web", "invite", "mia")

            with new_tab(chromium, house.url, viewport=PHONE) as tab:
                page = tab.open(link.removeprefix(house.url))
                expect(page.locator(".nav a")).to_have_text(["Home", "Logbook"])
                page.get_by_role("link", name="Logbook", exact=True).click()
                expect(page.locator(".logbook li", has_text="Lamp: off").first).to_contain_text("at the device")
                expect(page.locator(".logbook li", has_text="by the rule night")).to_contain_text("Window was open")
                tab.check("logbook")

        house.kv("user", "add", "guest")
        house.kv("grant", "guest", "read", "home.lamp.#")
        token = house.kv("user", "token", "guest", "phone")
        with new_tab(chromium, house.url) as tab:
            rows = tab.open(f"#login=guest:{token}").evaluate("kvnode.kv.api.ask('logbook')")["rows"]
        assert {row["path"].split(".")[1] for row in rows} == {"lamp"}
        assert [(row["why"], row["inputs"]) for row in rows if row["by"] == "rules/house.night"] == [("", [])]


def test_a_refusal_closes_with_its_cause_or_a_restart(real_house):
    house = real_house
    house.write("agents: {}\n")

    def wait_until(*, is_open):
        wait_for(lambda: ("refused" in house.kv("errors", code=None)) == is_open, "the error")

    with house.up():
        login = house.mqtt_login("sensor", "garden")
        publish(house, login, "shed/temp", "5")
        wait_until(is_open=True)
        house.kv("grant", "sensor", "write", "mqtt.shed.#")
        wait_for(
            lambda: (
                publish(house, login, "shed/temp", "warm") or "warm" in house.kv("get", "mqtt.shed.temp", code=None)
            ),
            "it",
        )
        wait_until(is_open=False)
        publish(house, login, "roof/temp", "5")
        wait_until(is_open=True)
    with house.up():
        wait_until(is_open=False)


def test_a_lamp_is_adopted_replaced_and_removed_on_the_page(real_house, chromium):
    house = real_house
    house.write("agents: {mqtt: {}}\n")
    with house.up():
        login = house.mqtt_login("zigbee", "zigbee2mqtt", "homeassistant")
        with (
            Zigbee2Mqtt(house.root / "z2m", house.ports["broker"], login) as gateway,
            new_tab(chromium, house.url, viewport=PHONE) as tab,
        ):
            old, new = gateway.join(LAMP, "Old"), gateway.join(LAMP, "New")
            page = tab.open(owners_link(house))
            dialog = page.locator("dialog.question")
            tab.open("#/setup")
            button(page, "Adopt Old").click()
            dialog.get_by_label("Room").fill("Hall")
            button(dialog, "Adopt").click()
            tab.open("#/")
            page.get_by_role("switch", name="Old, Hall").click()
            wait_for(lambda: old.is_on, "the old lamp")
            page.get_by_role("link", name="Old", exact=True).click()
            button(page, "Replace").click()
            dialog.get_by_label("New device").select_option(f"zigbee2mqtt_{new.ieee}")
            button(dialog, "Replace").click()
            wait_for(lambda: new.ieee in house.kv("get", "agent.mqtt.house.old.light", code=None), "the successor")
            wait_for(lambda: house.kv("set", "home.old.light", "true", code=None) is None or new.is_on, "the new lamp")
            button(page, "Remove").click()
            button(dialog, "Remove").click()
            expect(page.get_by_text("Nothing to show yet")).to_be_visible()
