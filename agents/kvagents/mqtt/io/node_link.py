"""Adapts the node's client to :class:`~kvagents.mqtt.tree.node.Node`, and delivers changes of the tree."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

import anyio

from kvagents.mqtt.tree import TreeUpstream
from kvagents.mqtt.tree.demand import ALWAYS
from kvagents.mqtt.tree.node import LazyWrites, Then, WriteResult
from kvnode.client import AckTimeout, CasFailed, Client, Del, KvError, Put, Unavailable
from kvnode.client.api import round_trip
from kvnode.client.waiting import until_current
from kvnode.core.path import Path
from kvnode.data.lateness import delayed

log: Final = logging.getLogger(__name__)

BATCH: Final = 1_000
"""The number of writes at which a batch is full."""
BATCH_BYTES: Final = 1 << 20
"""The size of the payloads at which a batch is full."""
BATCHES: Final = 3
"""Maximum number of batches in flight."""
CALLS: Final = 64
"""Maximum number of calls in flight, including events."""
WRITE_TIMEOUT_S: Final = 30.0
CATCH_UP_S: Final = 1.0
"""How long a node that is behind may keep the broker waiting. No retained message is delivered meanwhile."""
FIRST_CATCH_UP_S: Final = 5.0
"""The same at the broker's start, when the node may have yet to meet its peers."""


class _Write(NamedTuple):
    writes: Sequence[Put | Del]
    author: str
    then: Then

    @property
    def is_alone(self) -> bool:
        """True if other writers can make this fail, so it needs a batch of its own."""
        return any(write.expect is not None for write in self.writes)


class _Event(NamedTuple):
    path: Path
    value: Any
    author: str
    then: Then | None
    queued_at: float


class _Confirmation(NamedTuple):
    then: Callable[[], None]


class NodeLink:
    """Pipelines writes and events to the node, in order.

    `flush` is called after each step that may have produced output for clients.
    """

    def __init__(
        self, kv: Client, upstream: TreeUpstream, clock: Callable[[], float], flush: Callable[[], None]
    ) -> None:
        self._kv: Final = kv
        self._upstream: Final = upstream
        self._clock: Final = clock
        self._flush: Final = flush
        self._jobs: deque[_Write | _Event | _Confirmation] = deque()
        self._event_calls: Final[set[anyio.CancelScope]] = set()
        """The events and confirmations in flight. They end with their connection."""
        self._batches = 0
        self._idle: list[anyio.Event] = []
        self._stream: Final = kv.follow(ALWAYS, wait_s=CATCH_UP_S)
        upstream.demand.through(self._stream.add)
        upstream.outbox.posting = self
        upstream.broker.on_filter = lambda parsed: upstream.uses(parsed.levels[0])
        self.loaded: Final = anyio.Event()
        """Set once the retained messages and the entries of clients have been read."""

    async def run(self) -> None:
        """Follow the tree and send queued jobs until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._watch_link)
            for _ in range(CALLS):
                tasks.start_soon(self._work)
            await self._await_catch_up()
            await self._follow()

    # -- from the node -----------------------------------------------------------------------------------------

    async def _watch_link(self) -> None:
        there = False
        async for node in self._kv.link_changes():
            if there:
                self._upstream.broker.now = self._clock()
                self._upstream.node_lost()
                self._drop_jobs()
                self._flush()
            if node:
                self._upstream.node_connected(self, node, self._clock())
            if node or there:
                log.info("the node is %s", "connected" if node else "unreachable", extra={"at": node} if node else {})
            there = bool(node)

    def _drop_jobs(self) -> None:
        """Send nothing on the next connection that was meant for the last. The upstream hands it on with its delay."""
        for scope in self._event_calls:
            scope.cancel()
        jobs = self._jobs
        self._jobs = deque()
        for job in jobs:
            if isinstance(job, _Write):
                job.then(WriteResult.LOST, "")

    async def _await_catch_up(self) -> None:
        """Give a node that was off or restored time to catch up. It may retain a command that is long out of date."""
        with anyio.move_on_after(FIRST_CATCH_UP_S), suppress(KvError):
            await until_current(self._kv)

    async def _follow(self) -> None:
        async with self._stream as stream:
            is_loaded = False
            while True:
                found = await stream.take()
                self._upstream.broker.now = self._clock()
                self._upstream.apply(found)
                self._flush()
                if not is_loaded and not self._upstream.is_loading:
                    is_loaded = True
                    self.loaded.set()

    # -- to the node -------------------------------------------------------------------------------------------

    def write(self, writes: Sequence[Put | Del], author: str, then: Then) -> None:
        """See :class:`~kvagents.mqtt.tree.node.Node`."""
        self._put(_Write(writes, author, then))

    def send(self, path: Path, value: Any, author: str, then: Then | None) -> None:
        """See :class:`~kvagents.mqtt.tree.node.Node`."""
        self._put(_Event(path, value, author, then, self._clock()))

    def post(self, path: Path, value: Any, author: str, refused: Callable[[KvError], None]) -> bool:
        """See :class:`~kvagents.mqtt.tree.node.Posting`."""
        return not self._jobs and self._kv.post(path, value, refused, author=author)

    def confirm(self, then: Callable[[], None]) -> None:
        """See :class:`~kvagents.mqtt.tree.node.Posting`."""
        self._put(_Confirmation(then))

    def _put(self, job: _Write | _Event | _Confirmation) -> None:
        self._jobs.append(job)
        if self._idle:
            self._idle.pop().set()

    async def _work(self) -> None:
        """Run one of several job workers.

        Nothing is awaited between taking a job and passing it to the client, which preserves the order.
        """
        while True:
            job = self._jobs[0] if self._jobs else None
            if job is None or (isinstance(job, _Write) and self._batches >= BATCHES):
                wake = anyio.Event()
                self._idle.append(wake)
                await wake.wait()
                continue
            if isinstance(job, _Write):
                writes = self._joined()
                self._wake_next()
                await self._write(writes)
                continue
            self._jobs.popleft()
            self._wake_next()
            with anyio.CancelScope() as scope:
                self._event_calls.add(scope)
                await (self._send(job) if isinstance(job, _Event) else self._confirm(job))
            self._event_calls.remove(scope)

    def _wake_next(self) -> None:
        if self._jobs and self._idle:
            self._idle.pop().set()

    async def _confirm(self, job: _Confirmation) -> None:
        await round_trip(self._kv)
        job.then()
        self._flush()

    async def _send(self, job: _Event) -> None:
        outcome, why = WriteResult.DONE, ""
        try:
            await self._kv.send(job.path, job.value, author=delayed(job.author, self._clock() - job.queued_at))
        except Unavailable:
            outcome = WriteResult.LOST
        except KvError as error:
            outcome, why = WriteResult.REFUSED, error.message
        if job.then is not None:
            self._upstream.broker.now = self._clock()
            job.then(outcome, why)
            self._flush()

    def _joined(self) -> list[_Write]:
        """Take the next writes that can share a batch."""
        jobs: list[_Write] = []
        size = payloads = 0
        while self._jobs and size < BATCH and payloads < BATCH_BYTES:
            job = self._jobs[0]
            if not isinstance(job, _Write) or (jobs and (job.is_alone or job.author != jobs[0].author)):
                break
            self._jobs.popleft()
            jobs.append(job)
            size += len(job.writes)
            last = job.writes[-1]
            if isinstance(last, Put) and isinstance(last.value, (str, bytes)):
                payloads += len(last.value)
            if job.is_alone:
                break
        return jobs

    async def _write(self, jobs: list[_Write]) -> None:
        self._batches += 1
        try:
            outcome, why = await self._try(jobs)
            if outcome is WriteResult.REFUSED and len(jobs) > 1:  # one bad write fails the batch, so retry them singly
                results = [await self._try([job]) for job in jobs]
            else:
                results = [(outcome, why)] * len(jobs)
        finally:
            self._batches -= 1
        self._upstream.broker.now = self._clock()
        for job, (outcome, why) in zip(jobs, results, strict=True):
            job.then(outcome, why)
        self._flush()

    async def _try(self, jobs: list[_Write]) -> tuple[WriteResult, str]:
        writes = [write for job in jobs for write in job.writes]
        ack = "lazy" if all(isinstance(job.writes, LazyWrites) for job in jobs) else "disk"
        try:
            await self._kv.batch(writes, ack=ack, timeout=WRITE_TIMEOUT_S, author=jobs[0].author)
        except AckTimeout as error:
            log.warning("the node is slow to store messages: %s", error.message)
        except CasFailed as error:
            return WriteResult.CHANGED, error.message
        except Unavailable:
            return WriteResult.LOST, ""
        except KvError as error:
            return WriteResult.REFUSED, error.message
        return WriteResult.DONE, ""
