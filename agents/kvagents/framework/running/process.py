"""The event loop of a program that runs until SIGINT or SIGTERM: an agent, a server or a simulated device."""

from __future__ import annotations

import importlib.util
import logging
import signal
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import anyio
from anyio.abc import TaskGroup

log: Final = logging.getLogger(__name__)


def run_loop(main: Callable[[], Awaitable[None]]) -> None:
    """Run `main` on a new event loop, using uvloop if it is installed."""
    anyio.run(main, backend_options={"use_uvloop": importlib.util.find_spec("uvloop") is not None})


@asynccontextmanager
async def until_signal() -> AsyncIterator[TaskGroup]:
    """Yield a task group. The end of the block waits for SIGINT or SIGTERM, then cancels the tasks."""
    with anyio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async with anyio.create_task_group() as tasks:
            yield tasks
            number = await anext(signals)
            log.info("ending", extra={"signal": signal.Signals(number).name})
            tasks.cancel_scope.cancel()
