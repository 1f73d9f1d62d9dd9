"""The series agent: records values on each host, and forwards them to databases."""

from __future__ import annotations

import math
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager
from copy import copy
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, ClassVar, Final, Literal, cast
from urllib.parse import quote

import anyio

from kvagents.framework import (
    READS,
    AgentKind,
    Config,
    Connection,
    Link,
    Machine,
    Option,
    Plan,
    Problem,
    Role,
    Tie,
    Use,
    Withheld,
    network_bus,
)
from kvagents.framework.toolbox.origins import ALLOW
from kvagents.series.config import EMBEDDED, SCHEMA, Target, read_plan
from kvagents.series.remote import Readable, load
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import CLOCK, SYSTEM
from kvnode.data.errors import Severity
from kvnode.model.literals import MISFIT

if TYPE_CHECKING:
    from kvagents.series.answers import Archive
    from kvagents.series.file import File
    from kvagents.series.folder import Folder
    from kvagents.series.recorder import Recorder
    from kvagents.series.remote.outbox import Outbox

TIDY_S: Final = 3_600.0
EXPIRED: Final = "expired"
"""The name under which the store keeps the time of its last expiry."""


@dataclass(frozen=True, slots=True)
class Timing:
    """Intervals in seconds: between flushes, between checks for peers, and from reconfiguration to expiry."""

    flush_s: float = 1.0
    peers_s: float = 5.0
    settle_s: float = 600.0
    """Time to finish an edit before anything is dropped."""
    folder_s: float | None = None
    """Between checks that the open files still have their names. By default, as often as they are synced."""


class Series(AgentKind[Target]):
    """Records values from the tree and answers queries about their history."""

    kind: ClassVar[str] = "series"
    summary: ClassVar[str] = "time series for plots, totals and exports"
    role = Role.RECORDER
    tie = Tie.DIALS
    may_read = ("@.rules.#", "@.logbook.#")
    schema: ClassVar[str | None] = SCHEMA
    instances: ClassVar[Literal["one", "each"]] = "each"
    options: ClassVar[Sequence[Option]] = (ALLOW,)
    default_store: ClassVar[str] = EMBEDDED
    running_modules = tuple(
        f"kvagents.series.{name}"
        for name in (
            *("admin", "answers", "energy", "expiry", "logbook_reader", "peers"),
            *("remote.archive", "remote.outbox", "remote.sender"),
        )
    )

    def __init__(self, timing: Timing | None = None, wall: Callable[[], datetime] = SYSTEM.now) -> None:
        self._timing: Final = timing or Timing()
        self._wall: Final = wall
        self._has_servers = True
        self._notes: Final[dict[Path, str]] = {}

    def warnings(self, config: Config, plan: Plan[Target]) -> Iterator[Problem]:
        """The tags that a database keeps for itself."""
        for target in plan.bindings.values():
            if target.server is None:
                continue
            keys = {key for rule in target.rules for key, _ in rule.tags}
            for key in sorted(keys.intersection(load(target.server.store).reserved_tags)):
                message = f"{target.server.store} may refuse or ignore a tag called {key}; choose another name"
                yield Problem(target.entry, message, "tags", MISFIT, is_warning=True)

    def plan(self, config: Config) -> Plan[Target]:
        """Plan a binding for each store."""
        plan = read_plan(config, self.default_store)
        if self._has_servers:
            return plan
        return replace(plan, bindings={path: one for path, one in plan.bindings.items() if one.server is None})

    def bus(self, spec: Target) -> Path | None:
        """Return the claim on a server, so that only one instance writes to it."""
        return (
            network_bus(spec.server.host, spec.server.port) / spec.entry[1:] if spec.server and spec.is_writer else None
        )

    def connection(self, spec: Target) -> Connection:
        """Identify a store's files and recorder, which outlive changes to its rules."""
        return Connection(spec.entry, spec.max_bytes if spec.server else None)

    @asynccontextmanager
    async def open_with(
        self, connection: Connection, machine: Machine
    ) -> AsyncGenerator[tuple[File | Outbox, Recorder, Folder]]:
        """Open a store or a queue, and record into it."""
        from kvagents.series.file import SYNC_S, opened
        from kvagents.series.folder import Folder
        from kvagents.series.recorder import Recorder
        from kvagents.series.remote.outbox import open_outbox

        size = cast("int | None", connection.spec)
        place = machine.data / "queues" / quote(str(connection.path), safe="") if size else machine.data
        opening = open_outbox(place, size, self._wall) if size else opened(place, self._wall)
        folder = Folder(place, self._timing.folder_s or SYNC_S)
        async with folder.locked(), opening as sink, folder.guarding(sink), anyio.create_task_group() as tasks:
            recorder = Recorder(sink, self._wall, self._timing.flush_s, gaps=not size)
            tasks.start_soon(recorder.run)
            tasks.start_soon(sink.run)
            yield sink, recorder, folder
            tasks.cancel_scope.cancel()

    def uses(self, path: Path, spec: Target) -> Iterator[Use]:
        """The values that a store records."""
        yield from (Use(path, READS, pattern) for rule in spec.rules for pattern in rule.patterns)

    def simulated(self) -> Series:
        """Record only in the embedded store."""
        local = copy(self)
        local._has_servers = False
        return local

    def in_trial(self, path: Path, spec: Target) -> Target | Withheld:
        """Record only in the embedded store."""
        if spec.server is not None:
            return Withheld("it writes to another server")
        return spec

    async def run(self, path: Path, spec: Target, link: Link) -> None:
        """Serve one store."""
        sink, recorder, folder = link.shared
        link.begin(())
        if spec.is_writer:
            link.works(spec.entry)
            with sink.writing():
                await anyio.sleep_forever()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_report_problems, recorder, link, "conversion", "conversion", Severity.WARNING)
            tasks.start_soon(_report_problems, folder, link, "data", "store_unavailable", Severity.ERROR)
            recorded = [rule.patterns or (Pattern("#"),) for rule in spec.rules if rule.record is not False]
            with link.reading(pattern for patterns in recorded for pattern in patterns):
                if spec.server:
                    await self._forward(spec, sink, recorder, link)
                else:
                    await self._keep(spec, sink, recorder, folder, link)

    async def _keep(self, spec: Target, file: File, recorder: Recorder, folder: Folder, link: Link) -> None:
        from kvagents.series.admin import Admin
        from kvagents.series.logbook_reader import LogbookReader
        from kvagents.series.peers import Peers

        recorder.configure(spec.rules, link.kv)
        link.up()
        await recorder.ready.wait()
        admin = Admin(file, recorder, folder)
        peers = Peers(file)
        with ExitStack() as stack:
            stack.enter_context(link.answering("logbook", LogbookReader(file, recorder.flush).logbook, public=True))
            await _answer(stack, file, recorder, link, self._wall)
            stack.enter_context(link.answering("inventory", admin.inventory, public=True))
            for call in (
                admin.insert,
                admin.correct,
                admin.rename,
                admin.delete,
                peers.hello,
                peers.journal,
                peers.day,
            ):
                stack.enter_context(link.answering(call.__name__, call))
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(file.keep_pages)
                if spec.is_complete:
                    tasks.start_soon(self._tidy, spec, file, recorder, link)
                await peers.run(link.kv, "/".join(map(str, link.agent)), recorder, self._timing.peers_s)

    async def _tidy(self, spec: Target, file: File, recorder: Recorder, link: Link) -> None:
        from kvagents.framework.past.track import DAY, SECOND
        from kvagents.series.expiry import ExpiryClock
        from kvagents.series.logbook import KEEP, LOGBOOK
        from kvagents.series.store import Store

        place, rule_of, full = spec.entry / ("max_bytes",), recorder.recording.catalogue.rule_of, -math.inf

        def keep(path: Path) -> int:
            if path.is_below(LOGBOOK):
                return min(KEEP, keep(Path(path[len(LOGBOOK) :])))
            return (rule_of(path) or spec).keep

        def trusted() -> int:
            return file.now() - round((SYSTEM.wall() - SYSTEM.trusted()) * SECOND)

        last = await file.use(partial(Store.meta, name=EXPIRED)) or file.stopped or trusted()
        await file.use(partial(Store.set_meta, name=EXPIRED, value=last))
        clock = ExpiryClock(last)
        await anyio.sleep(self._timing.settle_s)
        while True:
            steady = SYSTEM.steady()
            now = clock.advance(trusted(), steady)
            await file.use(partial(Store.set_meta, name=EXPIRED, value=now))
            if doubt := SYSTEM.doubt() or clock.doubt:
                link.failed(spec.entry / ("clock",), CLOCK, f"{doubt}, so old points are kept", Severity.WARNING)
            else:
                link.works(spec.entry / ("clock",))
            cutoff = await file.tidy(keep, spec.max_bytes, now)
            if cutoff is not None:
                full, day = steady, datetime.fromtimestamp(cutoff / SECOND, UTC).date()
                message = f"the store is full, so data before {day} was dropped; raise max_bytes or shorten keep"
                link.failed(place, "store_full", message, Severity.WARNING)
            elif steady - full > 7 * DAY / SECOND:
                link.works(place)
            await SYSTEM.wait(anyio.Event(), TIDY_S, prompt=False)

    async def _forward(self, spec: Target, outbox: Outbox, recorder: Recorder, link: Link) -> None:
        from kvagents.framework.toolbox.http_client import HttpClient  # most houses never need its memory
        from kvagents.series.remote.archive import RemoteArchive
        from kvagents.series.remote.names import Names
        from kvagents.series.remote.sender import send_forever

        assert spec.server is not None

        def note(text: str) -> None:
            self._notes[spec.entry] = text and f"{spec.entry[-1]}: {text}"
            link.facts(note="; ".join(filter(None, self._notes.values())) or None)

        async with HttpClient(link.machine) as http:
            remote = load(spec.server.store)(spec.server, http, link.machine)
            outbox.names = names = Names(recorder.recording.catalogue.rule_of, remote.default_name, remote.default_tags)
            recorder.configure(spec.rules, link.kv)
            link.up()
            await recorder.ready.wait()
            with ExitStack() as stack:
                stack.callback(note, "")
                if spec.answers and isinstance(remote, Readable):
                    archive = RemoteArchive(remote, names, recorder.recording.meanings, self._wall)
                    await _answer(stack, archive, recorder, link, self._wall)
                await send_forever(outbox, remote, link, note)


async def _report_problems(part: Recorder | Folder, link: Link, name: str, code: str, severity: Severity) -> None:
    place = link.path / (name,)
    while True:
        part.problem_changed.clear()
        if part.problem is None:
            link.works(place)
        else:
            link.failed(place, code, part.problem, severity)
        await part.problem_changed.wait()


async def _answer(
    stack: ExitStack, archive: Archive, recorder: Recorder, link: Link, wall: Callable[[], datetime]
) -> None:
    from kvagents.series.answers import Answers
    from kvagents.series.energy import EnergyAnswers

    answers = Answers(archive, recorder.flush)
    bills = EnergyAnswers(archive, recorder.flush, wall)
    for call in (answers.points, answers.spans, answers.tracks, answers.paths, bills.energy):
        stack.enter_context(link.answering(call.__name__, call, public=True))
    await link.listening()
    link.facts(answers=True)
    stack.callback(link.facts, answers=None)
