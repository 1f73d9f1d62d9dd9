"""The marks of a device outlive its removal."""

from __future__ import annotations

import pytest

from kvnode.building.access.protections import PROTECTIONS, steps
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from tests.unit.test_house_entries import values_in

P = Path.parse
MARKS = {"adults": True, "confirm": True}


class Tree:
    def __init__(self, entries: dict | None = None) -> None:
        self.values: dict = {}
        self.write(entries or {})

    def write(self, entries: dict) -> None:
        """Make an edit, in which None deletes, and then all steps that follow from it."""
        writes = {P(str(path)): value for path, value in entries.items()}
        while writes:
            self.values = {path: value for path, value in (self.values | writes).items() if value is not None}
            due = steps(*map(self.below, (P("agent"), ABOUT, PROTECTIONS)))
            writes = {path: value for step in due for path, value in step.items()}

    def below(self, top: Path) -> dict:
        return {path: value for path, value in self.values.items() if path.is_below(top)}

    def about(self, path: str):
        return self.values.get(ABOUT / P(path))


def requested(dest: str, id: str = "oven", kind: str = "mqtt", **more) -> dict:
    return {f"agent.{kind}.house.{id}": {"adopt_device": id, "dest": dest, **more}}


def announced(dest: str) -> dict:
    entry = {"dest": f"{dest}.switch", "announced": {"id": "x"}, "device": {"id": "oven", "path": dest}}
    return {"agent.mqtt.house.oven.switch": entry}


WAYS = {
    "a request": requested,
    "an ESPHome board": lambda dest: requested(dest, kind="esphome"),
    "a filter": announced,
    "an MQTT topic": lambda dest: {f"agent.mqtt.house.{dest}": {"dest": dest, "command_topic": "z/oven/set"}},
    "a KNX address": lambda dest: {f"agent.knx.house.{dest}": {"dest": P(dest), "address": "1/2/3"}},
    "an entity": lambda dest: {f"agent.hass.house.adopted.{dest}": {"dest": dest, "entity": "switch.oven"}},
}


@pytest.mark.parametrize("place", ["home.oven", "home.kitchen.cooker"])
@pytest.mark.parametrize("entries", WAYS.values(), ids=WAYS)
def test_a_device_returns_with_its_marks(entries, place):
    tree = Tree(entries("home.oven") | {"@.about.home.oven": MARKS | {"name": "Oven"}})
    tree.write(dict.fromkeys([*entries("home.oven"), "@.about.home.oven"]))
    assert tree.below(ABOUT) == {}
    tree.write(entries(place) | {f"@.about.{place}": {"name": "Cooker"}})
    assert tree.about(place) == MARKS | {"name": "Cooker"}


@pytest.mark.parametrize("removal", [requested("home.oven", enabled=False), {"agent.mqtt.house": {"enabled": False}}])
def test_a_disabled_device_counts_as_removed(removal):
    tree = Tree(announced("home.oven") | {"@.about.home.oven": MARKS})
    tree.write(removal | {"@.about.home.oven": None})
    tree.write(dict.fromkeys(removal))
    assert tree.about("home.oven") == MARKS


def test_a_device_without_an_identity_is_known_by_its_path():
    pump = {"agent.gpio.house.pump": {"dest": "home.pump", "line": 4}}
    tree = Tree(pump | {"@.about.home.pump": MARKS})
    tree.write(dict.fromkeys([*pump, "@.about.home.pump"]))
    tree.write(pump)
    assert tree.about("home.pump") == MARKS


@pytest.mark.parametrize("lifted", [None, {}, {"adults": False}])
def test_a_lifted_mark_does_not_return(lifted):
    tree = Tree(requested("home.oven") | {"@.about.home.oven": MARKS})
    tree.write({"@.about.home.oven": lifted})
    assert tree.about("home.oven") == lifted
    assert tree.below(PROTECTIONS) == {}


def test_other_hardware_at_the_same_path_gets_no_marks():
    tree = Tree(requested("home.oven") | {"@.about.home.oven": MARKS})
    tree.write(dict.fromkeys([*requested("home.oven"), "@.about.home.oven"]))
    tree.write(requested("home.oven", id="lamp"))
    assert tree.below(ABOUT) == {}


def test_an_explicit_false_wins_and_a_door_stays_an_entrance():
    tree = Tree(requested("home.gate") | {"@.about.home.gate": MARKS | {"type": "lock"}})
    tree.write(dict.fromkeys([*requested("home.gate"), "@.about.home.gate"]))
    tree.write(requested("home.relay") | {"@.about.home.relay": {"adults": False}})
    assert tree.about("home.relay") == {"adults": False, "confirm": True, "entrance": True}


def test_a_move_takes_the_devices_own_marks_but_not_those_of_its_room():
    marks = {"@.about.home.cellar": {"adults": True}, "@.about.home.cellar.oven": {"confirm": True}}
    tree = Tree(requested("home.cellar.oven") | marks)
    tree.write(requested("home.hall.oven"))
    assert tree.about("home.hall.oven") == {"confirm": True}


def test_a_stored_record_gives_the_marks_of_parts_and_of_the_former_room():
    tree = Tree(values_in("protections.jsonl"))
    tree.write(requested("home.cooker"))
    assert tree.about("home.cooker") == MARKS
    assert tree.about("home.cooker.grill") == {"confirm": True}
