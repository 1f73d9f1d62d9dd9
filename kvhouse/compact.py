"""``kv up --compact``: the node, the servers and the agents that touch no hardware, as tasks of one process.

Each program is started from the command line that it would have as a process, and reaches the node through its own
socket, with its own rights. They share only the interpreter, the imported modules and the event loop.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import signal
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from functools import partial
from typing import Final

import anyio
import anyio.lowlevel

from kvagents.framework.errors import CannotServe
from kvagents.framework.running.process import HOST, run_loop
from kvhouse.supervisor import next_pause_s
from kvnode.cli.commands.node import settings_for
from kvnode.cli.errors import CliError, Exit, complain, unwrap
from kvnode.cli.main import main as kv_main
from kvnode.data.logs import LOGGERS, JsonFormatter, TextFormatter, set_up_logging
from kvnode.node.config.model import NodeConfig
from kvnode.node.descriptors import have_descriptors
from kvnode.node.errors import StartError
from kvnode.node.service import run_node

log: Final = logging.getLogger("kvnode.house")


@dataclass(frozen=True)
class Guest:
    """A program in a shared process. `main` runs until cancelled."""

    name: str
    main: Callable[[], Awaitable[None]]
    log_level: str = "info"


_CURRENT: Final[ContextVar[Guest | None]] = ContextVar("guest", default=None)
"""The program that a task belongs to. None is the node."""


def guest_of(name: str, words: Sequence[str]) -> Guest:
    """Return the server or agent that ``kv`` would run for these words. Raises CliError."""
    found: list[Guest] = []
    context = copy_context()
    context.run(HOST.set, lambda log_level, main: found.append(Guest(name, main, log_level)))
    if code := context.run(kv_main, words):
        raise CliError(f"the {name} cannot start; see the messages above", Exit(code))
    return found[0]


async def _restarting(name: str, main: Callable[[], Awaitable[None]], is_over: Callable[[], bool]) -> None:
    """Run `main` again whenever it ends or fails. Once it `is_over`, return or raise its error instead."""
    pause_s = 0.0
    while True:
        started = anyio.current_time()
        try:
            await main()
        except Exception as error:
            if is_over():
                raise
            cause = unwrap(error)
            log.error("failed: %s", cause, exc_info=None if isinstance(cause, (CannotServe, StartError)) else error)
        await anyio.lowlevel.checkpoint_if_cancelled()
        if is_over():
            return
        pause_s = next_pause_s(pause_s, anyio.current_time() - started)
        complain(f"{name} has ended; restarting it in {pause_s:g} s")
        await anyio.sleep(pause_s)


def _refuse_guest(log_level: str, main: object) -> None:
    raise RuntimeError("a program in a shared process cannot start another")


@asynccontextmanager
async def running(guests: Sequence[Guest]) -> AsyncIterator[None]:
    """Keep each program running during the block, and wait for them to stop at its end."""

    async def keep(guest: Guest) -> None:
        _CURRENT.set(guest)
        HOST.set(_refuse_guest)
        await _restarting(guest.name, guest.main, is_over=lambda: False)

    async with anyio.create_task_group() as tasks:
        for guest in guests:
            tasks.start_soon(keep, guest)
        yield
        tasks.cancel_scope.cancel()


@asynccontextmanager
async def _node_running(config: NodeConfig) -> AsyncIterator[None]:
    """Keep the node running during the block. Raises StartError, in a group, if its first start fails."""
    has_served, is_wanted, stop = False, True, anyio.Event()

    def ready(_: object) -> None:
        nonlocal has_served
        has_served = True

    async def main() -> None:
        nonlocal stop
        stop = anyio.Event()
        if is_wanted:
            await run_node(config, ready=ready, stop=stop, restart=stop.set)

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(_restarting, "node", main, lambda: not (has_served and is_wanted))
        yield
        is_wanted = False
        stop.set()


async def _serve(config: NodeConfig, stages: Sequence[Sequence[Guest]], go: int) -> None:
    with anyio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
        async with _node_running(config), AsyncExitStack() as stack:
            if await _is_readable_before(go, signals):
                for guests in stages:
                    await stack.enter_async_context(running(guests))
                gc.freeze()  # what the start has made lives on, so the collector can skip it
                await anext(signals)


async def _is_readable_before(descriptor: int, signals: AsyncIterator[signal.Signals]) -> bool:
    is_signalled = False

    async def listen() -> None:
        nonlocal is_signalled
        await anext(signals)
        is_signalled = True
        tasks.cancel_scope.cancel()

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(listen)
        await anyio.wait_readable(descriptor)
        tasks.cancel_scope.cancel()
    return not is_signalled


class _ByProgram(logging.Formatter):
    """Gives each line the name and the log level of the program whose task wrote it."""

    def __init__(self, node: logging.Formatter, node_level: str, guests: Sequence[Guest], *, colours: bool) -> None:
        super().__init__()
        numbers = logging.getLevelNamesMapping()
        self.levels: Final[dict[Guest | None, int]] = {guest: numbers[guest.log_level.upper()] for guest in guests}
        self.levels[None] = numbers[node_level.upper()]
        self._formatters: Final[dict[Guest | None, logging.Formatter]] = {None: node}
        for guest in guests:
            is_text = isinstance(node, TextFormatter)
            own = TextFormatter(guest.name, colours=colours) if is_text else JsonFormatter(guest.name, "agent")
            self._formatters[guest] = own

    def filter(self, record: logging.LogRecord) -> bool:
        """Return True if the program logs at this level."""
        return record.levelno >= self.levels[_CURRENT.get()]

    def format(self, record: logging.LogRecord) -> str:
        """Format a record under the program's name."""
        return self._formatters[_CURRENT.get()].format(record)


def log_apart(handler: logging.Handler, node_level: str, guests: Sequence[Guest]) -> None:
    """Make the node's log handler serve the other programs too."""
    assert handler.formatter is not None
    by_program = _ByProgram(handler.formatter, node_level, guests, colours=sys.stderr.isatty())
    handler.setFormatter(by_program)
    handler.addFilter(by_program)
    for name in LOGGERS:
        logging.getLogger(name).setLevel(min(by_program.levels.values()))


def main(node: Sequence[str], stages: Sequence[Mapping[str, Sequence[str]]], go: int) -> None:
    """Run a node until SIGTERM, and the other programs as soon as the descriptor `go` is readable. Raises CliError.

    All are given by their arguments to ``kv``. Later `stages` stop first, and the node last.
    """
    settings = asyncio.run(settings_for(node[2:]))
    guests = [[guest_of(name, words) for name, words in stage.items()] for stage in stages]
    config = settings.config
    handler = set_up_logging(config.log.level, config.log.format, name=config.name)
    log_apart(handler, config.log.level, [guest for stage in guests for guest in stage])
    for warning in settings.warnings:
        log.warning(warning)
    have_descriptors(2 * config.limits.max_connections)  # as many again for the servers' clients
    try:
        run_loop(partial(_serve, config, guests, go))
    except* StartError as errors:
        raise CliError(str(unwrap(errors))) from None
    finally:
        handler.flush()
