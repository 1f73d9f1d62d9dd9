"""A remote dims a group lamp by lamp, and its gesture ends although the release is lost."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from kvagents.rules.model.fact import Fact
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.model.sources import PartOf, Source
from tests.agents.rules.house import at, plan

P = Path.parse
LAMPS = {"small": (True, 20), "large": (True, 80), "dark": (False, 100)}
STEPS = {"down": "max(level - 10, 5)", "up": "min(level + 10, 100)"}


class Room(VirtualHouse):
    def __init__(self, target: str) -> None:
        super().__init__(at("20:00"))
        sources = {}
        for name, (is_on, level) in (LAMPS | {"all": (True, 80)}).items():
            for path, kind, value in (
                (f"home.{name}", "light", is_on),
                (f"home.{name}.brightness", "brightness", level),
            ):
                sources[path] = Source("mqtt/a", P(path), kind=kind, set=P(f"{path}.set"), accepts="level")
                self.tell(P(path), value)
        for key in ("down", "up", "stop", "arrow", "down_hold"):
            path = f"home.remote.{key}"
            sources[path] = Source("mqtt/a", P(path), kind="button", event=True, device=PartOf(P("home.remote")))
            self.engine.on_change(P(path), Fact(problem="missing", at_rest=False), self.now)
        shared = {"use": {"level": f"home.{target}.brightness"}, "repeat": "400 ms", "until": "home.remote.stop"}
        rules: dict[str, Any] = {"scene": {"when": "home.scene", "do": {"home.large.brightness": 70}}}
        for key, step in STEPS.items():
            rules[key] = shared | {"when": f"home.remote.{key}", "do": {"level": {"expr": step}}}
        about = {"home.all": {"members": [f"home.{name}" for name in LAMPS]}}
        self.begin(plan(rules, sources=sources, about=about).bindings.values())

    def press(self, key: str, then_s: float = 0.1) -> None:
        self.engine.on_change(P(f"home.remote.{key}"), Fact(True, self.now, at_rest=False), self.now, is_event=True)
        self.wait(then_s)

    def wait(self, seconds: float) -> None:
        self.advance(self.now + timedelta(seconds=seconds))

    def writes(self) -> list[tuple[Any, Any]]:
        writes = [(done.path[1], done.value) for done in self.done]
        self.done.clear()
        return writes


@pytest.mark.parametrize(("key", "small", "large"), [("down", 10, 70), ("up", 30, 90)])
def test_each_lit_lamp_of_a_group_takes_its_own_step(key: str, small: int, large: int) -> None:
    room = Room("all")
    room.press(key)
    assert room.writes() == [("small", small), ("large", large)]


def test_only_brighter_lights_a_lamp() -> None:
    room = Room("dark")
    room.press("down", 2)
    assert room.writes() == []
    room.press("up")
    assert room.writes() == [("dark", 100)]


def test_darker_does_not_raise_a_lamp_to_its_limit() -> None:
    room = Room("small")
    room.tell(P("home.small.brightness"), 2)
    room.press("down", 2)
    assert room.writes() == []


ENDINGS = {
    "another key": lambda room: room.press("arrow"),
    "the wall switch": lambda room: room.tell(P("home.large"), False),
    "a person's level": lambda room: room.tell(P("home.large.brightness.set"), 30),
    "another rule": lambda room: room.send(P("home.scene"), True),
    "a restart": lambda room: (room.restart(), room.press("down_hold")),
    "time": lambda room: room.wait(31),
}


@pytest.mark.parametrize("target", ["large", "all"])
@pytest.mark.parametrize("ending", ENDINGS)
def test_a_gesture_ends_without_its_release(target: str, ending: str) -> None:
    room = Room(target)
    room.press("up")
    ENDINGS[ending](room)
    room.writes()
    room.wait(5)
    assert room.writes() == []


def test_the_later_key_wins_and_goes_on_while_it_is_held() -> None:
    room = Room("large")
    room.press("up")
    room.press("down")
    room.press("down_hold", 0.8)
    assert [level for _, level in room.writes()] == [90, 80, 70, 60]
