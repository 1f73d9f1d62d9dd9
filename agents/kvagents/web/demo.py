"""``kv demo --web``: a house with simulated devices, the real agents, and the web interface."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from importlib.util import find_spec
from typing import Any, Final

import anyio

from kvagents.framework.cli.console import Unreachable
from kvagents.framework.cli.demo import KV, Node, Stage, agent_command, simulator_command, until_value
from kvagents.web import demo_house as house
from kvnode.client import Put
from kvnode.data.system.extras import install_command

LIBRARIES: Final = ("aiohttp", "astral", "pyownet", "pymodbus", "xknx")


async def demo(stage: Stage, node: Node | None = None) -> None:
    """Build the whole house and keep it running. With another demo's `node`, only point to it."""
    if node is not None:
        stage.done("to open a whole house in your browser, run: kv demo --web")
    elif missing := [name for name in LIBRARIES if find_spec(name) is None]:
        install = install_command("web", "onewire", "modbus", "knx", "rules")
        raise Unreachable(f"the house needs {', '.join(missing)}; run {install}")
    else:
        await _whole_house(stage)


async def _whole_house(stage: Stage) -> None:
    stage.step("Three nodes. Two of them disagree before they are linked, which leaves a conflict for the inbox.")
    attic, cellar = await stage.node("attic"), await stage.node("cellar")
    await attic.client.set(house.DISPUTED, 55)
    await cellar.client.set(house.DISPUTED, 48)
    hall = await stage.node("hall", [attic.address, cellar.address])
    await _write(hall, house.SETTINGS | house.NETWORK | house.announcements())

    stage.step("Simulated thermometers, lights, sensors and a heater, each with its agent.")
    await _start_web(stage, hall)
    bus, gateway, meter = await _simulate(stage, "onewire", "knx", "modbus")
    await _run_agent(stage, attic, "onewire", house.thermometers(bus))
    await _run_agent(stage, hall, "knx", house.lights(gateway))
    await _run_agent(stage, cellar, "modbus", house.meter(meter))
    await _run_agent(stage, hall, "mqtt", house.ADOPTED)
    await _run_agent(stage, hall, "series", {"": {"pattern": "home.#"}})
    readings = {path: await _reading(stage, hall, path) for path in house.TILES}
    await _write(hall, house.SWITCHED_ON)
    readings[house.POWER] = await _reading(stage, hall, house.POWER, bool)  # once the heater is on

    stage.step("Rules, and simulated plants for energy and heating with their controllers.")
    await _controllers(stage, cellar)

    stage.step("Two invented days of measurements, so that the plots have something to show.")
    await _import_past(stage, hall, readings)

    stage.step("Open the house in your browser.")
    url = await _url(stage)
    stage.done(url)
    stage.keep = True
    stage.hints += [f"kv set home.set.porch true --node {attic.address}", f"curl {url}api/v1/entries/{house.POWER}"]


async def _controllers(stage: Stage, node: Node) -> None:
    for name, module in (("plant", "kvagents.energy.simulated"), ("boiler-room", "kvagents.energy.heat.simulated")):
        options = ["--node", node.address, "--data", str(stage.folder / name)]
        await stage.run(name, [sys.executable, "-m", module, "house", *options])
    agents: dict[str, Mapping[str, Any]] = {"rules": house.RULES, "ems": house.SITE, "heat": house.HEATING}
    if find_spec("highspy") is not None:
        agents["schedule"] = {"": house.PLANNER}
    for kind, entries in agents.items():
        await _run_agent(stage, node, kind, entries)
    for path in ("home.energy.why", "home.central_heating.why"):
        await until_value(stage, node, path, bool)
    stage.done(f"{', '.join(agents)} are running")


async def _import_past(stage: Stage, node: Node, readings: Mapping[str, Any]) -> None:
    async def answers() -> bool:
        async with node.client.tree("@.status.agent.series") as rows:
            return any([row.value.get("answers") async for row in rows])

    await stage.until("the series agent answers", answers)
    rows = [
        f"{time.isoformat()},{path},{value}" for time, path, value in house.invented_past(readings, datetime.now(UTC))
    ]
    command = [*KV, "series", "import", "-", "--node", node.address]
    done = await anyio.run_process(command, input="\n".join(["time,path,value", *rows]).encode(), check=False)
    if done.returncode:
        raise Unreachable(f"the import failed: {done.stderr.decode().strip()}")
    stage.done(f"kv series import added {len(rows)} points")


async def _write(node: Node, values: Mapping[str, Any]) -> None:
    await node.client.batch([Put(path, value) for path, value in values.items()])


async def _start_web(stage: Stage, node: Node) -> None:
    await stage.run("web", [*KV, "web", "--listen", "127.0.0.1:0", "--node", node.address])


async def _url(stage: Stage) -> str:
    return (await _ready_line(stage, "web", "kvnode web ready")).split()[-1]


async def _simulate(stage: Stage, *kinds: str) -> list[str]:
    """Start the simulated devices of these agents and return their addresses."""
    for kind in kinds:
        port = "0" if kind == "knx" else str(stage.port())  # the stage's ports are free for TCP only
        await stage.run(f"{kind}-device", simulator_command(kind, port))
    addresses = []
    for kind in kinds:
        what, _, where = (await _ready_line(stage, f"{kind}-device", "simulated")).partition(" on ")
        addresses.append(where.split()[0].rstrip(":,"))
        stage.done(f"a {what} on {addresses[-1]}, for the {kind} agent")
    return addresses


async def _run_agent(stage: Stage, node: Node, kind: str, entries: Mapping[str, Any]) -> None:
    await _write(node, {f"agent.{kind}.house.{name}".rstrip("."): value for name, value in entries.items()})
    data = str(stage.folder / kind)
    await stage.run(kind, agent_command(kind, "house", node, "--data", data))


async def _ready_line(stage: Stage, name: str, start: str) -> str:
    found: list[str] = []

    async def is_ready() -> bool:
        lines = (await anyio.Path(stage.folder, f"{name}.log").read_text()).split("\n")[:-1]
        found.extend(line for line in lines if line.startswith(start))
        return bool(found)

    await stage.until(f"{name} is ready", is_ready)
    return found[0]


async def _reading(stage: Stage, node: Node, path: str, check: Callable[[Any], bool] = lambda value: True) -> Any:
    """Wait for a value that passes `check`, and return it."""
    await until_value(stage, node, path, check)
    return (await node.client.get(path)).value
