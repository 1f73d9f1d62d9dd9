"""A new house under ``kv up`` is set up on the page: a board's key, Zigbee2MQTT, and the first phone."""

import base64
import json
import re

import pytest
import yaml

from tests.agents.esphome.fake_board import FakeBoard
from tests.agents.web.house import button
from tests.agents.web.test_zigbee_house_proof import owners_link
from tests.support.browser import PHONE, expect, new_tab
from tests.support.houses import real_house
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import LAMP, NEEDS, Zigbee2Mqtt

__all__ = ["real_house"]
pytestmark = [
    pytest.mark.integration,
    pytest.mark.proof,
    NEEDS,
    pytest.mark.needs("chromium"),
    pytest.mark.timeout(600),
]

KEY = base64.b64encode(bytes(range(32))).decode()


def enter_the_key(house, tab):
    page = tab.page
    tab.allow("400")
    tab.press(button(page, "Enter the key"))
    for key, answer in (("not a key", "not an ESPHome key"), (f' key: "{KEY}" ', "Saved.")):
        page.get_by_label("Encryption key").fill(key)
        page.keyboard.press("Enter")
        expect(page.locator(".refusal, .toast")).to_contain_text([answer])
    house.until("home.porch.level", 1)
    expect(button(page, "Enter the key")).to_have_count(0)
    for text in (page.content(), house.log, house.kv("dump"), house.kv("export", code=None)):
        assert KEY not in text
    holders = [file for file in house.root.rglob("*") if file.is_file() and KEY.encode() in file.read_bytes()]
    assert [(file.name, file.stat().st_mode & 0o777) for file in holders] == [("entered-keys.json", 0o600)]


def connect_zigbee(house, tab):
    page = tab.page
    tab.press(button(page, "Login for Zigbee2MQTT"))
    settings = yaml.safe_load(page.get_by_role("dialog").locator("pre").inner_text())
    tab.check("gateway-login")
    button(page, "Done").click()
    assert settings["mqtt"]["server"] == f"mqtt://127.0.0.1:{house.ports['broker']}"
    with Zigbee2Mqtt(house.root / "z2m", house.ports["broker"], **settings) as gateway:
        tab.press(button(page, "Permit join"))
        expect(page.get_by_text("New devices can join")).to_be_visible()
        assert "allowing new devices to join" in gateway.log
        gateway.join(LAMP, "Reading lamp")
        expect(button(page, "Adopt Reading lamp")).to_be_visible()
        tab.check("joining")
        tab.press(button(page, "Stop"))
        wait_for(lambda: "disabling joining" in gateway.log, "the end of joining")


def invite_a_phone(tab):
    page = tab.page
    tab.press(button(page, "Open to phones"))
    expect(button(page, "Close to phones")).to_be_visible()
    tab.press(button(page, "Invite someone"))
    page.get_by_label("Name").fill("Eva")
    page.keyboard.press("Enter")
    return page.get_by_label("Link").input_value()


def test_a_house_is_set_up_without_a_terminal(real_house, chromium):
    house, board = real_house, FakeBoard("porch", KEY)
    values = {"home.porch": {"esphome": {"adopt_device": "porch", "host": "127.0.0.1", "port": board.port}}}
    house.write(f"agents: {{esphome: {{discovery: false}}}}\nvalues: {json.dumps(values)}\n")
    board.start()
    try:
        with house.up(), new_tab(chromium, house.url, viewport=PHONE) as tab:
            tab.open(owners_link(house))
            expect(button(tab.open("#/setup"), "Enter the key")).to_be_visible()
            tab.check("first-setup")
            enter_the_key(house, tab)
            connect_zigbee(house, tab)
            port, login = re.fullmatch(r"https://[^/]+:(\d+)/(#login=Eva:.+)", invite_a_phone(tab)).groups()

        with (
            house.up(),
            new_tab(chromium, f"https://127.0.0.1:{port}/", viewport=PHONE, ignore_https_errors=True) as phone,
        ):
            house.kv("set", "home.porch.level", "5")
            assert board.level == 5
            expect(phone.open().locator("h1")).to_have_text("Log in")
            phone.page.goto("about:blank")
            expect(phone.open(login).locator(".tile")).to_contain_text("porch")
            assert [cookie["secure"] for cookie in phone.page.context.cookies()] == [True]
    finally:
        board.stop()
