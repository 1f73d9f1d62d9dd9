"""The rules wait for the plan that follows ``kv rename`` only if one of them uses what is renamed."""

from __future__ import annotations

import anyio
import pytest

from kvagents.rules.agent import Rules
from kvagents.rules.model.renames import notes_of
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
P = Path.parse
RULES = {
    "agent.rules.house.light": {"in": "home.hall", "while": "motion", "do": {"lamp": True}},
    "agent.rules.house.draught": {"use": {"open": "any home.windows.+"}, "while": "open", "do": {"home.fan": False}},
}


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("old", "new", "waits"),
    [
        ("home.hall.bedside", "home.hall.reading", False),
        ("home.hall.lamp", "home.hall.ceiling", True),
        ("home.hall.motion", "home.hall.presence", True),
        ("home.hall", "home.lobby", True),
        ("home.windows.left", "home.left", True),
        ("home.left", "home.windows.left", True),
    ],
)
async def test_a_lamp_waits_for_the_new_plan_only_if_a_rule_is_concerned(old: str, new: str, waits: bool) -> None:
    tree = VirtualNode(RULES | {"home.hall.motion": False})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        tree.put(notes_of(P("agent.rules.house")) / (1,), [P(old), P(new)])  # the plan has yet to follow
        await anyio.sleep(0.1)
        tree.put("home.hall.motion", True)
        await anyio.sleep(0.1)
        assert tree.written("home.hall.lamp") == ([] if waits else [True])
