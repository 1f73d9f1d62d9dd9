"""Tests on a chip: ours here, the kernel's gpio-sim with ``make proof-gpio``, which runs this file in its guest."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from operator import eq
from typing import Any

import anyio
import anyio.to_thread
import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.gpio.agent import Gpio
from kvagents.gpio.backends import open_chip
from kvagents.gpio.chip import Edge, GpioLine, Settings, find, translating_errors
from kvagents.gpio.simulated import NAMES
from kvnode.client import Client, connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.gpio.counterparts import BOARDS, Board

BUTTON, CONTACT, RELAY, METER = (NAMES.index(name) for name in ("button", "contact", "relay", "meter"))
PATIENCE_S = 60.0
HOME, SET = Path(("home",)), Path(("set",))

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> tuple[str, dict[str, Any]]:
    return "asyncio", {"use_uvloop": False}


@pytest.fixture(params=BOARDS, ids=lambda board: board.__name__)
def board(request: pytest.FixtureRequest) -> Iterator[Board]:
    with request.param() as made:
        yield made


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[NodeProcess, NodeProcess]]:
    """Two linked nodes for all tests, each of which has paths of its own."""
    folder = tmp_path_factory.mktemp("nodes")
    with NodeProcess("attic", folder) as attic, NodeProcess("cellar", folder, peers=[attic.listen]) as cellar:
        yield attic, cellar


async def told_edges(line: GpioLine, number: int) -> list[Edge]:
    """The next edges, so many of them."""
    found: list[Edge] = []
    with anyio.fail_after(PATIENCE_S):
        while len(found) < number:
            found += await line.edges()
    return found


@asynccontextmanager
async def agent(node: NodeProcess, name: str, *, chip: str, **lines: dict[str, Any]) -> AsyncIterator[Client]:
    """An agent with these entries, ended in order; and a client."""
    root = Path(("agent", "gpio", name))
    async with AsyncExitStack() as stack:
        kv = await stack.enter_async_context(connect(node.address, author="test", patient=True))
        for line, entry in lines.items():
            await kv.set(root / (line,), entry)
        own = await stack.enter_async_context(connect(node.address, author=f"gpio/{name}", patient=True))
        running = Agent(Gpio(), name, own, overrides={"chip": chip}, policy=QUICK)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(running.run)
            yield kv
            tasks.cancel_scope.cancel()
        await running.farewell(own)


async def taken(board: Board, line: int) -> None:
    """Wait until somebody has the line."""
    async with open_chip(board.name) as chip:
        with anyio.fail_after(PATIENCE_S):
            while not (await find(chip, line)).used_by:  # noqa: ASYNC110  # the chip is no thing of the event loop
                await anyio.sleep(0.02)


async def test_lines_have_names_and_users(board: Board):
    async with open_chip(board.name) as chip:
        assert [line.name for line in await chip.lines()] == list(NAMES)
        async with chip.request(METER, Settings(), "somebody"):
            meter = await find(chip, "meter")
            assert (meter.number, meter.is_output, meter.used_by) == (METER, False, "somebody")
        assert not (await find(chip, METER)).used_by
        with pytest.raises(Failed, match="no line cistern"):
            await find(chip, "cistern")


@pytest.mark.parametrize("active_low", [False, True])
async def test_levels_are_logical_both_ways(board: Board, active_low: bool):
    async with open_chip(board.name) as chip:
        async with chip.request(RELAY, Settings(is_output=True, active_low=active_low), "test") as relay:
            for wanted in (True, False, True):
                await relay.set(wanted)
                assert await relay.get() == wanted
                assert board.level(RELAY) == (wanted != active_low)
        async with chip.request(CONTACT, Settings(active_low=active_low), "test") as contact:
            for voltage in (True, False):
                board.pull(CONTACT, voltage)
                (edge,) = await told_edges(contact, 1)
                assert edge.is_active == await contact.get() == (voltage != active_low)


@pytest.mark.parametrize(
    ("edges", "wanted"), [("both", [True, False] * 3), ("rising", [True] * 3), ("falling", [False] * 3)]
)
async def test_edges_are_numbered(board: Board, edges: str, wanted: list[bool]):
    async with open_chip(board.name) as chip, chip.request(METER, Settings(edges=edges), "test") as meter:
        board.pulses(METER, 3)
        found = await told_edges(meter, len(wanted))
        assert [edge.is_active for edge in found] == wanted
        assert [edge.number for edge in found] == list(range(1, len(wanted) + 1))
        assert [edge.time_s for edge in found] == sorted(edge.time_s for edge in found)


async def test_a_contact_that_bounces_has_one_edge(board: Board):
    async with open_chip(board.name) as chip, chip.request(BUTTON, Settings(debounce_s=0.3), "test") as button:
        board.pulses(BUTTON, 5)
        board.pull(BUTTON, True)
        (edge,) = await told_edges(button, 1)
        assert (edge.is_active, edge.number) == (True, 1)


async def test_edges_that_nobody_took_in_time_are_in_the_next_ones_number(board: Board):
    async with open_chip(board.name) as chip, chip.request(METER, Settings(edges="rising"), "test") as meter:
        await anyio.to_thread.run_sync(board.pulses, METER, 3000)
        with anyio.fail_after(PATIENCE_S):
            while (await meter.edges())[-1].number < 3000:
                pass
        board.pulses(METER, 1)
        assert [edge.number for edge in await told_edges(meter, 1)] == [3001]


async def test_a_line_has_one_user(board: Board):
    async with open_chip(board.name) as chip, open_chip(board.name) as other:
        async with chip.request(RELAY, Settings(is_output=True), "heating"):
            line = await find(other, RELAY)
            with (
                pytest.raises(Failed, match="line relay is used by heating") as raised,
                translating_errors("line relay", line.used_by),
            ):
                async with other.request(RELAY, Settings(is_output=True), "light"):
                    pass
            assert raised.value.code == "busy"
        async with other.request(RELAY, Settings(is_output=True), "light") as relay:
            await relay.set(True)
        assert (await find(chip, RELAY)).is_output


async def test_no_pulse_is_lost_at_200_a_second(board: Board, nodes: tuple[NodeProcess, NodeProcess]):
    """The chip that makes them counts them as well. The agent ends and starts again in between."""
    dest, power = HOME / ("energy",), HOME / ("power",)
    entry = {"line": "meter", "mode": "count", "dest": str(dest), "interval": 0.1, "rate": str(power)}
    made = 0
    for _ in range(2):
        async with agent(nodes[0], "meters", chip=board.name, meter=entry) as kv:
            await taken(board, METER)
            for _ in range(10):
                board.pulses(METER, 20)
                made += 20
                await anyio.sleep(0.1)
            await until(kv, dest, partial(eq, made), patience_s=PATIENCE_S)
            await until(kv, power, bool)


async def test_a_busy_line_is_an_error_until_it_is_free(board: Board, nodes: tuple[NodeProcess, NodeProcess]):
    place = Path.parse("@.errors.gpio.busy.relay")
    entry = {"line": "relay", "mode": "write", "src": "set.busy"}
    async with open_chip(board.name) as chip, AsyncExitStack() as stack:
        async with chip.request(RELAY, Settings(is_output=True), "heating"):
            kv = await stack.enter_async_context(agent(nodes[0], "busy", chip=board.name, relay=entry))
            record = await until(kv, place, bool)
            assert (record["code"], record["message"]) == ("busy", f"line relay of {board.name} is used by heating")
        await kv.set(SET / ("busy",), True)
        await until(kv, place, lambda record: record["resolved"] is not None, patience_s=PATIENCE_S)
        assert board.level(RELAY)


async def test_a_chip_is_unplugged_and_comes_back(board: Board, nodes: tuple[NodeProcess, NodeProcess]):
    place, dest = Path.parse("@.errors.gpio.usb"), HOME / ("door",)
    entry = {"line": "contact", "dest": str(dest)}
    async with agent(nodes[0], "usb", chip=board.name, door=entry) as kv:
        await until(kv, dest, lambda value: value is False)
        board.unplug()
        record = await until(kv, place, bool)
        assert (record["code"], record["resolved"]) == ("unplugged", None)
        board.plug()
        board.pull(CONTACT, True)
        await until(kv, dest, lambda value: value is True, patience_s=PATIENCE_S)
        await until(kv, place, lambda record: record["resolved"] is not None, patience_s=PATIENCE_S)


async def test_a_button_switches_a_relay_over_two_nodes(board: Board, nodes: tuple[NodeProcess, NodeProcess]):
    """Short is on, long is off. The button is at one node, the relay at the other."""
    button = {
        "line": "button",
        "mode": "button",
        "debounce": 0,
        "dest": "set.lamp",
        "table": {"short": True, "long": False},
    }
    relay = {"line": "relay", "mode": "write", "src": "set.lamp", "state": "home.lamp", "fail_safe": False}
    lamp = HOME / ("lamp",)
    async with (
        agent(nodes[0], "buttons", chip=board.name, hall=button) as near,
        agent(nodes[1], "relays", chip=board.name, lamp=relay) as far,
        near.events("set.lamp") as events,
    ):
        await taken(board, BUTTON)
        for _ in range(2):
            board.pulses(BUTTON, 1)
            await until(far, lamp, partial(eq, True), patience_s=PATIENCE_S)
            assert board.level(RELAY)
            board.pull(BUTTON, True)
            await until(far, lamp, partial(eq, False), patience_s=PATIENCE_S)
            assert not board.level(RELAY)
            board.pull(BUTTON, False)
        assert [(await anext(events)).value for _ in range(4)] == [True, False] * 2
        board.pulses(BUTTON, 1)
        await until(far, lamp, partial(eq, True), patience_s=PATIENCE_S)
    assert not board.level(RELAY), "it is safe once the agent has ended"


@pytest.mark.parametrize("was_driven", [False, True])
async def test_only_a_line_that_is_still_an_input_is_switched_off(
    board: Board, nodes: tuple[NodeProcess, NodeProcess], was_driven: bool
):
    name = "restart" if was_driven else "boot"
    if was_driven:
        settings = Settings(is_output=True, active_low=True)
        async with open_chip(board.name) as chip, chip.request(RELAY, settings, "test") as relay:
            await relay.set(True)
    valve = {"line": RELAY, "mode": "write", "active_low": True, "src": f"set.{name}", "state": f"home.{name}"}
    async with agent(nodes[0], name, chip=board.name, valve=valve) as kv:
        assert await until(kv, HOME / (name,), lambda value: value is not None) is was_driven
        assert board.level(RELAY) != was_driven
