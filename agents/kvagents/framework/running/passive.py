"""Runs the bindings that only listen, with one task for all those of a connection.

A task with its cancel scopes takes over 10 KiB, several times as much as such a binding itself.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, Generic

import anyio
import anyio.lowlevel

from kvagents.framework.kind import AgentKind, Spec
from kvagents.framework.link import Link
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


class PassiveBindings(Generic[Spec]):
    """The passive bindings of an agent. Each starts and stops without disturbing the others of its group."""

    def __init__(self, kind: AgentKind[Spec], reporter: Reporter) -> None:
        self._kind: Final = kind
        self._reporter: Final = reporter
        self._members: Final[dict[PassiveGroup, dict[Path, Spec]]] = {}
        self._driven: Final[set[PassiveGroup]] = set()
        self._linkers: Final[dict[PassiveGroup, Callable[[Path], Link]]] = {}
        """For each group whose connection is open, the maker of its bindings' links."""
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

    async def add(self, wanted: Mapping[PassiveGroup, Mapping[Path, Spec]]) -> None:
        """Start the new bindings, as far as their groups are running."""
        for group, specs in wanted.items():
            members = self._members.setdefault(group, {})
            new = [path for path in specs if path not in members]
            members.update(specs)  # also the equal ones, so that the earlier plan can be freed
            if group in self._driven:
                for path in new:
                    self._reporter.activate(path, is_new=True)
            await self._begin_in_slices(group, new)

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

    async def listen(self, group: PassiveGroup, link_for: Callable[[Path], Link]) -> None:
        """Run a group's bindings on its open connection, until cancelled."""
        self._linkers[group] = link_for
        try:
            await self._begin_in_slices(group, list(self._members.get(group, ())))
            await anyio.sleep_forever()
        finally:
            del self._linkers[group]
            for path in self._members.get(group, ()):
                self._end(path)

    async def _begin_in_slices(self, group: PassiveGroup, paths: list[Path]) -> None:
        """Start these bindings. Between two slices, their connection and their configuration may change."""
        for count, path in enumerate(paths, 1):
            if group not in self._linkers:
                return
            if path in self._members.get(group, ()) and path not in self._ends:
                self._begin(group, path)
            if count % SLICE == 0:
                await anyio.lowlevel.checkpoint()

    def _begin(self, group: PassiveGroup, path: Path) -> None:
        try:
            self._ends[path] = self._kind.listen(path, self._members[group][path], self._linkers[group](path))
        except Exception as error:  # it must not take the others with it
            self._reporter.failed(path, *describe(error))

    def _end(self, path: Path) -> None:
        if (end := self._ends.pop(path, None)) is not None:
            end()
