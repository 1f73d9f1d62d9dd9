"""The inv agent: feeds dnsmasq, reports inventory errors, and records the devices that its machine sees."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from pathlib import Path as FilePath
from typing import Any, ClassVar, Final

import anyio
import anyio.to_thread

from kvagents.framework import (
    AgentKind,
    Config,
    Failed,
    Link,
    Option,
    Plan,
    Role,
    Tie,
    WatchItem,
    checker_for,
)
from kvagents.inv import server
from kvagents.inv.check import check
from kvagents.inv.fields import INV, SEEN, read_address
from kvagents.inv.sightings import Devices, Sightings, join_leases, read_leases, read_neighbours
from kvagents.inv.store import Snapshot
from kvnode.client import Change, Gap, Uptodate
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import Severity

SCHEMA: Final = "agent-inv"
ARP_TABLE: Final = FilePath("/proc/net/arp")


@dataclass(frozen=True, slots=True)
class Spec:
    """The attributes of the agent's entry."""

    interval_s: float
    neighbours: bool


class _View:
    """The entries below ``inv``, kept current."""

    def __init__(self) -> None:
        self.seen: dict[str, Any] = {}
        self._readings: dict[Path, Change] = {}
        self._snapshot: Snapshot | None = None
        self._is_complete = False
        self._changed = anyio.Event()

    def hear(self, item: WatchItem) -> None:
        if isinstance(item, Uptodate | Gap):
            self._is_complete = isinstance(item, Uptodate)
        elif not isinstance(item, Change):
            return
        elif item.path.is_below(SEEN):
            self.seen.pop(str(item.path[-1]), None)
            if not item.deleted and isinstance(item.value, dict):
                self.seen[str(item.path[-1])] = item.value
            return
        elif item.deleted:
            self._readings.pop(item.path, None)
        else:
            self._readings[item.path] = item
        self._snapshot = None
        self._changed.set()
        self._changed = anyio.Event()

    async def snapshot(self, after: Snapshot | None = None) -> Snapshot:
        """Wait for a complete inventory that is newer than `after`."""
        while not self._is_complete or (after is not None and self._snapshot is after):
            await self._changed.wait()
        self._snapshot = self._snapshot or Snapshot(self._readings.values())
        return self._snapshot


async def _report(view: _View, link: Link) -> None:
    snapshot, place = None, link.path / ("check",)
    while True:
        snapshot = await view.snapshot(after=snapshot)
        link.facts(hosts=len(snapshot.inventory.hosts))
        if errors := [one for one in check(snapshot.inventory, snapshot.conflicts) if one.severity == "error"]:
            more = f" (and {len(errors) - 1} more; see `kv inv check`)" if errors[1:] else ""
            link.failed(place, "inventory", f"{errors[0].path}: {errors[0].message}{more}")
        else:
            link.works(place)


async def _feed(view: _View, link: Link, spec: Spec) -> None:
    folder = link.machine.options["dnsmasq"]
    pidfile = link.machine.options.get("pidfile")
    place = link.path / ("reload",)
    must_reload = pidfile is not None  # an earlier run may have ended between writing and reloading
    snapshot = await view.snapshot()
    link.works(place)
    while True:
        must_reload |= await anyio.to_thread.run_sync(server.write_files, folder, snapshot.inventory)
        if must_reload and pidfile is None:
            message = "dnsmasq keeps a removed reservation until it is reloaded; start the agent with --pidfile"
            link.failed(place, "reload", message, Severity.WARNING)
            must_reload = False
        elif must_reload and pidfile is not None:
            try:
                await anyio.to_thread.run_sync(server.reload, pidfile)
            except Failed as error:
                link.failed(place, error.code, error.message)
            else:
                link.works(place)
                must_reload = False
        with anyio.move_on_after(spec.interval_s if must_reload else None):
            snapshot = await view.snapshot(after=snapshot)


async def _read(file: FilePath) -> str:
    try:
        return await anyio.Path(file).read_text("utf-8", "replace")
    except OSError as error:
        raise Failed("unreadable", f"cannot read {file}: {error.strerror}") from None


async def _read_leases(file: FilePath) -> str:
    """Read a lease file, and the files that Kea's clean-up moves leases to. Reading in that order misses none."""
    texts = {}
    for suffix in ("", ".1", ".completed", ".2"):
        other = file.with_name(file.name + suffix)
        try:
            texts[suffix] = await _read(other)
        except Failed:
            if await anyio.Path(other).exists():
                texts[suffix] = await _read(other)
    return join_leases(texts) if texts else await _read(file)


async def _observe(view: _View, link: Link, spec: Spec) -> None:
    sightings = Sightings(str(link.path[-1]))
    while True:
        inventory = (await view.snapshot()).inventory
        devices: Devices = {}
        if spec.neighbours:
            table = read_neighbours(await _read(ARP_TABLE))
            devices = {mac: one for mac, one in table.items() if inventory.locate(read_address(one["address"]))}
        if leases := link.machine.options.get("leases"):
            devices |= read_leases(await _read_leases(leases), SYSTEM.trusted())
        for mac, value in sightings.writes(devices, view.seen, link.wall()).items():
            link.tell(SEEN / (mac,), value)
        await anyio.sleep(spec.interval_s)


def _absolute(text: str) -> FilePath:
    if not text:
        raise ValueError("the path must not be empty")
    return FilePath(text).absolute()


class Inv(AgentKind[Spec]):
    """Agent kind ``inv``. It has one binding and needs no configuration."""

    kind: ClassVar[str] = "inv"
    summary: ClassVar[str] = "DNS and DHCP from the network inventory"
    role = Role.DRIVER
    tie = Tie.HOST
    may_read = ("inv.#",)
    may_write = ("inv.seen.#",)
    options: ClassVar[tuple[Option, ...]] = (
        Option("dnsmasq", "DIR", "write names to DIR/hosts and reservations to DIR/dhcp-hosts", _absolute, local=True),
        Option("pidfile", "FILE", "the PID file of dnsmasq, for reloading it", _absolute, local=True),
        Option("leases", "FILE", "the lease file of dnsmasq or Kea", _absolute, local=True),
    )
    schema: ClassVar[str | None] = SCHEMA

    def plan(self, config: Config) -> Plan[Spec]:
        """One binding, at the agent's own entry."""
        own, problems = config.own(config.root), tuple(checker_for(SCHEMA).problems(config))
        bindings = {}
        if not problems and own.get("enabled", True):
            bindings[config.root] = Spec(own.get("interval", 10), own.get("neighbours", True))
        return Plan(bindings, problems, (f"{SEEN}.#",))

    async def run(self, path: Path, spec: Spec, link: Link) -> None:
        """Run the parts side by side, so that a missing lease file does not stop DNS updates."""
        view, feeds = _View(), "dnsmasq" in link.machine.options
        link.begin(path / (part,) for part in ("check", "seen", *(("dnsmasq", "reload") if feeds else ())))
        unsubscribe = link.subscribe(INV, view.hear, below=True)
        try:
            await view.snapshot()
            link.up()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(_report, view, link)
                tasks.start_soon(link.keep, path / ("seen",), partial(_observe, view, link, spec))
                if feeds:
                    tasks.start_soon(link.keep, path / ("dnsmasq",), partial(_feed, view, link, spec))
        finally:
            unsubscribe()
