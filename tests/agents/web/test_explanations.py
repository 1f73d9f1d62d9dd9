"""The page explains a value by its recorded cause, with the names, units and sentences of its other parts."""

import pytest

from tests.agents.web.adopted import ADOPTED
from tests.agents.web.house import THEN
from tests.support.browser import expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

LAMP = "home.lamp.light.switch"
RECORD = f"@.commands.bus.house.{LAMP}.set"
WARMTH = "home.bath.temperature"
SETPOINT = "home.living_room.thermostat.setpoint"
RULE = "rules/house.bath"


@pytest.fixture(scope="module")
def tab(chromium, web):
    web.write(ADOPTED | {f"@.about.{WARMTH}": {"kind": "temperature"}, WARMTH: 22.5, f"{LAMP}.set": False})
    with new_tab(chromium, web.url) as opened:
        yield opened


def why(page):
    return page.locator(".chain")


def test_why_names_the_recorded_cause_and_not_the_last_command(tab, web):
    page = tab.open(f"#/value/{LAMP}")
    for cause, words in (
        ({"reason": "fail_safe_stop"}, "its fail-safe value, because its agent stopped"),
        ({"reason": "hold_ended", "by": RULE, "program": True}, "by the rule bath, at the end of a hold"),
        ({"reason": "device"}, "at the device"),
        ({"reason": "command", "by": "web", "user": "eva"}, "Set to on by eva"),
        ({"reason": "of a later version"}, "the cause is unknown"),
    ):
        web.write({RECORD: {"choice": None, "cause": cause | {"value": True, "time": THEN}}})
        expect(why(page).locator("li").first).to_contain_text(words)


def test_a_rules_reason_has_names_and_units(tab, web):
    inputs = {WARMTH: {"of": WARMTH, "value": 22.5}, "anyone": {"of": "any home.people.+", "value": True}}
    for reason, words in (
        (f"{WARMTH} > 21 is true", "because Bath temperature is above 21 °C"),
        (f"{WARMTH} < 21 is false", "because Bath temperature is at least 21 °C"),
        (f"while anyone and {WARMTH} > 21", "while someone is at home and Bath temperature is above 21 °C"),
        ("it is not 05:00..07:00", "outside 05:00"),
    ):
        cause = {"reason": "command", "value": True, "by": RULE, "program": True, "user": reason}
        run = {"why": reason, "wrote": {LAMP: True}, "inputs": inputs}
        web.write({"@.rules.house.bath": {"runs": [run]}, RECORD: {"choice": None, "cause": cause}})
        page = tab.open(f"#/value/{LAMP}")
        expect(why(page)).to_contain_text(words)
        expect(why(page)).not_to_contain_text("home.")
    expect(why(page).locator("li").last).to_contain_text("someone is at home")
    tab.check("why")


def test_a_single_value_is_too_little_for_a_plot_but_may_be_a_change(tab, web):
    page = tab.open(f"#/value/{SETPOINT}")
    expect(page.get_by_text("too few values in this time for a plot")).to_be_visible()


def test_a_conflict_has_the_name_and_the_unit_of_its_value(tab, web):
    versions = [
        {"dot": f"{node}~0123456789abcdef:1", "value": value, "time": THEN["$time"], "author": RULE, "node": node}
        for node, value in (("attic", 19.0), ("shed", 22.5))
    ]
    rows = [{"path": path, "value": 19, "dots": [], "siblings": versions} for path in (WARMTH, f"{SETPOINT}.set")]
    tab.page.route("**/conflicts", lambda route: route.fulfill(json={"rows": rows}))
    page = tab.open("#/inbox")
    expect(page.locator("article h2 a")).to_have_text(["Bath, Temperature", "Living room, Thermostat"])
    expect(page.locator(".version .value")).to_have_text(["19.0 °C", "22.5 °C"] * 2)
    expect(page.locator(".version").first).to_contain_text("the rule bath at attic")
    tab.check("conflict")
