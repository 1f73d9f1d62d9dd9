"""Writes an agent's errors below ``@.errors`` and its status below ``@.status.agent``."""

from __future__ import annotations

import logging
import re
import shlex
from collections.abc import Callable, Container, Iterable, Mapping
from datetime import datetime
from typing import Any, Final

import anyio

from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.running.supervise import Watcher
from kvagents.framework.tree.kv import Kv
from kvagents.framework.tree.writer import write_all
from kvnode.client import ABSENT, KvError
from kvnode.core.path import Path
from kvnode.data.errors import ErrorBook, Severity, acknowledgement_of
from kvnode.data.sources import SOURCES, STATUS, Source, source_of

log = logging.getLogger(__name__)

STATUS_EVERY_S: Final = 60.0
"""The status entry is written at least this often; an older one means that the agent is gone."""
RETRY_S: Final = 1.0
_DENIED: Final = re.compile(r"you may not (read|write) (?!all of |anything here|this$)(.+)$")


class Reporter(Watcher):
    """Keeps the records of one agent, `kind`/`name`, whose configuration is at `root`.

    A record is stored under ``@.errors.KIND.NAME``, at its subject's path relative to `root`. If all instances are
    active, `instance` names this one and its records go below that name.
    """

    def __init__(
        self,
        kv: Kv,
        kind: str,
        name: str,
        root: Path,
        *,
        wall: Callable[[], datetime],
        instance: str | None = None,
    ) -> None:
        self._kv = kv
        self.agent: Final = Path((kind, name) if instance is None else (kind, name, instance))
        self._status_path = STATUS / self.agent
        self._wall = wall
        self._wake = anyio.Event()
        self._since = wall()
        self._problems: dict[Path, Problem] = {}
        self.book = ErrorBook(self.agent, root)
        self._sources: dict[Path, Source] = {}
        self._written_sources: dict[Path, Source] = {}
        self._unconfirmed: set[Path] = set()
        self._refused_sources: set[Path] = set()
        self._retry_sources = False
        self.grants: Final = root / "missing-grants"
        """The path of the record that lists missing grants. It outlives changes to the bindings."""
        self.grantee = ""
        """The user or group that holds the agent's grants; empty without a login."""
        self.last_words: dict[Path, Any] = {}
        """Values to write when the agent says goodbye."""
        self.facts: Mapping[str, Any] = {}
        """Extra fields of the status entry."""

    def failed(self, path: Path, code: str, message: str, severity: Severity = Severity.ERROR) -> None:
        """Count a failure, and log it if it is new."""
        if self.grantee and (denied := _DENIED.search(message)):
            message += f"; to allow it: kv grant {shlex.join([self.grantee, *denied.groups()])}"
        if self.book.fail(path, code, message, self._wall(), severity):
            log.warning("%s", message, extra={"path": str(path), "code": code})
        self._wake.set()

    def works(self, path: Path) -> None:
        """Resolve the open record of `path`, if any. Remove the sources of values that are no longer fed.

        If the entry at `path` has a configuration problem, the record stays open and shows that problem.
        """
        for dest in [dest for dest in self._unconfirmed if self._sources[dest].config.is_below(path)]:
            self._unconfirmed.discard(dest)
            del self._sources[dest]
            self._wake.set()
        problem = self._problems.get(path)
        if problem is not None:
            if path in self.book and self.book[path].code != problem.code:
                self.failed(path, problem.code, str(problem))
        elif self.book.works(path, self._wall()):
            log.info("works again", extra={"path": str(path)})
            self._wake.set()

    def dropped(self, path: Path) -> None:
        """Remove the record of `path`."""
        if path != self.grants:
            self.book.drop(path)
            self._wake.set()

    def rights_changed(self, grantee: str) -> None:
        """Write again the sources that the node refused."""
        self.grantee = grantee
        self._retry_sources = True
        self._wake.set()

    def fed_paths(self) -> set[Path]:
        """The paths that the agent must be allowed to write in order to publish its sources."""
        return {*self._sources, *(source.set for source in self._sources.values() if source.set is not None)}

    def tell_problems(self, problems: Iterable[Problem], config: Config) -> None:
        """Report configuration problems, and resolve those that were fixed.

        There is one record per path, so an entry's next problem is reported only after its first is fixed.
        """
        wrong: dict[Path, Problem] = {}
        for problem in problems:
            wrong.setdefault(problem.path, problem)
        for path, problem in wrong.items():
            if self._problems.get(path) != problem:
                self.failed(path, problem.code, str(problem))
        fixed, self._problems = self._problems.keys() - wrong.keys(), wrong
        for path in fixed:
            (self.works if path in config else self.dropped)(path)

    def keep_only(self, place: Path, parts: Iterable[Path]) -> None:
        """Remove the records below `place`, except those for its `parts` or its configuration.

        Sources below it must be declared again. Any that are still undeclared when it works are removed too.
        """
        self._unconfirmed |= {dest for dest, source in self._sources.items() if source.config.is_below(place)}
        kept = {place, *parts, *self._problems}
        for path in self.book.paths():
            if path.is_below(place) and path not in kept:
                self.dropped(path)

    def keep_below(self, bindings: Iterable[Path], config: Config, connections: Container[Path] = ()) -> None:
        """Remove records that belong to no binding or connection. Configuration records stay, even resolved ones."""
        tops = set(bindings)
        for path in self.book.paths():
            mended = path in config and self.book[path].resolved is not None
            if path not in self._problems and not mended and path not in connections and not is_below_any(path, tops):
                self.dropped(path)

        for dest, source in list(self._sources.items()):
            if not is_below_any(source.config, tops):
                del self._sources[dest]
                self._unconfirmed.discard(dest)

    def feeds(
        self,
        dest: Path,
        config: Path,
        stale_after_s: float | None,
        *,
        kind: str | None = None,
        unit: str | None = None,
        set: Path | None = None,
    ) -> None:
        """Declare the source of the values at `dest`."""
        self._unconfirmed.discard(dest)
        source = Source(self.book.subsystem, config, stale_after_s, kind, unit, set)
        if self._sources.get(dest) != source:
            self._sources[dest] = source
            self._wake.set()

    def tell_facts(self, facts: Mapping[str, Any]) -> None:
        """Add fields to the status entry, and schedule a write if they changed. None removes a field."""
        told = {key: value for key, value in {**self.facts, **facts}.items() if value is not None}
        if told != self.facts:
            self.facts = told
            self._wake.set()

    def status_changed(self) -> None:
        """Write the status soon."""
        self._wake.set()

    async def load(self) -> None:
        """Load the records and sources of an earlier run. Raises KvError."""
        async with self._kv.tree(self.book.top) as rows:
            async for row in rows:
                self.book.adopt(row.path, row.value)
        async with self._kv.tree(SOURCES) as rows:
            async for row in rows:
                source = Source.from_value(row.value)
                if source is not None and source.agent == self.book.subsystem:
                    dest = Path(row.path[len(SOURCES) :])
                    self._sources[dest] = self._written_sources[dest] = source

    async def run(self) -> None:
        """Write until cancelled."""
        while True:
            self._wake = anyio.Event()
            if not await self._write():
                await anyio.sleep(RETRY_S)
                continue
            with anyio.move_on_after(STATUS_EVERY_S):
                await self._wake.wait()

    async def farewell(self, kv: Kv) -> None:
        """Mark the agent as stopped and flush pending reports. Raises KvError."""
        await self._write_all(kv, self.book.take_changed(), "stopped", self.last_words)

    async def _write(self) -> bool:
        """Write pending changes and return whether that succeeded. Failed writes are kept for the next attempt."""
        changed = self.book.take_changed()
        try:
            await self._write_all(self._kv, changed, "running")
        except KvError as error:
            self.book.not_written(changed)
            log.debug("cannot report: %s", error)
            return False
        except BaseException:
            self.book.not_written(changed)
            raise
        return True

    async def _write_all(
        self,
        kv: Kv,
        records: Mapping[Path, dict[str, Any] | None],
        state: str,
        values: Mapping[Path, Any] | None = None,
    ) -> None:
        """Write `values`, records, sources and status, together as far as they fit into one write."""
        writes: dict[Path, Any] = dict(values or {})
        for path, value in records.items():
            place = self.book.place(path)
            writes[place] = ABSENT if value is None else value
            if value is None:
                writes[acknowledgement_of(place)] = ABSENT
        if self._retry_sources:
            self._retry_sources = False
            while self._refused_sources:
                self._written_sources.pop(self._refused_sources.pop(), None)
        sources = dict(self._sources)
        for dest in sources.keys() | self._written_sources.keys():
            if self._written_sources.get(dest) != sources.get(dest):
                writes[source_of(dest)] = sources[dest].value() if dest in sources else ABSENT
        writes[self._status_path] = self._status(state)
        for path, error in (await write_all(kv, writes)).items():
            log.warning("the node refuses a report: %s", error, extra={"path": str(path)})
            if path.is_below(SOURCES):
                self._refused_sources.add(Path(path[len(SOURCES) :]))
        self._written_sources = sources

    def _status(self, state: str) -> dict[str, Any]:
        return {
            "agent": self.book.subsystem,
            "state": state,
            "since": self._since,
            "seen": self._wall(),
            "every": STATUS_EVERY_S,
            "errors": len(self.book.open()),
            **self.facts,
        }


def is_below_any(path: Path, tops: Container[Path]) -> bool:
    """Return whether `path` is one of `tops` or lies below one."""
    return any(Path(path[:size]) in tops for size in range(len(path) + 1))
