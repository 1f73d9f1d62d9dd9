"""The example of an agent in a package of its own: installed as its user would, it keeps the contract of agents."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path as FilePath

import anyio
import pytest
from anyio.abc import SocketAttribute

from kvagents.framework.machine import Machine
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT, QUICK, Check, until
from kvagents.framework.tree.questions import ask
from kvhouse.testing import HouseNode
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import environment
from tests.support.agents import AgentBench, AgentContract, name_for
from tests.support.houses import RealHouse, real_house
from tests.support.threaded import ThreadedServer

__all__ = ["real_house"]
EXAMPLE = FilePath(__file__).parents[3] / "docs" / "examples" / "kvnode-agent-dimmer"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[FilePath]:
    """Where the example is installed; importable while the tests of this module run."""
    folder = tmp_path_factory.mktemp("site")
    install = ["install", "--quiet", "--no-deps", "--no-build-isolation", "--no-index", "--target", str(folder)]
    subprocess.run([sys.executable, "-m", "pip", *install, str(EXAMPLE)], check=True, timeout=100)
    sys.path.insert(0, str(folder))
    yield folder
    sys.path.remove(str(folder))


class DimmerBench(AgentBench):
    """The example, installed at `site`, and its simulated box."""

    bad_key = "lamp"
    commands = (70, 30)

    def __init__(self, node: HouseNode, name: str, site: FilePath) -> None:
        from kvagent_dimmer.agent import Dimmer  # not to be had when this module is imported
        from kvagent_dimmer.box import SimulatedBox

        super().__init__(node, name)
        self.reading = Path(("lamps", name))
        self.environ = {"PYTHONPATH": str(site)}
        self.kind = Dimmer()
        self.box = SimulatedBox()
        self._server = ThreadedServer(self.box.serve)
        self.good = {"box": f"127.0.0.1:{self._server.port}", "lamp": 3, "dest": str(self.reading)}
        self.bad = {**self.good, "lamp": 9}
        self.output = {"src": f"set.{name}"}

    def open(self, stack: ExitStack) -> None:
        self._server.start()
        stack.callback(self._server.stop)

    def change(self) -> int:
        self.box.levels[3] = self.box.levels[3] % 100 + 1
        return self.box.levels[3]

    def obeyed(self) -> int:
        return self.box.levels[3]

    def lose_bus(self) -> None:
        self._server.stop()

    def restore_bus(self) -> None:
        self._server.start()


class TestContract(AgentContract):
    checks = (*CONTRACT, *OUTPUT_CONTRACT)

    @pytest.fixture
    def bench(self, node: HouseNode, check: Check, site: FilePath) -> Iterator[DimmerBench]:
        with DimmerBench(node, name_for(check), site).opened() as made:
            yield made

    async def test_it_sets_its_lamps(self, site: FilePath, node: HouseNode) -> None:
        with DimmerBench(node, "house", site).opened() as bench:
            bench.start_node()
            lamp = {"src": "home.lamp.set", "state": "home.lamp.is", "scale": 0.01, "fail_safe": 0}
            address = await node.apply(bench.kind, "house", {**bench.good, **lamp})
            async with connect(bench.address, author="test") as kv, connect(address) as own:
                agent = Agent(bench.kind, "house", own, policy=QUICK)
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(agent.run)
                    await kv.set("home.lamp.set", 0.4)
                    await until(kv, Path.parse("home.lamp.is"), lambda value: value == 0.4)
                    assert bench.box.levels[3] == 40
                    await until(kv, bench.reading, lambda value: value == 0.4)
                    await kv.set("home.lamp.set", 1.2)
                    record = await until(kv, Path.parse("@.errors.dimmer.house.command"), bool)
                    assert "says to 'set 3 120': ? what" in record["message"]
                    await kv.set("home.lamp.set", 0.7, ttl=0.5)
                    await until(kv, Path.parse("home.lamp.is"), lambda value: value == 0.7)
                    await until(kv, bench.reading, lambda value: value == 0)
                    await kv.set("home.lamp.set", 0.2)
                    await until(kv, bench.reading, lambda value: value == 0.2)
                    tasks.cancel_scope.cancel()
            assert bench.box.levels[3] == 0, "the fail-safe value"

    async def test_a_box_that_wants_a_pin(self, site: FilePath, node: HouseNode, tmp_path: FilePath) -> None:
        with DimmerBench(node, "cellar", site).opened() as bench:
            bench.start_node()
            bench.box.pin = "1234"
            secrets = tmp_path / "secrets.yaml"
            secrets.write_text(f"{bench.good['box']}: {{pin: 1234}}\n")
            secrets.chmod(0o600)
            address = await node.apply(bench.kind, "cellar", bench.good)
            async with connect(bench.address) as kv, connect(address) as own, anyio.create_task_group() as tasks:
                agent = Agent(bench.kind, "cellar", own, policy=QUICK, machine=Machine(tmp_path))
                tasks.start_soon(agent.run)
                wanted = bench.change()
                await until(kv, bench.reading, lambda value: value == wanted)
                tasks.cancel_scope.cancel()

    async def test_a_lamp_that_is_on_while_it_is_dark(self, site: FilePath, node: HouseNode) -> None:
        from kvagent_dimmer.dusk import Dusk

        if not node.is_running:
            node.start()
        address = await node.apply(Dusk(), "door", {"daylight": "garden.lux", "lamp": "home.door.set", "limit": 20})
        async with (
            connect(node.address, author="test") as kv,
            connect(address, author="dusk/door") as own,
            anyio.create_task_group() as tasks,
        ):
            await kv.set("garden.lux", 5)
            tasks.start_soon(Agent(Dusk(), "door", own, policy=QUICK).run)
            for lux, level in ((5, 100), (500, 0), (1, 100)):
                await kv.set("garden.lux", lux)
                await until(kv, Path.parse("home.door.set"), lambda value, level=level: value == level)  # type: ignore[misc]
            assert (await kv.get("home.door.set")).lease is not None
            async with ask(kv, "dusk/door", "why", {}) as parts:
                assert [part async for part in parts] == [{"daylight": 1, "is": "fresh", "limit": 20}]
            tasks.cancel_scope.cancel()


@pytest.mark.slow
def test_in_a_house_dusk_switches_a_dimmer(site: FilePath, real_house: RealHouse, monkeypatch) -> None:
    from kvagent_dimmer.box import SimulatedBox

    monkeypatch.setenv("PYTHONPATH", str(site))
    box, house = SimulatedBox(), real_house
    server = ThreadedServer(box.serve)
    house.write(f"""
agents:
  dimmer: {{box: "127.0.0.1:{server.port}"}}
  dusk.house.door: {{daylight: garden.lux, lamp: home.door.set, limit: 20}}
values:
  garden.lux: {{}}
  home.door: {{set: true, dimmer: {{lamp: 3}}}}
""")
    server.start()
    try:
        with house.up():
            for lux, level in ((5, 100), (500, 0)):
                house.kv("set", "garden.lux", lux)
                house.until("home.door", level)
                assert box.levels[3] == level
            house.kv("hold", "home.door", 40, "--for", "1h")
            house.kv("set", "garden.lux", 1)
            house.until("home.door.set", 100)
            assert "dusk/house" in house.kv("why", "home.door")
            assert box.levels[3] == 40, "a plug-in's command is not a person's, and ends no hold"
    finally:
        server.stop()


@pytest.mark.slow
def test_its_command_lists_the_lamps_of_a_box(site: FilePath) -> None:
    from kvagent_dimmer.box import SimulatedBox

    box = SimulatedBox()
    box.levels[2] = 40
    server = ThreadedServer(box.serve)
    server.start()
    try:
        command = [sys.executable, "-m", "kvnode", "dimmer", "list", f"127.0.0.1:{server.port}", "--format", "json"]
        environ = environment({"PYTHONPATH": str(site)})
        told = subprocess.run(command, env=environ, check=True, capture_output=True, timeout=60).stdout
    finally:
        server.stop()
    assert [row["level"] for row in json.loads(told)] == [0, 40, 0, 0, 0, 0, 0, 0]


@pytest.mark.slow
def test_kv_lists_it(site: FilePath) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "kvnode", "agent", "list", "--format", "jsonl"],
        env=environment({"PYTHONPATH": str(site)}),
        capture_output=True,
        text=True,
        check=True,
        timeout=60,
    )
    rows = {row["kind"]: row for row in map(json.loads, done.stdout.splitlines())}
    assert rows["dimmer"] == {"kind": "dimmer", "package": "kvnode-agent-dimmer", "version": "1.0.0"}
    assert "onewire" in rows


@pytest.mark.slow
def test_kv_shows_its_demo(site: FilePath, tmp_path: FilePath) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "kvnode", "demo", "--dimmer", "--limit", "150"],
        env=environment({"PYTHONPATH": str(site), "TMPDIR": str(tmp_path)}),
        capture_output=True,
        text=True,
        check=False,
        timeout=200,
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    assert "home.lamp.is = 100" in done.stdout
    assert list(tmp_path.iterdir()) == []


@pytest.mark.anyio
async def test_a_report_is_not_taken_for_the_answer(site: FilePath) -> None:
    from kvagent_dimmer.bus import Box

    async def greet_late(stream) -> None:
        async with stream:
            assert await stream.receive() == b"set 3 40\n"
            await stream.send(b"3 0\n")
            await heard.wait()
            await anyio.wait_all_tasks_blocked()
            await stream.send(b"3 40\n")
            await anyio.sleep_forever()

    heard = anyio.Event()
    async with await anyio.create_tcp_listener(local_host="127.0.0.1") as listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, greet_late)
        async with Box.at(f"127.0.0.1:{listener.extra(SocketAttribute.local_port)}") as box:
            with box.hearing(3, lambda level: heard.set()):
                assert await box.set(3, 40) == 40
        tasks.cancel_scope.cancel()
