"""The points that an agent has declared, and the changes that ``@.sources`` still lacks. Pure.

Most points come from the plan, and are withdrawn when a later plan lacks them. Others are *discovered* by a running
binding. When that binding starts anew, it has to declare them again by the time it works. The points of a
door stay for as long as its relay does, or until :meth:`Declarations.withdraw_door`.

The points of a disabled entry stay as they are in the tree, and only the agent's status says that they are disabled.

An input that gives commands to another point has no point of its own, whatever the plan says.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Set
from dataclasses import replace
from typing import Final

from kvagents.framework.planning.config import Config
from kvagents.framework.planning.disabled import disabled_points
from kvnode.core.path import Path
from kvnode.model.dependents import PointsByEntry
from kvnode.model.sources import Source


def is_below_any(path: Path, tops: Container[Path]) -> bool:
    """Return whether `path` is one of `tops` or lies below one."""
    return any(path[:size] in tops for size in range(len(path) + 1))


class Declarations:
    """One agent's declarations. `sources` has those in force, by the path of their point."""

    def __init__(self) -> None:
        self.sources: Final[dict[Path, Source]] = {}
        self._plan: Mapping[Path, Mapping[Path, Source]] = {}
        self._config: Iterable[Path] = ()
        """The entries of the last plan. Not every point has one of its own."""
        self._planned: set[Path] = set()
        self._discovered: Final[set[Path]] = set()
        self._unconfirmed: Final[set[Path]] = set()
        self._of_doors: Final[set[Path]] = set()
        self._changed: dict[Path, None] = {}
        self._refused: Final[set[Path]] = set()
        self._by_entry: Final = PointsByEntry()
        self.unwritten: Final[set[Path]] = set()
        """The new points that take commands, until the tree has their declarations."""
        self.commanded: Set[Path] = frozenset()
        """The command paths to which the agent's inputs write. None of them is in `sources`."""
        self.disabled: set[Path] = set()
        """Invariant: they are in `sources`, and not in the plan."""
        self.revision = 0
        """Counts the changes of `sources`."""

    @property
    def has_changed(self) -> bool:
        """True if :meth:`take_changed` has something to return."""
        return bool(self._changed)

    def is_planned(self, binding: Path) -> bool:
        """Return whether the current plan has this binding."""
        return binding in self._plan

    def adopt(self, path: Path, source: Source | None) -> None:
        """Take over a source that an earlier run left. None stands for a withdrawal, which is checked again."""
        if source is None:
            self._changed[path] = None
        elif path not in self.sources:
            self._set(path, source)
            self._discovered.add(path)
            self._unconfirmed.add(path)
            if source.relay is not None:
                self._of_doors.add(path)

    def plan(self, bindings: Mapping[Path, Mapping[Path, Source]], broken: Container[Path], config: Config) -> None:
        """Set the points of all bindings, and withdraw the others unless the `config` only disables them.

        Points configured at or below a `broken` entry stay, so that a typo does not make them vanish.
        """
        self._plan = bindings
        self._planned = {path for sources in bindings.values() for path in sources}
        self._discovered.difference_update(self._planned)
        self._unconfirmed.difference_update(self._planned)
        planned = [source for sources in bindings.values() for source in sources.values()]
        entries = {source.config for source in planned}
        unplanned = {path: self.sources[path] for path in self.sources.keys() - self._planned}
        were_disabled = self.disabled
        deleted = {entry for entry in self._config if entry not in config} if unplanned else set()
        kept = {path: source for path, source in unplanned.items() if source.config not in deleted}
        self.disabled = disabled_points(config, kept, planned)
        self._config = config
        self._changed |= dict.fromkeys(were_disabled - self.disabled)  # another agent may have had them meanwhile
        for path, source in unplanned.items():
            entry = source.config
            may_return = path in self._discovered and entry not in entries and is_below_any(entry, bindings)
            if may_return and path not in self.disabled:
                continue
            if path in self.disabled or is_below_any(entry, broken):
                self._unconfirmed.discard(path)
            else:
                self._withdraw(path)

    def command(self, paths: Set[Path]) -> set[Path]:
        """Set the paths at which inputs give commands. Return those that are points again."""
        released = set(self.commanded - paths)
        self.commanded = paths
        self.revision += 1
        for path in self.sources.keys() & paths:
            self._withdraw(path)
        return released

    def reinstate(self, path: Path) -> None:
        """Declare a point of the plan that :meth:`command` has released."""
        for sources in self._plan.values():
            if path in sources:
                self._declare(path, sources[path])

    def has_planned(self, binding: Path) -> bool:
        """Return True if the plan knows points of this binding."""
        return bool(self._plan.get(binding))

    def activate(self, binding: Path) -> None:
        """Declare the planned points of a binding."""
        for path, source in self._plan.get(binding, {}).items():
            self._declare(path, source)

    def deactivate(self, binding: Path) -> None:
        """Leave the planned points of a binding to another agent, which has taken over its bus."""
        for path in self._plan.get(binding, ()):
            self._set(path, None)
            self._changed.pop(path, None)
            self._of_doors.discard(path)

    def discover(self, path: Path, source: Source) -> None:
        """Declare a point while its binding runs, unless the plan has it."""
        if path not in self._planned:
            self._discovered.add(path)
            self._unconfirmed.discard(path)
            self._declare(path, source)

    def doubt(self, binding: Path) -> None:
        """Expect the points that were discovered below a binding to be declared again."""
        self._unconfirmed.update(self._discovered.intersection(self._by_entry.below(binding)) - self.disabled)

    def settle(self, entry: Path) -> None:
        """Withdraw the points at and below a working entry that were not declared again."""
        if not self._unconfirmed:
            return
        unconfirmed = [path for path in self._by_entry.below(entry) if path in self._unconfirmed]
        for path in unconfirmed:
            relay = self.sources[path].relay
            if relay not in self.sources or relay in unconfirmed:
                self._withdraw(path)

    def withdraw_door(self, entry: Path, *, keep: Path | None) -> bool:
        """Withdraw the points of a door at this entry, unless they are below `keep`. Return True if there were any."""
        paths = [path for path in self._of_doors if self.sources[path].config == entry and path.parent != keep]
        for path in paths:
            self._withdraw(path)
        return bool(paths)

    def depends_on(self, entry: Path) -> bool:
        """Return True if a point is configured at or below this entry."""
        return bool(self._by_entry.below(entry))

    def below(self, entry: tuple[object, ...]) -> Iterator[Source]:
        """Yield the points that are configured at or below this entry."""
        return (self.sources[path] for path in self._by_entry.below(entry))

    def take_changed(self) -> dict[Path, Source | None]:
        """Return the changes since the last call: a source to write, or None for a withdrawal."""
        changed = self._changed
        self._changed = {}
        return {path: self._allowed(path) for path in changed}

    def not_written(self, paths: Iterable[Path]) -> None:
        """Mark these points as changed again after a failed write."""
        self._changed = dict.fromkeys(paths) | self._changed

    def refused(self, path: Path) -> None:
        """Note that the node refused a source. It does so if the agent may not write to the command path."""
        if path in self.sources and path not in self._refused:
            self._refused.add(path)
            if self.sources[path].set is not None:
                self._changed[path] = None

    def retry_refused(self) -> None:
        """Declare the refused points in full once more, because the agent's rights have changed."""
        self.not_written(self._refused)
        self._refused.clear()

    def _allowed(self, path: Path) -> Source | None:
        source = self.sources.get(path)
        return replace(source, set=None, accepts=None) if source is not None and path in self._refused else source

    def _declare(self, path: Path, source: Source) -> None:
        if self.sources.get(path) != source and path not in self.commanded:
            if path not in self.sources and source.set is not None:
                self.unwritten.add(path)
            self._set(path, source)
            self._refused.discard(path)
            if source.relay is not None:
                self._of_doors.add(path)
            self._changed[path] = None

    def _withdraw(self, path: Path) -> None:
        self._set(path, None)
        self.disabled -= {path}
        for paths in (self._discovered, self._unconfirmed, self._refused, self._of_doors):
            paths.discard(path)
        self._changed[path] = None

    def _set(self, path: Path, source: Source | None) -> None:
        if (old := self.sources.pop(path, None)) is not None:
            self._by_entry.remove(path, old.config)
        if source is not None:
            self.sources[path] = source
            self._by_entry.add(path, source.config)
        else:
            self.unwritten.discard(path)
        self.revision += 1
