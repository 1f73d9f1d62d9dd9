"""The list from which drivers learn what to read first."""

from __future__ import annotations

import json
from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.rules.agent import Rules
from kvnode.core.path import Path
from kvnode.model.needs import Need, Needs
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend"]
STORED = json.loads((FilePath(__file__).parents[2] / "fixtures/house-entries/needs.jsonl").read_text())


@pytest.mark.anyio
async def test_the_values_of_rules_are_listed_once_and_outlast_the_agent():
    storm = {"in": "home", "level": "safety", "while": "wind > 12", "do": {"awning": 0}}
    bell = {"when": "home.button", "do": {"home.chime": True}}
    kv = VirtualNode({"agent.rules.t": {}, "agent.rules.t.storm": storm, "agent.rules.t.bell": bell})
    for _ in range(2):
        async with running_agent(Rules, kv):
            await anyio.sleep(1)
    assert kv.written(STORED["path"]) == [STORED["value"]]


def test_a_stored_list_ranks_its_values():
    needs = Needs([STORED["value"]])
    ranks = [needs.of(Path(("home", name))) for name in ("wind", "chime", "lamp")]
    assert ranks == [Need.HOLD, Need.RULE, Need.NONE]
