"""Graceful shutdown for commands that must clean up before a signal ends them."""

from __future__ import annotations

import signal
from collections.abc import Awaitable, Callable
from typing import Final

import anyio
import asyncclick as click

from kvnode.transport.tasks import background_tasks

_NAMES: Final = ("SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT")
"""The termination signals that can be caught: Ctrl-C, kill, a closed terminal, and Ctrl-\\."""


async def in_order(work: Callable[[], Awaitable[None]]) -> None:
    """Run the work. A termination signal cancels it, and takes its usual effect after cleanup.

    Further signals are ignored, so cleanup must take bounded time. Raises click.Abort for Ctrl-C; any other termination
    signal ends the process.
    """
    number = await until_signal(work)
    if number is signal.SIGINT:
        raise click.Abort
    if number is not None:
        signal.raise_signal(number)


async def until_signal(work: Callable[[], Awaitable[None]]) -> signal.Signals | None:
    """Run the first part of :func:`in_order`, and return the first signal received, if any."""
    first: signal.Signals | None = None
    scope = anyio.CancelScope()

    async def listen() -> None:
        nonlocal first
        async for number in signals:
            first = first or number
            scope.cancel()

    on_ctrl_c = signal.getsignal(signal.SIGINT)
    try:
        with anyio.open_signal_receiver(*_not_ignored()) as signals:
            async with background_tasks() as tasks:
                tasks.start_soon(listen)
                with scope:
                    await work()
    finally:
        signal.signal(signal.SIGINT, on_ctrl_c)  # asyncio leaves Python's handler, which raises in any place
    return first


def _not_ignored() -> list[signal.Signals]:
    """Return the signals that are not ignored, as some are under nohup or in a shell's background job."""
    known = [signal.Signals[name] for name in _NAMES if name in signal.Signals.__members__]
    return [number for number in known if signal.getsignal(number) is not signal.SIG_IGN]
