"""Run the agent contract against a simulated box and a real node, which is secured as in a house."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
from collections.abc import Iterator

import pytest
from kvagent_dimmer.agent import Dimmer
from kvagent_dimmer.box import SimulatedBox

from kvagents.framework.planning.config import Config
from kvagents.framework.testing.contract import CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT
from kvhouse.testing import HouseNode
from kvnode.core.path import Path
from kvnode.testing.processes import free_port


class Bench:
    """An agent, a box, and a node; kvagents.framework.testing.contract says what each part means."""

    kind = Dimmer()
    bad_key = "lamp"

    def __init__(self, node: HouseNode, name: str) -> None:
        self.node, self.name, self.address = node, name, node.address
        self.apply = node.apply
        self.environ: dict[str, str] = {}
        self.prompt: dict[str, object] = {}
        self.reading = Path(("lamps", name))
        self.port, self.level = free_port(), 0
        self.good = {"box": f"127.0.0.1:{self.port}", "lamp": 3, "dest": str(self.reading)}
        self.bad = {**self.good, "lamp": 9}

    def start_node(self) -> None:
        if not self.node.is_running:
            self.node.start()

    def kill_node(self) -> None:
        self.node.kill()

    def change(self) -> int:
        self.level = self.level % 100 + 1
        with socket.create_connection(("127.0.0.1", self.port), 10) as box, box.makefile("r") as lines:
            box.sendall(f"set 3 {self.level}\n".encode())
            assert f"3 {self.level}\n" in lines
        return self.level

    def truth(self) -> int:
        return self.level

    def fall_silent(self) -> None:
        self.box.send_signal(signal.SIGSTOP)  # its connections stay open

    def power_on(self) -> None:
        self.lose_bus()
        self.restore_bus()
        self.level = 0

    def restore_bus(self) -> None:
        box = [sys.executable, "-m", "kvagent_dimmer.box", str(self.port)]
        self.box = subprocess.Popen(box, stdout=subprocess.PIPE)
        assert self.box.stdout is not None
        assert self.box.stdout.readline(), "the box does not start"

    def lose_bus(self) -> None:
        self.box.kill()
        self.box.communicate()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[HouseNode]:
    made = HouseNode("test", tmp_path_factory.mktemp("node"))
    yield made
    made.kill()


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize("check", [*CONTRACT, *DEVICE_CONTRACT], ids=lambda check: check.__name__)
async def test_contract(node: HouseNode, check) -> None:
    bench = Bench(node, check.__name__[:24])
    bench.restore_bus()
    try:
        await check(bench)
    finally:
        bench.lose_bus()


def test_a_lamp_that_the_box_does_not_have() -> None:
    root = Path.parse("agent.dimmer.house")
    (problem,) = Dimmer().plan(Config(root, {root: {"box": "dimmer.lan:7000", "lamp": 9, "dest": "home.x"}})).problems
    assert "a lamp, from 1 to 8" in problem.message


def test_the_box_rejects_an_unknown_lamp() -> None:
    assert SimulatedBox().answer("set 12 40").startswith("?")
