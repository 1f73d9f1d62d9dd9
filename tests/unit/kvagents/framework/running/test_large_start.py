"""The start of a large building costs no more for each point than that of a small one, and hides no loss."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import patch

import anyio
import anyio.lowlevel
import pytest
import trio

from kvagents.framework import AgentKind, Config, Connection, Failed, Feed, Input, Inputs, Link, Plan
from kvagents.framework.planning.convert import Converter
from kvagents.framework.planning.deadband import Filter
from kvagents.framework.tree.liveness import Liveness
from kvagents.rules.agent import Rules
from kvagents.rules.engine.engine import Engine
from kvnode.client import ABSENT
from kvnode.codec.values import pack
from kvnode.core.path import Path
from kvnode.model.points import Points
from kvnode.model.quality import AWAITED, AgentStatus
from kvnode.model.sources import Quality
from tests.support.virtual_node import VirtualNode, on_trio, running

__all__ = ["on_trio"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

STATUS = "@.status.agent.bus.house"
TELEGRAM_S = 0.025
INSTANT_S = 0.001
"""Of virtual time, and less than any pause of a status."""


class Bus(AgentKind[Input]):
    """A driver with the points ``home.p0``, ``home.p1`` and so on."""

    kind = "bus"

    def __init__(self, size: int, *, only_listens: bool = True) -> None:
        self.size = size
        self.only_listens = only_listens
        self.feeds: dict[str, Feed] = {}
        self.links: dict[str, Link] = {}
        self.started_per_pass: list[int] = []
        self.unplugged = anyio.Event()

    def plan(self, config: Config) -> Plan[Input]:
        entries = [config.root / f"p{number}" for number in range(self.size)]
        return Plan({entry: Input(entry, Path(("home", entry[-1])), Converter(), Filter(), None) for entry in entries})

    def flows(self, spec: Input) -> list[Input]:
        return [spec]

    def connection(self, spec: Input) -> Connection:
        return Connection(spec.path.parent, "gateway")

    @asynccontextmanager
    async def open(self, connection: Connection) -> AsyncIterator[None]:
        self.feeds.clear()
        self.unplugged = anyio.Event()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._keep_alive)
            yield

    async def _keep_alive(self) -> None:
        while (before := len(self.feeds)) < self.size:
            await anyio.lowlevel.checkpoint()
            self.started_per_pass.append(len(self.feeds) - before)
        await self.unplugged.wait()
        raise Failed("unreachable", "the gateway is gone")

    def is_passive(self, spec: Input) -> bool:
        return self.only_listens

    def listen(self, path: Path, spec: Input, link: Link) -> Callable[[], None]:
        self.feeds[str(path[-1])] = Feed(link, spec, durable=True)
        self.links[str(path[-1])] = link
        return lambda: None

    async def run(self, path: Path, spec: Input, link: Link) -> None:
        self.listen(path, spec, link)
        await anyio.sleep_forever()


class Readers(AgentKind[str]):
    """Each entry reads the point of its name."""

    kind = "readers"

    def __init__(self) -> None:
        self.inputs: dict[str, Inputs] = {}
        self.wakes = Counter[str]()

    def plan(self, config: Config) -> Plan[str]:
        return Plan({path: str(path[-1]) for path in config})

    async def run(self, path: Path, spec: str, link: Link) -> None:
        async with link.inputs({"point": Path(("home", spec))}) as self.inputs[spec]:
            while True:
                self.quality(spec)
                await self.inputs[spec].changed()
                self.wakes[spec] += 1

    def quality(self, name: str) -> Quality:
        return self.inputs[name].now()["point"].freshness


@asynccontextmanager
async def being_read() -> AsyncIterator[tuple[VirtualNode, Bus, Readers]]:
    """Run a building in which the first two of many points have just reported."""
    node = VirtualNode({"agent.readers.house.p0": {}, "agent.readers.house.p1": {}})
    bus = Bus(100)
    readers = Readers()
    async with running(bus, node), running(readers, node):
        for name in ("p0", "p1"):
            bus.feeds[name].tell(False)
            await anyio.sleep(INSTANT_S)
        readers.wakes.clear()
        yield node, bus, readers


async def costs_of_start(size: int) -> dict[str, int]:
    node = VirtualNode()
    for number in range(0, size, 10):
        node.put(f"agent.rules.house.r{number}", {"while": f"home.p{number}", "do": {f"home.lamp{number}": True}})
    bus = Bus(size)
    costs = Counter[str]()

    def counting(owner: type, name: str) -> Any:
        original = getattr(owner, name)

        def counted(*arguments: Any) -> Any:
            costs[name] += 1
            return original(*arguments)

        return patch.object(owner, name, counted)

    with counting(Points, "judge"), counting(AgentStatus, "from_value"), counting(Liveness, "is_remembered"):
        async with running(bus, node), running(Rules(), node):
            for feed in bus.feeds.values():
                feed.tell(True)
                await anyio.sleep(TELEGRAM_S)
            await anyio.sleep(1)
            assert node.at(f"home.lamp{size - 10}") is True
            assert "remembered" not in node.at(STATUS)
    return {**costs, "bytes": len(pack(node.written(STATUS)))}


@pytest.mark.smoke
async def test_a_start_grows_no_faster_than_the_building():
    """Four times the points cost about four times as much, and not sixteen."""
    small = await costs_of_start(50)
    large = await costs_of_start(200)
    growth = {name: large[name] / small[name] for name in large}
    assert max(growth.values()) < 5, growth


@pytest.mark.parametrize(
    ("lose", "quality"),
    [
        (lambda bus, link: link.failed(link.path, "gone", "no answer"), Quality.LOST),
        (lambda bus, link: link.offline("offline", "it has left"), Quality.LOST),
        (lambda bus, link: link.reporter.doubt(link.path, Quality.UNKNOWN, AWAITED), Quality.UNKNOWN),
        (lambda bus, link: bus.feeds["p1"].unavailable(), Quality.FAULT),
        (lambda bus, link: bus.unplugged.set(), Quality.LOST),
    ],
    ids=["failed", "offline", "doubt", "unavailable", "gateway"],
)
async def test_a_loss_does_not_wait_behind_good_news(lose: Callable[[Bus, Link], None], quality: Quality):
    async with being_read() as (_, bus, readers):
        assert readers.quality("p1") is Quality.FRESH
        assert readers.inputs["p1"].now()["point"].remembered_since is not None, "its reading waits for a status"
        lose(bus, bus.links["p1"])
        await anyio.sleep(INSTANT_S)
        assert readers.quality("p1") is quality


async def test_a_recovery_that_uncovers_a_loss_does_not_wait():
    async with being_read() as (_, bus, readers):
        link = bus.links["p1"]
        link.reporter.doubt(link.path.parent, Quality.UNKNOWN, AWAITED)
        link.failed(link.path, "gone", "no answer")
        await anyio.sleep(INSTANT_S)
        assert readers.quality("p1") is Quality.UNKNOWN
        link.reporter.trust(link.path.parent)
        await anyio.sleep(INSTANT_S)
        assert readers.quality("p1") is Quality.LOST


async def test_a_first_value_from_a_cache_is_doubted_at_once():
    async with being_read() as (node, bus, readers):
        node.put("agent.readers.house.p2", {})
        link = bus.links["p2"]
        link.reporter.may_stay_empty(Path(("home", "p2")))
        link.reporter.doubt(link.path, Quality.UNKNOWN, AWAITED)
        await anyio.sleep(2)
        link.facts(note="this starts a new pause")
        await anyio.sleep(INSTANT_S)
        assert node.at(STATUS)["down"] == []
        bus.feeds["p2"].tell(True, is_cached=True)
        await anyio.sleep(INSTANT_S)
        assert readers.quality("p2") is Quality.UNKNOWN


async def test_a_row_wakes_only_its_readers_and_a_heartbeat_all():
    async with being_read() as (_, bus, readers):
        bus.links["p1"].offline("offline", "it has left")
        await anyio.sleep(1)
        assert readers.wakes == {"p1": 1}
        await anyio.sleep(90)
        assert readers.wakes["p0"] == 1


async def test_a_point_that_is_read_again_has_its_present_quality():
    async with being_read() as (node, bus, readers):
        for name in ("p0", "p1"):
            node.put(f"agent.readers.house.{name}", ABSENT)
        await anyio.sleep(5)
        bus.links["p1"].offline("offline", "it has left")
        node.put("agent.readers.house.p1", {})
        await anyio.sleep(5)
        assert readers.quality("p1") is Quality.LOST


@pytest.mark.parametrize("only_listens", [True, False])
async def test_a_connection_is_served_while_its_bindings_start(only_listens: bool):
    bus = Bus(200, only_listens=only_listens)
    async with running(bus, VirtualNode()):
        bus.unplugged.set()
        await anyio.sleep(2)
        assert len(bus.feeds) == bus.size
        assert sum(bus.started_per_pass) > bus.size, "they have started twice"
        assert max(bus.started_per_pass) <= 10  # trio shuffles each pass, so two slices can meet


async def test_a_rule_opens_no_error_for_an_agent_that_is_starting_late():
    node = VirtualNode({"agent.rules.house.hall": {"while": "home.p0", "do": {"home.lamp": True}}})
    bus = Bus(1)
    async with running(bus, node):
        bus.feeds["p0"].tell(False)
        await anyio.sleep(1)
    async with running(Rules(), node, wait_s=8), running(Bus(1), node, wait_s=9):
        assert node.errors() == []


async def test_the_devices_that_starting_bindings_await_share_a_status():
    class Awaiting(Bus):
        def listen(self, path: Path, spec: Input, link: Link) -> Callable[[], None]:
            link.reporter.doubt(path, Quality.UNKNOWN, AWAITED)
            return super().listen(path, spec, link)

    node = VirtualNode()
    async with running(Awaiting(400, only_listens=False), node, wait_s=0.1):
        assert [str(row["path"]) for row in node.at(STATUS)["down"]] == ["agent.bus.house"]
        # One for the first slices and one for all. Trio shuffles each pass, so the last slice may come too late for it.
        assert sum(bool(status["down"]) for status in node.written(STATUS)) <= 3


async def test_many_new_rules_join_in_turn_and_act_only_together():
    node = VirtualNode({"home.dark": True, "agent.rules.house.first": {"while": "home.dark", "do": {"home.fan": 1}}})
    calls = []

    def noting(name: str) -> Any:
        original = getattr(Engine, name)

        def noted(*arguments: Any, **options: Any) -> Any:
            calls.append(name)
            trio.lowlevel.current_trio_token().run_sync_soon(calls.append, "loop")
            return original(*arguments, **options)

        return patch.object(Engine, name, noted)

    async with running(Rules(), node):
        with noting("add"), noting("step"):
            for number in range(30):
                node.put(f"agent.rules.house.r{number}", {"while": "home.dark", "do": {f"home.lamp{number}": True}})
            await anyio.sleep(2)
        assert node.at("home.lamp29") is True
    joins = [place for place, name in enumerate(calls) if name == "add"]
    assert set(calls[joins[0] : joins[-1]]) == {"add", "loop"}


@pytest.mark.parametrize("subscriber", ["p0", "p20"])
async def test_annotations_arrive_while_the_bindings_still_start(subscriber: str):
    started_at_arrival: list[int] = []

    class Annotated(Bus):
        def listen(self, path: Path, spec: Input, link: Link) -> Callable[[], None]:
            if path[-1] == subscriber:
                link.subscribe(Path(("@", "about")), lambda _: started_at_arrival.append(len(self.feeds)), below=True)
            return super().listen(path, spec, link)

    async with running(bus := Annotated(200), VirtualNode()):
        assert started_at_arrival[0] < bus.size
