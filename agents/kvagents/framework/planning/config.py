"""The configuration of an agent: the entries below its root, with attributes that are inherited. Pure.

Each entry holds a map of attributes. It inherits missing ones from the nearest entry above it, up to the agent's
own. Shared settings are therefore written once::

    agent.onewire.attic                    {"server": "127.0.0.1:4304", "interval": 5}
    agent.onewire.attic.28:.67452301EF00   {"dest": "home.attic.temp"}
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property, partial
from types import MappingProxyType
from typing import Any, Final, Generic, TypeVar

from kvagents.framework.planning.memo import Memo
from kvnode.core.path import Element, Path

Spec = TypeVar("Spec")
T = TypeVar("T")
_Inheritance = tuple[dict[str, Any], Mapping[str, Path]]


@dataclass(frozen=True, slots=True)
class Problem:
    """A configuration error: its path, the offending key if any, and a message. A warning refuses nothing."""

    path: Path
    message: str
    key: str | None = None
    code: str = "config"
    is_warning: bool = False
    is_disabling: bool = False
    """True for a warning that keeps something from acting. A running agent reports it as an error."""

    def __str__(self) -> str:
        where = str(self.path) if self.key is None else f"{self.path}: {self.key}"
        return f"{where}: {self.message}"


@dataclass(frozen=True, slots=True)
class Plan(Generic[Spec]):
    """The desired bindings: one specification for each, keyed by configuration path.

    `volatile` holds patterns for paths that change too often to be stored on disk.
    """

    bindings: Mapping[Path, Spec]
    problems: tuple[Problem, ...] = ()
    volatile: tuple[str, ...] = ()


CONFIGURED: Final = "configured"
"""The key of an agent's status that has the checksum of the entries which it has put into effect."""


def checksum_of(written: Mapping[Path, datetime]) -> int:
    """Return a checksum of an agent's entries, given the times at which they were written."""
    return zlib.crc32(repr(sorted((str(path), time.timestamp()) for path, time in written.items())).encode())


_NO_ATTRIBUTES: Final[Mapping[str, Any]] = MappingProxyType({})
_path: Final = tuple.__new__
"""Makes a path from a slice of another, without validating the elements again."""


class Config:
    """A snapshot of the entries at and below `root`. `tree` holds those that match the kind's ``reads`` patterns.

    Pass the `entries` in the order in which they were written, so that a plan can blame a conflict on the newer one.
    A running agent also has the times at which they were `written`. The `memo` has what an earlier plan has parsed.
    """

    def __init__(
        self,
        root: Path,
        entries: Mapping[Path, Any],
        tree: Mapping[Path, Any] | None = None,
        written: Mapping[Path, datetime] | None = None,
        *,
        memo: Memo | None = None,
    ) -> None:
        self.root = root
        self.memo: Final = memo or Memo()
        self.written: Mapping[Path, datetime] = written or {}
        self.oldest_first: Sequence[Path] = tuple(entries)
        self.tree: Mapping[Path, Any] = dict(tree or {})
        self._entries = dict(sorted(entries.items(), key=lambda item: item[0].key))
        self._maps = {path: value for path, value in self._entries.items() if isinstance(value, dict)}
        self._nearest: tuple[Path | None, _Inheritance] = None, ({}, {})
        self._inheritances: dict[tuple[Element, ...], _Inheritance] = {}
        self._texts_above: dict[tuple[Element, ...], str] = {}
        self._read: dict[tuple[object, Path], Any] = {}

    @property
    def size(self) -> int:
        """The number of entries, including those in `tree`."""
        return len(self._entries) + len(self.tree)

    def __iter__(self) -> Iterator[Path]:
        """The paths that have an entry, in path order."""
        return iter(self._entries)

    def __contains__(self, path: object) -> bool:
        return path in self._entries

    def value(self, path: Path) -> Any:
        """The value of an entry, None if there is none."""
        return self._entries.get(path)

    def with_entries(self, changed: Mapping[Path, Any]) -> Config:
        """Return the configuration with other values for some of its entries."""
        entries = {path: changed.get(path, self._entries[path]) for path in self.oldest_first}
        return Config(self.root, entries, self.tree, self.written, memo=self.memo)

    def own(self, path: Path) -> Mapping[str, Any]:
        """Return the entry's own attributes; empty if it is not a map."""
        return self._maps.get(path, _NO_ATTRIBUTES)

    def parent(self, path: Path) -> Path:
        """Like ``path.parent``, but without validating the elements again."""
        return _path(Path, path[:-1])

    def chain(self, path: Path) -> list[Path]:
        """Return the paths from the root down to `path`, with or without entries."""
        return [_path(Path, path[:size]) for size in range(len(self.root), len(path) + 1)]

    def inherited(self, path: Path, own_only: Iterable[str] = ()) -> dict[str, Any]:
        """Return the effective attributes at `path`, both its own and inherited ones.

        Those in `own_only` mean nothing for its type, so they are not inherited: they were meant for other entries.
        """
        attributes = self._in_force(path)[0].copy()
        for key in own_only:
            if key not in self.own(path):
                attributes.pop(key, None)
        return attributes

    def attribute(self, path: Path, key: str) -> Any:
        """Return one effective attribute at `path`, or None."""
        return self._in_force(path)[0].get(key)

    def above(self, path: Path, key: str) -> Path | None:
        """Find the nearest entry at or above `path` that sets `key`."""
        return self._in_force(path)[1].get(key)

    def _in_force(self, path: Path) -> _Inheritance:
        """Return the attributes at `path`, and the entry that sets each. Plans ask about one path many times."""
        last, found = self._nearest
        if last is not path:
            (values, givers), own = self._passed_down(path[:-1]), self.own(path)
            found = {**values, **own}, {**givers, **dict.fromkeys(own, path)}
            self._nearest = path, found
        return found

    def _passed_down(self, parent: tuple[Element, ...]) -> _Inheritance:
        """Return the attributes that the children of `parent` inherit, and the entry that sets each."""
        known = self._inheritances.get(parent)
        if known is None:
            if len(parent) < len(self.root):
                return {}, {}
            values, givers = self._passed_down(parent[:-1]) if parent else ({}, {})
            path = _path(Path, parent)
            own = self.own(path)
            known = self._inheritances[parent] = {**values, **own}, {**givers, **dict.fromkeys(own, path)}
        return known

    def read_once(self, read: Callable[[Config, Path], T], path: Path) -> T:
        """Return ``read(self, path)``, cached. Use it for an entry that many bindings share, such as a connection."""
        found: T | None = self._read.get((read, path))
        if found is None:
            found = self._read[read, path] = read(self, path)
        return found

    def read_if_changed(self, read: Callable[[Config, Path], T], path: Path, context: object = None) -> T:
        """Return ``read(self, path)``, or the result of an earlier plan if nothing has changed for it.

        `read` may look only at the entries from the root down to `path`, at the time at which the last of them was
        written, and at `context`.
        """
        parent = path[:-1]
        if parent not in self._texts_above:
            self._texts_above[parent] = repr([self.root, *map(self.value, self.chain(path)[:-1])])
        inputs = {
            "above": self._texts_above[parent],
            "entry": repr(self.value(path)),
            "written": self.written.get(path),
            "context": context,
        }
        return self.memo.get((read, path), inputs, partial(read, self, path))

    def has_below(self, path: Path) -> bool:
        """Return True if there are entries below `path`."""
        return path in self._below

    def below(self, path: Path) -> Sequence[Path]:
        """Return the paths below `path` that have an entry, in path order."""
        return self._below.get(path, ())

    @cached_property
    def _below(self) -> Mapping[Path, Sequence[Path]]:
        found: dict[Path, list[Path]] = {}
        for path in self._entries:
            for size in range(len(path)):
                found.setdefault(_path(Path, path[:size]), []).append(path)
        return found


@dataclass(frozen=True, slots=True)
class Diff:
    """The bindings to stop and then start. A changed binding is in both lists."""

    stop: tuple[Path, ...]
    start: tuple[Path, ...]


def difference(running: Mapping[Path, Spec], wanted: Mapping[Path, Spec]) -> Diff:
    """Compare two sets of bindings by path and specification."""
    stop = tuple(path for path, spec in running.items() if path not in wanted or wanted[path] != spec)
    start = tuple(path for path, spec in wanted.items() if path not in running or running[path] != spec)
    return Diff(stop, start)
