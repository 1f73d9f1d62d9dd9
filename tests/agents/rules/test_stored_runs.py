"""A run goes on from the states that releases have stored, and a broken rule names what it leaves on."""

from __future__ import annotations

from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.framework import Config
from kvagents.rules.agent import Rules
from kvagents.rules.engine.endings import next_paths
from kvagents.rules.model.state import State
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from tests.agents.rules.house import ROOT, at, plan
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/rule-footprint.jsonl"
GARDEN = {"in": "home", "at": "06:00", "do": [{"valve": True}, "20 min", {"valve": False}]}
HEAT = {"in": "home", "while": "cold", "do": {"valve": True}, "else": {"valve": False}}


@pytest.mark.parametrize("line", FIXTURE.read_text().splitlines(), ids=["0.7", "0.8"])
def test_a_stopped_run_goes_on_under_a_new_name(line: str) -> None:
    stored = parse_json(line)["value"]
    lawn = ROOT / "lawn"
    rules = plan({"lawn": GARDEN}).bindings
    assert next_paths({ROOT / "garden": stored}, Config(ROOT, {lawn: GARDEN}), rules) == {ROOT / "garden": lawn}
    home = VirtualHouse(at("06:05"))
    home.tell(Path.parse("home.valve"), False, author="rules/house")
    home.begin(rules.values(), {lawn: State.from_value(stored)})
    home.advance(at("07:00"))
    assert [(done.time, done.value) for done in home.done] == [(at("06:05"), True), (at("06:20"), False)]


@pytest.mark.anyio
async def test_an_error_names_what_a_broken_rule_leaves_on_also_after_a_restart() -> None:
    endless = {key: value for key, value in HEAT.items() if key != "else"}
    tree = VirtualNode({"agent.rules.house.bath": endless, "home.cold": True})
    for _ in range(2):
        async with running(Rules(), tree):
            await anyio.sleep(5)
            tree.put("agent.rules.house.bath", endless | {"while": "cold >"})
            await anyio.sleep(5)
            assert (
                tree.error("rules.house.left.home.valve") == "home.valve stays on, as the rule house.bath has left it"
            )
