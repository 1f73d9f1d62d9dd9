"""Runs the bindings that only listen, with one task for all those of a connection.

A task with its cancel scopes takes over 10 KiB, several times as much as such a binding itself.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Generic, NamedTuple

import anyio

from kvagents.framework.kind import AgentKind, Spec
from kvagents.framework.link import Link
from kvagents.framework.running.starter import Starter
from kvagents.framework.supervision.connection import Connection
from kvagents.framework.supervision.slices import SLICE
from kvagents.framework.supervision.supervise import describe
from kvagents.framework.tree.reporter import Reporter
from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class PassiveGroup:
    """The connection and the bus that the passive bindings of one task share."""

    connection: Connection
    bus: Path | None


class _Session(NamedTuple):
    """A group's open connection, and the maker of its bindings' links."""

    shared: Any
    link_for: Callable[[Path], Link]


class PassiveBindings(Generic[Spec]):
    """The passive bindings of an agent. Each starts and stops without disturbing the others of its group."""

    def __init__(self, kind: AgentKind[Spec], reporter: Reporter, starter: Starter[Spec]) -> None:
        self._starter: Final = starter
        self._kind: Final = kind
        self._reporter: Final = reporter
        self._members: Final[dict[PassiveGroup, dict[Path, Spec]]] = {}
        self._driven: Final[set[PassiveGroup]] = set()
        self._sessions: Final[dict[PassiveGroup, _Session]] = {}
        self._ends: Final[dict[Path, Callable[[], None]]] = {}

    def split(self, bindings: Mapping[Path, Spec]) -> tuple[dict[Path, Spec], dict[PassiveGroup, dict[Path, Spec]]]:
        """Separate the bindings that need a task from the passive ones, and group the latter."""
        active: dict[Path, Spec] = {}
        groups: dict[PassiveGroup, dict[Path, Spec]] = {}
        by_path: dict[Path, PassiveGroup] = {}
        for path, spec in bindings.items():
            connection = self._kind.connection(spec) if self._kind.is_passive(spec) else None
            group = None if connection is None else PassiveGroup(connection, self._kind.bus(spec))
            if group is not None and by_path.setdefault(group.connection.path, group) == group:
                groups.setdefault(group, {})[path] = spec
            else:
                active[path] = spec
        return active, groups

    def keep_only(self, wanted: Mapping[PassiveGroup, Mapping[Path, Spec]]) -> None:
        """Stop the bindings that are gone or have changed."""
        for group, members in list(self._members.items()):
            kept = wanted.get(group, {})
            for path in [path for path, spec in members.items() if kept.get(path) != spec]:
                del members[path]
                self._end(path)
            if not members:
                del self._members[group]

    def add(self, wanted: Mapping[PassiveGroup, Mapping[Path, Spec]]) -> None:
        """Start the new bindings, as far as their groups are running."""
        for group, specs in wanted.items():
            members = self._members.setdefault(group, {})
            new = [path for path in specs if path not in members]
            members.update(specs)  # also the equal ones, so that the earlier plan can be freed
            if group in self._driven:
                for path in new:
                    self._reporter.activate(path, is_new=True)
            if group in self._sessions:
                self._begin_in_slices(group, new)

    @contextmanager
    def driving(self, group: PassiveGroup) -> Iterator[None]:
        """Declare the points of a group's bindings, including those that are added during the block."""
        self._driven.add(group)
        try:
            for path in self._members.get(group, ()):
                self._reporter.activate(path, is_new=True)
            yield
        finally:
            self._driven.discard(group)

    def give_up(self, group: PassiveGroup) -> None:
        """Leave the points of a group to the agent that has taken over its bus."""
        for path in self._members.get(group, ()):
            self._reporter.points.deactivate(path)

    async def listen(self, group: PassiveGroup, shared: Any, link_for: Callable[[Path], Link]) -> None:
        """Run a group's bindings on its open connection, until cancelled."""
        self._sessions[group] = _Session(shared, link_for)
        try:
            self._begin_in_slices(group, list(self._members.get(group, ())))
            await anyio.sleep_forever()
        finally:
            del self._sessions[group]
            for path in self._members.get(group, ()):
                self._end(path)

    def _begin_in_slices(self, group: PassiveGroup, paths: list[Path]) -> None:
        for path in paths[:SLICE]:
            self._begin(group, path)
        shared = self._sessions[group].shared
        for path in paths[SLICE:]:
            self._starter.queue(path, self._members[group][path], shared, partial(self._begin, group, path))

    def _begin(self, group: PassiveGroup, path: Path) -> None:
        """Start a binding, unless its connection or its configuration has ended while it waited."""
        is_wanted = group in self._sessions and path in self._members.get(group, ())
        if not is_wanted or path in self._ends:
            return
        try:
            self._ends[path] = self._kind.listen(path, self._members[group][path], self._sessions[group].link_for(path))
        except Exception as error:  # it must not take the others with it
            self._reporter.failed(path, *describe(error))

    def _end(self, path: Path) -> None:
        if (end := self._ends.pop(path, None)) is not None:
            end()
