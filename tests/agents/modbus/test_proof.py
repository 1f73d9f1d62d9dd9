"""The long tests: programs on two nodes, from a register to ``kv watch`` and back; an agent on a bad line."""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.modbus.counterparts import Server, Unit, on_line
from tests.agents.modbus.lines import Line
from tests.agents.modbus.test_agent import holds, running

pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.proof]
READS = 200


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": True}


def test_a_register_shows_at_the_other_node_and_a_command_comes_back(tmp_path: FilePath):
    unit = Unit(holding={0: 2301, 1: 0})
    entries = {
        "agent.modbus.house.voltage": {"register": 0, "scale": 0.1, "dest": "home.voltage", "interval": 0.1},
        "agent.modbus.house.limit": {"register": 1, "src": "home.limit", "state": "home.limit.is"},
    }
    env = {key: value for key, value in os.environ.items() if key != "KV_NODE"}
    with (
        Server(unit) as server,
        NodeProcess("attic", tmp_path) as attic,
        NodeProcess("cellar", tmp_path, peers=[attic.address]) as cellar,
    ):
        for path, value in entries.items():
            cellar.kv("set", path, json.dumps(value))
        command = [sys.executable, "-m", "kvnode", "agent", "run", "modbus", "house", "--node", attic.address]
        watch = [sys.executable, "-m", "kvnode", "watch", "home", "--node", cellar.address, "--format", "jsonl"]
        with (
            subprocess.Popen([*command, "--host", server.address], env=env, stderr=subprocess.DEVNULL) as agent,
            subprocess.Popen(watch, env=env, stdout=subprocess.PIPE, text=True) as watching,
        ):
            try:
                assert watching.stdout is not None
                seen = (json.loads(line) for line in watching.stdout)
                values = ((found["path"], found.get("value")) for found in seen if "path" in found)
                assert next(value for path, value in values if path == "home.voltage") == 230.1
                unit.holding[0] = 2315
                # The first reading is written again by each poll that comes before it is stored.
                assert next(value for path, value in values if path == "home.voltage" and value != 230.1) == 231.5
                cellar.kv("set", "home.limit", "16")
                assert next(value for path, value in values if path == "home.limit.is" and value != 0) == 16
                assert unit.holding[1] == 16
            finally:
                watching.kill()
                agent.terminate()
                agent.wait(30)


async def test_on_a_bad_line_no_wrong_value_reaches_the_tree(node: NodeProcess):
    """Registers hold their own addresses, and some answers come after their time-out."""
    unit, chance = Unit(holding={place: place for place in range(60)}), random.Random(3)
    entries: dict[str, Any] = {
        "": {"baud": 115200, "timeout": 0.3, "interval": 0.1, "dest": "line", "heartbeat": 0.1},
        **{f"r{place}": {"register": place} for place in range(0, 60, 3)},
    }

    async def delay_some() -> None:
        while True:
            unit.delay_s = chance.choice([0, 0, 0, 0, 0, 0, 0.1, 0.35])
            await anyio.sleep(0.1)

    with Line(loss=1, noise=1) as line, on_line(line.device_port, unit):
        entries[""]["port"] = line.port
        async with (
            running(node, "noisy", entries) as kv,
            kv.watch(Path.parse("line")) as items,
            anyio.create_task_group() as tasks,
        ):
            tasks.start_soon(delay_some)
            count = 0
            with anyio.fail_after(120):
                async for item in items:
                    if isinstance(item, Change) and not item.deleted:
                        assert item.value == int(str(item.path[-1])[1:])
                        count += 1
                    if count >= READS:
                        break
            tasks.cancel_scope.cancel()
        assert line.spoilt > 0


async def test_a_line_that_was_pulled_out_works_again(node: NodeProcess):
    unit = Unit(holding={0: 1})
    with Line() as line:
        entries = {"": {"port": line.port, "baud": 115200, "timeout": 0.1, "interval": 0.1}, "a": {"register": 0}}
        entries["a"]["dest"] = "pulled"
        async with running(node, "pulled", entries) as kv:
            with on_line(line.device_port, unit):
                await holds(kv, "pulled", 1)
            unit.holding[0] = 2
            await anyio.sleep(1)
            with on_line(line.device_port, unit):
                await holds(kv, "pulled", 2)
