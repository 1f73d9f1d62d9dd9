"""A house: hosts with a node each, agents, devices, and everything that can go wrong with them."""

from __future__ import annotations

import asyncio
import random
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping
from contextlib import ExitStack, asynccontextmanager, closing, suppress
from datetime import UTC, datetime
from functools import cache, partial
from ipaddress import IPv4Address
from pathlib import Path as FilePath
from types import SimpleNamespace
from typing import Any, Final, TypeVar
from unittest.mock import patch

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.kind import AgentKind
from kvagents.framework.running import registry
from kvagents.framework.running.consequences import affected_by
from kvagents.framework.running.edits import Edit
from kvagents.framework.running.rights import joined
from kvhouse.editing.moving import batch_of, clear_old_paths, plan_move
from kvhouse.editing.renaming import Rename
from kvhouse.files.model import House as HouseFiles
from kvhouse.planning.letting_go import RELEASE_S, let_go
from kvhouse.planning.tree import read_tree, rows_below
from kvnode.cli.connecting.session import CommandSession
from kvnode.client import ABSENT, CasFailed, Client, Del, Put, connect
from kvnode.client.errors import unavailable
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.store.base import StoreFull

from .address import AddressProgram, Interface
from .devices import Gpio, Knx, Modbus, SimulatedDevice
from .files import checked_house, derived_rights, installed
from .invariants import checking_invariants
from .loop import VirtualLoop
from .mqtt import Mqtt
from .network import ROUTER, running_place
from .people import SUBNET, WIFI, Lan
from .phone import Phone
from .programs import AgentProgram, NodeProgram, Place, Program, Site
from .serial_cables import SerialCables, serial_address
from .trust import OWNER, Authority
from .wallbox import Wallbox
from .wiring import Channel, Role

T = TypeVar("T")

NOON: Final = datetime(2027, 3, 1, 12, tzinfo=UTC)
"""The default time at which a house starts. It is a Monday."""
USER: Final = OWNER
DEVICES: Final[dict[str, type[SimulatedDevice]]] = {one.kind: one for one in (Gpio, Modbus, Knx, Mqtt, Wallbox, Phone)}


def run_house(story: Callable[[House], Awaitable[T]], *, seed: int = 0, start: datetime = NOON) -> T:
    """Run `story` with an empty house, in virtual time, and return its result. The same `seed` gives the same history.

    An exception that has ended a node, an agent or a device is raised at the end, and so is a broken invariant.
    """
    with checking_invariants():
        return run_unchecked_house(story, seed=seed, start=start)


def run_unchecked_house(story: Callable[[House], Awaitable[T]], *, seed: int = 0, start: datetime = NOON) -> T:
    """Like :func:`run_house`, but without checking invariants, which would spoil a benchmark."""

    async def main(folder: FilePath) -> T | Exception:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)
        result: T | Exception
        with closing(loop.network), ExitStack() as patches:
            async with anyio.create_task_group() as tasks:
                house = House(loop, tasks, folder, seed, start)
                patches.enter_context(patch("kvagents.inv.presence.household.lan", house.lan))
                patches.enter_context(patch("kvnode.transport.serial_line.SerialPort", SerialCables(loop.network).open))
                try:
                    result = await story(house)
                except Exception as error:  # kept, or the task group would wrap it
                    result = error
                finally:
                    crashes.extend(error for program in house.programs.values() for error in program.crashes)
                    for name in house.places:
                        house.wake(name)
                    for program in house.programs.values():
                        program.kill()
        return result

    crashes: list[Exception] = []
    state = random.getstate()
    random.seed(seed)  # for the jitter of retries
    try:
        with (
            tempfile.TemporaryDirectory(prefix="house-") as folder,
            patch("kvagents.framework.running.agent.platform", SimpleNamespace(node=running_place)),
            patch("kvagents.framework.claims.machine_name.platform", SimpleNamespace(node=running_place)),
            patch("kvagents.framework.claims.machine_name.running_system", lambda: ""),
            patch("kvnode.building.election.candidate.is_house_in", lambda replica: True),
            patch("kvhouse.address.keeper.Interface", Interface),
            patch("os.fsync", lambda fd: None),  # a simulated power cut does not reach the real disk
        ):
            result = anyio.run(main, FilePath(folder), backend_options={"loop_factory": VirtualLoop})
    finally:
        random.setstate(state)
    if crashes:
        raise crashes[0]
    if isinstance(result, Exception):
        raise result
    return result


class House:
    """A running house, secured as by ``kv up``. Unknown names raise LookupError.

    A *place* is a host or a device. The programs are named ``node@HOST``, ``KIND/NAME@HOST``, and like their device.
    """

    def __init__(self, loop: VirtualLoop, tasks: TaskGroup, folder: FilePath, seed: int, start: datetime) -> None:
        self.network: Final = loop.network
        self.lan: Final = Lan(loop.network)
        self.places: Final[dict[str, Place]] = {}
        self.programs: Final[dict[str, Program]] = {}
        self.nodes: Final[dict[str, NodeProgram]] = {}
        self.devices: Final[dict[str, SimulatedDevice]] = {}
        self.channels: Final[dict[str, Channel]] = {}
        """By the path of their point."""
        self.host_of: Final[dict[str, str]] = {}
        """The host on which each device's agent runs."""
        self._former: Final[dict[str, Channel]] = {}
        self._renames: Final[list[Rename]] = []
        self._loop: Final = loop
        self._tasks: Final = tasks
        self._folder: Final = folder
        self._seed: Final = seed
        self._epoch_s: Final = start.timestamp()
        self._authority: Final = Authority()
        self._kinds: Final[dict[str, Callable[[], AgentKind[Any]]]] = {}
        self._agents: Final[set[Path]] = set()
        self.entries: Final[dict[Path, Any]] = {}
        self._applied: set[Path] = set()
        self._rights: dict[str, Any] = {}

    @property
    def now(self) -> datetime:
        """The true time."""
        return datetime.fromtimestamp(self._epoch_s + self._loop.now, UTC)

    @property
    def age_s(self) -> float:
        """The true time since the house started."""
        return self._loop.now

    # -- building ----------------------------------------------------------------------------------------------

    async def apply(self, text: str, host: str | None = None) -> None:
        """Apply a house file in place of the last one, and add its hosts and agents. Raises ValueError for mistakes.

        The options of its programs are ignored. If it names no host, its agents run on `host`, or the first one.
        """
        others = {path: value for path, value in self.entries.items() if path not in self._applied}
        with installed(self._kinds):
            files = checked_house({"house.yaml": text}, others)
        hosts = files.hosts
        if self.nodes and hosts.keys() == {"house"}:
            hosts = {host or next(iter(self.nodes)): hosts["house"]}
        for name in [name for name in hosts if name not in self.nodes]:
            await self.add_host(name)
        await self._write(files.entries, self._applied - files.entries.keys(), host)
        self._applied = set(files.entries)
        await self._set_initial_values(files.entries, host)
        for name, own in hosts.items():
            for _, kind, agent in own.agents:
                if f"{kind}/{agent}@{name}" not in self.programs:
                    await self.add_agent(self._kinds.get(str(kind), str(kind)), str(agent), name)

    async def _set_initial_values(self, entries: Mapping[Path, Any], host: str | None) -> None:
        async with self.client(host) as kv:
            for path, about in entries.items():
                if path.is_below(ABOUT) and isinstance(about, dict) and "initial" in about:
                    with suppress(CasFailed):
                        await kv.set(Path(path[len(ABOUT) :]), about["initial"], expect=ABSENT)

    async def add_host(self, name: str, site: Site | None = None) -> None:
        """Add a host with a node, linked to all others unless its `site` has a serial line."""
        site = site or Site()
        peers = partial(self._peers_of, name)
        place, identity = self._add_place(name), self._authority.admit_node(name, self._folder / f"node-{name}")
        self.nodes[name] = NodeProgram(place, peers, self._rng(name), identity)
        self.nodes[name].site = site
        await self.add(self.nodes[name])
        if site.serial_to is not None:  # that node needs its end of the line as a peer
            await self._node(site.serial_to).stop()
            await self._node(site.serial_to).start(self._tasks)
        if self.network.has_address and site == Site():
            await self.add(AddressProgram(place))

    def _peers_of(self, name: str) -> tuple[str, ...]:
        if (hub := self.nodes[name].site.serial_to) is not None:
            return (serial_address(name, hub),)
        peers = []
        for host, node in self.nodes.items():
            if node.site.serial_to == name:
                peers.append(serial_address(name, host))
            elif host != name and node.site.serial_to is None:
                peers.append(node.place.address)
        return tuple(peers)

    async def add_address(self) -> None:
        """Give the house an address, which follows the lead. MQTT devices and wallboxes that come later dial it."""
        self.network.has_address = True
        for node in self.nodes.values():
            if node.site == Site():
                await self.add(AddressProgram(node.place))

    async def add_agent(
        self, kind: str | Callable[[], AgentKind[Any]], name: str, host: str, **options: Any
    ) -> AgentProgram:
        """Run an agent on a host. `kind` is an installed kind's name, or a class. `options` are its local options."""
        make = _installed(kind) if isinstance(kind, str) else kind
        kind_name, place = make().kind, self._node(host).place
        device = next((one for one in self.devices.values() if (one.kind, one.name) == (kind_name, name)), None)
        if device is not None and host != self.host_of[name]:
            for server in device.servers(place):
                await self.add(server)
        number = str(len(self.programs))
        options = options if device is None else device.agent_options() | options
        agent = AgentProgram(make, name, place, self._folder / number, options, self._rng(number))
        agent.secrets = {} if device is None else device.secrets
        self._kinds[kind_name] = make
        self._agents.add(Path(("agent", kind_name, name)))
        self._derive_rights()
        self._authority.grant(self._rights)
        self._authority.admit_agent(f"{kind_name}-{name}", agent.data)
        await self.add(agent)
        return agent

    async def add_device(
        self, name: str, kind: str | type[SimulatedDevice], host: str, agent: Callable[[], AgentKind[Any]] | None = None
    ) -> SimulatedDevice:
        """Add a device, and an agent of the same name for it on `host`. `agent` is for a kind that is not installed."""
        make = _find(DEVICES, kind, "kind of device") if isinstance(kind, str) else kind
        self.devices[name] = device = make(self._add_place(name))
        self.host_of[name] = host
        servers = device.servers(self._node(host).place)
        if device.kind == "gpio":
            self.network.chips.add(name)
        elif device.is_witness:
            self.network.witnesses.add(name)
        for program in (*servers, device):
            await self.add(program)
        await self.load({f"agent.{device.kind}.{name}": device.agent_entry()}, host)
        await self.add_agent(agent or device.kind, name, host)
        return device

    def add_router(self) -> None:
        """Add the place ``router``. It is a witness, and no traffic depends on it."""
        self.network.witnesses.add(self._add_place(ROUTER).name)

    async def wire(self, role: Role, path: str, device: str, attributes: Mapping[str, Any] | None = None) -> Channel:
        """Connect something to a device, and configure it as the point `path`, with extra `attributes`."""
        self.channels[path] = self.device(device).wire(path, role, attributes or {})
        await self.load(self._entries_of(self.channels[path]), self.host_of[device])
        return self.channels[path]

    async def replace(self, path: str) -> list[str]:
        """Give a point a new output of its device, by :meth:`edit`. The old one becomes the channel ``former.PATH``."""
        channel = self.channel(path)
        former = self.devices[channel.device].replace(channel)
        self._former[former.path] = former
        return await self.edit(self._entries_of(channel), self.host_of[channel.device])

    def _entries_of(self, channel: Channel) -> dict[str, Any]:
        device = self.devices[channel.device]
        entry = Path(("agent", device.kind, device.name, "_".join(map(str, Path.parse(channel.path)))))
        return device.entries(str(entry), channel)

    async def add(self, program: Program) -> None:
        """Add a program of any other sort, such as a server, and start it."""
        if program.name in self.programs:
            raise ValueError(f"{program.name} exists already")
        self.programs[program.name] = program
        await program.start(self._tasks)

    def _add_place(self, name: str) -> Place:
        if name in self.places:
            raise ValueError(f"{name} exists already")
        self.places[name] = Place(name, self._loop, self._epoch_s)
        return self.places[name]

    def _rng(self, name: str) -> random.Random:
        return random.Random(f"{self._seed} {name}")

    # -- using -------------------------------------------------------------------------------------------------

    @asynccontextmanager
    async def client(self, host: str | None = None) -> AsyncIterator[Client]:
        """Connect to the node of a host, by default the first, as a person at that host. Raises KvError."""
        place = self._node(host or next(iter(self.nodes), "")).place
        if place.name in self.network.asleep:
            raise unavailable(f"{place.name} is suspended")
        with place.running(USER):
            async with connect(place.address, author=USER) as kv:
                yield kv

    def issue_token(self) -> str:
        """Return a token with which the owner logs in at the page. It replaces the last one."""
        return self._authority.issue_token()

    async def load(self, entries: Mapping[str, Any], host: str | None = None) -> None:
        """Write entries by their paths; ABSENT deletes. Agents get the rights that such a house file gives them."""
        written = {Path.parse(path): value for path, value in entries.items() if value is not ABSENT}
        await self._write(written, set(map(Path.parse, entries)) - written.keys(), host)

    async def edit(self, entries: Mapping[str, Any], host: str | None = None) -> list[str]:
        """Like :meth:`load`, and return the warnings that ``kv set`` or ``kv apply`` prints."""
        change = Edit.of(
            Del(Path.parse(path)) if value is ABSENT else Put(Path.parse(path), value)
            for path, value in entries.items()
        )
        async with self.client(host) as kv:
            with installed(self._kinds):
                affected = await affected_by(kv, change)
        await self.load(entries, host)
        return list(map(str, affected))

    async def rename(self, old: Path, new: Path) -> None:
        """Do what ``kv rename`` does in a house without files. Raises CliError."""
        rename = Rename(old, new)
        async with self.client() as kv:
            link = CommandSession(kv, "", RELEASE_S)
            tree = await read_tree(link)
            values = await rows_below(link, old)
            move = plan_move(rename, tree, HouseFiles(), values, taken=bool(await rows_below(link, new)))
            self.entries.update((path, move.loose[path]) for _, path in move.changes if path in move.loose)
            for path in [path for path in self.entries if rename.path(path) != path]:
                del self.entries[path]
            held = self._rights
            self._derive_rights()
            self._authority.grant(joined(held, self._rights))
            await kv.batch(await batch_of(link, move, tree.rows, values))
            self._renames.append(rename)
            await clear_old_paths(link, move)
            self._authority.grant(self._rights)

    def present_path(self, path: str) -> str:
        """Return where renames have taken a value. Channels and the steps of a scenario keep its first path."""
        for rename in self._renames:
            path = rename.text(path)
        return path

    async def _write(self, entries: Mapping[Path, Any], gone: set[Path], host: str | None) -> None:
        async with self.client(host) as kv:
            self.entries.update(entries)
            for path in gone:
                del self.entries[path]
            held = self._rights
            if any(path[:3] in self._agents or path.is_below(ABOUT) for path in (*entries, *gone)):
                self._derive_rights()
            during = joined(held, self._rights)
            self._authority.grant(during)
            await kv.batch([*(Put(path, value) for path, value in entries.items()), *map(Del, sorted(gone, key=str))])
            if during != self._rights:
                self._rights = dict(await let_go(CommandSession(kv, "", RELEASE_S), held, self._rights))
                self._authority.grant(self._rights)

    def _derive_rights(self) -> None:
        with installed(self._kinds):
            self._rights = derived_rights(self._agents, self.entries, self._rights)

    def start_soon(self, errand: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Do something beside the story. It must end by itself."""
        self._tasks.start_soon(errand)

    async def turn(self, path: str, value: Any) -> None:
        """Change an input, or operate the wall switch of an output."""
        channel = self.channel(path)
        await self.devices[channel.device].turn(channel, value)

    async def bounce(self, path: str, count: int, interval_s: float) -> None:
        """Change a contact `count` times."""
        for _ in range(count):
            await self.turn(path, not self.channel(path).value)
            await anyio.sleep(interval_s)

    def hosts_running(self, agent: str) -> list[str]:
        """Return the hosts that have an instance of an agent, such as ``rules/house``."""
        return [host for host in self.nodes if f"{agent}@{host}" in self.programs]

    def move_phone(self, address: str, *, is_home: bool) -> None:
        """Let a phone join the place ``wifi``, or leave it. Raises ValueError."""
        if IPv4Address(address) not in SUBNET:
            raise ValueError(f"the house's network is {SUBNET}")
        if WIFI not in self.places:
            self._add_place(WIFI)
        if is_home:
            self.lan.phones.add(address)
        else:
            self.lan.phones.discard(address)

    def channel(self, path: str) -> Channel:
        """Return what is wired to a point."""
        return self._former.get(path) or _find(self.channels, path, "wired point")

    def device(self, name: str) -> SimulatedDevice:
        """Return a device."""
        return _find(self.devices, name, "device")

    def place(self, name: str) -> Place:
        """Return a host or a device."""
        return _find(self.places, name, "host or device")

    def program(self, name: str) -> Program:
        """Return a program. An agent's host can be left out if only one runs it."""
        found = [program for full, program in self.programs.items() if full.partition("@")[0] == name]
        return found[0] if len(found) == 1 else _find(self.programs, name, "program")

    def _node(self, host: str) -> NodeProgram:
        return _find(self.nodes, host, "host")

    # -- faults ------------------------------------------------------------------------------------------------

    async def start(self, name: str) -> None:
        """Start a program that was stopped or killed."""
        await self.program(name).start(self._tasks)

    def cut(self, one: str, other: str | None = None, *, loudly: bool = False) -> None:
        """Separate two places. Without `other`, separate a device from all hosts, or a host from the others."""
        for far in [self.place(other).name] if other else self.nodes:
            if far != self.place(one).name:
                self.network.cut(one, far, loudly=loudly)

    def suspend(self, host: str) -> None:
        """Put a host to sleep, like a laptop. Its programs stand still, and the other places are not notified."""
        self._loop.suspend(self._node(host).place.name)

    def wake(self, host: str) -> None:
        """Wake a host, if it is suspended."""
        self._loop.wake(self.place(host).name)

    async def shut_down(self, host: str) -> None:
        """Stop all programs of a host, the last one first, as for an upgrade."""
        for program in reversed(self.programs.values()):
            if program.place is self._node(host).place:
                await program.stop()

    def power_off(self, name: str) -> None:
        """Cut the power of a place. A host takes its GPIO chips with it. The other places are not notified."""
        for place in self._powered_by(name):
            self.wake(place.name)
            self.network.off.add(place.name)
            for program in self.programs.values():
                if program.place is place:
                    program.kill()

    async def power_on(self, name: str) -> None:
        """Bring the power back, and start all programs there."""
        for place in self._powered_by(name):
            self.wake(place.name)
            if place.name in self.network.off:
                self.network.off.remove(place.name)
                place.boot()
                for program in [program for program in self.programs.values() if program.place is place]:
                    await program.start(self._tasks)

    async def replace_card(self, host: str) -> None:
        """Start a host again with an empty store, and without its agents' files. It keeps its keys."""
        self.power_off(host)
        for program in self.programs.values():
            if program.place is self._node(host).place:
                program.forget()
        await self.power_on(host)

    def _powered_by(self, name: str) -> list[Place]:
        chips = [one.place for one in self.devices.values() if one.kind == "gpio" and self.host_of[one.name] == name]
        return [*chips, self.place(name)]

    def fill_disk(self, host: str, *, is_full: bool = True) -> None:
        """Make every commit of a host's node fail, or work again."""
        self._node(host).disk.failure = StoreFull(host, "no space left on device") if is_full else None

    async def mend(self) -> None:
        """End all faults, set all clocks right, and start all programs."""
        self.network.heal()
        self.network.delay_s.clear()
        self.network.bytes_per_s.clear()
        self.network.loss.clear()
        for device in self.devices.values():
            device.refuses = device.garbles = False
            device.habit = ""
            device.wake()
        for host in self.nodes:
            self.fill_disk(host, is_full=False)
        for place in self.places.values():
            place.clock_error_s = 0.0
            place.has_time_server = True
            await self.power_on(place.name)
        for name in self.programs:
            await self.start(name)


@cache
def _installed(kind: str) -> type[AgentKind[Any]]:
    return type(registry.load(kind))


def _find(known: Mapping[str, T], name: str, what: str) -> T:
    if name not in known:
        raise LookupError(f"there is no {what} {name!r}; there are: {', '.join(known) or 'none'}")
    return known[name]
