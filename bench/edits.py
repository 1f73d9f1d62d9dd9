"""The CPU time of an edit, in the caller and all servers together: ``python -m bench.edits --help``.

The house is the hotel of :mod:`bench.house.hotel`, secured, under ``kv up``. A room has 20 values and 2 rules.
The seed chooses the delays of the rules, and the rooms that are edited.
"""

from __future__ import annotations

import argparse
import json
import logging
import random
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import aiohttp
import anyio

from bench.house.hotel.building import POINTS, house, write_house
from bench.house.hotel.line import OFF, ON, Line
from bench.house.kv import host_environment
from bench.house.usage import reaped_cpu_s, usage
from bench.modbus import meter
from kvagents.knx.datapoints import address_number
from kvagents.rules.runtime.outbox import REST_S
from kvnode.testing.processes import free_port

HOST: Final = "attic"
CHECKOUT: Final = Path(__file__).parent.parent
PATIENCE_S: Final = 300.0
CALM_S: Final = 0.7
CALM_CPU_S: Final = 0.012
"""The servers are at rest if they use less than this in CALM_S."""
STEP_S: Final = 0.05
LAMP_WAIT: Final = "the longest wait for a lamp during kv rename"
"""The one row that is wall time. It means something only on an idle machine."""


class _FastLine(Line):
    """A line without delay, so that a lamp waits only for kvnode."""

    async def _occupy(self) -> None:
        pass


def _udp_port() -> int:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


class Hotel:
    """A running house, and the edits that are timed."""

    def __init__(self, folder: Path, checkout: Path, rooms: int, seed: int) -> None:
        self.line: Final = _FastLine(rooms)
        self.ports: Final = {name: free_port() for name in ("node", "broker", "web", "modbus")} | {"knx": _udp_port()}
        self._folder: Final = folder
        self._rooms: Final = rooms
        self._random: Final = random.Random(seed)
        self.environment: Final = host_environment(folder, HOST) | {"PYTHONPATH": f"{checkout}:{checkout}/agents"}
        self.login = ""
        self._pid = 0
        self._lamps: Final = dict.fromkeys(range(rooms), "lamp")
        """The present name of the lamp that a rule sets, by room."""

    def _write_files(self) -> None:
        address = {name: f"127.0.0.1:{port}" for name, port in self.ports.items()}
        hosts = {HOST: {name: {"listen": address[name]} for name in ("node", "broker", "web")}}
        content = house(self._rooms, address["knx"], address["modbus"], hosts)
        content["agents"]["modbus.house.meters"]["interval"] = 3600  # polling is not the cost of an edit
        for room in range(self._rooms):
            content["rules"][f"airing{room}"]["for"] = self._random.randrange(1, 600)
        write_house(self._folder / "house", content)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Found the house, and make a login for its page."""
        self._write_files()
        log = self._folder / "log"
        command = [sys.executable, "-m", "kvnode", "up", "house"]
        with log.open("w") as out:
            up = await anyio.open_process(command, env=self.environment, cwd=self._folder, stdout=out, stderr=out)
        self._pid = up.pid
        try:
            with anyio.fail_after(PATIENCE_S):
                while f"kvnode {HOST} up" not in log.read_text() or not self.line.connections:
                    assert up.returncode is None, log.read_text()
                    await anyio.sleep(STEP_S)
            await self.line.hurry()
            await self.kv("user", "add", "eva", "--operator")
            token = json.loads(await self.kv("user", "token", "eva", "bench", "--format", "json"))["token"]
            self.login = f"Bearer eva:{token}"
            yield
        finally:
            up.terminate()
            with anyio.CancelScope(shield=True):
                await up.wait()

    async def kv(self, *words: str) -> bytes:
        """Run a command."""
        command = [sys.executable, "-m", "kvnode", *words, "--timeout", "60"]
        done = await anyio.run_process(command, env=self.environment, cwd=self._folder / "house", check=False)
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout

    async def page(self, route: str, body: Any = None) -> Any:
        """Make one request of the page."""
        url = f"http://127.0.0.1:{self.ports['web']}/api/v1/{route}"
        async with (
            aiohttp.ClientSession(headers={"Authorization": self.login}) as session,
            session.request("GET" if body is None else "POST", url, json=body) as response,
        ):
            assert response.ok, await response.text()
            return await response.json()

    async def cost(self, work: Callable[[], Awaitable[None]]) -> dict[str, float]:
        """Return the CPU seconds of each process, from one rest to the next."""
        await self._until_rest()
        before = usage([self._pid])
        ended = reaped_cpu_s([self._pid])
        called = _children_cpu_s()
        await work()
        await self._until_rest()
        others = {"ended": reaped_cpu_s([self._pid]) - ended, "caller": _children_cpu_s() - called}
        return usage([self._pid]).since(before).cpu_s | others

    async def _until_rest(self) -> None:
        with anyio.fail_after(PATIENCE_S):
            before = -1.0
            while (now := self._servers_cpu_s()) - before > CALM_CPU_S:
                before = now
                await anyio.sleep(CALM_S)

    def _servers_cpu_s(self) -> float:
        while True:
            try:
                return sum(usage([self._pid]).cpu_s.values()) + reaped_cpu_s([self._pid])
            except OSError:  # a process has just ended
                continue

    async def apply(self) -> None:
        """Change the delay of one rule in the file, and apply it."""
        file = self._folder / "house/house.yaml"
        before, name, rest = file.read_text().partition(f"  airing{self._random.randrange(self._rooms)}:\n")
        file.write_text(before + name + rest.replace("for: ", "for: 1", 1))
        assert b"1 changed" in await self.kv("apply", "--yes")

    async def rename(self) -> None:
        """Rename one lamp that a rule sets. If there are several rooms, it is not in the first."""
        room = self._rooms - 1 - self._random.randrange(max(self._rooms - 1, 1))
        old = self._lamps[room]
        self._lamps[room] = f"{old}x"
        await self.kv("rename", f"home.room{room}.{old}", f"home.room{room}.{old}x", "--yes")

    async def save(self) -> None:
        """Check and save a new rule, as the editor does."""
        path = f"agent.rules.house.made{self._random.getrandbits(32)}"
        place = f"home.room{self._random.randrange(self._rooms)}"
        condition = f"humidity > {self._random.uniform(60, 90):.4f}"  # the editor refuses a rule that exists
        entry = {"in": place, "while": condition, "do": {"fan": True}, "else": {"fan": False}}
        verdict = await self.page("calls/rules.check", {"path": path, "entry": entry})
        assert "problem" not in verdict, verdict
        assert (await self.page("edits", {"writes": [{"path": path, "value": entry, "expect": []}]}))["done"]

    async def uses(self) -> None:
        """Ask what uses one lamp."""
        room = self._random.randrange(self._rooms)
        assert (await self.page(f"uses/home.room{room}.{self._lamps[room]}"))["rows"]

    async def longest_wait_s(self) -> float:
        """Rename a lamp while someone keeps entering and leaving the first room. Return the longest wait there.

        In a house of one room, that is the wait for the renamed lamp itself.
        """
        motion = address_number(POINTS["motion"].state_address(0))
        lamp = address_number(POINTS["lamp"].command_address(0))
        waits_s = []

        async def walk() -> None:
            while True:
                for payload in (ON, OFF):
                    start = time.perf_counter()
                    await self.line.say(motion, payload)
                    await self.line.until_written(lamp, payload)
                    waits_s.append(time.perf_counter() - start)
                    await anyio.sleep(REST_S + STEP_S)

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(walk)
            await self.rename()
            tasks.cancel_scope.cancel()
        return max(waits_s)


ROWS: Final[dict[str, Callable[[Hotel], Awaitable[None]]]] = {
    "kv apply of one changed rule": Hotel.apply,
    "kv rename of one lamp": Hotel.rename,
    "saving a rule on the page": Hotel.save,
    "the page's what uses this": Hotel.uses,
}
"""Each round takes them in this order, so every question follows a change of the configuration."""


def _children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


async def measure(
    rooms: int, seed: int, *, rounds: int = 3, checkout: Path = CHECKOUT, is_verbose: bool = False
) -> dict[str, float]:
    """Return the median seconds of each row. `checkout` has the kvnode that is measured."""
    sources = [str(checkout / name) for name in ("kvnode", "agents", "kvhouse")]
    await anyio.run_process([sys.executable, "-m", "compileall", "-q", *sources], stdout=subprocess.DEVNULL)
    seconds = defaultdict[str, list[float]](list)
    with tempfile.TemporaryDirectory(prefix="kv-") as folder:
        hotel = Hotel(Path(folder), checkout, rooms, seed)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(hotel.line.serve, "127.0.0.1", hotel.ports["knx"])
            tasks.start_soon(meter, hotel.ports["modbus"])
            async with hotel.running():
                for _ in range(rounds):
                    for name, edit in ROWS.items():
                        by_process = await hotel.cost(partial(edit, hotel))
                        seconds[name].append(sum(by_process.values()))
                        if is_verbose:
                            print(f"{name}: {seconds[name][-1]:.2f}", _busy(by_process), flush=True)
                seconds[LAMP_WAIT].append(await hotel.longest_wait_s())
            tasks.cancel_scope.cancel()
    return {name: statistics.median(figures) for name, figures in seconds.items()}


def _busy(by_process: dict[str, float]) -> dict[str, float]:
    return {name: round(cpu_s, 2) for name, cpu_s in by_process.items() if cpu_s >= CALM_CPU_S}


def main() -> None:
    """Print the rows for each size."""
    parser = argparse.ArgumentParser(description="Time the edits of a running house.")
    parser.add_argument("--rooms", type=int, nargs="+", default=[1, 100])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--checkout", type=Path, default=CHECKOUT, help="measure the kvnode in this folder")
    parser.add_argument("--verbose", action="store_true", help="print each round, by process")
    options = parser.parse_args()
    logging.disable(logging.WARNING)
    run = partial(measure, rounds=options.rounds, checkout=options.checkout.resolve(), is_verbose=options.verbose)
    for rooms in options.rooms:
        for name, seconds in anyio.run(run, rooms, options.seed).items():
            print(f"{rooms} rooms, {name}: {seconds:.2f} s", flush=True)


if __name__ == "__main__":
    main()
