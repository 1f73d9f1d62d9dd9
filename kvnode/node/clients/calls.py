"""Client requests other than writes: events, retiring, loading and maintenance."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final

from anyio.abc import TaskGroup

from kvnode.codec import client_messages as p
from kvnode.core.change import Change
from kvnode.core.effects import Now, Refused
from kvnode.core.entry import decode_record
from kvnode.core.path import Path
from kvnode.node.errors import NodeError, RefusedError, Stopping

from .admin import Answer
from .follow import Sender
from .load import take_in
from .shared import Shared
from .validation import RequestError, check_value, checked_path, failure
from .worker_pool import Jobs


class ClientCalls:
    """Runs slow requests on a few tasks in `tasks`, and passes the replies to `send`.

    `handlers` maps request types to handlers, which raise RequestError to refuse a request immediately.
    """

    def __init__(
        self,
        shared: Shared,
        tasks: TaskGroup,
        send: Callable[[p.Message], object],
        author: Callable[[str | None], str],
        principal: str | None,
    ) -> None:
        self._principal: Final = principal
        self._driver: Final = shared.driver
        self._send: Final = send
        self._author: Final = author
        self._readers_ahead: Final = shared.readers_ahead
        self._memory: Final = shared.memory
        self._senders: Final = shared.senders
        self._jobs: Final = Jobs(tasks, max_workers=shared.limits.workers, max_waiting=shared.limits.waiting)
        self._cancelled: set[int] = set()
        self._in_work: set[int] = set()
        self.handlers: Final[dict[type[p.Message], Callable[[Any], None]]] = {
            p.SendEvent: self._send_event,
            p.Retire: partial(self._call, self._retire),
            p.Load: self._load,
            **{kind: partial(self._inspect, answer) for kind, answer in shared.inspector.answers.items()},
        }

    def answer(self, answers: Mapping[type[p.Message], Callable[[Any], Awaitable[Any]]]) -> None:
        """Register more request handlers, each of which returns the value for Done."""
        for kind, function in answers.items():
            self.handlers[kind] = partial(self._call, function)

    @property
    def is_full(self) -> bool:
        """True if the caller should pause submitting requests."""
        return self._jobs.full

    async def room(self) -> None:
        """Wait until there is room for more requests."""
        await self._jobs.room()

    def cancel(self, id: int) -> None:
        """Cancel a request for the client. If it has not started, it never will."""
        if id in self._in_work:
            self._cancelled.add(id)

    def _send_event(self, request: p.SendEvent) -> None:
        path = checked_path(request.path)
        check_value(request.value)
        if not self._driver.post(self._send_checked_event, request, path):
            self._send(failure(request.id, Stopping()))

    def _send_checked_event(self, now: Now, request: p.SendEvent, path: Path) -> None:
        author = self._author(request.author)
        event = self._driver.replica.send_event(path, request.value, author, now, self._principal)
        if isinstance(event, Refused):
            self._send(failure(request.id, RefusedError(event)))
            return
        self._senders[event.seq] = Sender(self, request.served, is_dated=request.sent_ms is not None)
        if not request.quiet:
            self._send(p.Done(request.id))

    async def _retire(self, request: p.Retire) -> None:
        refused = await self._driver.call(lambda replica, now: replica.retire(request.name, now))
        if refused is None:
            return
        is_forgotten_member = refused.code == "not_found" and self._readers_ahead.give_up(request.name)
        if not is_forgotten_member:
            raise RefusedError(refused)

    def _load(self, request: p.Load) -> None:
        try:
            records = [decode_record(record) for record in request.records]
        except ValueError as err:
            raise RequestError("bad_value", f"not a stored record: {err}") from None
        if self._memory is not None:
            bodies = [version.details for siblings in records for version in siblings if not version.is_tombstone]
            self._memory.check([Change(Path(body.path), bytes(body.value)) for body in bodies])
        self._call(lambda _: self._driver.call(lambda replica, now: take_in(replica, records, now)), request)

    def _inspect(self, answer: Answer, request: Any) -> None:
        """Handle an administrative request."""
        self._call(lambda request: answer(request, self._author(getattr(request, "author", None))), request)

    def _call(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> None:
        """Run a handler in the pool, and reply with its value or its refusal."""
        id = request.id
        self._in_work.add(id)

        async def job() -> None:
            if id not in self._cancelled:
                try:
                    reply: p.Message = p.Done(id, await handler(request))
                except NodeError as err:
                    reply = failure(id, err)
                if id not in self._cancelled:
                    self._send(reply)
            self._in_work.discard(id)
            self._cancelled.discard(id)

        self._jobs.add(job)
