"""Announcements carry into the tree what their entities are for."""

from __future__ import annotations

from kvnode.core.path import Path
from kvnode.model.device_model import Devices, find_devices
from tests.support.adopted import announce, declarations, points_of

P = Path.parse


def devices(messages: dict[str, str]) -> Devices:
    return find_devices(points_of(declarations(messages)))


def test_the_switch_without_a_name_is_the_main_part_whatever_its_topic():
    entities = {
        "auto_close": ("switch", {"name": "Auto close", "command_topic": "auto"}),
        "water": ("switch", {"name": None, "command_topic": "water"}),
    }
    (tap,) = devices(announce("Tap", entities)).values()
    assert (tap.name, tap.main.path) == ("Tap", P("home.tap.water"))


def test_an_option_of_zigbee2mqtt_is_a_setting_without_a_category():
    entities = {
        "smiley": ("switch", {"name": "Smiley", "command_topic": "set/smiley"}),
        "temperature": ("sensor", {"device_class": "temperature", "unit_of_measurement": "°C"}),
    }
    (sensor,) = devices(announce("Zigbee2MQTT 7", entities)).values()
    assert (sensor.type.name, sensor.part("smiley").role) == ("sensor", "setting")


def test_device_classes_give_types():
    messages = announce("A", {"switch": ("switch", {"device_class": "outlet", "command_topic": "set"})})
    messages |= announce("B", {"valve": ("valve", {"command_topic": "set"})})
    messages |= announce("C", {"cover": ("cover", {"device_class": "garage", "command_topic": "set"})})
    found = devices(messages).values()
    assert [(one.type.name, one.is_entrance) for one in found] == [("plug", False), ("valve", False), ("door", True)]
    assert devices(messages)[P("home.c")].part("movement").path == P("home.c.garage.status")


def test_a_group_lists_its_members():
    light = {"command_topic": "set"}
    messages = announce("Left", {"light": ("light", light)}) | announce("Right", {"light": ("light", light)})
    messages |= announce("Both", {"light": ("light", light | {"group": ["left_light", "right_light", "gone"]})})
    assert devices(messages)[P("home.both")].members == (P("home.left"), P("home.right"))
