"""The list from which drivers learn what to read first."""

from __future__ import annotations

import anyio
import pytest

from kvagents.rules.agent import Rules
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend"]
LIST = "@.buses.needs.rules.t"


@pytest.mark.anyio
async def test_the_values_of_rules_are_listed_once_and_outlast_the_agent():
    storm = {"in": "home", "level": "safety", "while": "wind > 12", "do": {"awning": 0}}
    bell = {"when": "home.button", "do": {"home.chime": True}}
    kv = VirtualNode({"agent.rules.t": {}, "agent.rules.t.storm": storm, "agent.rules.t.bell": bell})
    for _ in range(2):
        async with running_agent(Rules, kv):
            await anyio.sleep(1)
    assert kv.written(LIST) == [{"safety": ["home.awning", "home.wind"], "other": ["home.button", "home.chime"]}]
