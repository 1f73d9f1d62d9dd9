"""From the messages that stand in the tree to those that there should be, as Home Assistant takes them."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.toolbox.topics import message_path
from kvagents.hass.changes import ChangeStep, next_step
from kvagents.hass.messages import messages_of, read_message
from kvagents.hass.removed import KEPT, Removed, show_again
from tests.agents.hass.fake_hass import FakeHass
from tests.agents.hass.house import entities, show, source

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
TEMP = source("temperature", stale_after=660)
OPEN = source("open")
SWITCH = source("switch", "home.set.x")


class House:
    """The tree, and a Home Assistant that is on or off."""

    def __init__(self) -> None:
        self.retained: dict[str, str] = {}
        self.removed: dict[tuple, str] = {}
        self.hass = FakeHass()
        self.is_on = True
        self.now = NOW

    def messages(self):
        read = (read_message(message_path(topic), payload) for topic, payload in self.retained.items())
        return {message.topic: message for message in read}

    def step(self, devices, form="device") -> ChangeStep:
        """What the agent does once."""
        removed = [Removed.from_value(value) for value in self.removed.values()]
        step = next_step(self.messages(), messages_of(devices, "homeassistant", form=form), removed, self.now)
        for topic, payload in step.messages.items():
            if payload is None:
                del self.retained[topic]
            else:
                self.retained[topic] = payload
            if self.is_on:
                self.hass.receive(topic, payload or "")
        for item in step.forget:
            del self.removed[item.path]
        for item in step.remember:
            self.removed[item.path] = item.value()
        return step

    def settle(self, devices, form="device") -> None:
        """All it does until nothing is left to do."""
        for _ in range(4):
            if self.step(devices, form).is_last:
                break
        again = self.step(devices, form)
        assert not again.messages
        assert again.is_last

    def start(self) -> None:
        """Home Assistant starts, and says so."""
        self.is_on = True
        self.hass.start(self.retained)
        items = [Removed.from_value(value) for value in self.removed.values()]
        for messages in show_again(items, self.messages().values()):
            for topic, payload in messages:
                self.hass.receive(topic, payload)

    def shown(self) -> set[tuple[str, str]]:
        return self.hass.registry


def ids(devices) -> set[tuple[str, str]]:
    return {identity(config) for config in entities(devices).values()}


def test_what_is_gone_leaves_its_platform_for_a_month():
    house = House()
    house.settle(show({"home.a.temp": TEMP, "home.a.window": OPEN}))
    house.settle(show({"home.a.temp": TEMP}))
    (payload,) = house.retained.values()
    assert json.loads(payload)["cmps"]["window"] == {"p": "binary_sensor"}
    house.now += KEPT
    house.settle(show({"home.a.temp": TEMP}))
    (payload,) = house.retained.values()
    assert json.loads(payload)["cmps"].keys() == {"temp"}
    assert not house.removed


def test_what_goes_while_home_assistant_is_off_goes_when_it_starts():
    house = House()
    house.settle(show({"home.a.temp": TEMP, "home.b.window": OPEN, "home.b.temp": TEMP}))
    house.is_on = False
    house.settle(show({"home.b.temp": TEMP}))
    house.start()
    assert house.shown() == {("sensor", "kv_home.b.temp")}
    assert not house.hass.complaints


def test_a_switch_that_loses_its_commands_becomes_a_sensor():
    house = House()
    house.settle(show({"home.a.fan": SWITCH}))
    step = house.step(show({"home.a.fan": source("switch")}))
    assert not step.is_last
    assert list(step.messages.values()) == [None]
    house.settle(show({"home.a.fan": source("switch")}))
    assert house.shown() == {("binary_sensor", "kv_home.a.fan")}
    assert not house.hass.complaints


def test_a_value_that_expires_is_sent_again_when_its_configuration_changes():
    house = House()
    devices = {"home.a.temp": TEMP, "home.a.window": OPEN, "home.b.temp": TEMP}
    assert not house.step(show(devices)).refresh, "Home Assistant reads what is new"
    assert house.step(show(devices, {"home.a.temp": {"name": "Air"}})).refresh == {"kv/home/a/temp"}
    renamed = {"home.a.temp": {"name": "Air"}, "home.a": {"name": "Loft"}}
    assert house.step(show(devices, renamed)).refresh == {"kv/home/a/temp"}


@pytest.mark.parametrize(("before", "after"), [("device", "component"), ("component", "device")])
def test_both_forms_never_stand_together(before, after):
    house, devices = House(), show({"home.a.temp": TEMP, "home.a.fan": SWITCH})
    house.settle(devices, before)
    house.settle(devices, after)
    assert len(house.retained) == (1 if after == "device" else 2)
    assert house.shown() == ids(devices)
    assert not house.hass.complaints


def test_messages_of_others_are_not_ours():
    for payload in (
        "",
        "x",
        "[]",
        "{}",
        '{"o": {"name": "zigbee2mqtt"}, "dev": {"ids": ["kv"]}, "cmps": {}}',
        b"\xff",
        3,
    ):
        assert read_message(message_path("homeassistant/device/kv_a/config"), payload) is None
    assert read_message(message_path("homeassistant/status"), "online") is None
    for text in ("", "[]", "[1, 2, 3, 4, 5]", None):
        assert Removed.from_value(text) is None


# Few places, so that what happens concerns the same ones.
PLACES = ("home.a.x", "home.a.y", "home.b.x")
VALUES = st.dictionaries(st.sampled_from(PLACES), st.sampled_from([TEMP, OPEN, SWITCH, source("switch")]), max_size=3)
MOVES = st.dictionaries(st.sampled_from(["home.a", *PLACES]), st.sampled_from(["home.b", "home.b.x"]), max_size=1)
CHANGES = st.tuples(VALUES, MOVES, st.sampled_from(["device", "component"]), st.booleans())


@given(st.lists(st.one_of(CHANGES, CHANGES, st.sampled_from(["off", "on"])), min_size=2, max_size=6))
def test_home_assistant_ends_up_with_what_there_is(deeds):
    """Whatever comes, goes, moves or changes its form, while it is on or off."""
    house, devices = House(), []
    for deed in deeds:
        if deed == "off":
            house.is_on = False
        elif deed == "on":
            house.start()
        else:
            sources, moves, form, by_agent = deed
            devices = show(sources, {path: {"id": to} for path, to in moves.items()}, by_agent=by_agent)
            house.settle(devices, form)
        house.now += timedelta(hours=1)
    house.start()
    assert not house.hass.complaints
    assert house.shown() == ids(devices)
    wanted = {identity(config): plain(config) for config in entities(devices).values()}
    assert {(place[2], c["uniq_id"]): plain(c) for place, c in house.hass.loaded.items()} == wanted


def identity(config):
    return config["p"], config["uniq_id"]


def plain(config):
    return {key: value for key, value in config.items() if key not in ("p", "dev", "o")}


def test_a_removal_without_a_time_zone_is_ignored():
    item = Removed("homeassistant/device/kv/config", {}, "a", {"p": "sensor", "uniq_id": "kv_a"}, NOW)
    assert Removed.from_value(item.value()) == item
    assert Removed.from_value(item.value().replace("+00:00", "")) is None
