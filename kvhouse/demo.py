"""``kv demo``: the example house on two hosts, through a storm and a power cut.

Nodes, agents and rules are the real programs. The KNX installation and the thermometer are simulated, and the demo
plays the sensors by sending telegrams on the bus.
"""

from __future__ import annotations

from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvagents.framework.cli.demo import Stage, simulator_command, until_value
from kvagents.framework.cli.demo_house import DemoHost, open_house
from kvnode.data.system.extras import install_command
from kvnode.transport.tasks import background_tasks

if TYPE_CHECKING:
    from kvagents.knx.simulated import Gateway

HOUSE: Final = Path(__file__).parent / "example" / "house.yaml"
LIBRARIES: Final = ("xknx", "pyownet", "astral", "aiohttp")
LAMP: Final = "home.hall.lamp"
SKYLIGHT: Final = "home.roof.skylight"
TEMPERATURE: Final = "home.living.temp"
MOTION: Final = ("3/0/1", "1.002")
WIND: Final = ("4/0/2", "9.005")
"""The group addresses and data point types of the sensors."""


async def demo(stage: Stage) -> None:
    """Run the demo."""
    if missing := [name for name in LIBRARIES if find_spec(name) is None]:
        raise click.ClickException(
            f"the demo needs {', '.join(missing)}; run {install_command('knx', 'onewire', 'rules', 'web')}"
        )
    stage.step("A house on two hosts. Cellar has the KNX gateway, attic the thermometer, and both can run the rules.")
    gateway, knx_port = await _start_knx(stage)
    bus_port, web_port = stage.port(), stage.port()
    await stage.run("thermometer", simulator_command("onewire", bus_port))
    hosts = await open_house(stage, HOUSE, {"3671": knx_port, "4304": bus_port, "27580": web_port})
    cellar, attic = hosts["cellar"], hosts["attic"]
    tour = Tour(stage, gateway, cellar, attic)
    await tour.rooms()
    await tour.rule()
    await tour.storm()
    await tour.power_cut()
    await tour.calm()
    stage.done(f"the whole house is one file, which you can copy: {HOUSE}")
    if stage.keep:
        await cellar.run("web")
        await stage.until("the web interface answers", partial(_listens, web_port))
        stage.hints.append(f"http://127.0.0.1:{web_port}/")
        stage.hints += [f"kv {words} --node {attic.address}" for words in ("watch home", "set home.living.lamp true")]


async def _listens(port: int) -> bool:
    try:
        async with await anyio.connect_tcp("127.0.0.1", port):
            return True
    except OSError:
        return False


async def _start_knx(stage: Stage) -> tuple[Gateway, int]:
    from kvagents.knx.datapoints import Datapoint, address_number
    from kvagents.knx.simulated import Gateway, lamps

    installation, skylight_state = lamps(), address_number("2/1/1")
    installation.reports = {**installation.reports, address_number("2/0/1"): skylight_state}
    installation.values[skylight_state] = Datapoint("5.001").encode(100)  # KNX counts towards closed
    for (address, dpt), value in ((MOTION, False), (WIND, 3)):
        installation.values[address_number(address)] = Datapoint(dpt).encode(value)
    gateway = Gateway(installation)
    tasks = await stage.stack.enter_async_context(background_tasks())
    return gateway, await tasks.start(gateway.run, "127.0.0.1", 0)


class Tour:
    """The steps of the demo. Each waits for what it reports."""

    def __init__(self, stage: Stage, gateway: Gateway, cellar: DemoHost, attic: DemoHost) -> None:
        self._stage: Final = stage
        self._gateway: Final = gateway
        self._cellar: Final = cellar
        self._attic: Final = attic

    async def rooms(self) -> None:
        """Start the agents, and list the values."""
        await self._attic.run()
        await self._cellar.run("knx")
        for path in ("home.hall.motion", LAMP, "home.living.lamp", TEMPERATURE, "home.roof.wind", SKYLIGHT):
            await until_value(self._stage, self._attic.node, path, lambda value: True)
        await self._show(self._attic, "tree", "home")

    async def rule(self) -> None:
        """Let a rule on one host switch a lamp on the other."""
        self._stage.step("Someone walks through the hall. The rule runs on attic, and the lamp is on cellar's bus.")
        await self._send(MOTION, True)
        await self._until(self._attic, LAMP, True)
        await self._cellar.run("rules")  # attic leads by now, so this instance stands by
        await self._show(self._attic, "why", LAMP)
        await self._send(MOTION, False)
        await self._until(self._attic, LAMP, False)
        self._stage.done("the hall is empty, and the lamp is off again")

    async def storm(self) -> None:
        """Let a safety rule overrule a person."""
        self._stage.step("You open the skylight. Then a storm comes.")
        await self._show(self._attic, "set", SKYLIGHT, "100")
        await self._until(self._attic, SKYLIGHT, 100)
        await self._send(WIND, 19)
        await self._until(self._attic, SKYLIGHT, 0)
        self._stage.done("the wind is at 19 m/s, and the rule 'storm' has closed the skylight. You try again:")
        await self._try_to_open(self._attic)

    async def power_cut(self) -> None:
        """Kill the host of the active rules."""
        self._stage.step("Attic loses power: its node, its rules and its thermometer's agent are killed.")
        await self._attic.kill()
        self._stage.done("cellar has the whole tree, and the storm rule still keeps the skylight closed:")
        await self._try_to_open(self._cellar)
        await self._send(MOTION, True)
        await self._until(self._cellar, LAMP, True)
        self._stage.done("cellar has taken over the rules: someone is in the hall, and the lamp is on")
        await self._show(self._cellar, "status")

    async def calm(self) -> None:
        """Bring the host back, and end the storm."""
        self._stage.step("Attic comes back, and the storm passes.")
        await self._attic.start()
        await self._until(self._attic, LAMP, True)
        self._stage.done("attic has caught up: it knows that the lamp is on")
        await self._send(WIND, 4)
        await self._until(self._attic, SKYLIGHT, 100)
        self._stage.done("the wind is at 4 m/s, and the skylight is open again, as you had left it")

    async def _try_to_open(self, host: DemoHost) -> None:
        printed = await self._show(host, "set", SKYLIGHT, "100")
        if "overruled" not in printed:
            raise click.ClickException("the storm did not overrule the command")

    async def _show(self, host: DemoHost, *words: str) -> str:
        self._stage.done(f"{host.name}$ kv {' '.join(words)}")
        lines = await host.kv(*words)
        for line in lines:
            self._stage.done(f"  {line}")
        return "\n".join(lines)

    async def _send(self, sensor: tuple[str, str], value: Any) -> None:
        from kvagents.knx.datapoints import Datapoint, address_number

        address, dpt = sensor
        await self._gateway.say(address_number(address), Datapoint(dpt).encode(value))

    async def _until(self, host: DemoHost, path: str, wanted: Any) -> None:
        await until_value(self._stage, host.node, path, lambda value: value == wanted)
