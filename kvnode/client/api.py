"""The calls of a :class:`Client`. :func:`kvnode.client.connect` makes one.

Reading, writing and watching are all that most programs do. The other calls import their modules when they are first
made, because the model of points alone takes longer to import than the rest of the client.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Generator, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, aclosing
from datetime import datetime
from os import PathLike
from typing import TYPE_CHECKING, Any, Final, TypeVar
from weakref import WeakValueDictionary

import anyio
import anyio.lowlevel

from kvnode.codec import client_messages as p
from kvnode.codec.client import AnyRequest, wire_level
from kvnode.core.path import ROOT, Path, Pattern
from kvnode.core.ticks import Dot
from kvnode.data.counters import run_name

from .arguments import (
    Expect,
    Patterns,
    expected,
    key_of,
    milliseconds,
    op_of,
    packed,
    path_of,
    patterns_of,
    scope_of,
)
from .calls import done_value, unexpected
from .errors import KvError, NotFound, refused
from .items import ABSENT, NO_DOT, OMITTED, AnyPath, Del, Put, Reading, Sibling, Written, reading_of, written_of
from .liveness import while_node_answers
from .options import LOCK_TTL_S
from .outline import Child, children
from .posted import PostedBatch
from .records import Record, converted
from .session import LinkChanges, Session
from .streams import RESUME_WAIT_S, BackupStream, DumpStream, EventStream, TreeStream, WatchStream, split_after
from .time_limits import time_limit

if TYPE_CHECKING:
    from kvnode.model.outcomes import Result

    from .additions import AdditionQueue
    from .changes import ChangesStream
    from .follow import FollowStream
    from .history import History
    from .holds import Hold
    from .inspection import Inspection
    from .locks import Lock
    from .mirror import LiveMirror
    from .points import PointState
    from .saved_watch import SavedWatch
    from .trust import Trust

V = TypeVar("V")

READ_TIMEOUT_S: Final = 10.0
"""The timeout for calls that change nothing."""
WRITE_TIMEOUT_S: Final = 5.0
COMPACT_TIMEOUT_S: Final = 3600.0
"""Rewriting a large store is slow. A dead node is detected sooner, by pings."""
MOST_RECALLED: Final = 10_000
"""The maximum number of earlier versions that an undo searches."""


class _Turn:
    """An awaitable that yields to other tasks. Awaiting it is optional."""

    def __await__(self) -> Generator[Any, Any, None]:
        return anyio.lowlevel.checkpoint().__await__()


class Client:
    """A connection to a node. Any number of tasks in one event loop can share it."""

    def __init__(self, session: Session, author: str = "") -> None:
        self._session: Final = session
        self._author: Final = author
        self._on_written: Callable[[Sequence[p.Op]], None] | None = None
        self._additions: Final[WeakValueDictionary[tuple[Path, str], AdditionQueue]] = WeakValueDictionary()

    @property
    def node(self) -> str:
        """The name of the connected node; empty while disconnected."""
        hello = self._session.node
        return hello.name if hello else ""

    @property
    def _run(self) -> str:
        """The name of the connected node's run; empty while disconnected."""
        hello = self._session.node
        return run_name(hello.name, hello.session) if hello else ""

    @property
    def user(self) -> str | None:
        """The name that this client is logged in with; None without a login or a connection."""
        hello = self._session.node
        return hello.principal if hello else None

    @property
    def is_connected(self) -> bool:
        """True while the client is connected to a node."""
        return self._session.node is not None and not self._session.closing.is_set()

    @property
    def behind(self) -> int | None:
        """How many changes the node had yet to get from its peers when this client connected; None if it was catching
        up and gave no number. :meth:`status` has the current figure.
        """
        hello = self._session.node
        return hello.behind if hello else 0

    @property
    def inspection(self) -> Inspection:
        """The maintenance calls behind ``kv verify``, ``kv quarantine`` and ``kv doctor``."""
        from .inspection import Inspection

        return Inspection(self._session)

    def close(self) -> Awaitable[None]:
        """Close the client at once. Waiting calls and streams raise Closed. Awaiting the result is optional."""
        self._session.close()
        return _Turn()

    @property
    def trust(self) -> Trust:
        """The membership calls behind ``kv cluster`` and ``kv user``."""
        from .trust import Trust

        return Trust(self._session)

    # -- reading ---------------------------------------------------------------------------------------------

    async def get(self, path: AnyPath, default: Any = OMITTED, *, type: Any = None) -> Reading:
        """Read the entry at `path`. Raises NotFound if it has no value.

        With a `default`, it returns a reading with that value instead. Passed as `expect`, such a reading means "only
        if there is still no value". A stored value is converted to `type`, as in :meth:`mirror`. Raises Refused
        (``bad_value``) if it does not fit.
        """
        key = key_of(path)
        answer = await self._session.call(p.Get(self._session.next_id(), key), READ_TIMEOUT_S, read=True)
        if not isinstance(answer, p.Got):
            raise unexpected(answer)
        if answer.row is not None:
            reading = reading_of(answer.row)
            return reading if type is None else converted(reading, type)
        if default is not OMITTED:
            return Reading(path_of(path), default, NO_DOT, stamp=0, author="", principal=None, expiry=None)
        text = path if isinstance(path, str) else str(path_of(path))
        raise NotFound("not_found", f"no value at {text}", {"path": text})

    async def wait_for(
        self,
        path: AnyPath,
        value: Any = OMITTED,
        *,
        timeout: float | None = None,  # noqa: ASYNC109  # the blocking client has no other way
    ) -> Reading:
        """Wait until `path` has a value that is not stale, and return its reading.

        `value` is the one to wait for, a function that accepts or rejects each, or ``ABSENT`` to wait until there is
        none. After `timeout` seconds, this raises NotFound, or Unavailable if the node is gone.
        """
        from .waiting import until_value, value_now

        where = path_of(path)
        if timeout is None:
            return await until_value(self, where, value)
        with time_limit(timeout):
            with anyio.move_on_after(timeout):
                return await until_value(self, where, value)
            return await value_now(self, where, value)

    def tree(
        self,
        path: AnyPath = ROOT,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        keys: bool = False,
        after: AnyPath | None = None,
        limit: int | None = None,
    ) -> TreeStream:
        """Stream a :class:`Reading` for each entry at and below `path`, in path order, as it was at one moment.

        `pattern` must match the whole path, and `depth` limits the levels below `path`. With `keys`, every value is
        ``OMITTED``. `after` starts a new listing after that path. With a `limit`, the stream is a page: at its end,
        pass its ``next`` as `after` within five minutes, to get the next page of the same moment.
        """
        if limit is not None and limit < 1:
            raise refused("bad_request", f"a page needs a limit of at least 1, not {limit}")
        snapshot = None
        if isinstance(after, str):
            snapshot, after = split_after(after)
        after_key = None if after is None else key_of(after)
        scope = scope_of(path, pattern, depth)
        self._session.listed.append(scope.path)
        return TreeStream(self._session, scope, keys=keys, after=after_key, limit=limit, snapshot=snapshot)

    async def children(self, path: AnyPath = ROOT, *, limit: int = 1_000) -> list[Child]:
        """List up to `limit` direct children of `path`, in path order, without reading their subtrees."""
        return await children(self._session, path_of(path), limit)

    def watch(
        self,
        path: AnyPath = ROOT,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        latest: bool = False,
        keys: bool = False,
        wait_s: float = RESUME_WAIT_S,
        unknown_as_deleted: bool | None = None,
    ) -> WatchStream:
        """Stream a :class:`Change` for each entry of :meth:`tree`, then :class:`Uptodate`, then every change.

        A reader that falls too far behind gets a :class:`Gap`. With `latest`, it gets only the newest value of each
        path instead. After a reconnect, the node has `wait_s` seconds to catch up with what the watch has already seen;
        otherwise there is a Gap. The watch then reports only new writes, until the node has caught up or no member has
        the missing changes. Paths that are lost then read as deleted, unless `unknown_as_deleted` is False. If you pass
        True, the watch does not wait after the Gap, and at once reports what the node has.
        """
        from .guarded_watch import GuardedWatch

        scope = scope_of(path, pattern, depth)
        if unknown_as_deleted is False:
            return GuardedWatch(self._session, scope, strict=False, latest=latest, keys=keys, wait_s=wait_s)
        allow_older = bool(unknown_as_deleted)
        return WatchStream(self._session, scope, latest=latest, keys=keys, wait_s=wait_s, allow_older=allow_older)

    def follow(
        self,
        patterns: Patterns = (),
        *,
        latest: bool = False,
        initial: bool = True,
        events: bool = True,
        keys: bool = False,
        wait_s: float = RESUME_WAIT_S,
        batch: float = 0.0,
        allow_older: bool = False,
    ) -> FollowStream:
        """Stream the changes and events that match any of `patterns`, each once.

        Works like :meth:`watch`, but patterns can be added and removed while it runs. A :class:`Path` matches only
        itself. ``initial=False`` skips existing values, and ``events=False`` skips events. The client never receives
        its own events here. With `batch`, the node gathers changes for up to that many seconds, which saves CPU time.
        With `allow_older`, the stream follows a node that is behind.
        """
        from .follow import FollowStream

        return FollowStream(
            self._session,
            patterns,
            latest=latest,
            initial=initial,
            events=events,
            keys=keys,
            wait_s=wait_s,
            batch=batch,
            allow_older=allow_older,
        )

    def link_changes(self) -> LinkChanges:
        """Iterate over the connection's state, starting with the current one: the node's name for each new connection,
        and an empty string when it is lost.
        """
        return LinkChanges(self._session)

    def mirror(
        self,
        path: AnyPath = ROOT,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        type: type[V] | None = None,
        types: Mapping[str, Any] | None = None,
        wait_s: float = RESUME_WAIT_S,
        allow_older: bool = False,
    ) -> LiveMirror[V]:
        """Keep a copy of a subtree in memory, as a :class:`LiveMirror`.

        Values are converted to `type`: a dataclass, a msgspec struct, ``float``, ``list[str]`` and so on. `types` maps
        path patterns to other types. `wait_s` and `allow_older` are those of :meth:`follow`.
        """
        from .mirror import LiveMirror

        types = types or {}
        patterns = dict(zip(patterns_of(list(types)), types.values(), strict=True))
        return LiveMirror(
            self, self._session, scope_of(path, pattern, depth), type, patterns, wait_s=wait_s, allow_older=allow_older
        )

    async def conflicts(self, path: AnyPath = ROOT) -> list[Reading]:
        """List the entries at and below `path` that have concurrent versions."""
        self._session.listed.append(path_of(path))
        async with TreeStream(self._session, scope_of(path, None, None), conflicts=True) as rows:
            return [reading async for reading in rows]

    # -- writing ---------------------------------------------------------------------------------------------

    async def set(
        self,
        path: AnyPath,
        value: Any,
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        expect: Expect = None,
        expiry: datetime | None = None,
        ttl: float | None = None,
        if_changed: bool = False,
        idempotent: bool = False,
        author: str | None = None,
        raw: bool = False,
    ) -> Written:
        """Write a value, and return when `ack` is reached: ``lazy``, ``memory``, ``disk``, ``peer:N`` or ``all``.
        A dataclass or a msgspec struct is stored as a map.

        `expect` makes it a compare-and-set on this node: pass a :class:`Reading`, its `dots`, or ``ABSENT`` for no
        value. `if_changed` skips the write if this is already the only value.

        `ttl` makes it a lease, which the node deletes after that many seconds; nodes that are cut off show it as stale.
        `expiry` ends the value at a fixed time, by each node's own clock.

        `idempotent` lets the client resend the write after a broken connection. `expect` alone does not make that safe:
        the next node may not know of the first attempt, and then both are kept.

        To switch a device, use :meth:`command`. The node refuses a value at a device's path (``read_only``), and one
        that does not fit a helper (``bad_value``). With `raw`, it stores them all the same.

        Raises CasFailed, Refused, Unavailable, or AckTimeout (the value was written).
        """
        put = Put(path, value, expected(expect), milliseconds(expiry), if_changed=if_changed, ttl=ttl, raw=raw)
        return (await self._write([op_of(put)], ack, timeout, author, again=idempotent))[0]

    async def delete(
        self,
        path: AnyPath,
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        expect: Expect = None,
        idempotent: bool = False,
        author: str | None = None,
    ) -> Written:
        """Delete the value at `path`. Options are as for :meth:`set`. A concurrent write on another node survives."""
        op = op_of(Del(path, expected(expect)))
        return (await self._write([op], ack, timeout, author, again=idempotent))[0]

    async def delete_tree(
        self,
        path: AnyPath,
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        author: str | None = None,
    ) -> int:
        """Delete the values at and below `path`, and return their number. Deleting the root keeps ``@``.

        Each batch of up to 5000 values is atomic, and gets `timeout`. Values written in the meantime may remain.
        """
        from .subtrees import delete_listed, each_within

        top = path_of(path)
        async with self.tree(top, keys=True) as listing, aclosing(each_within(listing, timeout)) as rows:
            return await delete_listed(self, top, rows, ack=ack, timeout_s=timeout, author=author)

    def lease(
        self, path: AnyPath, value: Any, *, ttl: float = LOCK_TTL_S, author: str | None = None
    ) -> AbstractAsyncContextManager[None]:
        """Keep `value` at `path` for an ``async with`` block, and delete it afterwards. If the program dies, the value
        ends within `ttl` seconds.

        Each renewal writes `value` again, also after an outage in which it ran out. If the node refuses that, the block
        is cancelled, and raises Refused. A lease does not exclude other writers; :meth:`lock` does.
        """
        from .leases import leased

        return leased(self, path_of(path), value, ttl, author)

    async def batch(
        self,
        writes: Iterable[Put | Del],
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        idempotent: bool = False,
        author: str | None = None,
    ) -> list[Written]:
        """Apply several :class:`Put` and :class:`Del` atomically: all or none."""
        ops = [op_of(write) for write in writes]
        if not ops:
            return []
        return await self._write(ops, ack, timeout, author, again=idempotent)

    def post_batch(self, writes: Iterable[Put], ended: Callable[[], None]) -> PostedBatch:
        """Send an idempotent :meth:`batch` at the level ``lazy``, without waiting. The node applies it at once, but may
        take a second to answer. `ended` is called when it has answered, or the write has failed.
        """
        ops, timeout_ms = tuple([op_of(write) for write in writes]), int(WRITE_TIMEOUT_S * 1000)
        request = p.Batch(self._session.next_id(), ops, "memory", timeout_ms, lazy=True, quiet=True)
        return PostedBatch(self._session, request, ended)

    async def _put_in_run(self, run: str, put: Put, ack: str, timeout_s: float, author: str | None) -> Written:
        return (await self._write([op_of(put)], ack, timeout_s, author, again=False, run=run))[0]

    async def _write(
        self, ops: Sequence[p.Op], ack: str, timeout_s: float, author: str | None, *, again: bool, run: str = ""
    ) -> list[Written]:
        timeout_ms = max(int(timeout_s * 1000), 0)
        level, lazy = wire_level(ack)
        request = p.Batch(self._session.next_id(), tuple(ops), level, timeout_ms, author, lazy)
        answer = await self._session.call(request, timeout_s, again=again, run=run)
        if not isinstance(answer, p.Wrote) or len(answer.writes) != len(ops):
            raise unexpected(answer)
        if self._on_written is not None:
            self._on_written(ops)
        return written_of(answer)

    # -- built on compare-and-set and watches -----------------------------------------------------------------

    async def update(
        self,
        path: AnyPath,
        change: Mapping[Any, Any] | Record | Callable[[Any], Any],
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        author: str | None = None,
    ) -> tuple[Any, Written]:
        """Change a value by compare-and-set on this node, and return the new value and the write.

        `change` is a map of the keys to set, in which ``ABSENT`` removes a key. A dataclass or struct sets the keys of
        all its fields. Or it is a function from the old value, or ``ABSENT``, to the new one, which is called again if
        another writer gets in between. A lease keeps its remaining time.
        Raises Refused (``ambiguous``, ``unsuitable``, ``contended``) and the errors of :meth:`set`.
        """
        from . import updates

        where = path_of(path)
        with time_limit(timeout):
            return await updates.update(self, where, updates.as_function(where, change), ack, timeout, author)

    async def increment(
        self,
        path: AnyPath,
        amount: float = 1,
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        author: str | None = None,
    ) -> float:
        """Add to a counter, and return its total. All additions count, across cuts, crashes and restores. The other
        calls see the counter as one value at `path`. Raises the errors of :meth:`update`.
        """
        from . import counters

        total, _ = await counters.increment(self, path_of(path), amount, ack, timeout, author)
        return total

    async def counter(self, path: AnyPath) -> float:
        """Read the total of a counter, which is 0 until the first :meth:`increment`."""
        from . import counters

        return counters.total_of(await counters.counter_shares(self, path_of(path)))

    def lock(
        self, path: AnyPath, *, ttl: float = LOCK_TTL_S, wait: float | None = None
    ) -> AbstractAsyncContextManager[Lock]:
        """Hold a :class:`Lock` for an ``async with`` block. It is exclusive among the clients of one node.

        Clients of different nodes can both get it. When those nodes hear from each other, the client with the lower
        token loses: its block is cancelled, and raises LockLost. The same happens if the lock cannot be renewed. A dead
        holder's lock ends after `ttl` seconds. Raises Refused (``contended``) if it is still held after `wait` seconds.
        """
        from .locks import locked

        return locked(self, path_of(path), ttl, wait)

    def resume_watch(
        self,
        file: str | PathLike[str],
        path: AnyPath = ROOT,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        latest: bool = False,
        keys: bool = False,
        wait_s: float = RESUME_WAIT_S,
        allow_older: bool = False,
    ) -> SavedWatch:
        """Like :meth:`watch`, but start with only the paths that have changed or gone since the last run with this
        state `file`, on any node. A change counts as handled when you ask for the next item, or leave the block without
        an exception; otherwise the next run reports its path again. Raises Refused (``bad_state``).

        If the node lacks changes that an earlier run has reported, it gets `wait_s` seconds to catch up; then the watch
        raises Unavailable (``behind``). With `allow_older`, it yields a :class:`Gap` and follows that node instead.
        """
        from .guarded_watch import GuardedWatch
        from .saved_watch import SavedWatch

        scope = scope_of(path, pattern, depth)
        if allow_older:
            stream = WatchStream(self._session, scope, latest=latest, keys=keys, wait_s=wait_s, allow_older=True)
        else:
            stream = GuardedWatch(self._session, scope, strict=True, latest=latest, keys=keys, wait_s=wait_s)
        return SavedWatch(stream, scope, file)

    # -- points ----------------------------------------------------------------------------------------------

    async def point(self, path: AnyPath) -> PointState:
        """Read a value with its meaning and quality, and its last command. The path need not have a value.

        The path of a device stands for its main part.
        """
        from .points import read_point

        with time_limit(READ_TIMEOUT_S):
            return await read_point(self, path_of(path))

    async def command(
        self,
        path: AnyPath,
        value: Any,
        *,
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the outcome so far is returned when it runs out
        ttl: float | None = None,
        author: str | None = None,
    ) -> Result:
        """Ask the device behind `path` to take `value`, and wait up to `timeout` seconds for the outcome.

        The reading at `path` is left to the device's agent. A value that no agent provides is written as its kind
        requires. With `ttl`, the command is a lease. One that may open an entrance is awaited for the ten seconds
        in which it can be sent. Raises Refused (``read_only``, ``bad_value``) and the errors of :meth:`set`.
        """
        from kvnode.model.outcomes import Outcome, Result

        from .entries import ONLY_STORED, may_lack_devices
        from .outcomes import command_group, outcomes
        from .points import command_path, fitted, group_writes, load_commanded
        from .undeclared import once_declared

        async def command() -> Result:
            points, where = await load_commanded(self, path_of(path), value)
            if (writes := group_writes(points, where, value, ttl)) is not None:
                return await command_group(self, points, writes, timeout, author)
            target = command_path(where, points.sources.get(where))
            written = await self.set(target, fitted(points, where, value), ttl=ttl, author=author)
            if is_catching_up and not points.is_point(where):
                return Result(Outcome.SENT, ONLY_STORED)
            return (await outcomes(self, points, {where: written.dot}, timeout))[where]

        with time_limit(timeout):
            is_catching_up = await may_lack_devices(self)
            return await once_declared(self, path_of(path), timeout, command)

    async def hold(
        self,
        path: AnyPath,
        value: Any,
        seconds: float,
        *,
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # as in command
        author: str | None = None,
    ) -> Result:
        """Like :meth:`command`, and keep rules and controllers from changing the value for `seconds`.

        Another person's command, a change at the device and :meth:`release` end the hold; a safety rule overrules it.
        """
        from . import holds as holding

        with time_limit(timeout):
            return await holding.hold(self, path_of(path), value, seconds, timeout, author or self._author)

    async def release(
        self,
        path: AnyPath,
        *,
        safety: bool = False,
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # as in command
        author: str | None = None,
    ) -> Result:
        """Give a point back to the rules, after a hold or a plain command, or end a controller's manual mode.

        With `safety`, delete its safety holds instead. A rule that still runs places its hold again.
        """
        from . import holds as holding

        with time_limit(timeout):
            if safety:
                return await holding.lift(self, path_of(path))
            return await holding.release(self, path_of(path), timeout, author or self._author)

    async def holds(self, path: AnyPath = ROOT) -> list[Hold]:
        """List the holds of safety rules and of people, and manual modes, at and below `path`."""
        from . import holds as holding

        with time_limit(READ_TIMEOUT_S):
            return await holding.holds(self, path_of(path))

    # -- history ---------------------------------------------------------------------------------------------

    async def history(self, path: AnyPath, *, limit: int = 100, since: datetime | None = None) -> History:
        """Read the current versions of `path`, and up to `limit` earlier ones, none older than `since`. Earlier
        versions are kept only for patterns listed in ``@.history``.
        """
        return await self.inspection.history(path_of(path), limit=limit, since=since)

    def changes(self, patterns: Patterns, since: datetime) -> ChangesStream:
        """Stream each recorded :class:`Change` that matches `patterns`, from `since` until now, oldest first. If a
        path's history starts later, :class:`Unrecorded` precedes its first change.
        """
        from .changes import ChangesStream

        return ChangesStream(self._session, patterns, since)

    async def undo(
        self,
        path: AnyPath,
        to: Dot | None = None,
        *,
        ack: str = "disk",
        timeout: float = WRITE_TIMEOUT_S,  # noqa: ASYNC109  # the node needs to know it
        author: str | None = None,
    ) -> tuple[Sibling, Written]:
        """Restore the previous version of `path`, or the version `to`, by compare-and-set. Restoring a delete deletes.
        Returns that version and the new write. Raises Refused (``no_history``, ``ambiguous``) and the errors of
        :meth:`set`.
        """
        with time_limit(timeout):
            found = await self.history(path, limit=MOST_RECALLED)
            former = found.former(to)
            expect: Expect = ABSENT if found.reading is None else found.reading.dots
            if former.deleted:
                return former, await self.delete(path, ack=ack, timeout=timeout, expect=expect, author=author)
            written = await self.set(path, former.value, ack=ack, timeout=timeout, expect=expect, author=author)
            return former, written

    # -- events ----------------------------------------------------------------------------------------------

    async def send(self, path: AnyPath, value: Any, *, author: str | None = None) -> None:
        """Send an event to the listeners on all connected nodes. It is not stored."""
        where, data = path_of(path), packed(value)
        timeout_s = math.inf if self._session.options.dates_events else WRITE_TIMEOUT_S
        await self._done(lambda id: p.SendEvent(id, where, data, author), timeout_s)

    def post(self, path: AnyPath, value: Any, refused: Callable[[KvError], None], *, author: str | None = None) -> bool:
        """Send an event without waiting for an answer. Returns False, and sends nothing, unless the connection is idle;
        use :meth:`send` then. If the node rejects the event, `refused` is called later.
        """
        event = p.SendEvent(self._session.next_id(), path_of(path), packed(value), author, quiet=True)
        return self._session.post(event, refused)

    def events(
        self,
        path: AnyPath = ROOT,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        back: float = 0,
    ) -> EventStream:
        """Stream an :class:`EventItem` for each event at and below `path`, from now on.

        A node remembers its last 1000 events until it stops. Those of the last `back` seconds come first, and again
        after each reconnect; `node`, `session` and `seq` identify an event.
        """
        return EventStream(self._session, scope_of(path, pattern, depth), round(back * 1000))

    # -- the node --------------------------------------------------------------------------------------------

    async def status(self) -> dict[str, Any]:
        """Read the node's status, as shown by ``kv status``."""
        found = await self._done(p.Status, READ_TIMEOUT_S, read=True)
        return dict(found)

    async def gc_explain(self, path: AnyPath) -> list[str]:
        """Explain why a deleted path is still remembered."""
        where = path_of(path)
        found = await self._done(lambda id: p.GcExplain(id, where), READ_TIMEOUT_S, read=True)
        return [str(line) for line in found]

    async def retire(self, name: str) -> None:
        """Remove a member from the cluster permanently. Raises Refused (``not_found``, ``still_linked``)."""
        await self._done(lambda id: p.Retire(id, name), WRITE_TIMEOUT_S)

    def dump(self, path: AnyPath = ROOT) -> DumpStream:
        """Stream the stored records at and below `path`, including tombstones."""
        return DumpStream(self._session, path_of(path))

    async def load(self, records: Iterable[bytes]) -> int:
        """Merge records from :meth:`dump` (each row's `record`) as if a peer had sent them. They do not replace newer
        versions. Returns how many were new.
        """
        wanted = tuple(records)
        return int(await self._done(lambda id: p.Load(id, wanted), WRITE_TIMEOUT_S, again=True))

    def backup(self) -> BackupStream:
        """Stream a snapshot of the node's store as chunks of a file for ``kv store restore``. It includes every write
        acknowledged as on disk before the call.
        """
        return BackupStream(self._session)

    async def compact(self) -> tuple[int, int]:
        """Reclaim unused space in the node's store. Returns its size in bytes before and after."""
        async with while_node_answers(self._session):
            before, after = await self._done(p.Compact, COMPACT_TIMEOUT_S, again=True)
        return int(before), int(after)

    async def _done(
        self, make: Callable[[int], AnyRequest], timeout_s: float, *, read: bool = False, again: bool = False
    ) -> Any:
        answer = await self._session.call(make(self._session.next_id()), timeout_s, read=read, again=again)
        return done_value(answer)


async def round_trip(client: Client) -> None:
    """Wait, without a time limit, until a node has read all that the client has sent to it."""
    await client._session.call(p.Ping(client._session.next_id()), math.inf, read=True)


def observe_writes(client: Client, callback: Callable[[Sequence[p.Op]], None]) -> None:
    """Call `callback` with the operations of each write that a node has acknowledged to the client."""
    client._on_written = callback


def disown(client: Client) -> None:
    """See :meth:`Session.disown`."""
    client._session.disown()
