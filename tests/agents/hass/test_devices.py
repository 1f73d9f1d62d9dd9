"""Devices, names and identities."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.toolbox.topics import message_path, value_topic
from kvagents.hass.devices import MOST, devices_of
from kvagents.hass.messages import messages_of
from kvagents.hass.naming import slug
from kvagents.hass.values import read_values
from kvagents.mqtt.tree.paths import topic_of
from kvnode.core.limits import Limits
from kvnode.core.path import Path, Pattern
from kvnode.model.about import About
from tests.agents.hass.house import P, entities, show, source

TEMP = source("temperature", stale_after=660)
ELEMENTS = st.one_of(st.integers(-3, 300), st.text(st.sampled_from("ab_-/ +#:.ü😀"), max_size=4))


def test_a_device_is_the_path_above():
    devices = show(
        {
            "home.attic.temp": TEMP,
            "home.attic.window": source("open"),
            "home.hot_water.temp": source("temperature", agent="onewire/cellar"),
            "outside": TEMP,
        }
    )
    assert [(device.key, device.config) for device in devices] == [
        ("kv_home_attic", {"ids": ["kv_home.attic"], "name": "Attic"}),
        ("kv_home_hot-water", {"ids": ["kv_home.hot_water"], "name": "Hot water"}),
        ("kv", {"ids": ["kv"], "name": "kvnode"}),
    ]


def test_devices_of_one_name_are_told_apart():
    places = ("home.heating.temp", "cellar.heating.temp", "home.attic.temp", "home.Attic.temp")
    names = [device.config["name"] for device in show(dict.fromkeys(places, TEMP), {"home.Attic": {"name": "Loft"}})]
    assert names == ["Cellar heating", "Loft", "Attic", "Home heating"]


def test_names_say_what_people_say_then_what_it_is():
    found = entities(
        show(
            {
                "home.attic.temp": TEMP,
                "home.attic.floor": TEMP,
                "home.attic.meter": source("energy"),
                "home.attic.fan_on": source("switch", "home.set.fan"),
                "home.attic.pir": source("motion"),
            },
            {"home.attic.pir": {"name": "Somebody there"}},
        )
    )
    names = {path.rpartition(".")[2]: config["name"] for path, config in found.items()}
    assert names == {
        "temp": "Temperature",
        "floor": "Floor",
        "meter": "Energy",
        "fan_on": "Fan on",
        "pir": "Somebody there",
    }


def test_an_area_holds_for_what_is_below():
    devices = show({"home.up.attic.temp": TEMP, "home.cellar.temp": TEMP}, {"home.up": {"area": "Upstairs"}})
    assert [device.config.get("sa") for device in devices] == [None, "Upstairs"]


def test_devices_by_agent():
    both = {"home.attic.temp": TEMP, "home.cellar.temp": TEMP, "home.x": source("open", agent="gpio/attic")}
    devices = show(both, by_agent=True)
    assert [(device.config["ids"], device.config["name"]) for device in devices] == [
        (["kv_agent.knx.house"], "House"),
        (["kv_agent.gpio.attic"], "Attic"),
    ]
    assert {config["name"] for config in entities(devices).values()} == {
        "Attic temperature",
        "Cellar temperature",
        "Home x",
    }
    assert entities(devices)["home.attic.temp"]["uniq_id"] == entities(show(both))["home.attic.temp"]["uniq_id"]


def test_what_was_moved_keeps_its_identity():
    abouts = {"home.loft": {"id": "home.attic"}, "home.cellar.temp": {"id": P("home.old")}}
    devices = show({"home.loft.temp": TEMP, "home.attic.temp": TEMP, "home.cellar.temp": TEMP}, abouts)
    ids = {path: config["uniq_id"] for path, config in entities(devices).items()}
    assert ids == {
        "home.loft.temp": "kv_home.attic.temp",
        "home.attic.temp": "kv_home.attic.temp.new",
        "home.cellar.temp": "kv_home.old",
    }
    assert {str(device.path): device.key for device in devices} == {
        "home.loft": "kv_home_attic",
        "home.attic": "kv_home_attic_new",
        "home.cellar": "kv_home_cellar",
    }


def test_what_is_shown():
    sources = {
        P("home.a"): TEMP,
        P("garden.b"): TEMP,
        P("home.c"): source("temperature", agent="mqtt/house"),
        P("home.d"): source(None),
        P("home.e"): source("temprature"),
        P("home.f"): TEMP,
    }
    abouts = {P("home.f"): About(hass=False), P("garden.g"): About(hass=True, kind="switch")}
    values, hidden = read_values(sources, abouts, [Pattern("home.#")])
    assert set(map(str, values)) == {"home.a", "garden.g"}
    assert [(str(item.path), item.reason) for item in hidden] == [
        ("home.d", "its kind is unknown: kv hass expose home.d --kind KIND"),
        ("home.e", "there is no kind 'temprature'; did you mean temperature?"),
    ]
    assert read_values(sources, abouts, []) == ({}, [])


@pytest.mark.slow
def test_a_device_fits_one_message():
    values, _ = read_values({P(f"home.v{number}"): TEMP for number in range(MOST + 1)}, {}, [Pattern("#")])
    (device,), hidden = devices_of(values, {})
    assert len(device.entities) == MOST
    assert [str(item) for item in hidden] == [
        "home.v999: a device may have at most 2000 values; spread them over several parent paths"
    ]
    (message,) = messages_of([device], "homeassistant", form="device").values()
    assert len(message.payload()) < Limits().max_value_bytes


@given(st.lists(st.lists(ELEMENTS, min_size=1, max_size=3).map(Path), unique=True, max_size=30))
def test_keys_are_different_and_fit_a_discovery_topic(paths):
    keys = [slug(path) for path in paths]
    assert len(set(keys)) == len(paths)
    assert all(re.fullmatch(r"[a-zA-Z0-9_-]+", f"kv_{key}") for key in keys)


@given(st.lists(st.lists(ELEMENTS, min_size=1, max_size=3).map(Path), unique=True, min_size=1, max_size=8))
def test_every_value_is_shown_once(paths):
    devices = show({str(path): TEMP for path in paths})
    shown = [entity.value.path for device in devices for entity in device.entities]
    assert len(shown) == len(paths)
    assert set(shown) == set(paths)
    assert len({device.key for device in devices}) == len(devices)
    for device in devices:
        assert len({entity.key for entity in device.entities}) == len(device.entities)


@pytest.mark.parametrize(
    ("path", "topic"),
    [
        ("home.attic.temp", "kv/home/attic/temp"),
        ("knx.:1.a:.b", "kv/knx/:1/a:.b"),
        ("home.a/b+c#", "kv/home/a:u002fb:u002bc:u0023"),
        ("@.sources.x", None),
        ("mqtt.x", None),
    ],
)
def test_topics_of_values(path, topic):
    assert value_topic(P(path)) == topic


@given(st.lists(ELEMENTS, min_size=1, max_size=3).map(Path))
def test_the_broker_shows_values_at_the_same_topics(path):
    assert value_topic(path) == topic_of(path)


def test_a_message_stands_at_its_topic():
    assert message_path("homeassistant/device/kv_a/config") == ("mqtt", "homeassistant", "device", "kv_a", "config")
