"""A live mirror: an in-memory copy of a subtree, kept up to date by the node.

::

    async with kv.mirror("home", type=float) as home:
        print(home["home.attic.temp"])
        await home.set("home.attic.set", 21.0)   # home["home.attic.set"] is 21.0 from here on
        async for update in home:
            print(update.path, update.value)

Types can be assigned by pattern, and several values can be combined into one object::

    async with kv.mirror("home", types={"home.+.temp": float, "home.+.lamp": Lamp}) as home:
        room = home.view("home.attic", Room)     # Room(temp=21.5, lamp=Lamp(on=True)): fields are elements

The mirror is complete once its block is entered, and survives broken connections like a watch. Its size is bounded by
the subtree, because only the newest unread change of each path is kept.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from typing import Any, Final, Generic, Protocol, TypeVar, cast

import anyio
import msgspec

from kvnode.codec import client_messages as p
from kvnode.codec.client import cost_of
from kvnode.core.path import Path, PathError, Pattern

from . import records
from .advice import AsyncOnly
from .arguments import path_of
from .errors import UNKNOWN, KvError, Refused, refused, unavailable
from .inbox import NewestInbox
from .items import ABSENT, NO_DOT, Absent, AnyPath, Change, Gap, Uptodate, Written
from .liveness import while_node_answers
from .resume import Item
from .session import Session
from .streams import RESUME_WAIT_S, Scope, WatchStream
from .time_limits import time_left, time_limit

V = TypeVar("V")
W = TypeVar("W")
_TIMEOUT_S: Final = 5.0
"""The default time limit of a write, including its way back to the mirror."""


class Unfit(msgspec.Struct, frozen=True):
    """Replaces a value that cannot be converted to the mirror's type."""

    value: Any
    why: str


class Update(msgspec.Struct, Generic[V], frozen=True):
    """A change in a mirror. `value` is ``ABSENT`` after a delete."""

    path: Path
    value: V | Absent | Unfit
    reading: Change


class _Writer(Protocol):
    """The part of a client that a mirror writes through."""

    async def set(self, path: Path, value: Any) -> Written: ...

    async def delete(self, path: Path) -> Written: ...


class _Feed(WatchStream):
    """A watch that applies items instead of queueing them: a snapshot or a group of changes at a time."""

    def __init__(
        self,
        session: Session,
        scope: Scope,
        take: Callable[[Sequence[Item]], None],
        *,
        wait_s: float,
        allow_older: bool,
    ) -> None:
        super().__init__(session, scope, latest=True, wait_s=wait_s, allow_older=allow_older)
        self._take: Final = take
        self._incomplete: list[Item] = []

    def _message(self, message: p.Answer, size: int) -> None:
        super()._message(message, size)
        is_continued = isinstance(message, p.Rows) and message.flags & p.MORE
        if self.state.is_between_passes and not is_continued:
            items = self._incomplete
            self._incomplete = []
            self._take(items)

    def _put(self, items: Sequence[Item], rows: int, size: int) -> None:
        self._incomplete += items
        if rows:
            self._give_back(cost_of(rows, size))

    def _notice(self) -> None:
        """Signal that the feed has ended; :attr:`error` has the reason."""
        super()._notice()
        self._take(())

    @property
    def error(self) -> KvError | None:
        """The error that ended the feed, or None while it runs."""
        return self._error

    def require_values(self) -> None:
        """Raise the error that has ended the feed, unless the program has closed it."""
        self.require_open()
        if self._error is not None and not self.is_closed:
            raise self._error.with_traceback(None)  # it would otherwise grow with each read


class LiveMirror(AsyncOnly, Generic[V]):
    """A subtree in memory, from :meth:`Client.mirror`. It is complete once ``async with`` is entered.

    ``mirror[path]``, ``in`` and ``len`` work as for a dict, with full paths as keys. Iterating waits for the next
    :class:`Update`. While disconnected, or while its node is behind, the mirror keeps its last values. Once the
    cluster refuses it, they would never be current again, so every read raises Refused.
    """

    def __init__(
        self,
        client: _Writer,
        session: Session,
        scope: Scope,
        type: type[V] | None,
        types: Mapping[Pattern, Any],
        *,
        wait_s: float = RESUME_WAIT_S,
        allow_older: bool = False,
    ) -> None:
        self._client: Final = client
        self._grace_s: Final = session.options.grace
        self._session: Final = session
        self._scope: Final = scope
        self._pattern: Final = None if scope.pattern is None else Pattern(scope.pattern)
        self._type: Final = type
        self._types: Final = sorted(types.items(), key=lambda item: item[0].fixed, reverse=True)
        self._feed: Final = _Feed(session, scope, self._take, wait_s=wait_s, allow_older=allow_older)
        self._values: dict[Path, V | Unfit] = {}
        self._readings: dict[Path, Change] = {}
        self._updates: Final[NewestInbox[Update[V]]] = NewestInbox(lambda cost: None, lambda update: update.path)
        self._followed: dict[Path, int] = {}
        self._last: dict[Path, Change] = {}
        self._complete = False
        self._changed = anyio.Event()

    async def __aenter__(self) -> LiveMirror[V]:
        await self._feed.__aenter__()
        try:
            async with nullcontext() if self._session.is_patient else while_node_answers(self._session):
                while not self._complete:
                    await self._next_change()
        except BaseException:
            await self._feed.aclose()
            raise
        self._updates.clear()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._feed.aclose()
        self._updates.clear()

    def close(self) -> None:
        """Stop updating the mirror. Tasks that wait for an update raise Closed."""
        self._feed.close()

    @property
    def is_current(self) -> bool:
        """False while disconnected, and while the node lacks changes that the mirror has seen."""
        return self._feed.is_current

    def accept_older(self) -> None:
        """If the node is behind, follow it now. Values may then revert or vanish."""
        self._feed.accept_older()

    # -- reading ---------------------------------------------------------------------------------------------

    def __getitem__(self, path: AnyPath) -> V:
        """The value at a path. Raises KeyError if there is none, Refused if it is not of the mirror's type."""
        self._feed.require_values()
        found = self._values[_path_of(path)]
        if isinstance(found, Unfit):
            raise refused("bad_value", f"{path}: {found.why}")
        return found

    def get(self, path: AnyPath, default: V | None = None) -> V | None:
        """The value at a path, or `default`. Raises Refused if it is not of the mirror's type."""
        try:
            return self[path]
        except KeyError:
            return default

    def reading(self, path: AnyPath) -> Change:
        """The entry at `path`, with its author and time. Raises KeyError if it has no value."""
        self._feed.require_values()
        reading = self._readings[_path_of(path)]
        return msgspec.structs.replace(reading, stale=True) if self._feed.state.is_behind else reading

    def view(self, path: AnyPath, type: type[W]) -> W:
        """Build one object of `type` from the subtree at `path`. Field names are path elements, and nested classes are
        deeper levels. Raises Refused (``bad_value``) if a field is missing or has the wrong type.
        """
        self._feed.require_values()
        top = _path_of(path)
        tree: dict[Any, Any] = {}
        for where, reading in self._readings.items():
            if where.is_below(top) and where != top:
                _put(tree, where[len(top) :], reading.value)
        own = self._readings.get(top)
        found = own.value if own is not None and not tree else tree
        try:
            return msgspec.convert(found, type)
        except msgspec.ValidationError as err:
            raise refused("bad_value", f"{top}: {_lowered(err)}") from None

    def __contains__(self, path: AnyPath) -> bool:
        self._feed.require_values()
        return _path_of(path) in self._values

    def __len__(self) -> int:
        self._feed.require_values()
        return len(self._values)

    def paths(self) -> list[Path]:
        """The paths that have a value now, in path order."""
        self._feed.require_values()
        return sorted(self._values, key=lambda path: path.key)

    def items(self) -> Iterator[tuple[Path, V | Unfit]]:
        """The current paths and values, in path order."""
        return iter([(path, self._values[path]) for path in self.paths()])

    # -- changes ---------------------------------------------------------------------------------------------

    def __aiter__(self) -> LiveMirror[V]:
        return self

    async def __anext__(self) -> Update[V]:
        self._feed.require_open()
        while not len(self._updates):
            await self._next_change()
        return self._updates.take()

    # -- writing ---------------------------------------------------------------------------------------------

    async def set(self, path: AnyPath, value: V, **options: Any) -> Written:
        """Write like :meth:`Client.set`, and wait until the mirror shows this value or a newer one. Raises Refused for
        a path outside the mirror or a value of the wrong type, and Unavailable if the update does not arrive within
        `timeout`.
        """
        where = self._covered(path)
        plain = self._plain(where, value)
        with self._following(where), time_limit(options.get("timeout", _TIMEOUT_S)):
            return await self._seen(where, await self._client.set(where, plain, **options))

    async def delete(self, path: AnyPath, **options: Any) -> Written:
        """Delete a value; otherwise like :meth:`set`."""
        where = self._covered(path)
        with self._following(where), time_limit(options.get("timeout", _TIMEOUT_S)):
            written = await self._client.delete(where, **options)
            return written if where not in self else await self._seen(where, written)

    def _type_at(self, path: Path) -> Any:
        """Return the value type at a path, or None for any. The pattern with the most fixed elements wins."""
        return next((type for pattern, type in self._types if pattern.matches(path)), self._type)

    def _plain(self, path: Path, value: Any) -> Any:
        """Convert a value to its stored form. Raises Refused if it would not round-trip."""
        type = self._type_at(path)
        if type is None:
            return value
        try:
            plain = records.plain(value, is_typed=True)
            msgspec.convert(plain, type)
        except (msgspec.ValidationError, TypeError, Refused) as err:
            raise refused("bad_value", f"{path}: {_lowered(err)}") from None
        return plain

    def _covered(self, path: AnyPath) -> Path:
        self._feed.require_open()
        where = _path_of(path)
        scope = self._scope
        too_deep = scope.depth is not None and len(where) - len(scope.path) > scope.depth
        if not where.is_below(scope.path) or too_deep or not (self._pattern is None or self._pattern.matches(where)):
            raise refused("bad_path", f"{where} is outside of this mirror")
        return where

    @contextmanager
    def _following(self, path: Path) -> Iterator[None]:
        """Track a path's last change, including deletes, during the block. It may arrive before a write's reply."""
        self._followed[path] = self._followed.get(path, 0) + 1
        try:
            yield
        finally:
            self._followed[path] -= 1
            if not self._followed[path]:
                del self._followed[path]
                self._last.pop(path, None)

    async def _seen(self, path: Path, written: Written) -> Written:
        """Wait until the mirror shows a write, or something newer."""
        before = self._last.get(path)
        with anyio.move_on_after(max(time_left(), self._grace_s)) as scope:
            while not self._shows(path, written, before):
                await self._next_change()
        if scope.cancelled_caught:
            raise unavailable(f"written as {written.dot}, but the update did not reach the mirror in time", UNKNOWN)
        return written

    def _shows(self, path: Path, written: Written, before: Change | None) -> bool:
        """Return True if the mirror reflects a write. `before` is the last change that arrived before the reply.

        An entry that has simply vanished does not reveal whether the delete knew of the write. It did if it arrived
        after the reply, since the node sends both in order.
        """
        change = self._last.get(path) or self._readings.get(path)
        if change is None:
            return False
        if change.dot == NO_DOT:
            return change is not before
        return change.stamp > written.stamp or any(s.dot == written.dot for s in change.siblings)

    # -- the stream's side -----------------------------------------------------------------------------------

    async def _next_change(self) -> None:
        if self._feed.error is not None:
            raise self._feed.error
        await self._changed.wait()

    def _take(self, items: Sequence[Item]) -> None:
        for item in items:
            match item:
                case Change():
                    self._apply(item)
                case Uptodate():
                    self._complete = True
                case Gap():
                    pass
        self._changed.set()
        self._changed = anyio.Event()

    def _apply(self, change: Change) -> None:
        path = change.path
        if path in self._followed:
            self._last[path] = change
        if change.deleted:
            self._values.pop(path, None)
            self._readings.pop(path, None)
            self._updates.put([Update(path, ABSENT, change)], 0)
            return
        value = self._convert(path, change.value)
        self._values[path] = value
        self._readings[path] = change
        self._updates.put([Update(path, value, change)], 0)

    def _convert(self, path: Path, value: Any) -> V | Unfit:
        type = self._type_at(path)
        if type is None:
            return cast("V", value)
        try:
            return cast("V", msgspec.convert(value, type))
        except msgspec.ValidationError as err:
            return Unfit(value, _lowered(err))


def _lowered(err: Exception) -> str:
    return str(err)[:1].lower() + str(err)[1:]


def _put(tree: dict[Any, Any], path: Sequence[str | int], value: Any) -> None:
    """Insert a reading under its path elements. An entry's children take precedence over its own value."""
    for element in path[:-1]:
        below = tree.get(element)
        if not isinstance(below, _Below):
            tree[element] = below = _Below()
        tree = below
    if not isinstance(tree.get(path[-1]), _Below):
        tree[path[-1]] = value


class _Below(dict[Any, Any]):
    """The children of a path, as opposed to a map stored as its value."""


class _BadPath(Refused, PathError):
    """An invalid path. Programs may catch it as either base class."""


def _path_of(path: AnyPath) -> Path:
    try:
        return path_of(path)
    except Refused as err:
        raise _BadPath("bad_path", str(err)) from None
