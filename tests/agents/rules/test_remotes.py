"""The events of an adopted remote are not states: an ``until`` sees only those that come later."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.tree.paths import path_of
from kvagents.rules.agent import Rules
from tests.agents.mqtt.test_lifecycle import entries_for
from tests.agents.rules.test_examples import RULES
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

TRIGGER = {"type": "action", "topic": "z/knob/action", "device": {"identifiers": ["knob"], "name": "Knob"}}
KNOB = {
    f"homeassistant/device_automation/knob/{name}/config": json.dumps(TRIGGER | {"subtype": name, "payload": name})
    for name in ("single", "double", "hold", "release")
}
STEP = {"repeat": "1 s", "do": {"home.level": {"expr": "home.level + 1"}}}
ON_OFF = {"do": {"home.level": 1}, "else": {"home.level": 0}}


@asynccontextmanager
async def house(rule: dict[str, Any], more: dict[str, Any] | None = None) -> AsyncIterator[VirtualNode]:
    entries = {"agent.rules.house.dim": {"in": "home.knob", **rule}, "home.level": 0}
    tree = VirtualNode(
        {path_of(topic): one for topic, one in KNOB.items()} | entries_for(KNOB) | entries | (more or {})
    )
    await anyio.sleep(60)
    async with running(Mqtt(), tree), running(Rules(), tree, wait_s=20):
        yield tree
        assert tree.errors() == []


async def press(tree: VirtualNode, action: str, then_s: float) -> None:
    await tree.send("mqtt.z.knob.action", action)
    await anyio.sleep(then_s)


async def test_a_remote_has_one_event_that_names_the_gesture_and_a_press_does_not_stay_on() -> None:
    async with house({"when": "action_hold", "do": STEP["do"]}, {"home.knob.action_release": True}) as tree:
        assert tree.at("home.knob.action_release") is False
        for action in ("hold", "hold", "release"):
            await press(tree, action, 5)
        assert tree.written("home.knob.action") == ["hold", "hold", "release"]
        assert (tree.at("home.knob.action_hold"), tree.at("home.level")) == (False, 2)


@pytest.mark.parametrize("before", [{}, {"home.knob.action_release": True, "home.knob.action": "release"}])
@pytest.mark.parametrize("until", ["action_release", "action == 'release'"])
async def test_a_repetition_goes_on_until_the_next_release(until: str, before: dict[str, Any]) -> None:
    async with house({"when": "action_hold", "until": until, **STEP}, before) as tree:
        for steps in (4, 8):
            await press(tree, "hold", 3.5)
            await press(tree, "release", 0.5)
            assert tree.at("home.level") == steps
        await press(tree, "hold", 0)
        await press(tree, "release", 10)
        assert tree.at("home.level") == 9


@pytest.mark.parametrize(
    "rule",
    [
        {"while": "action_hold", "until": "action_release", **ON_OFF},
        {"when": "action_hold", "do": [{"home.level": 1}, "1 h or until action_release", {"home.level": 0}]},
    ],
)
async def test_a_state_or_a_wait_lasts_until_the_next_release(rule: dict[str, Any]) -> None:
    async with house(rule, {"home.knob.action_release": True}) as tree:
        for held_s in (10, 0.5, 0.5):
            await press(tree, "hold", held_s)
            assert tree.at("home.level") == 1
            await press(tree, "release", 0.5)
            assert tree.at("home.level") == 0


async def test_the_recipe_for_a_remote_runs_on_an_adopted_one() -> None:
    about = {"lamp": "light", "lamp.brightness": "brightness", "scene": "choice"}
    den = {f"@.about.home.den.{name}": {"kind": kind} for name, kind in about.items()}
    den |= {"@.about.home.knob": {"area": "Den"}, "home.den.lamp": False, "home.den.lamp.brightness": 100}
    async with house(RULES["remote"], den) as tree:
        for action, then_s in [("single", 2), ("hold", 1), ("release", 5), ("double", 2), ("single", 2), ("single", 2)]:
            await press(tree, action, then_s)
        assert tree.written("home.den.lamp") == [True, False, True]
        assert tree.written("home.den.lamp.brightness") == [95, 90, 85, 80]
        assert [value for path, value in tree.sent if path == "home.den.scene"] == ["cosy"]
