"""A secured ``kv up`` house on simulated KNX: each reader explains the whole device, on a phone and to each role."""

import re
import subprocess
from contextlib import contextmanager

import pytest

from kvnode.client import sync
from tests.support.browser import PHONE, expect, new_tab
from tests.support.houses import KV, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.needs("chromium")]

LAMP, MAIN = "home.den.lamp", "home.den.main"
HOUSE = """
agents: {knx: {host: "GATEWAY"}, mqtt: {}, rules: {}, series: {pattern: "home.#"}}
values:
  home.den.dark: {kind: switch, initial: false}
  home.den.lamps: {members: [home.den.lamp]}
  home.den.leak: {kind: leak, initial: false}
  home.den.freezer: {kind: temperature, hidden: true, mqtt: {topic: freezer/temp, available: freezer/state}}
entries:
  agent.knx.house.lamp:
    light: {switch: 1/0/5, switch_state: 1/1/5, brightness: 1/0/6, brightness_state: 1/1/6}
    dest: home.den.lamp
    src: true
  agent.knx.house.main: {address: 1/0/1, state_address: 1/1/1, kind: switch, dest: home.den.main, src: true}
rules:
  night: {while: home.den.dark, do: {home.den.lamp.brightness: 20}}
  flood: {level: safety, while: home.den.leak, do: {home.den.main: false}, else: {home.den.main: false}}
"""


@contextmanager
def running(house):
    command = [*KV, "agent", "simulate", "knx", "--port", "0"]
    with subprocess.Popen(command, env=house.env, stdout=subprocess.PIPE, text=True) as bus:
        try:
            house.write(HOUSE.replace("GATEWAY", bus.stdout.readline().split()[-1]))
            with house.up(), sync.connect(house.address, patient=True) as kv:
                house.until(f"{LAMP}.switch", False)
                house.log_in()
                yield kv
        finally:
            bus.terminate()


def link_for(house, name, *options):
    return re.search(r"#login=\S+", house.kv("web", "invite", name, *options))[0]


@contextmanager
def phone(chromium, house, link, locale="en-GB"):
    with new_tab(chromium, house.url, viewport=PHONE, locale=locale) as tab:
        expect(tab.open(link).locator(".nav")).to_be_visible()
        yield tab


def test_each_reader_names_the_rule_that_has_dimmed_a_lamp(real_house, chromium):
    house = real_house
    with running(house) as kv:
        with phone(chromium, house, link_for(house, "eva")) as tab:
            page = tab.open(f"#/value/{LAMP}.switch")
            page.get_by_role("switch").first.click()
            expect(page.locator(".chain")).to_contain_text("Set to on by eva")
            kv.set("home.den.dark", True)
            expect(page.locator(".chain")).to_contain_text("Brightness: Set to 20 % by the rule night")
            expect(page.locator(".chain")).to_contain_text("Set to on by eva")
            expect(page.locator(".logbook li", has_text="20 %")).to_contain_text("by the rule night")
            tab.check("dimmed")
            members = tab.open("#/value/home.den.lamps").locator(".chain li")
            expect(members).to_have_text(["It follows its members.", "Den lamp: on"])

        for words in ((), ("--at", "0s")):
            answer = house.kv("why", LAMP, *words).splitlines()[0]
            assert re.search(r"= true: eva.* set it .*; its brightness is 20: the rule house.night set it", answer)
        cause = house.page("GET", f"why/{LAMP}")
        assert (cause["origin"]["user"], cause["parts"][0]["rule"]["name"]) == ("eva", "house.night")

        for name, options in (("tom", ("--child",)), ("ann", ("--room", "Den", "--until", "3d"))):
            with phone(chromium, house, link_for(house, name, *options), "de-DE") as tab:
                chain = tab.open(f"#/value/{LAMP}.switch").locator(".chain")
                expect(chain).to_contain_text("Helligkeit: Auf „20 %“ gesetzt durch die Regel Night")
                expect(chain).not_to_contain_text(re.compile(r"rules/|home\.|while"))
                tab.check(f"dimmed-{name}")


def test_an_adult_sees_no_overruling_after_a_leak_and_since_when_a_device_is_offline(real_house, chromium):
    house = real_house
    with running(house) as kv, phone(chromium, house, link_for(house, "eva")) as tab:
        house.kv("set", MAIN, "true")
        kv.set("home.den.leak", True)
        house.until(MAIN, False)
        house.kv("set", MAIN, "true", code=4)
        page = tab.open(f"#/value/{MAIN}")
        expect(page.locator(".outcome")).to_contain_text(re.compile("overruled: the safety rule .Flood"))
        assert "rules/" not in house.kv("why", MAIN) + house.kv("why", MAIN, "--at", "0s")
        house.kv("set", MAIN, "false")
        kv.set("home.den.leak", False)
        wait_for(lambda: kv.get(f"{MAIN}.set").author.startswith("rules/"), "the rule's else")
        expect(page.locator(".outcome")).to_have_text("Last command: done")
        tab.check("after-leak")

        kv.set("mqtt.freezer.state", "online")
        kv.set("mqtt.freezer.temp", "-18")
        expect(tab.open("#/inbox").get_by_text("All is well")).to_be_visible()
        kv.set("mqtt.freezer.state", "offline")
        expect(page.get_by_role("link", name="Freezer (Den): no contact")).to_be_visible()
        expect(page.get_by_text("All is well")).to_have_count(0)
        tab.check("offline")
        expect(tab.open("#/").locator("[data-answer=attention]")).to_contain_text("Freezer (Den): no contact")
        since = house.page("GET", "points/home.den.freezer")["since"]
        expect(tab.open("#/value/home.den.freezer").locator(".hero")).to_contain_text(f"device since {since[11:16]}")
        tab.check("no-contact")

        kv.set("mqtt.freezer.state", "online")
        attention = tab.open("#/").locator("[data-answer=attention]")
        expect(attention).to_contain_text("All is well")
        kv.set("agent.knx.house", kv.get("agent.knx.house").value | {"enabled": False})
        house.until("@.status.agent.knx.house", lambda status: status.get("disabled") and not status["bindings"])
        expect(tab.open(f"#/value/{MAIN}").locator(".hero p.quiet").first).to_have_text("no contact with the device")
        expect(tab.open("#/").locator("[data-answer=attention]")).to_contain_text("no contact")
