"""A child in a real house: it overrules no rule, and its rights go with it through scenes and questions."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import unquote

import pytest

from kvnode.client import Refused, sync
from kvnode.model.effects import INBOX
from tests.house.plugs import plugs_at
from tests.support.houses import RealHouse
from tests.support.nodes import wait_for

pytestmark = pytest.mark.integration

HOUSE = """
agents: {mqtt: {}, series: {}}
values:
  home.lamp: {name: Lamp, area: Attic, mqtt: {adopt_device: zigbee2mqtt_0x00158d0000000000}}
  home.oven: {name: Oven, area: Attic, adults: true, mqtt: {adopt_device: zigbee2mqtt_0x00158d0000000001}}
  home.yard: {name: Yard, entrance: true, mqtt: {adopt_device: zigbee2mqtt_0x00158d0000000002}}
  home.night: {kind: switch, initial: false}
  home.bake: {kind: button, area: Attic}
  home.dinner: {kind: button}
  home.welcome: {kind: button}
  home.cosy: {kind: button}
  home.bell: {kind: button}
  home.mood: {kind: choice, options: [calm, hungry], initial: calm}
"""
RULES = """
rules:
  bedtime: {while: home.night, hands: 2 h, do: {home.lamp: false}}
  bake: {when: home.bake, do: {home.oven: true}}
  dinner: {when: home.dinner, do: {home.bake: true}}
  welcome: {when: home.welcome, do: {home.yard: true}}
  cosy: {when: home.cosy, do: {home.lamp: true}}
  mood: {when: home.mood, if: "value == 'hungry'", do: {home.oven: true}}
  bell:
    when: home.bell
    do:
      - event: {home.notify: {message: Someone is at the gate., actions: [Open, Light]}}
      - 10 min or until answered
      - {if: answer == 'Open', then: {home.yard: true}}
      - {if: answer == 'Light', then: {home.lamp: true}}
"""
LAMP, OVEN, YARD = (f"home.{name}.switch" for name in ("lamp", "oven", "yard"))


@pytest.fixture(scope="module")
def house() -> Iterator[RealHouse]:
    with TemporaryDirectory(prefix="kv") as root, ExitStack() as stack:
        house = RealHouse(Path(root))
        house.write(HOUSE)
        stack.enter_context(house.up())
        plugs = stack.enter_context(plugs_at(house))
        for _ in range(3):
            plugs.pair()
        for path in (LAMP, OVEN, YARD):
            house.until(path, False)
        # The recorder learns of a new device with its next batch, up to a second later.
        wait_for(lambda: all(path in house.kv("series", "list", code=None) for path in (LAMP, OVEN)), "the records")
        house.write(RULES, "rules.yaml")
        house.apply()
        house.until("@.status.agent.rules.house", lambda status: len(status.get("effects", ())) == 7)
        house.until("@.rules.house.bedtime", bool)
        yield house


def invited(house: RealHouse, name: str, *options: str) -> tuple[str, str]:
    link = json.loads(house.kv("--format", "json", "web", "invite", name, *options))["link"]
    user, _, token = unquote(link.partition("#login=")[2]).partition(":")
    return user, token


@pytest.fixture(scope="module")
def child_login(house: RealHouse) -> tuple[str, str]:
    return invited(house, "Jürgen", "--child", "--no-entrances")


@pytest.fixture
def owner(house: RealHouse):
    with sync.connect(house.address) as client:
        yield client


@pytest.fixture
def child(house: RealHouse, child_login):
    with sync.connect(house.address, login=child_login) as client:
        yield client


def test_a_child_cannot_keep_a_lamp_on_at_bedtime(house, owner, child):
    assert child.command(LAMP, True).is_carried_out
    with pytest.raises(Refused, match="may not hold"):
        child.hold(LAMP, True, 7200)
    owner.set("home.night", True)
    house.until(LAMP, False)  # although the rule leaves a manual change alone
    house.until("@.rules.house.bedtime", lambda state: state["active"])
    for path in (LAMP, "home.cosy"):
        with pytest.raises(Refused, match="Lamp while the rule bedtime is active"):
            child.command(path, True)
    assert child.command(LAMP, False).is_carried_out
    with pytest.raises(Refused, match="bedtime"):
        child.command(LAMP, True)
    assert owner.command(LAMP, True).is_carried_out
    owner.release(LAMP)
    owner.set("home.night", False)
    house.until("@.rules.house.bedtime", lambda state: not state["active"])
    assert child.command(LAMP, False).is_carried_out
    child.command("home.cosy", True)
    house.until(LAMP, True)


def test_a_child_does_not_end_a_parents_hold(owner, child):
    owner.hold(LAMP, False, 600)
    assert "held by" in child.command(LAMP, True).message
    with pytest.raises(Refused, match="may not hold or release"):
        child.release(LAMP)
    owner.release(LAMP)


@pytest.mark.parametrize(
    ("path", "value", "reason"),
    [
        ("home.bake", True, "Oven, which is for adults only"),
        ("home.dinner", True, "Oven, which is for adults only"),
        ("home.mood", "hungry", "Oven, which is for adults only"),
        ("home.welcome", True, "Yard, which is an entrance"),
        (f"{YARD}.set", True, "Yard, which is an entrance"),
    ],
)
def test_a_scene_gives_a_child_no_more_rights(child, path, value, reason):
    for write in (child.set, child.send):
        with pytest.raises(Refused, match=reason):
            write(path, value)


def test_a_child_makes_the_choices_that_do_no_harm(child):
    child.set("home.mood", "calm")


def test_a_child_presses_only_the_buttons_that_it_has_the_rights_for(house, owner, child, child_login):
    owner.command(LAMP, False)
    child.command("home.bell", True)
    wait_for(lambda: list(owner.tree(INBOX)), "the question")
    (question,) = owner.tree(INBOX)
    house.page("POST", "session", dict(zip(("user", "password"), child_login, strict=True)))
    with pytest.raises(OSError, match="403") as refusal:
        house.page("POST", f"answers/{question.path}", {"action": "Open"})
    refusal.value.close()
    assert house.page("POST", f"answers/{question.path}", {"action": "Light"})["by"] == "Jürgen"
    house.until(LAMP, True)
    assert owner.get(YARD).value is False


def test_a_guest_sees_the_past_of_her_room_and_starts_no_oven(house, owner):
    login = invited(house, "Tante Erna", "--room", "Attic", "--until", "2d")
    for value in (True, False):
        owner.command(LAMP, value)
    house.page("POST", "session", dict(zip(("user", "password"), login, strict=True)))
    wait_for(lambda: house.page("GET", f"series/{LAMP}")["mean"][-2:] == [1, 0], "the lamp's past")
    with sync.connect(house.address, login=login) as guest, pytest.raises(Refused, match="adults only"):
        guest.set("home.bake", True)


def test_a_renamed_value_has_no_gap(house, owner):
    owner.command(OVEN, True)
    house.kv("rename", "home.oven", "home.stove", "--yes")
    wait_for(lambda: owner.point("home.stove.switch").verdict.is_fresh, "the device at its new path")
    house.log_in()
    past = house.page("GET", "series/home.stove.switch")
    assert past["mean"][:2] == [0, 1]
    assert None not in past["mean"]
