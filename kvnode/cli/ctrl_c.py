"""Ctrl-C in a process of ``kv``. However often it is pressed, no traceback appears.

The first press cancels the command's task, so that the command cleans up. For a second press, asyncio would raise
KeyboardInterrupt at once, in the middle of that work. Here the command gets :data:`GRACE_S` more. If it is still
running then, it is stuck, as in a write to a full pipe, and only that is broken off with KeyboardInterrupt.
"""

from __future__ import annotations

import asyncio
import logging
import signal
import sys
import threading
from contextlib import suppress
from typing import Any, Final

from kvnode.cli.output.stdout import silence_stdout

GRACE_S: Final = 0.5


class _Handler:
    """The handler of SIGINT, from the start of the command's task to the end of the process."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self._task = task
        self._is_grace_running = False
        self.was_pressed = False

    def __call__(self, *_: object) -> None:
        is_first = not self.was_pressed
        self.was_pressed = True
        if is_first and self._task.cancel():
            self._task.get_loop().call_soon_threadsafe(lambda: None)  # wakes the loop
        elif sys.platform == "win32":  # it has no timer signal
            _break_off()
        elif not self._is_grace_running:
            self._is_grace_running = True
            signal.signal(signal.SIGALRM, _break_off)
            signal.setitimer(signal.ITIMER_REAL, GRACE_S)


def _break_off(*_: object) -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # one more press ends the process
    logging.disable()  # asyncio would log the tasks that are left unfinished
    if not sys.stdout.isatty():
        silence_stdout()  # the last flush would get stuck again
    raise KeyboardInterrupt


def cancel_this_task() -> None:
    """Let Ctrl-C cancel the running task, if it would otherwise kill the process. Another handler stays in place."""
    task = asyncio.current_task()
    if task is not None and signal.getsignal(signal.SIGINT) is signal.SIG_DFL:
        signal.signal(signal.SIGINT, _Handler(task))


def leave_to_program() -> None:
    """Restore Python's own handler for a node or an agent, whose event loop expects it."""
    handler = signal.getsignal(signal.SIGINT)
    if isinstance(handler, _Handler):
        if handler.was_pressed:
            raise KeyboardInterrupt
        signal.signal(signal.SIGINT, signal.default_int_handler)


def before_exit() -> None:
    """Remove the handler, which would print a traceback while Python ends.

    After a press, further ones are held back, so that the command keeps its exit code, unless a thread may still block.
    """
    handler = signal.getsignal(signal.SIGINT)
    if handler is signal.SIG_IGN:
        return
    if not isinstance(handler, _Handler) or not handler.was_pressed or sys.platform == "win32":
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        return
    with suppress(KeyboardInterrupt, OSError):
        sys.stdout.flush()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    if any(not thread.daemon for thread in threading.enumerate() if thread is not threading.main_thread()):
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
