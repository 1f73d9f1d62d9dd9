"""The inv agent: feeds dnsmasq, reports inventory errors, records the devices that it sees, and runs persons."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path as FilePath
from typing import Any, ClassVar, Final

import anyio
import anyio.to_thread

from kvagents.framework import (
    READS,
    AgentKind,
    AttributeProblem,
    Config,
    Connection,
    Failed,
    Input,
    Link,
    Option,
    Plan,
    Role,
    Tie,
    Use,
    WatchItem,
    checker_for,
    read_bindings,
)
from kvagents.framework.running.start_options import missing_file
from kvagents.inv import server
from kvagents.inv.check import check
from kvagents.inv.fields import INV, SEEN, read_address
from kvagents.inv.model import Inventory
from kvagents.inv.presence.household import Household, scan
from kvagents.inv.presence.person import SOURCES, Person, read_person
from kvagents.inv.sightings import Devices, Sightings, join_leases, read_leases, read_neighbours
from kvagents.inv.store import Snapshot
from kvnode.client import Change, Gap, Uptodate
from kvnode.core.path import ROOT, Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import Severity

log: Final = logging.getLogger(__name__)

SCHEMA: Final = "agent-inv"
ARP_TABLE: Final = FilePath("/proc/net/arp")


@dataclass(frozen=True, slots=True)
class Spec:
    """The attributes of the agent's entry."""

    interval_s: float
    neighbours: bool
    root: Path = ROOT
    feeds_dnsmasq: bool = True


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

    async def directory(self) -> tuple[Inventory, dict[str, Any]]:
        """Return the inventory, and the devices that agents have seen."""
        return (await self.snapshot()).inventory, self.seen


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
            devices = read_neighbours(await _read(ARP_TABLE))
            if inventory.nets:
                devices = {mac: one for mac, one in devices.items() if inventory.locate(read_address(one["address"]))}
        if leases := link.machine.options.get("leases"):
            devices |= read_leases(await _read_leases(leases), SYSTEM.trusted())
        for mac, value in sightings.writes(devices, view.seen, link.wall()).items():
            link.tell(SEEN / (mac,), value)
        await anyio.sleep(spec.interval_s)


def _absolute(text: str) -> FilePath:
    if not text:
        raise ValueError("the path must not be empty")
    return FilePath(text).absolute()


class Inv(AgentKind[Spec | Person]):
    """Agent kind ``inv``. It has a binding that needs no configuration, and one for each person."""

    kind: ClassVar[str] = "inv"
    summary: ClassVar[str] = "Who is at home; DNS and DHCP from the network inventory"
    role = Role.DRIVER
    tie = Tie.DIALS
    may_read = ("inv.#",)
    may_write = ("inv.seen.#", "@.presence.{name}.#")
    options: ClassVar[tuple[Option, ...]] = (
        Option("dnsmasq", "DIR", "write names to DIR/hosts and reservations to DIR/dhcp-hosts", _absolute, local=True),
        Option(
            "pidfile", "FILE", "the PID file of dnsmasq, for reloading it", _absolute, local=True, check=missing_file
        ),
        Option("leases", "FILE", "the lease file of dnsmasq or Kea", _absolute, local=True, check=missing_file),
    )
    schema: ClassVar[str | None] = SCHEMA

    def plan(self, config: Config) -> Plan[Spec | Person]:
        """A binding at the agent's own entry, and the persons below it. Positions stay off the disk unless wanted."""
        config = checker_for(SCHEMA).in_seconds(config)
        people = read_bindings(config, _read_person, checker_for(SCHEMA).problems(config))
        own = config.own(config.root)
        bindings: dict[Path, Spec | Person] = {}
        if all(problem.path != config.root for problem in people.problems) and own.get("enabled", True):
            bindings[config.root] = Spec(own.get("interval", 10), own.get("neighbours", True), config.root)
        private = [
            Pattern.below(one.topic).text for one in people.bindings.values() if one.owntracks and not one.position
        ]
        return Plan({**bindings, **people.bindings}, people.problems, (f"{SEEN}.#", *private))

    def flows(self, spec: Spec | Person) -> tuple[Input, ...]:
        """A person's points."""
        return (spec.input, *spec.position) if isinstance(spec, Person) else ()

    def uses(self, path: Path, spec: Spec | Person) -> Iterator[Use]:
        """A person's sources in the tree."""
        if isinstance(spec, Person):
            yield from (Use(path, READS, value, is_needed=True, name="value") for value in spec.values)
            if spec.owntracks:
                yield Use(path, READS, spec.topic, below=True)

    def connection(self, spec: Spec | Person) -> Connection:
        """The bindings of an agent share its household, which the framework manages like a connection."""
        return Connection(Path(spec.input.path[:3]) if isinstance(spec, Person) else spec.root, "household")

    def open(self, connection: Connection) -> AbstractAsyncContextManager[Household]:
        """Provide an empty household."""
        return nullcontext(Household())

    def in_trial(self, path: Path, spec: Spec | Person) -> Spec | Person:
        """Look who is at home, and leave dnsmasq alone."""
        return replace(spec, feeds_dnsmasq=False) if isinstance(spec, Spec) else spec

    async def run(self, path: Path, spec: Spec | Person, link: Link) -> None:
        """Run a person, or the agent's own parts side by side, so that a missing lease file stops nothing else."""
        household: Household = link.shared
        if isinstance(spec, Person):
            await household.run(spec, link)
            return
        view = _View()
        if "pidfile" in link.machine.options and "dnsmasq" not in link.machine.options:
            log.warning("--pidfile applies only with --dnsmasq")
        feeds = spec.feeds_dnsmasq and "dnsmasq" in link.machine.options
        link.begin(path / (part,) for part in ("check", "seen", *(("dnsmasq", "reload") if feeds else ())))
        unsubscribe = link.subscribe(INV, view.hear, below=True)
        try:
            with link.answering("scan", scan), link.answering("owntracks", household.take_report, public=True):
                await view.snapshot()
                link.up()
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(_report, view, link)
                    tasks.start_soon(link.keep, path / ("seen",), partial(_observe, view, link, spec))
                    search = partial(household.search, view.directory, link, spec.interval_s)
                    tasks.start_soon(link.keep, path / ("search",), search)
                    if feeds:
                        tasks.start_soon(link.keep, path / ("dnsmasq",), partial(_feed, view, link, spec))
        finally:
            unsubscribe()


def _read_person(config: Config, path: Path) -> Person | None:
    if path != config.root:
        return read_person(config, path)
    if misplaced := config.own(path).keys() & SOURCES:
        raise AttributeProblem(min(misplaced), f"a person needs an entry of their own, such as {path}.eva")
    return None
