"""Follows the tree and feeds a store. Its one stream stays open when the configuration changes."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, Protocol

import anyio

from kvagents.framework.past.track import SECOND, micros
from kvagents.series.logbook import CAUSES, RULES, Logbook
from kvagents.series.meaning import About
from kvagents.series.recording import Recording
from kvagents.series.rule import Rule
from kvagents.series.sampling import TimedValue
from kvnode.client import Change, Client, Gap, KvError, Uptodate
from kvnode.client.follow import FollowStream
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.subtrees import SOURCES
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.points import SUBTREES

log = logging.getLogger(__name__)

LATE: Final = timedelta(seconds=1)
"""A change that arrives this late may have waited behind a cut, with others that were overwritten meanwhile."""
OFFLINE: Final = timedelta(seconds=90)
"""After this time without a node, all values have a gap."""
IDLE_FLUSHES: Final = 10
"""Without changes, only one flush in this many takes place."""
CATCH_UP_S: Final = 1.0
"""The longest wait for the changes that the node holds back."""
MOST_MISSED: Final = 100_000
"""Maximum number of changes read from the node's history at startup."""


class Sink(Protocol):
    """A destination for points."""

    stopped: int
    """The time at which the previous run ended; 0 if there was none."""

    def last(self, path: Path) -> TimedValue | None:
        """Return the most recently stored point."""

    async def store(self, named: Mapping[Path, About], points: list[tuple[Path, int, Any]]) -> None:
        """Store the new metadata of paths, then the points."""


class Recorder:
    """Records into `sink`, every `flush_s` seconds. With `gaps`, the sink also gets those, and the logbook."""

    def __init__(self, sink: Sink, wall: Callable[[], datetime], flush_s: float, *, gaps: bool) -> None:
        self.recording: Final = Recording(sink.last)
        self._logbook: Final = Logbook(self.recording.catalogue, sink.last) if gaps else None
        self.late = 0
        """Counts the signs that changes were missed."""
        self.ready: Final = anyio.Event()
        """Set once the current values have been read."""
        self.problem: str | None = None
        """The first problem with converting a value."""
        self.problem_changed: Final = Wakeup()
        self._sink: Final = sink
        self._wall: Final = wall
        self._flush_s: Final = flush_s
        self._late_after: Final = LATE + timedelta(seconds=flush_s)
        self._gaps: Final = gaps
        self._configured: Final = anyio.Event()
        self._stream: FollowStream | None = None
        self._storing: Final = anyio.Lock()
        self._news: Final = Wakeup()
        self._marked = anyio.Event()

    def configure(self, rules: Sequence[Rule], kv: Client) -> None:
        """Use these rules from now on."""
        self._kv = kv
        self.recording.configure(rules, self._wall())
        self._configured.set()
        self._news.set()
        if self._stream is not None:
            self._stream.add(*self._patterns())

    async def run(self) -> None:
        """Record until cancelled. Raises KvError, or any error from the sink."""
        await self._configured.wait()
        await self._read_history()
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._flush_often)
                await self._follow()
        finally:
            self.recording.finish()
            await self._store()

    async def flush(self) -> None:
        """Store all points so far, including the changes that the node is holding back for its next batch."""
        if self._stream is not None and self._kv.is_connected:
            self._stream.add(SOURCES)  # its marker follows those changes
            with anyio.move_on_after(CATCH_UP_S):
                await self._marked.wait()
        await self._store()

    async def _store(self) -> None:
        with anyio.CancelScope(shield=True):
            async with self._storing:
                for named, points in self.recording.batches():
                    await self._sink.store(named, points)
                if self._logbook is not None and self.ready.is_set():  # or a cause might come after its effect
                    await self._sink.store(*self._logbook.batch())

    def _patterns(self) -> list[Pattern | Path]:
        catalogue = self.recording.catalogue
        return [
            *([] if self._logbook is None else [Pattern.below(RULES)]),
            *self._commands(catalogue.sources),
            *(one for rule in catalogue.rules if rule.record is not False for one in rule.patterns),
            *catalogue.sources,
        ]

    def _commands(self, points: Iterable[Path]) -> list[Path]:
        if self._logbook is None:
            return []
        return [path for point in points for path in self._logbook.declared(point)]

    async def _read_history(self) -> None:
        if not self._sink.stopped:
            return
        count = 0
        try:
            async with self._kv.changes(["#"], datetime.fromtimestamp(self._sink.stopped / SECOND, UTC)) as items:
                async for item in items:
                    if isinstance(item, Change):
                        self.recording.missed.setdefault(item.path, []).append(item)
                    if (count := count + 1) >= MOST_MISSED:
                        break
        except KvError as error:
            log.warning("cannot fill the downtime from the node's history: %s", error)

    async def _follow(self) -> None:
        """Follow the tree, reading units and sources before the values that they describe."""
        described = [Pattern.below(top) for top in SUBTREES]
        async with self._kv.follow(described, events=False, batch=self._flush_s) as stream:
            while True:
                items = await stream.take()
                self._news.set()
                now = self._wall()
                for item in items:
                    if isinstance(item, Change):
                        self._take(item, now)
                    elif isinstance(item, Gap):
                        self.late += 1
                    elif isinstance(item, Uptodate) and self._stream is None:
                        self._stream = stream
                        stream.add(SOURCES, *self._patterns())  # never empty, so that another Uptodate follows
                    elif isinstance(item, Uptodate):
                        self.recording.missed.clear()
                        self.ready.set()
                        self._marked.set()
                        self._marked = anyio.Event()

    def _take(self, item: Change, now: datetime) -> None:
        if self._logbook is not None:
            self._logbook.take(item)
        if item.path[:2] in CAUSES and self.recording.catalogue.rule_of(item.path) is None:
            return
        self.recording.take(item, now)
        self.late += now - item.time > self._late_after
        if self._stream is not None and item.path[:2] == SOURCES and not item.deleted:
            point = Path(item.path[2:])
            self._stream.add(point, *self._commands([point]))

    async def _flush_often(self) -> None:
        online = SYSTEM.steady()
        while True:
            until_due_s = (self.recording.due - micros(self._wall())) / SECOND
            await self._news.wait(min(until_due_s, until_next(IDLE_FLUSHES * self._flush_s)))
            self._news.clear()
            now = self._wall()
            if self._kv.is_connected:
                online = SYSTEM.steady()
            away = timedelta(seconds=SYSTEM.steady() - online)
            self.recording.tick(now, gaps=self._gaps, offline=now - away if away > OFFLINE else None)
            await self._store()
            if (problem := next(iter(self.recording.problems.values()), None)) != self.problem:
                self.problem = problem
                self.problem_changed.set()
            await anyio.sleep(self._flush_s / 2)  # an older node sends no batches
