"""Lets a command clean up and say how far it has got before SIGTERM or SIGHUP ends its process."""

from __future__ import annotations

import asyncio
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

GRACE_S: Final = 2.0
"""A block that has not ended this long after the signal is stuck, or does not wait for the event loop."""


@contextmanager
def last_words(say: Callable[[], None]) -> Iterator[None]:
    """Let the two signals interrupt the block as Ctrl-C does, call `say`, and then end the process by that signal.

    A signal that is ignored, as under nohup, or that has a handler, is left alone.
    """
    handler = _Handler(say)
    for number in handler.caught:
        signal.signal(number, handler)
    try:
        yield
    finally:
        handler.end()


class _Handler:
    def __init__(self, say: Callable[[], None]) -> None:
        self._say: Final = say
        self._task: Final = _running_task()
        self._received: int | None = None
        self.caught: Final = _fatal_signals()

    def __call__(self, number: int, _: object) -> None:
        if self._received is not None:  # a closing terminal sends several
            return
        self._received = number
        signal.signal(signal.SIGALRM, self.end)
        signal.setitimer(signal.ITIMER_REAL, GRACE_S)
        if self._task is None:
            raise KeyboardInterrupt
        self._task.cancel()
        self._task.get_loop().call_soon_threadsafe(lambda: None)  # wakes the loop

    def end(self, *_: object) -> None:
        """Give the signals their usual effect again, also the one that has been received."""
        if self._received is None:
            self._release()
        if (received := self._received) is None:
            return
        signal.signal(signal.SIGALRM, lambda *_: self._die(received))  # standard error may be a full pipe
        signal.setitimer(signal.ITIMER_REAL, GRACE_S)
        try:
            self._say()
        finally:
            self._die(received)

    def _release(self) -> None:
        for number in self.caught:
            signal.signal(number, signal.SIG_DFL)

    def _die(self, number: int) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        self._release()
        signal.raise_signal(number)


def _running_task() -> asyncio.Task[object] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:  # no event loop runs
        return None


def _fatal_signals() -> list[signal.Signals]:
    if sys.platform == "win32" or threading.current_thread() is not threading.main_thread():
        return []
    return [number for number in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(number) is signal.SIG_DFL]
