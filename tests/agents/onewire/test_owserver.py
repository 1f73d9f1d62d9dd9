"""The agent and owservers as people have them: read-only, with aliases, behind one another; with chips of all kinds."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.onewire.agent import OneWire
from kvagents.onewire.bus import open_session
from kvagents.onewire.model import Rom
from kvagents.onewire.simulated.chips import OnBus, Sensor, Thermocouple
from kvagents.onewire.simulated.chips_io import Counter, Switch8
from kvagents.onewire.simulated.chips_more import Monitor
from kvagents.onewire.simulated.ds9097 import Ds9097, Wire
from kvagents.onewire.simulated.ha7e import Ha7e
from kvagents.onewire.simulated.serial import AdapterPty
from kvagents.onewire.testing.owserver import RealOwserver
from kvnode.client import Client, connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess, free_port
from tests.agents.onewire.counterparts import SPEED

pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.needs("owserver")]

ATTIC, CELLAR, ROOF = (Rom.parse(f"28.0000000000A{n}") for n in range(3))
OVEN, PLAIN = Rom.parse("3B.0000000000A3"), Rom.parse("3B.0000000000A4")
AIR, WATER, PUMP = Rom.parse("26.0000000000A5"), Rom.parse("1D.0000000000A6"), Rom.parse("29.0000000000A7")


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": True}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    with NodeProcess("a", tmp_path_factory.mktemp("node")) as process:
        yield process


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


def adapter(stack: ExitStack, chips: Iterable[OnBus]) -> str:
    """An adapter with these chips, as an argument for owserver."""
    return f"--HA7E={stack.enter_context(AdapterPty(Ha7e(chips))).path}"


def owserver(stack: ExitStack, *arguments: str) -> RealOwserver:
    return stack.enter_context(RealOwserver(arguments, free_port()))


def sensor(rom: Rom, celsius: Callable[[], float], kind: type[Sensor] = Sensor, **more: Any) -> Sensor:
    return kind(rom, celsius, time.monotonic, speed=SPEED, **more)


class House:
    """What a test sees of the tree below ``house.NAME``."""

    def __init__(self, kv: Client, name: str) -> None:
        self.kv = kv
        self.name = name

    async def shows(self, path: str, *values: Any) -> None:
        """Wait until a value is one of these."""
        await until(self.kv, Path.parse(f"house.{self.name}") / path.split("/"), lambda value: value in values)


@asynccontextmanager
async def agent(
    node: NodeProcess, server: RealOwserver, name: str, precision: int = 12, **entries: dict[str, Any]
) -> AsyncIterator[House]:
    """The agent, reading all there is into ``house.NAME``, and what the entries say."""
    async with connect(node.address, author="test") as kv, anyio.create_task_group() as tasks:
        given = {"server": f"127.0.0.1:{server.port}", "dest": f"house.{name}", "interval": 0.2, "precision": precision}
        for below, entry in entries.items():
            await kv.set(Path(("agent", "onewire", name, below)), entry)
        tasks.start_soon(Agent(OneWire(), name, kv, overrides=given, policy=QUICK).run)
        yield House(kv, name)
        tasks.cancel_scope.cancel()


@pytest.mark.proof
async def test_an_owserver_that_lets_nothing_be_set(node: NodeProcess, stack: ExitStack):
    """It refuses the common conversion, after which its thermometers would show old values for ever."""
    weather = {"celsius": 20.5}
    chips = [sensor(ATTIC, lambda: weather["celsius"]), Switch8(PUMP)]
    server = owserver(stack, adapter(stack, chips), "--readonly")
    entries = {
        "attic": {"device": str(ATTIC), "dest": "house.read.attic", "high": 30, "precision": 10},
        "pump": {"device": str(PUMP), "attr": "PIO.1", "src": "house.read.pump"},
    }
    async with agent(node, server, "read", **entries) as house:
        for celsius in (20.5, 21.25, -3.0):
            weather["celsius"] = celsius
            await house.shows("attic", celsius)
        record = await until(house.kv, Path.parse("@.errors.onewire.read.attic.settings"), bool)
        assert record["message"] == f"{ATTIC}: temphigh cannot be set: owserver was started with --readonly"
        await house.kv.set("house.read.pump", True)
        record = await until(house.kv, Path.parse("@.errors.onewire.read.pump.command"), bool)
        assert "owserver was started with --readonly" in record["message"]


@pytest.mark.proof
async def test_buses_behind_other_owservers_and_devices_with_an_alias(
    node: NodeProcess, stack: ExitStack, tmp_path: FilePath
):
    weather = {ATTIC: 1.0, CELLAR: 2.0, ROOF: 3.0}
    aliases = tmp_path / "aliases"
    aliases.write_text(f"{ATTIC} = Wine cellar\n{ROOF} = roof\n")
    adapters = [adapter(stack, [sensor(rom, lambda rom=rom: weather[rom])]) for rom in (ATTIC, CELLAR)]  # type: ignore[misc]
    first = owserver(stack, *adapters, f"--alias={aliases}")
    second = owserver(stack, "-s", f"127.0.0.1:{first.port}", adapter(stack, [sensor(ROOF, lambda: weather[ROOF])]))
    async with open_session("127.0.0.1", second.port) as session:
        found = await session.scan()
    assert found.keys() == weather.keys()
    assert sorted(bus.count("bus.") for bus in found.values()) == [1, 2, 2]
    async with agent(node, second, "far") as house:
        for _ in range(2):
            for rom, celsius in weather.items():
                await house.shows(str(rom), celsius)
            weather.update({rom: celsius + 7.5 for rom, celsius in weather.items()})


@pytest.mark.proof
async def test_thermometers_that_take_their_power_from_the_bus(node: NodeProcess, stack: ExitStack):
    weather = {"celsius": 8.5}
    chips = [
        sensor(ATTIC, lambda: weather["celsius"], powered=False),
        sensor(CELLAR, lambda: weather["celsius"], powered=False),
        sensor(ROOF, lambda: weather["celsius"]),
    ]
    async with agent(node, owserver(stack, adapter(stack, chips)), "weak", precision=9) as house:
        for celsius in (8.5, 9.0, 10.5):
            weather["celsius"] = celsius
            for rom in (ATTIC, CELLAR, ROOF):
                await house.shows(str(rom), celsius)


@pytest.mark.proof
async def test_a_tank_at_85_is_read_until_its_sensor_loses_its_supply(node: NodeProcess, stack: ExitStack):
    tank = sensor(CELLAR, lambda: 85.0)
    async with agent(node, owserver(stack, adapter(stack, [tank])), "tank") as house:
        await house.shows(str(CELLAR), 85.0)
        tank.has_supply = False
        record = await until(house.kv, Path(("@", "errors", "onewire", "tank", str(CELLAR))), bool)
        assert record["code"] == "power_on_value"


@pytest.mark.proof
async def test_a_thermocouple(node: NodeProcess, stack: ExitStack):
    heat = {"celsius": 812.25}
    oven = sensor(OVEN, lambda: heat["celsius"], Thermocouple)
    assert isinstance(oven, Thermocouple)
    server = owserver(stack, adapter(stack, [oven, sensor(PLAIN, lambda: -4.0625)]))
    entries = {"chip": {"device": str(OVEN), "attr": "cold_junction", "dest": "house.hot.chip"}}
    async with agent(node, server, "hot", **entries) as house:
        await house.shows(str(PLAIN), -4.0625)
        await house.shows("chip", 20.0)
        for celsius in (812.25, 85.0, -12.5):
            heat["celsius"] = celsius
            await house.shows(str(OVEN), celsius)
        oven.fault = 1
        record = await until(house.kv, Path(("@", "errors", "onewire", "hot", str(OVEN))), bool)
        assert record["message"] == f"{OVEN}: no thermocouple is connected"


async def test_sensors_of_humidity_and_counters_by_owservers_names(node: NodeProcess, stack: ExitStack):
    """A sensor of humidity is read by its type where its supply is not 5 V."""
    chips: Sequence[OnBus] = [
        Monitor(AIR, lambda: 20.5, lambda: 1.9, lambda: 3.3),
        Counter(WATER, {"counters.A": lambda: 41, "counters.B": lambda: 7}),
    ]
    line = stack.enter_context(AdapterPty(Ds9097(Wire(chips)))).path
    server = owserver(stack, f"--passive={line}")
    entries = {
        "air": {"device": str(AIR), "attr": "HIH4000/humidity", "dest": "house.wet.air"},
        "water": {"device": str(WATER), "attr": "counter.A", "dest": "house.wet.litres", "kind": "water"},
    }
    async with agent(node, server, "wet", **entries) as house:
        await house.shows("litres", 41)
        await house.shows(f"{WATER}/counters/B", 7)
        relative = (1.9 / 3.3 - 0.16) / 0.0062 / (1.0546 - 0.00216 * 20.5)
        humidity = await until(house.kv, Path.parse("house.wet.air"), bool)
        assert humidity == pytest.approx(relative, abs=1)
        source = await until(house.kv, Path.parse("@.sources.house.wet.air"), bool)
        assert (source["kind"], source["unit"]) == ("humidity", "%")
        assert (await house.kv.get("@.sources.house.wet.litres")).value["kind"] == "water"
