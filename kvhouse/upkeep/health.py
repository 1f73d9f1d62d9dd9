"""Writes a host's health report, and keeps an open error for each of its problems."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Mapping
from typing import Final

import anyio
import msgspec

from kvhouse.host.lineup import ADDRESS, BROKER, NODE, SHARED, Watched
from kvhouse.upkeep import processes
from kvhouse.upkeep.loss_watch import LossWatch
from kvhouse.upkeep.processes import GUESTS, SETTLED_S, SUPERVISED, Process, Upkeep
from kvhouse.upkeep.shared_logins import share_logins
from kvnode.client import Client, Del, KvError, Put
from kvnode.client.metering import METERED_REPORT_S, Metering
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.errors import ErrorBook
from kvnode.data.system.versions import version_on_disk
from kvnode.model.health import HEALTH, PROGRAM_FAILED, REPORT_EVERY_S, HostHealth, ProgramHealth

LOOK_S: Final = 2.0
_BACKUP: Final = Path(("backup",))
_LOGINS: Final = "logins"
_CODES: Final = {_BACKUP[0]: "backup_failed", _LOGINS: "config"}
_SUBJECTS: Final = {
    NODE: "the node",
    BROKER: "the MQTT broker",
    "web": "the web server",
    ADDRESS: "the program that holds the house's address",
    SHARED: "the process that the node shares with other programs",
}

log: Final = logging.getLogger("kvnode.house")


def judge(
    watched: Watched, running: Mapping[str, Process], guests: Mapping[str, Process], now: float
) -> tuple[dict[str, ProgramHealth], dict[str, str]]:
    """Return the health of each program, and the problem of each process or task that has one. Pure."""
    programs, problems = {}, {}
    for name, process_name in watched.processes.items():
        process = running.get(process_name)
        if process is None:
            continue
        task = guests.get(name, Process()) if name in watched.shared else Process()
        culprit, trouble = process_name, process.trouble(now)
        if not trouble:
            culprit, trouble = name, task.trouble(now)
        if trouble:
            problems[culprit] = f"{_SUBJECTS.get(culprit, f'the agent {culprit}')} on {watched.host} {trouble}"
        programs[name] = ProgramHealth(problems.get(culprit, ""), process.restarts + task.restarts, process.version)
    return programs, problems


class Relapses:
    """Finds the programs that a restart has not cured. Pure."""

    def __init__(self) -> None:
        self._sound: Final[dict[str, tuple[int, float]]] = {}
        """The restarts of each program when it was last seen without a problem, and that time."""

    def mark(self, programs: Mapping[str, ProgramHealth], now: float) -> dict[str, ProgramHealth]:
        """Return the programs, with `keeps_failing` set for those that have failed twice, or stay down."""
        marked = dict(programs)
        for name, program in programs.items():
            if not program.problem:
                self._sound[name] = program.restarts, now
                continue
            restarts, sound_at = self._sound.setdefault(name, (0, now))
            if program.restarts >= restarts + 2 or now >= sound_at + 2 * SETTLED_S:
                marked[name] = msgspec.structs.replace(program, keeps_failing=True)
        return marked


class HealthReporter:
    """Reports on the host whose node has this `socket`. `upkeep` returns the state of its backups and keys."""

    def __init__(self, client: Client, socket: str, watched: Watched, upkeep: Callable[[], Upkeep] = Upkeep) -> None:
        self._client: Final = client
        self._socket: Final = socket
        self._watched: Final = watched
        self._upkeep: Final = upkeep
        self._book: Final = ErrorBook(Path(("host", watched.host)))
        self._losses: Final = LossWatch(client, socket, watched.host)
        self._unshared: dict[str, str] = {}
        """The error of each login file that cannot be shared."""
        self._written: HostHealth | None = None
        self._written_at = 0.0
        """By the wall clock, which readers use to tell whether the report is overdue."""
        self._metering: Final = Metering()
        self._every_s = REPORT_EVERY_S
        self._relapses: Final = Relapses()

    async def run(self) -> None:
        """Report until cancelled."""
        async with anyio.create_task_group() as tasks:
            if self._watched.is_one_of_several:
                tasks.start_soon(self._losses.run)
                tasks.start_soon(self._share_logins)
            await self._keep_reporting()

    async def _share_logins(self) -> None:
        """Nothing announces the edit of a file, so they are compared at intervals."""
        while self._watched.logins:
            unshared = await share_logins(self._client, self._watched.logins)
            if unshared != self._unshared:
                self._unshared = unshared
                self._written = None
            await anyio.sleep(until_next(LOOK_S))

    async def _keep_reporting(self) -> None:
        while True:
            try:
                await self._adopt_errors()
                if self._watched.is_one_of_several:
                    await self._losses.recall()
                while True:
                    await self._report()
                    await anyio.sleep(until_next(LOOK_S))
            except (KvError, OSError) as error:
                log.debug("cannot report the health of this host: %s", error)
                await anyio.sleep(LOOK_S)

    async def _adopt_errors(self) -> None:
        async with self._client.tree(self._book.top) as rows:
            stored = {row.path: row.value async for row in rows}
        for place, value in stored.items():
            self._book.adopt(place, value)
        self._book.compare(stored)

    async def _report(self) -> None:
        running = processes.load(self._socket, SUPERVISED)
        now = time.monotonic()
        programs, problems = judge(self._watched, running, processes.load(self._socket, GUESTS), now)
        programs = self._relapses.mark(programs, now)
        found = self._describe(programs, self._upkeep())
        wall = SYSTEM.wall()
        if found == self._written and 0 <= wall - self._written_at < self._every_s:
            return
        place = HEALTH / (self._watched.host,)
        await self._metering.refresh(self._client)
        self._every_s = METERED_REPORT_S if self._metering.covers(place) else REPORT_EVERY_S
        report = msgspec.structs.replace(found, seen=wall, installed=version_on_disk(), every=self._every_s)
        errors = {Path(name.split("/")): message for name, message in problems.items()}
        if found.backup is not None and found.backup.problem:
            errors[_BACKUP] = found.backup.problem
        errors |= {Path((_LOGINS, option)): message for option, message in self._unshared.items()}
        self._keep_errors(errors)
        changed = {self._book.place(path): value for path, value in self._book.take_changed().items()}
        writes = [Del(path) if value is None else Put(path, value) for path, value in changed.items()]
        writes.append(Put(place, report.value()))
        await self._client.batch(writes, ack="memory" if changed else "lazy", idempotent=True)
        self._written = found
        self._written_at = wall

    def _describe(self, programs: dict[str, ProgramHealth], upkeep: Upkeep) -> HostHealth:
        """Return the report without the fields that are filled in only when it is written."""
        return HostHealth(
            seen=0,
            installed="",
            programs=programs,
            backup=upkeep.backup,
            gateways=self._losses.gateways,
            losses=self._losses.losses,
            lacking=tuple(self._watched.missing),
            has_admin_key=upkeep.has_admin_key,
            has_recovery_code=upkeep.has_recovery_code,
        )

    def _keep_errors(self, problems: Mapping[Path, str]) -> None:
        now = SYSTEM.now()
        still_open = {record.path for record in self._book.open()}
        for path in still_open - problems.keys():
            self._book.works(path, now)
        for path, message in problems.items():
            if path not in still_open or self._book[path].message != message:
                self._book.fail(path, _CODES.get(path[0], PROGRAM_FAILED), message, now)
