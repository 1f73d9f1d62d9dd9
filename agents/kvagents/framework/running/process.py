"""The event loop of a program that runs until SIGINT or SIGTERM: an agent, a server or a simulated device."""

from __future__ import annotations

import gc
import importlib.util
import logging
import signal
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvnode.service.stop_order import LAST_CALL, Turn, stay_if_called

log: Final = logging.getLogger(__name__)

START_S: Final = 10.0
"""Objects that exist this long after the start are treated as permanent."""
_FULL_PASS_AFTER: Final = 1_000
"""Until then, the collector makes this many partial passes before a full one, which would block a starting driver."""
_SWITCH_S: Final = 0.0005
"""While a worker thread plans, the loop waits this long for the interpreter after each system call. Python's default
is 5 ms, and a command takes dozens of calls."""


def run_loop(main: Callable[[], Awaitable[None]]) -> None:
    """Run `main` on a new event loop, using uvloop if it is installed."""
    sys.setswitchinterval(_SWITCH_S)
    gc.freeze()  # the modules stay
    gc.enable()
    anyio.run(main, backend_options={"use_uvloop": importlib.util.find_spec("uvloop") is not None})


@asynccontextmanager
async def until_signal(turn: Turn | None = None) -> AsyncIterator[TaskGroup]:
    """Yield a task group. The end of the block waits for SIGINT or SIGTERM, and its turn, then cancels the tasks."""
    with anyio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, LAST_CALL) as signals:
        async with nullcontext() if turn is None else turn.held(), anyio.create_task_group() as tasks:
            tasks.start_soon(_freeze_start)
            yield tasks
            number = await anext(signals)
            log.info("ending", extra={"signal": signal.Signals(number).name})
            if turn is not None:
                await turn.wait(number)
            tasks.cancel_scope.cancel()
        await stay_if_called(number, signals)


async def _freeze_start() -> None:
    """Exempt the objects of the start from garbage collection. With 3 000 bindings, a pass over them takes 0.2 s."""
    young, middle, old = gc.get_threshold()
    gc.set_threshold(young, middle, _FULL_PASS_AFTER)
    try:
        await anyio.sleep(START_S)
        gc.freeze()
    finally:
        gc.set_threshold(gc.get_threshold()[0], middle, old)  # the program may have chosen its own first threshold
