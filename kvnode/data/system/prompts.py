"""Questions at the terminal, for ``kv`` and the commands of agents. Ctrl-C and Ctrl-D raise click.Abort."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from getpass import getpass

import asyncclick as click


async def ask(question: str, *, hidden: bool = False, twice: bool = False) -> str:
    """Ask until the answer is not empty and, with `twice`, has been repeated correctly."""
    with _interruptible():
        return str(await click.prompt(question, hide_input=hidden, confirmation_prompt=twice, err=True))


def ask_secret(question: str) -> str:
    """Ask once without echo. The answer may be empty."""
    with _interruptible():
        return getpass(f"{question}: ")


def confirm(question: str) -> bool:
    """Ask for yes or no; the default is no."""
    with _interruptible():
        return click.confirm(question, err=True)


@contextmanager
def _interruptible() -> Iterator[None]:
    """Suspend the event loop's Ctrl-C handler, which only cancels a task and so cannot end a blocking read."""
    handler = signal.getsignal(signal.SIGINT)
    is_handled = callable(handler) and threading.current_thread() is threading.main_thread()
    if is_handled:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    except (KeyboardInterrupt, EOFError):
        click.echo(err=True)
        raise click.Abort from None
    finally:
        if is_handled:
            signal.signal(signal.SIGINT, handler)
