"""A small pool of long-lived tasks for those jobs of a connection that have to wait.

Starting a task per request would cost more than most requests do. An idle task takes the oldest job, so jobs start in
FIFO order, and each task can be waiting in one job at a time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvnode.data.system.wakeup import Wakeup

Job = Callable[[], Awaitable[None]]


class Jobs:
    """A pool of at most `max_workers` tasks in `tasks`. `max_waiting` jobs may queue before :meth:`room` blocks."""

    def __init__(self, tasks: TaskGroup, *, max_workers: int, max_waiting: int) -> None:
        self._tasks: Final = tasks
        self._max_workers: Final = max_workers
        self._max_waiting: Final = max_waiting
        self._waiting: deque[Job] = deque()
        self._idle: deque[anyio.Event] = deque()
        self._workers = 0
        self._roomy: Final = Wakeup()

    def add(self, job: Job) -> None:
        """Queue a job, which must not raise."""
        self._waiting.append(job)
        if self._idle:
            self._idle.popleft().set()
        elif self._workers < self._max_workers:
            self._workers += 1
            self._tasks.start_soon(self._work)

    @property
    def full(self) -> bool:
        """True if too many jobs are queued."""
        return len(self._waiting) >= self._max_waiting

    async def room(self) -> None:
        """Wait until the queue has room."""
        while self.full:
            self._roomy.clear()
            await self._roomy.wait()

    async def _work(self) -> None:
        while True:
            while self._waiting:
                job = self._waiting.popleft()
                if not self.full:
                    self._roomy.set()
                await job()
            free = anyio.Event()
            self._idle.append(free)
            await free.wait()
