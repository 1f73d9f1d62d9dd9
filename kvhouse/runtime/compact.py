"""Programs as tasks of one process: the broker with the ``mqtt`` agents, or with ``--compact`` all that drive no bus.

Each program reaches the node through its own socket, with its own rights. They share only the interpreter, the
imported modules and the event loop. The process reads its lineup from a file, and again at SIGHUP.
"""

from __future__ import annotations

import gc
import itertools
import logging
import os
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from contextvars import ContextVar
from functools import partial
from importlib import import_module
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.framework.errors import CannotServe
from kvagents.framework.running.process import run_loop
from kvagents.framework.running.server import Launch
from kvhouse.host.lineup import BROKER, NODE, Description, Lineup, decoded
from kvhouse.programs.launching import BadOption, launch_of, node_settings
from kvhouse.runtime.supervisor import next_pause_s
from kvhouse.upkeep import processes
from kvhouse.upkeep.processes import Process, ending
from kvnode.cli.errors import CliError, Exit, complain, unwrap
from kvnode.data.system.descriptors import have_descriptors
from kvnode.data.system.logs import LOGGERS, JsonFormatter, TextFormatter, set_up_logging
from kvnode.node.errors import StartError
from kvnode.service.manager import ServiceManager
from kvnode.service.stages import Stage
from kvnode.service.stop_order import Turn, wait_for_turn
from kvnode.service.unit import PROGRAM_WATCHDOG_S
from kvnode.service.watchdog import show_progress

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig

log: Final = logging.getLogger("kvnode.house")


_CURRENT: Final[ContextVar[Launch | None]] = ContextVar("program", default=None)
"""The program that a task belongs to. None is the one that hosts the others."""

Tell = Callable[[str, Process], None]
"""Takes the state of a program, for the health report."""
Hosting = Callable[[Tell], AbstractAsyncContextManager[None]]


async def _restarting(name: str, main: Callable[[], Awaitable[None]], is_over: Callable[[], bool], tell: Tell) -> None:
    """Run `main` again whenever it ends or fails. Once it `is_over`, return or raise its error instead."""
    pause_s = 0.0
    failure = ""
    for restarts in itertools.count():
        started = anyio.current_time()
        tell(name, Process(os.getpid(), time.monotonic(), restarts, failure))
        failure = "ended"
        try:
            await main()
        except Exception as error:
            if is_over():
                raise
            cause = unwrap(error)
            failure = ending(Exit.FAILED, str(cause) or type(cause).__name__)
            log.error("failed: %s", cause, exc_info=None if isinstance(cause, (CannotServe, StartError)) else error)
        await anyio.lowlevel.checkpoint_if_cancelled()
        if is_over():
            return
        tell(name, Process(restarts=restarts, failure=failure))
        pause_s = next_pause_s(pause_s, anyio.current_time() - started)
        complain(f"{name} has ended; restarting it in {pause_s:g} s")
        await anyio.sleep(pause_s)


class Guests:
    """The programs that run beside the node or the broker, in `tasks`."""

    def __init__(self, tasks: TaskGroup, tell: Tell = lambda name, process: None) -> None:
        self._tasks: Final = tasks
        self._tell: Final = tell
        self._running: Final[dict[str, tuple[anyio.CancelScope, anyio.Event]]] = {}

    def start(self, name: str, program: Launch) -> None:
        """Keep a program running."""
        self._running[name] = anyio.CancelScope(), anyio.Event()
        self._tasks.start_soon(self._keep, name, program, *self._running[name])

    async def stop(self, names: Collection[str]) -> None:
        """Stop programs, and wait for them."""
        stopping = [self._running.pop(name) for name in names]
        for scope, _ in stopping:
            scope.cancel()
        for _, ended in stopping:
            await ended.wait()

    async def _keep(self, name: str, program: Launch, scope: anyio.CancelScope, ended: anyio.Event) -> None:
        _CURRENT.set(program)
        with scope:
            await _restarting(name, program.main, lambda: False, self._tell)
        ended.set()


@asynccontextmanager
async def _node_running(config: NodeConfig, tell: Tell) -> AsyncIterator[None]:
    """Keep the node running during the block. Raises StartError, in a group, if its first start fails."""
    from kvnode.building.service import run_node

    has_served = False
    is_wanted = True
    stop = anyio.Event()

    def ready(_: object) -> None:
        nonlocal has_served
        if not has_served:
            watching.start_soon(partial(show_progress, ServiceManager(), computing_s=PROGRAM_WATCHDOG_S))
        has_served = True

    async def main() -> None:
        nonlocal stop
        stop = anyio.Event()
        if is_wanted:
            await run_node(config, ready=ready, stop=stop, restart=stop.set)

    async with anyio.create_task_group() as watching:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_restarting, NODE, main, lambda: not (has_served and is_wanted), tell)
            yield
            is_wanted = False
            stop.set()
        watching.cancel_scope.cancel()


@asynccontextmanager
async def _broker_running(broker: Launch, tell: Tell) -> AsyncIterator[None]:
    async with anyio.create_task_group() as tasks:
        tell(BROKER, Process(os.getpid()))
        manager = ServiceManager()
        manager.tell("READY=1")
        tasks.start_soon(show_progress, manager)
        tasks.start_soon(broker.main)
        yield
        tasks.cancel_scope.cancel()


async def _serve(host: str, hosting: Hosting, file: FilePath) -> None:
    running: dict[str, Description] = {}
    states: dict[str, Process] = {}
    socket = _lineup_in(file).socket

    def tell(name: str, state: Process) -> None:
        states[name] = state
        processes.save(socket, processes.GUESTS, states)

    async def follow(wanted: Mapping[str, Description]) -> None:
        for stage in sorted({one.stage for one in running.values()}, reverse=True):
            gone = [name for name, one in running.items() if one.stage == stage and wanted.get(name) != one]
            await guests.stop(gone)
            for name in gone:
                del running[name]
        for name in wanted.keys() - running.keys() - {host}:
            try:
                guests.start(name, launch_of(wanted[name]))
                running[name] = wanted[name]
            except BadOption as error:
                complain(f"{name} cannot start: {error}")
                tell(name, Process(failure=ending(Exit.USAGE, str(error))))
        gc.freeze()  # what the start has made lives on, so the collector can skip it

    async def stop(stage: Stage) -> None:
        await guests.stop([name for name, program in running.items() if program.stage is stage])

    with anyio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGHUP) as signals:
        async with hosting(tell), anyio.create_task_group() as tasks:
            guests = Guests(tasks, tell)
            agents = Turn(Stage.AGENT)
            rules = Turn(Stage.RULES)
            async with agents.held():
                async with rules.held():
                    await follow(_lineup_in(file).shared())
                    while await anext(signals) == signal.SIGHUP:
                        await follow(_lineup_in(file).shared())
                    agents.is_stopping = rules.is_stopping = True
                    await stop(Stage.RULES)
                await stop(Stage.AGENT)
            await wait_for_turn(Stage.NODE)  # for the programs that have processes of their own
            await stop(Stage.SERVER)


def _lineup_in(file: FilePath) -> Lineup:
    return decoded(file.read_bytes())


class _ByProgram(logging.Formatter):
    """Gives each line the name and the log level of the program whose task wrote it."""

    def __init__(self, node: TextFormatter | JsonFormatter, node_level: str) -> None:
        super().__init__()
        self._node: Final = node
        self._node_level: Final = node_level

    def filter(self, record: logging.LogRecord) -> bool:
        """Return True if the program logs at this level."""
        program = _CURRENT.get()
        level = self._node_level if program is None else program.log_level
        return record.levelno >= logging.getLevelNamesMapping()[level.upper()]

    def format(self, record: logging.LogRecord) -> str:
        """Format a record under the program's name."""
        program = _CURRENT.get()
        return (self._node if program is None else self._node.for_agent(program.name)).format(record)


def log_apart(handler: logging.Handler, node_level: str, *, has_debug: bool) -> None:
    """Make the node's log handler serve the other programs too. `has_debug` means that one logs at that level."""
    assert isinstance(handler.formatter, (TextFormatter, JsonFormatter))
    by_program = _ByProgram(handler.formatter, node_level)
    handler.setFormatter(by_program)
    handler.addFilter(by_program)
    for name in LOGGERS:
        logging.getLogger(name).setLevel(logging.DEBUG if has_debug else logging.INFO)


def _prepare_node(node: Description) -> tuple[logging.Handler, str, Hosting]:
    """Return the log handler, the log level, and a context in which the node runs. Raises BadOption."""
    with suppress(ModuleNotFoundError):
        import_module("aiohttp")  # before the web server, which leaves out what the clients of agents need
    settings = node_settings(node)
    config = settings.config
    handler = set_up_logging(config.log.level, config.log.format, name=config.name)
    for warning in settings.warnings:
        log.warning(warning)
    have_descriptors(2 * config.limits.max_connections)  # as many again for the servers' clients
    return handler, config.log.level, partial(_node_running, config)


def _prepare_broker(program: Description) -> tuple[logging.Handler, str, Hosting]:
    broker = launch_of(program)
    handler = set_up_logging(broker.log_level, name=broker.name, kind="agent")
    return handler, broker.log_level, partial(_broker_running, broker)


def main(file: FilePath) -> None:
    """Run the shared programs of the lineup in `file` until SIGTERM. Raises CliError."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # until the loop takes it; the file is read after that
    programs = _lineup_in(file).shared()
    host, prepare = (NODE, _prepare_node) if NODE in programs else (BROKER, _prepare_broker)
    try:
        handler, level, hosting = prepare(programs[host])
    except BadOption as error:
        raise CliError(str(error), Exit.USAGE) from None
    levels = [level, *(one.options.get("log-level") for one in programs.values())]
    log_apart(handler, level, has_debug="debug" in levels)
    try:
        run_loop(partial(_serve, host, hosting, file))
    except* (StartError, CannotServe) as errors:
        raise CliError(str(unwrap(errors))) from None
    finally:
        handler.flush()
