"""The word ``stop`` at a position, movement or tilt presses the device's stop button."""

import pytest

from kvagents.mqtt.codec import Reason
from tests.agents.mqtt.test_typed_commands import House
from tests.unit.model.test_devices import P, house
from tests.unit.model.test_parts_of_groups import BLIND, grouped

pytestmark = pytest.mark.anyio
WITHOUT_STOP = {"position": "cover", "tilt": "percent"}


def house_with(points) -> House:
    home = House()
    home.has({f"@.sources.{path}": source.value() for path, source in points.sources.items()})
    home.has({"@.about.home.all": {"members": [P("home.a"), P("home.b")]}})
    return home


@pytest.mark.parametrize("word", ["STOP", "stop"])
@pytest.mark.parametrize("name", ["a", "a/set", "a/position", "a/position/set", "a/move/set", "a/tilt", "a/tilt/set"])
async def test_a_blind_is_stopped(name, word):
    home = house_with(grouped("cover", BLIND | {"move": "move"}))
    assert home.publish("eva", name, word) == {"home.a.stop.set": True}


@pytest.mark.parametrize(
    ("type", "parts"),
    [
        ("door", {"position": "cover", "stop": "button"}),
        ("valve", {"switch": "switch", "position": "percent", "stop": "button"}),
    ],
)
async def test_a_door_and_a_valve_are_stopped(type, parts):
    assert house_with(grouped(type, parts)).publish("eva", "a/position/set", "STOP") == {"home.a.stop.set": True}


@pytest.mark.parametrize("top", ["shade", "den.shade"])
async def test_a_blind_that_no_agent_declares_is_stopped(top):
    tilt = {"kind": "percent", "set": P("home.slats")}
    home = house_with(house({f"home.{top}": "cover", f"home.{top}.tilt": tilt, f"home.{top}.stop": "button"}))
    for name in ("slats", f"{top.replace('.', '/')}/set"):
        assert home.publish("eva", name, "STOP") == {f"home.{top}.stop.set": True}


async def test_the_slats_of_a_group_stop_where_they_can():
    home = house_with(grouped("cover", BLIND, WITHOUT_STOP))
    assert home.publish("eva", "all/tilt", "STOP") == {"home.a.stop.set": True}


@pytest.mark.parametrize("name", ["a/tilt/set", "all/tilt"])
async def test_slats_that_cannot_stop_are_left_alone(name):
    home = house_with(grouped("cover", WITHOUT_STOP))
    assert home.publish("eva", name, "STOP") == {}
    assert home.publish("panel", name, "STOP") == Reason.NOT_AUTHORIZED


@pytest.mark.parametrize(("path", "target"), [("home.a.position.set", "home.a"), ("home.all", "home.all")])
async def test_a_position_that_cannot_stop_says_so(path, target):
    home = house_with(grouped("cover", WITHOUT_STOP))
    with pytest.raises(ValueError, match=f"^{target} cannot stop$"):
        home.view.typed.writes(P(path), b"stop")


async def test_the_word_means_nothing_special_elsewhere():
    home = house_with(grouped("cover", BLIND | {"program": "text"}))
    assert home.publish("eva", "a/program/set", "stop") == {"home.a.program.set": "stop"}
    assert home.publish("eva", "note", "stop") == {"home.note": "stop"}
