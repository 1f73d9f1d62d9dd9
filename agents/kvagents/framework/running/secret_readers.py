"""Finds the parts of a running agent that a changed secret concerns, so that only these restart.

No kind declares its secrets. Instead, each lookup is noted for its *reader*: the binding or the connection in whose
task it happens. Any other lookup counts for the whole agent. A name that the file lacks is noted too, since it may be
added.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, NamedTuple

from kvagents.framework.errors import Failed
from kvagents.framework.machine import ON_LOOKUP, Machine
from kvagents.framework.supervision.connection import Connection
from kvagents.framework.tree.questions import Question, ask
from kvnode.client import Client
from kvnode.core.path import Path

READERS_CALL: Final = "secret-readers"
ANSWER_S: Final = 3.0
_PATHS_PER_PART: Final = 200

Reader = Path | Connection | None
"""None is the whole agent."""

_active: Final[set[SecretReaders]] = set()


class Concerned(NamedTuple):
    """The `bindings` that restart for some secrets. If it `is_whole_agent`, that restarts instead."""

    is_whole_agent: bool
    bindings: frozenset[Path] = frozenset()


class SecretReaders:
    """The secrets that the parts of one agent have looked up.

    After a change, it calls `restart_agent`, or else `restart_parts`, which is to lead to :meth:`take_outdated`.
    """

    def __init__(self, machine: Machine, restart_agent: Callable[[], None], restart_parts: Callable[[], None]) -> None:
        self._machine: Final = machine
        self._restart_agent: Final = restart_agent
        self._restart_parts: Final = restart_parts
        self._fingerprints: Final[dict[Reader, dict[str, str]]] = {}
        """The secrets by name, as each reader has first found them."""
        self._connections: Mapping[Path, Connection | None] = {}
        self._outdated: set[Reader] = set()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Note the lookups of the block and of its tasks, and take part in :func:`review_secrets`."""
        token = ON_LOOKUP.set(partial(self._note, None))
        _active.add(self)
        try:
            yield
        finally:
            _active.remove(self)
            ON_LOOKUP.reset(token)

    def begin(self, reader: Path | Connection) -> None:
        """Attribute the lookups of the calling task, and of the tasks that it starts, to a new run of `reader`."""
        self._fingerprints.pop(reader, None)
        ON_LOOKUP.set(partial(self._note, reader))

    def _note(self, reader: Reader, name: str, fingerprint: str) -> None:
        self._fingerprints.setdefault(reader, {}).setdefault(name, fingerprint)

    def plan(self, connections: Mapping[Path, Connection | None]) -> None:
        """Take the connection of each configured binding, and forget the readers that are gone."""
        self._connections = connections
        for reader in self._fingerprints.keys() - {None, *connections, *connections.values()}:
            del self._fingerprints[reader]

    def review(self) -> None:
        """Restart the readers whose secrets have changed. A file that cannot be read stops none of them."""
        if not self._fingerprints:
            return
        try:
            present = self._machine.secret_fingerprints()
        except Failed:
            return
        for reader, used in list(self._fingerprints.items()):
            if any(present.get(name, "") != fingerprint for name, fingerprint in used.items()):
                self._outdated.add(reader)
        if None in self._outdated:
            self._restart_agent()
        elif self._outdated:
            self._restart_parts()

    def take_outdated(self) -> tuple[frozenset[Path], list[Connection]]:
        """Return the bindings and the connections that must start over, once."""
        outdated = self._outdated
        self._outdated = set()
        return self._bindings_of(outdated), [reader for reader in outdated if isinstance(reader, Connection)]

    def _bindings_of(self, readers: Collection[Reader]) -> frozenset[Path]:
        parts = set(readers) - {None}
        if not parts:
            return frozenset()
        return frozenset(path for path, connection in self._connections.items() if parts & {path, connection})

    async def answer(self, question: Question) -> AsyncIterator[Any]:
        """Answer :func:`concerned_by`."""
        names = question.get("names")
        readers = []
        for reader, used in list(self._fingerprints.items()):
            if not isinstance(names, list) or any(name in names for name in used):
                readers.append(reader)
        yield None in readers
        bindings = list(self._bindings_of(readers))
        for start in range(0, len(bindings), _PATHS_PER_PART):
            yield bindings[start : start + _PATHS_PER_PART]


def review_secrets() -> None:
    """Have the agents of this process read their secrets files again."""
    for readers in _active:
        readers.review()


async def concerned_by(kv: Client, agent: str, names: Collection[str] | None) -> Concerned:
    """Ask a running agent what restarts if these secrets change, or with None all. Raises Failed or KvError."""
    arguments = {} if names is None else {"names": sorted(names)}
    async with ask(kv, agent, READERS_CALL, arguments, timeout_s=ANSWER_S) as parts:
        is_whole_agent = await anext(parts)
        bindings = [path async for paths in parts for path in paths]
    return Concerned(is_whole_agent, frozenset(bindings))
