"""A client session, from hello to disconnect.

A request is handled in the event loop callback that read it, and answered there unless it has to wait. Another callback
(see :mod:`.open_streams`) drives the streams as fast as the connection allows, and a small task pool runs slow
requests. A slow client never delays another: calls pause their own reader, streams are bounded (see :mod:`.watch`), and
a client that stops reading altogether is disconnected.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import Any, Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup
from msgspec.structs import replace

from kvnode.codec import client_messages as p
from kvnode.codec.admin_messages import History, Recalled
from kvnode.codec.client import FEATURES, LAST_REQUEST, WireError, decode_request, encode_part, framed, id_of
from kvnode.codec.framing import FrameError, frame
from kvnode.core.effects import Notify
from kvnode.core.path import path_key
from kvnode.data.clock import SYSTEM
from kvnode.data.lateness import PROMPT_S, delayed
from kvnode.node.driver import READ_BYTES
from kvnode.node.membership import Caller
from kvnode.security.rights import Rights, Visit
from kvnode.transport.connection import Connection, ConnectionClosed
from kvnode.transport.frame_reader import Frames

from .calls import ClientCalls
from .gate import Gate
from .open_streams import OpenStreams
from .outside_view import ViewCheck
from .shared import Shared
from .totals import is_total
from .trust import TrustCalls
from .validation import RequestError, checked_path, failure
from .writes import ClientWrites

SOFTWARE: Final = "kvnode"

_BRINGS_DATA: Final = frozenset({p.Batch, p.SendEvent, p.Load})
AUTHORS_KEPT: Final = 512
"""The number of checked authors that a session remembers."""
VISIT_CHECK_S: Final = 10.0
"""The longest that a guest stays connected after the clock has been set past the end of their visit."""


class ClientSession:
    """A client session, from hello to disconnect. Work other than reading runs in `tasks`, which end with it."""

    def __init__(
        self,
        shared: Shared,
        connection: Connection,
        frames: Frames,
        hello: p.ClientHello,
        tasks: TaskGroup,
        caller: Caller,
    ) -> None:
        self.label: Final = f"{hello.author or 'a program'} at {connection.peer.rpartition(':')[0]}"
        self._caller: Final = caller
        self._author: Final = hello.author
        rights = shared.membership.rights(caller)
        self._login_place: Final = shared.membership.login_place(caller, rights)
        self._signed = lru_cache(AUTHORS_KEPT)(partial(shared.signed, caller, rights))
        self._gate: Final = Gate(rights, caller.user, shared.access, shared.totals)
        wants_totals = p.TOTALS in hello.features
        self._entry_at: Final = shared.totals.total_or_stored if wants_totals else shared.driver.replica.tree.get
        self._encoder: Final = shared.encoder_for(self._gate)
        self._trust: Final = TrustCalls(shared.membership, caller, shared.access)
        self._shared: Final = shared
        self._driver: Final = shared.driver
        view = shared.driver.replica.state.view
        self._view_check: Final = None if view is None else ViewCheck(view, hello.author, shared.unmet_needs)
        self._limits: Final = shared.limits
        self._connection: Final = connection
        self._frames: Final = frames
        self._tasks: Final = tasks
        self._writes: Final = ClientWrites(shared, self._gate, self._send, self._author_of, caller.user, hello.features)
        self._read_at = 0
        self._is_on_this_host: Final = connection.peer.startswith(("unix", "memory:"))
        self._greeted_at: Final = SYSTEM.steady()
        self._room = READ_BYTES
        """The bytes of writes and events that may come before the reader waits for the driver."""
        self._rest: list[bytes] = []
        """Requests that have been received but not yet handled."""
        self._heard = True
        self._calls: Final = ClientCalls(shared, tasks, self._send, self._author_of, caller.user)
        self._calls.answer(self._trust.answers)
        self._streams: Final = OpenStreams(
            shared, connection, tasks, self._gate, self._send, self._calls, wants_totals=wants_totals
        )
        self._handlers: Final[dict[type[p.Message], Callable[[Any], None]]] = {
            p.Get: self._get,
            p.Batch: self._batch,
            p.Status: self._status,
            p.GcExplain: self._gc_explain,
            p.Ping: self._ping,
            p.Cancel: self._cancel,
            **self._calls.handlers,
            **self._streams.handlers,
            History: self._history,
            p.SendEvent: self._send_event,
        }

    def _author_of(self, claimed: str | None) -> str:
        return self._signed(self._author if claimed is None else claimed)

    @property
    def stream_count(self) -> int:
        """The number of open streams."""
        return len(self._streams)

    @property
    def is_plain(self) -> bool:
        """True if locking the cluster would shut this client out."""
        return self._shared.membership.is_plain(self._connection)

    async def run(self, version: int) -> None:
        """Serve until the connection closes."""
        replica = self._driver.replica
        self._send(
            p.ServerHello(
                version,
                replica.name,
                replica.session,
                SOFTWARE,
                principal=self._caller.user,
                features=FEATURES,
                requests=LAST_REQUEST,
                behind=self._shown(self._driver.behind_by()),
            )
        )
        self._streams.start()
        self._tasks.start_soon(self._close_when_idle)
        self._tasks.start_soon(self._writes.run)
        if self._view_check is not None:
            self._tasks.start_soon(self._view_check.run)
        if self._gate.rights.visit is not None:
            self._tasks.start_soon(self._close_after, self._gate.rights.visit)
        try:
            await self._read()
        except ConnectionClosed:
            return
        except FrameError as err:
            why = str(err)
        self._connection.queue(framed(p.Fail(0, "protocol_error", why)))
        await self._connection.finish(why)

    def close(self) -> None:
        """Unsubscribe the finished session from all notifications."""
        self._trust.close()
        self._writes.close()
        self._streams.close()

    def rights_changed(self) -> None:
        """Handle a trust set change, restarting the client's streams if its rights differ."""
        if not self._shared.membership.still_admits(self._caller):
            self._dismiss("the login was withdrawn")
            return
        self._trust.changed()
        rights = self._shared.membership.rights(self._caller)
        self._signed = lru_cache(AUTHORS_KEPT)(partial(self._shared.signed, self._caller, rights))
        before = self._gate.rights
        if rights.operator != before.operator or rights.visit != before.visit:
            self._connection.close("the user's rights have changed")  # a session is set up for these when it begins
            return
        if rights.terms != before.terms:
            self._streams.change_rights(self._shared.access.effective_rights(rights))

    def _dismiss(self, why: str) -> None:
        """Send the client the reason for its refusal, and close the connection."""
        self._gate.rights = Rights(())
        self._connection.queue(framed(p.Fail(0, "login_required", why)))
        self._connection.push()
        self._connection.close(why)

    def peers_changed(self) -> None:
        """See :meth:`OpenStreams.peers_changed`."""
        self._streams.peers_changed()

    def policy_changed(self, changes: Sequence[Notify]) -> None:
        """Renew the rights that depend on the tree, and restart the streams if the user may now read other paths."""
        before = self._gate.rights
        self._gate.rights = self._shared.access.effective_rights(before)
        if self._shared.access.changes_view(before, changes):
            self._streams.begin_anew()

    # -- tasks -----------------------------------------------------------------------------------------------

    async def _read(self) -> None:
        """Read requests, pausing when full or to yield to others. Raises ConnectionClosed, FrameError."""
        limits, connection, writes, calls = self._limits, self._connection, self._writes, self._calls
        while True:
            if not self._rest:
                await self._frames.deliver(self._take_all)
            if self._room <= 0:
                await self._driver.admit()
                self._room = READ_BYTES
            if writes.is_full:
                await writes.room()
            if calls.is_full:
                await calls.room()
            if connection.queued_bytes > limits.output_bytes:
                await connection.drained(limits.drained_bytes)
            await anyio.lowlevel.checkpoint()
            if self._rest:
                self._take_all(self._rest)

    def _take_all(self, payloads: list[bytes]) -> bool:
        """Handle requests. Return False if the reader must pause; it later resumes with those in `_rest`."""
        self._heard = True
        self._read_at = self._driver.expect().mono
        try:
            return self._take_some(payloads)
        finally:
            self._driver.proceed()

    def _take_some(self, payloads: list[bytes]) -> bool:
        self._rest = []
        limits, connection, writes, calls = self._limits, self._connection, self._writes, self._calls
        turn = limits.turn_requests
        for at, payload in enumerate(payloads, 1):
            kind = self._take(payload)
            if kind in _BRINGS_DATA:
                self._room -= len(payload)
            waits = kind is not p.Get  # a Get is answered immediately
            if (
                (waits and (self._room <= 0 or writes.is_full or calls.is_full))
                or connection.queued_bytes > limits.output_bytes
                or at == turn
            ):
                self._rest = payloads[at:]
                return False
        return True

    async def _close_after(self, visit: Visit) -> None:
        while (left_s := visit.until_s - SYSTEM.now().timestamp()) > 0:  # noqa: ASYNC110  # a set clock raises no event
            await anyio.sleep(min(left_s, VISIT_CHECK_S))
        self._dismiss("the visit has ended")

    async def _close_when_idle(self) -> None:
        """Close the connection if the client has silently disappeared. Until then, its login is in use."""
        while self._heard:
            self._heard = False
            await self._shared.login_uses.note(self._login_place)
            await anyio.sleep(self._limits.idle_s)
        self._connection.close(f"nothing was heard for {self._limits.idle_s:g} s")

    def _send(self, message: p.Message) -> int:
        """Queue a message and return its payload size."""
        return self._send_encoded(getattr(message, "id", 0), encode_part(message))

    def _send_encoded(self, id: int, payload: bytes) -> int:
        """Queue an encoded reply to request `id` and return its payload size."""
        try:
            data = frame(payload)
        except FrameError as err:
            payload = encode_part(p.Fail(id, "too_large", str(err)))
            data = frame(payload)
        if not self._connection.queue(data):
            self._connection.close("it reads too slowly")
        return len(payload)

    # -- requests --------------------------------------------------------------------------------------------

    def _take(self, payload: bytes) -> type[p.Message] | None:
        """Handle a request and return its type."""
        try:
            request = decode_request(payload)
        except WireError as err:
            self._send(p.Fail(id_of(payload), err.code, str(err)))
            return None
        kind = type(request)
        try:
            self._gate.check(request)
            if self._view_check is not None:
                self._view_check.check(request)
            self._handlers[kind](request)
        except RequestError as refused:
            self._send(failure(request.id, refused))
        return kind

    def _get(self, request: p.Get) -> None:
        id, key = request.id, request.key
        self._send_encoded(id, self._encoder.got(id, key, self._entry_at(key)))

    def _history(self, request: History) -> None:
        """Answer for a counter with its total alone, since only its shares have earlier versions."""
        path = checked_path(request.path)
        entry = self._entry_at(path.key)
        if not is_total(entry):
            self._calls.handlers[History](request)
            return
        row = self._shared.encoder.encode(path.key, entry[:1])
        policy = str(self._driver.replica.policy_of(path))
        self._send(p.Done(request.id, Recalled(row, vectors={}, policy=policy, keeps=None, past=(), more=False)))

    def _status(self, request: p.Status) -> None:
        status = self._shared.status()
        if self._gate.view is not None:  # the other fields reveal the members and their activity
            shown = ("node", "cluster", "version", "ready", "current", "starting", "alone", "members_away")
            behind = self._shown(status["behind"])
            status = {key: status[key] for key in shown if key in status} | {"behind": behind}
        self._send(p.Done(request.id, status))

    def _shown(self, behind: int | None) -> int | None:
        """Hide the number of missing changes from a user who may not see the activity of others."""
        return behind if behind == 0 or self._gate.view is None else None

    def _gc_explain(self, request: p.GcExplain) -> None:
        key = path_key(checked_path(request.path))
        self._send(p.Done(request.id, self._driver.replica.forget.explain(key)))

    def _ping(self, request: p.Ping) -> None:
        self._send(p.Pong(request.id, self._clock_ms()))

    def _batch(self, request: p.Batch) -> None:
        if not self._refuse_if_late(request):
            self._writes.take(request, self._read_at)

    def _send_event(self, request: p.SendEvent) -> None:
        """Within a host, an event is late only if the host is busy. Its sender would not repeat a press."""
        if request.sent_ms is not None and (delay_s := (self._clock_ms() - request.sent_ms) / 1000) >= PROMPT_S:
            author = self._author if request.author is None else request.author
            request = replace(request, author=delayed(author, delay_s))
        if self._is_on_this_host or not self._refuse_if_late(request):
            self._calls.handlers[p.SendEvent](request)

    def _clock_ms(self) -> int:
        return int((SYSTEM.steady() - self._greeted_at) * 1000)

    def _refuse_if_late(self, request: p.Batch | p.SendEvent) -> bool:
        """Refuse a request that its sender has given up by now, and return True if so."""
        if request.deadline_ms is None or (clock_ms := self._clock_ms()) <= request.deadline_ms:
            return False
        message = "the request reached the node too late, and was not carried out"
        self._send(p.Fail(request.id, "overloaded", message, {"clock_ms": clock_ms}))
        return True

    def _cancel(self, request: p.Cancel) -> None:
        if request.id in self._streams:
            self._streams.end(request.id)
        else:
            self._writes.cancel(request.id)
            self._calls.cancel(request.id)
