"""From a power cut to the first light, for each way to run a house: ``python -m bench.house.boot --help``.

Each system has a machine with systemd and one core, and runs a few rooms of :mod:`bench.house.hotel`. They boot in
turns, while someone walks through a dark room.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import aiohttp
import anyio
from anyio.to_thread import run_sync

from bench.house.hotel.building import POINTS, SMALL, house, write_house
from bench.house.hotel.controllers import DEVICES, GATEWAY_PORT, METERS_PORT, START_S, configure_hass
from bench.house.hotel.line import OFF, ON, Line
from bench.house.installation import RELEASE, install_commit, install_working_tree
from bench.house.machine import Machine, prepare_debian
from bench.house.usage import memory_by_process
from bench.modbus import meter
from bench.report import number, table
from bench.server import Missing
from kvagents.knx.datapoints import address_number
from tests.agents.hass.proof.network import only_loopback

HOME_ASSISTANT: Final = "home-assistant"
FORMS: Final = {"installed": ("--install",), "up": ()}
OUTAGE_S: Final = 90.0
"""Long enough for all claims and leases to expire."""
STEP_S: Final = 0.1
CALM_S: Final = 4.0
CALM_SHARE: Final = 0.05
"""A machine is at rest if it uses less than this share of its core for CALM_S."""
MOTION: Final = address_number(POINTS["motion"].state_address(SMALL // 2))
LAMP: Final = address_number(POINTS["lamp"].command_address(SMALL // 2))


@dataclass
class Boot:
    """The figures of one boot."""

    figures: dict[str, float]
    processes_mb: dict[str, float]


@dataclass
class Host:
    """A system on its machine."""

    machine: Machine
    page: str
    off_since: float = 0.0
    boots: list[Boot] = field(default_factory=list)


async def _until_light(line: Line) -> None:
    async def walk() -> None:
        while True:
            await line.say(MOTION, OFF)
            await line.say(MOTION, ON)
            await anyio.sleep(2 * STEP_S)

    with anyio.fail_after(START_S):
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(walk)
            await line.until_written(LAMP, ON)
            tasks.cancel_scope.cancel()


async def _until_page(url: str) -> None:
    with anyio.fail_after(START_S):
        async with aiohttp.ClientSession(raise_for_status=True) as session:
            while True:
                with suppress(aiohttp.ClientError):
                    async with session.get(url):
                        return
                await anyio.sleep(STEP_S)


async def _until_rest(line: Line, machine: Machine) -> None:
    with anyio.fail_after(START_S):
        await line.say(MOTION, OFF)
        await line.until_written(LAMP, OFF)
        await line.hurry()
        before = 0.0
        while machine.cpu_s() - before > CALM_SHARE * CALM_S:
            before = machine.cpu_s()
            await anyio.sleep(CALM_S)


def _power_cycle(line: Line) -> None:
    line.power_off()
    line.power_on()


def _install(machine: Machine, folder: Path, form: str, python: Path) -> Host:
    if form == HOME_ASSISTANT:
        configure_hass(folder, SMALL)
        machine.add_service("hass", str(RELEASE.root / "bin/hass"), "--skip-pip", "--config", str(folder))
        return Host(machine, "http://127.0.0.1:8123/")
    write_house(folder / "house", house(SMALL, f"{DEVICES}:{GATEWAY_PORT}", f"{DEVICES}:{METERS_PORT}"))
    command = (str(python), "-m", "kvnode", "up", "house", *FORMS[form])
    if "--install" in command:
        machine.run(*command)
    else:
        machine.add_service("kv-up", *command)
    return Host(machine, "http://127.0.0.1:27580/")


async def _set_up(line: Line, machine: Machine, folder: Path, form: str, python: Path) -> Host:
    _power_cycle(line)
    host = await run_sync(_install, machine, folder, form, python)
    await _until_light(line)
    await _until_rest(line, machine)
    await run_sync(machine.shut_down if form == HOME_ASSISTANT else machine.cut_power)  # it saves its registries late
    host.off_since = time.monotonic()
    return host


async def _boot(line: Line, host: Host, bare_cpu_s: float) -> Boot:
    machine = host.machine
    await anyio.sleep(max(0, host.off_since + OUTAGE_S - time.monotonic()))
    _power_cycle(line)
    await run_sync(machine.boot)
    began = time.monotonic()
    await _until_light(line)
    figures = {
        "CPU time to the first light, s": machine.cpu_s() - bare_cpu_s,
        "time to the first light, s": time.monotonic() - began,
    }
    await _until_page(host.page)
    figures["time until the page answers too, s"] = time.monotonic() - began
    await _until_rest(line, machine)
    processes_mb = memory_by_process(machine.services().values())
    figures["CPU time until all is at rest, s"] = machine.cpu_s() - bare_cpu_s
    figures["memory at rest (PSS), MB"] = sum(processes_mb.values())
    await run_sync(machine.cut_power)
    host.off_since = time.monotonic()
    return Boot(figures, processes_mb)


async def _measure(systems: Mapping[str, Path], rounds: int, stack: ExitStack) -> dict[str, list[Boot]]:
    line = Line(SMALL)
    hosts = {}
    bare_boots_s = []
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(line.serve, DEVICES, GATEWAY_PORT)
        tasks.start_soon(meter, METERS_PORT, DEVICES)
        for name, python in systems.items():
            print(f"setting up {name}", file=sys.stderr)
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kv-", dir="/var/tmp")))
            machine = Machine(folder, cores="0")
            stack.callback(machine.remove)
            bare_boots_s.append(machine.cpu_s())
            hosts[name] = await _set_up(line, machine, folder, name.partition("@")[0], python)
        for name, host in [*hosts.items()] * rounds:
            host.boots.append(await _boot(line, host, min(bare_boots_s)))
            print(name, *map(number, host.boots[-1].figures.values()), file=sys.stderr)
        tasks.cancel_scope.cancel()
    return {name: host.boots for name, host in hosts.items()}


def _spread(values: Sequence[float]) -> str:
    return f"{number(statistics.median(values))} ({number(min(values))} to {number(max(values))})"


def _tables(boots: Mapping[str, Sequence[Boot]]) -> str:
    """Tabulate the figures, their ratios to Home Assistant's in the same round, and the memory of each process."""
    rows = []
    for title in next(iter(boots.values()))[0].figures:
        figures = {name: [boot.figures[title] for boot in own] for name, own in boots.items()}
        rows.append((title, *map(_spread, figures.values())))
        if reference := figures.get(HOME_ASSISTANT):
            ratios = [[ours / theirs for ours, theirs in zip(own, reference, strict=True)] for own in figures.values()]
            rows.append(("as a share of Home Assistant's", *map(_spread, ratios)))
    memory = [(name, part, number(mb)) for name, own in boots.items() for part, mb in own[-1].processes_mb.items()]
    return f"{table(('a boot', *boots), rows)}\n\n{table(('system', 'process', 'memory, MB'), memory)}"


def main() -> None:
    """Measure, and print the tables."""
    known = [*FORMS, HOME_ASSISTANT]
    parser = argparse.ArgumentParser(prog="python -m bench.house.boot", description="Boot a house under systemd.")
    parser.add_argument("--systems", nargs="+", default=known, help=f"{', '.join(known)}; up@COMMIT is an older one")
    parser.add_argument("--rounds", type=int, default=5, help="default 5")
    options = parser.parse_args()
    if not RELEASE.is_installed:
        parser.error("kvnode runs on Home Assistant's Python: run python -m tests.agents.hass.proof.install first")
    try:
        prepare_debian()
    except Missing as error:
        parser.error(str(error))
    pythons = {"": install_working_tree()}
    systems = {}
    for name in options.systems:
        form, _, commit = name.partition("@")
        if form not in known:
            parser.error(f"no system is named {form}")
        if commit not in pythons:
            pythons[commit] = install_commit(commit, f"kvnode-{commit}")
        systems[name] = pythons[commit]
    with only_loopback(), ExitStack() as stack:
        subprocess.run(["ip", "address", "add", f"{DEVICES}/24", "dev", "lo"], check=True)
        print(_tables(anyio.run(_measure, systems, options.rounds, stack)))


if __name__ == "__main__":
    main()
