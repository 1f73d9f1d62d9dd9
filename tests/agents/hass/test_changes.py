"""From the messages that stand in the tree to those that there should be, as Home Assistant takes them."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.toolbox.topics import message_path
from kvagents.hass.changes import ChangeStep, next_step
from kvagents.hass.messages import messages_of, read_message
from kvagents.hass.removed import KEPT, Removed, repeated_removals
from tests.agents.hass.fake_hass import FakeHass
from tests.agents.hass.house import entities, show, source

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
TEMP = source("temperature", stale_after=660)
OPEN = source("open")
SWITCH = source("switch", "home.set.x")


class House:
    """The tree, and a Home Assistant that is on or off."""

    def __init__(self, *, deletes_omitted: bool = True) -> None:
        self.retained: dict[str, str] = {}
        self.removed: dict[tuple, str] = {}
        self.hass = FakeHass(deletes_omitted=deletes_omitted)
        self.is_on = True
        self.now = NOW
        self.wanted = {}

    def messages(self):
        read = (read_message(message_path(topic), payload) for topic, payload in self.retained.items())
        return {message.topic: message for message in read}

    def step(self, devices, form="device") -> ChangeStep:
        """What the agent does once."""
        removed = [Removed.from_value(value) for value in self.removed.values()]
        self.wanted = messages_of(devices, "homeassistant", form=form)
        step = next_step(self.messages(), self.wanted, removed, self.now)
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
        self.hass.start({})
        self.reconnect()

    def reconnect(self) -> None:
        """Home Assistant gets the retained messages, and sends its birth message. Neither may delete what stays."""
        self.is_on = True
        for topic, payload in self.retained.items():
            self.hass.receive(topic, payload)
        self.hass.deleted.clear()
        items = [Removed.from_value(value) for value in self.removed.values()]
        staying = [*self.messages().values(), *self.wanted.values()]
        for messages in repeated_removals(items, staying, "homeassistant"):
            for topic, payload in messages:
                self.hass.receive(topic, payload)
        assert not self.hass.deleted & places_by_id(self.wanted).keys()

    def shown(self) -> set[tuple[str, str]]:
        return self.hass.registry


def ids(devices) -> set[tuple[str, str]]:
    return {identity(config) for config in entities(devices).values()}


def places_by_id(messages) -> dict[tuple[str, str], tuple[str, str]]:
    return {
        identity(config): (topic, key) for topic, message in messages.items() for key, config in message.live.items()
    }


@pytest.fixture(params=[True, False], ids=["since 2027.1", "older"])
def house(request) -> House:
    return House(deletes_omitted=request.param)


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


def test_what_goes_while_home_assistant_is_off_goes_when_it_starts(house):
    house.settle(show({"home.a.temp": TEMP, "home.b.window": OPEN, "home.b.temp": TEMP}))
    house.is_on = False
    house.settle(show({"home.b.temp": TEMP}))
    house.start()
    assert house.shown() == {("sensor", "kv_home.b.temp")}
    assert not house.hass.complaints


def test_a_room_outlasts_restarts_after_a_removal(house):
    room = {"home.a.lamp": SWITCH, "home.a.fan": SWITCH}
    house.settle(show({**room, "home.a.heater": SWITCH, "home.a.window": OPEN}))
    house.settle(show(room))
    for _ in range(2):
        house.start()
        assert house.shown() == ids(show(room))
    assert not house.hass.complaints


def test_a_repeated_removal_does_not_restore_a_rooms_former_name(house):
    house.settle(show({"home.a.lamp": SWITCH, "home.a.heater": SWITCH}))
    house.settle(show({"home.a.lamp": SWITCH}))
    house.settle(show({"home.a.lamp": SWITCH}, {"home.a": {"name": "Loft"}}))
    house.start()
    assert house.hass.device_names == {"kv_home.a": "Loft"}


@pytest.mark.parametrize("form", ["device", "component"])
def test_a_repeated_removal_spares_the_entity_that_has_taken_its_key(house, form):
    house.settle(show({"home.a.fan": SWITCH}), form)
    (device,) = show({"home.a.fan": SWITCH})
    (fan,) = device.entities
    successor = replace(device, entities=(replace(fan, config={**fan.config, "uniq_id": "kv_other"}),))
    house.settle([successor], form)
    house.start()
    assert house.shown() == {("switch", "kv_other")}
    assert not house.hass.complaints


@pytest.mark.parametrize("form", ["device", "component"])
def test_removals_reach_a_home_assistant_that_was_only_disconnected(house, form):
    house.settle(show({"home.a.temp": TEMP, "home.a.fan": SWITCH, "home.b.window": OPEN, "home.b.temp": TEMP}), form)
    house.is_on = False
    house.settle(show({"home.b.temp": TEMP}), form)
    house.reconnect()
    assert house.shown() == {("sensor", "kv_home.b.temp")}
    assert not house.hass.complaints


def test_clearing_a_removed_room_spares_an_entity_that_has_moved_out(house):
    """A Home Assistant that was disconnected during the move still has the fan at the old topic."""
    house.settle(show({"home.a.temp": TEMP, "home.a.fan": SWITCH}))
    house.is_on = False
    house.settle(show({"home.b.fan": SWITCH}, {"home.b.fan": {"id": "home.a.fan"}}))
    house.reconnect()
    assert ("switch", "kv_home.a.fan") in house.shown()
    house.start()
    assert house.shown() == {("switch", "kv_home.a.fan")}


def test_a_start_in_the_middle_of_a_move_does_not_remove_the_entity_again(house):
    house.settle(show({"home.a.temp": TEMP, "home.a.fan": SWITCH}))
    moved = show({"home.a.temp": TEMP, "home.b.fan": SWITCH}, {"home.b.fan": {"id": "home.a.fan"}})
    assert not house.step(moved).is_last
    house.start()
    house.settle(moved)
    assert house.shown() == ids(moved)


@pytest.mark.parametrize("order", [list, reversed])
@pytest.mark.parametrize("room", ["a", "b"])
def test_an_entity_in_two_rooms_after_a_partition_ends_up_in_the_right_one(house, order, room):
    """One side has moved the fan, and the other has rewritten its old room. Home Assistant has loaded either."""
    others = {"home.a.temp": TEMP, "home.b.temp": TEMP}
    sides = {
        "a": show({**others, "home.a.fan": SWITCH}),
        "b": show({**others, "home.b.fan": SWITCH}, {"home.b.fan": {"id": "home.a.fan"}}),
    }
    for side, devices in sides.items():
        topic = f"homeassistant/device/kv_home_{side}/config"
        house.retained[topic] = messages_of(devices, "homeassistant", form="device")[topic].payload()
    house.hass.start(dict(order(house.retained.items())))
    house.settle(sides[room])
    assert house.shown() == ids(sides[room])
    assert (f"homeassistant/device/kv_home_{room}/config", "switch") in {(t, p) for t, _, p in house.hass.loaded}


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


@given(st.lists(st.one_of(CHANGES, CHANGES, st.sampled_from(["off", "on"])), min_size=2, max_size=6), st.booleans())
def test_home_assistant_ends_up_with_what_there_is(deeds, deletes_omitted):
    """Whatever comes, goes, moves or changes its form, while it is on or off. What keeps its place is never deleted."""
    house, devices = House(deletes_omitted=deletes_omitted), []
    for deed in deeds:
        if deed == "off":
            house.is_on = False
        elif deed == "on":
            house.start()
        else:
            sources, moves, form, by_agent = deed
            devices = show(sources, {path: {"id": to} for path, to in moves.items()}, by_agent=by_agent)
            before = places_by_id(house.wanted)
            house.hass.deleted.clear()
            house.settle(devices, form)
            unmoved = dict(before.items() & places_by_id(house.wanted).items())
            assert not house.hass.deleted & unmoved.keys()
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
    item = Removed("homeassistant/device/kv/config", {"ids": ["kv"]}, "a", {"p": "sensor", "uniq_id": "kv_a"}, NOW)
    assert Removed.from_value(item.value()) == item
    assert Removed.from_value(item.value().replace("+00:00", "")) is None
