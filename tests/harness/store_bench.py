"""The bench that a store under test provides, and the helpers that the store contracts share."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from typing import Final, Protocol, TypeVar

from kvnode.core.effects import Loaded, Persist
from kvnode.core.ticks import Incarnation, Ticks
from kvnode.store.base import Store


class Bench(Protocol):
    """A test fixture for one kind of store. It starts empty."""

    def make(self) -> Store:
        """Return a store that is not loaded yet. All stores from one bench share their data."""

    def no_room(self, store: Store) -> AbstractContextManager[None]:
        """Within the block, make a one-mebibyte commit to this open store fail with a full disk."""

    def damage_row(self, key: bytes) -> None:
        """Damage this record, while no store is open."""

    def damage_known(self, inc: Incarnation) -> None:
        """Damage the known ticks of this incarnation, while no store is open."""


@dataclass(frozen=True, slots=True)
class Held:
    """The complete contents of a loaded store."""

    rows: Mapping[bytes, bytes]
    known: Mapping[Incarnation, Ticks]
    meta: Mapping[str, bytes]
    doubts: tuple[str, ...] = ()
    quarantine: Mapping[int, bytes] = field(default_factory=dict)


INC: Final = "attic~0123456789abcdef"
OTHER: Final = "cellar~fedcba9876543210"
EMPTY: Final = Held({}, {}, {})


def read_all(loaded: Loaded) -> Held:
    """Read everything, asserting that the rows are in key order."""
    rows = list(loaded.rows)
    keys = [key for key, _ in rows]
    assert keys == sorted(set(keys)), "rows do not ascend by key"
    return Held(dict(rows), dict(loaded.known), dict(loaded.meta), loaded.doubts, dict(loaded.quarantine))


def persist(
    token: int = 1,
    rows: Mapping[bytes, bytes | None] | None = None,
    known: Mapping[Incarnation, Ticks | None] | None = None,
    meta: Mapping[str, bytes] | None = None,
    quarantine: Mapping[int, bytes | None] | None = None,
) -> Persist:
    """Build a :class:`Persist`, with omitted parts empty."""
    return Persist(token, rows or {}, known or {}, meta or {}, quarantine or {})


@contextmanager
def opened(bench: Bench) -> Iterator[Store]:
    """Yield a loaded store, and close it afterwards."""
    store = bench.make()
    try:
        read_all(store.load())
        yield store
    finally:
        store.close()


def held(bench: Bench) -> Held:
    """Return the contents that a newly started process would load."""
    store = bench.make()
    try:
        return read_all(store.load())
    finally:
        store.close()


def commit(bench: Bench, *batches: Persist) -> None:
    """Open the store, commit once, and close it."""
    with opened(bench) as store:
        store.commit(batches)


E_ = TypeVar("E_", bound=Exception)


def refused(kind: type[E_], action: Callable[[], object]) -> E_:
    """Assert that the action raises an error of this kind, and return it."""
    try:
        action()
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")
