"""The single writer: group commit, and handling of store failures.

Changes that arrive during a commit are batched into the next one, and are also batched briefly if no client is
waiting. If the store fails, the node keeps running: pending data is merged (so it is bounded by the data, not by
the time the failure lasts) and tried again, with back-off; writes that ask for ``disk`` get an error. A store that
hangs counts as failing until it answers.

Slow work runs on a thread: anything other than a plain commit, and all commits unless the disk has proved to be
quick (see :mod:`.disk_speed`). Then the event loop commits, after its pending work, so that output for peers and
watchers leaves first.

A slow disk is often flash that wears out, and CPU time is cheap compared with its syncs, so commits to a disk that has
proved slow are dense.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, BinaryIO, Final, TypeVar

import anyio
import anyio.lowlevel
from msgspec.structs import replace

from kvnode.core.effects import Persist
from kvnode.data.system.backoff import backoff_s
from kvnode.data.system.wakeup import Wakeup
from kvnode.store.base import Batch, Store, StoreError, size_of
from kvnode.store.wal_store import WalStore
from kvnode.transport.callbacks import Callback, callback
from kvnode.transport.tasks import background_tasks
from kvnode.transport.worker import Worker

from .disk_speed import Pace
from .errors import Stopping
from .history_usage import PastUse
from .pending import PendingCall

LINGER_S: Final = 0.02
"""How long data is batched if no caller is waiting for it. A node that only receives replicated changes then syncs
fifty times a second instead of a thousand, which leaves the disk free for callers that do wait.
"""
MERGE_ABOVE: Final = 64
"""A batch with more transactions than this is merged into one."""
MAX_PENDING_BYTES: Final = 8 << 20
"""With this much waiting, heavy writers pause. If the store is failing they go on, and what waits is merged."""
MAX_PENDING_PAST_BYTES: Final = 16 << 20
"""The amount of history that waits for a failing store. Older versions are dropped, and counted."""
RETRY_FIRST_S: Final = 0.2
RETRY_MOST_S: Final = 30.0
BRIEF_LIMIT_S: Final = 5.0
"""The store hangs if a small commit takes this long. It is also the default time limit of a write."""
LONG_LIMIT_S: Final = 60.0
"""The same for other work, such as a checkpoint or a backup."""
LOOK_S: Final = 1.0
"""The interval of the checks for a hang."""
NAMES_S: Final = 2.0
"""The interval of the checks that the store's files still have their names."""

T = TypeVar("T")


class Writer:
    """Commits transactions in order.

    `done` receives the token up to which everything is durable. `failing` receives the reason for a store failure, or
    None on recovery. Both are called on the event loop. `clock` times commits, and `cpu_clock` returns the CPU time of
    the process. These two count seconds, and are also called on the thread.
    """

    def __init__(
        self,
        store: Store,
        done: Callable[[int], None],
        failing: Callable[[str | None], None],
        *,
        clock: Callable[[], float] = time.perf_counter,
        cpu_clock: Callable[[], float] = time.process_time,
    ) -> None:
        self._store: Final = store
        self._done: Final = done
        self._failing: Final = failing
        self._clock: Final = clock
        self._cpu_clock: Final = cpu_clock
        self._pace: Final = Pace()
        self._worker: Final = Worker("store")
        self._pending: list[Persist] = []
        self._pending_bytes = 0
        """The size of the transactions that were added since the last commit or merge."""
        self._urgent = False
        """True if a caller is waiting for the task to commit `_pending`."""
        self._lingers = False
        self._in_flight = 0
        self._in_job = False
        """True while a job is running."""
        self._jobs: deque[PendingCall[Any]] = deque()
        self._wake: Final = Wakeup()
        self._inline: Callback | None = None
        """Schedules a commit on the event loop; None unless the writer is running."""
        self._inline_due = False
        self._ending = False
        self._calling: Final = Wakeup()
        """Set while a call to the store runs on the thread."""
        self._left_s = 0.0
        """The time that this call has left."""
        self.hangs = False
        """True if `failure` is a call that has not returned."""
        self.failure: str | None = None
        """The store's current error; None while it works."""
        self.commits = 0
        self.rows = 0
        self.failures = 0
        self.past_use: Final = PastUse()

    async def backup(self) -> BinaryIO:
        """Return a copy of the store; see :meth:`kvnode.store.base.Store.backup`. Raises StoreError, Stopping."""
        return await self._call(self._store.backup)

    async def compact(self) -> tuple[int, int]:
        """Reclaim unused space; see :meth:`kvnode.store.base.Store.compact`. Raises StoreError, Stopping."""
        return await self._call(self._store.compact)

    async def read_back(self, low: bytes, limit: int) -> list[tuple[bytes, bytes | None]]:
        """Return the stored rows; see :meth:`kvnode.store.base.Store.read_back`. Raises StoreError, Stopping."""
        return await self._call(partial(self._store.read_back, low, limit))

    async def past(self, low: bytes, high: bytes, limit: int) -> list[tuple[bytes, bytes]]:
        """Return history rows; see :meth:`kvnode.store.base.Store.past`. Raises StoreError, Stopping."""
        return await self._call(partial(self._store.past, low, high, limit))

    async def forget_past(self, keys: Sequence[bytes]) -> None:
        """Delete history rows. Raises StoreError, Stopping."""
        await self._call(partial(self._store.forget_past, keys))

    @property
    def pending(self) -> int:
        """The number of transactions not yet durable, including those being committed."""
        return len(self._pending) + self._in_flight

    def add(self, persist: Persist) -> None:
        """Queue a transaction to be committed in order: soon, or immediately after :meth:`hurry`."""
        self._pending.append(persist)
        self._pending_bytes += size_of((persist,))
        if persist.past:
            self.past_use.add(persist.past)
        is_large = self._pending_bytes >= MAX_PENDING_BYTES
        if is_large or len(self._pending) > MERGE_ABOVE:
            self.hurry()
            if self.hangs or (is_large and self.failure is not None):
                self._keep_merged(self._pending)
        elif not self._lingers:
            self._wake.set()

    @property
    def is_backed_up(self) -> bool:
        """True if the store works, but more slowly than data arrives."""
        return self._pending_bytes >= MAX_PENDING_BYTES and self.failure is None

    def _keep_merged(self, batch: Sequence[Persist]) -> None:
        """Keep these transactions for a failing store, as one that is no larger than the tree and some history."""
        whole = merged(batch)
        past = deque(whole.past)
        size = sum(len(item.record) for item in past)
        while size > MAX_PENDING_PAST_BYTES:
            size -= len(past.popleft().record)
            self.past_use.dropped += 1
        self._pending = [replace(whole, past=list(past))]
        self._pending_bytes = 0

    def hurry(self) -> None:
        """Commit without delay, because a caller is waiting for the queued data."""
        if not self._pending or self._urgent:
            return
        if self._inline is not None and self._pace.is_quick and not self._is_busy:
            self._inline_due = True
            self._inline.ask()
        else:
            self._commit_soon()

    def _commit_soon(self) -> None:
        """Make the task commit immediately."""
        self._urgent = True
        self._wake.set()

    @property
    def _commits_inline(self) -> bool:
        """True if the event loop, rather than the task, is about to commit the pending data.

        Jobs and shutdown must follow that data, so they do not wait for the event loop to commit it.
        """
        return self._inline_due and not self._is_urgent

    @property
    def _is_busy(self) -> bool:
        """True if running or queued work must precede an inline commit."""
        return bool(self._in_flight or self._in_job or self._jobs or self.failure)

    def _commit_inline(self) -> None:
        """Commit on the event loop, bypassing the task, if a caller is waiting and the disk is fast."""
        self._inline_due = False
        batch = self._pending
        if not batch:
            return
        if self._is_busy or len(batch) > MERGE_ABOVE or not self._store.is_brief(batch):
            self._commit_soon()
            return
        self._pending, self._urgent = [], False
        self._pending_bytes = 0
        try:
            self._pace.held_up(self._timed(batch, dense=_is_dense(batch)))
        except StoreError as err:
            self._failed(batch, err)
            self._commit_soon()
        else:
            self._committed(batch)

    async def _call(self, do: Callable[[], T]) -> T:
        """Run `do` where commits run, between two of them, after an attempt to commit the data now pending.

        Raises whatever `do` raises, or Stopping. Waits for `do` even if the caller is cancelled, because its result may
        need closing.
        """
        if self._ending:
            raise Stopping
        job = PendingCall(do)
        self._jobs.append(job)
        self._wake.set()
        with anyio.CancelScope(shield=True):
            await job.event.wait()
        return job.outcome()

    async def run(self) -> None:
        """Commit until :meth:`end`, then flush the pending data, or drop it if the store fails."""
        self._inline = callback(self._commit_inline)
        try:
            async with anyio.create_task_group() as tasks, background_tasks() as background:
                tasks.start_soon(self._inline.run)
                background.start_soon(self._watch_calls)
                if isinstance(self._store, WalStore):
                    background.start_soon(self._watch_names, self._store)
                try:
                    await self._run()
                finally:
                    self._inline.end()
                    self._ending = True
                    while self._jobs:  # left by a crash; their callers cannot be cancelled
                        self._jobs.popleft().answer(Stopping())
        finally:
            self._inline = None
            self._worker.close()

    async def _run(self) -> None:
        retries = 0
        while self._pending or self._jobs or not self._ending:
            sound = not self._pending or self._commits_inline or await self._commit()
            if self._jobs:
                await self._work()  # the job may have fixed the failure, so retry without delay
            elif not sound and self._ending:
                return
            elif not sound:
                await self._pause(backoff_s(retries, RETRY_FIRST_S, RETRY_MOST_S))
                retries += 1
            else:
                retries = 0
                await self._wait_for_work()

    def end(self) -> None:
        """Signal the end of input: run() returns after its last commit."""
        self._ending = True
        self._wake.set()

    async def _woken(self) -> None:
        """Wait for new work."""
        self._wake.clear()
        await self._wake.wait()

    async def _wait_for_work(self) -> None:
        while not (self._pending or self._jobs or self._ending):
            await self._woken()
        if self._is_urgent:
            return
        self._lingers = True
        with anyio.move_on_after(LINGER_S):
            while not self._is_urgent:
                await self._woken()
        self._lingers = False

    @property
    def _is_urgent(self) -> bool:
        """True if there is a reason to stop batching."""
        return self._urgent or bool(self._jobs) or self._ending

    async def _pause(self, delay_s: float) -> None:
        """Wait before retrying. A job or shutdown cuts the wait short."""
        with anyio.move_on_after(delay_s):
            while not (self._jobs or self._ending):
                await self._woken()

    async def _work(self) -> None:
        """Run the oldest job. Nothing is committed meanwhile, not even by the event loop."""
        job = self._jobs.popleft()
        self._in_job = True
        try:
            job.result = await self._off_loop(job.do)
        except Exception as err:
            job.answer(err)
        else:
            job.answer()
        finally:
            self._in_job = False

    async def _off_loop(self, do: Callable[[], T]) -> T:
        """Call the store: on the thread, if it may block."""
        if self._store.blocking:
            return await self._on_thread(do, LONG_LIMIT_S)
        result = do()
        await anyio.lowlevel.checkpoint()
        return result

    async def _on_thread(self, do: Callable[[], T], limit_s: float) -> T:
        """Call the store. After `limit_s`, it counts as failing until the call returns."""
        self._left_s = limit_s
        self._calling.set()
        try:
            return await self._worker.run(do)
        finally:
            self._calling.clear()
            if self.hangs:
                self.hangs = False
                self._set_failure(None)

    async def _watch_calls(self) -> None:
        """Notice a hang. Time is counted in steps, so that a pause of the whole process is not blamed on the disk."""
        while True:
            await self._calling.wait()
            await anyio.sleep(LOOK_S)
            self._left_s -= LOOK_S
            if self._calling.is_set() and self._left_s <= 0 and self.failure is None:
                self.hangs = True
                self._set_failure("the disk does not answer; check the kernel log, and replace the disk if this lasts")

    async def _watch_names(self, store: WalStore) -> None:
        """Notice a move of the data folder without a commit. The last ones may have come after the owner's copy."""
        own_failure = None
        while True:
            await anyio.sleep(NAMES_S)
            if self.failure is not None and not store.has_moved:
                continue  # a job would cut the pause between retries short, and each of those checks too
            try:
                await self._call(store.check_names)
            except Stopping:
                return
            except StoreError as err:
                own_failure = str(err)
                self._set_failure(own_failure)
            else:
                if self.failure == own_failure:
                    self._set_failure(None)

    async def _commit(self) -> bool:
        batch, self._pending, self._urgent = self._pending, [], False
        self._pending_bytes = 0
        if len(batch) > MERGE_ABOVE:
            batch = [merged(batch)]
        self._in_flight = len(batch)
        try:
            await self._store_all(batch)
        except StoreError as err:
            self._failed(batch, err)
            return False
        finally:
            self._in_flight = 0
        self._committed(batch)
        return True

    def _committed(self, batch: Sequence[Persist]) -> None:
        self.commits += 1
        self.rows += sum(len(p.rows) for p in batch)
        self._set_failure(None)
        self._done(batch[-1].token)

    def _failed(self, batch: Sequence[Persist], err: StoreError) -> None:
        """Keep a failed batch to be retried with everything added since."""
        self._pace.failed()
        self.failures += 1
        self._keep_merged([*batch, *self._pending])
        self._set_failure(str(err) or type(err).__name__)

    async def _store_all(self, batch: Sequence[Persist]) -> None:
        """Commit, on the thread if it may block. Raises StoreError."""
        dense = self._pace.is_slow or _is_dense(batch)
        if not self._store.blocking:
            self._store.commit(batch, dense=dense)
        elif self._store.is_brief(batch):
            seconds, cpu_s = await self._on_thread(partial(self._timed_with_cpu, batch, dense=dense), BRIEF_LIMIT_S)
            self._pace.took_on_thread(seconds, cpu_s)
        else:
            await self._on_thread(partial(self._store.commit, batch, dense=dense), LONG_LIMIT_S)

    def _timed(self, batch: Sequence[Persist], *, dense: bool) -> float:
        """Commit, and return the duration in seconds, excluding the wait for the thread."""
        began = self._clock()
        self._store.commit(batch, dense=dense)
        return self._clock() - began

    def _timed_with_cpu(self, batch: Sequence[Persist], *, dense: bool) -> tuple[float, float]:
        """Like :meth:`_timed`, but also return the CPU time that all threads used meanwhile."""
        before = self._cpu_clock()
        seconds = self._timed(batch, dense=dense)
        return seconds, self._cpu_clock() - before

    def _set_failure(self, why: str | None) -> None:
        if why != self.failure:
            self.failure = why
            self._failing(why)


def _is_dense(batch: Sequence[Persist]) -> bool:
    return any([persist.dense for persist in batch])  # noqa: C419  # faster than a generator


def merged(batch: Sequence[Persist]) -> Persist:
    """Merge a sequence of transactions into one with the same effect on the store."""
    whole = Batch(batch)
    content = (whole.rows, whole.known, whole.meta, whole.quarantine, whole.past)
    return Persist(batch[-1].token, *content, dense=_is_dense(batch), catching_up=whole.catching_up)
