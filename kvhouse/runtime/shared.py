"""Programs as tasks of one process: the node, the broker, the watcher, and the agents that drive no bus.

Each program reaches the node through its own socket, with its own rights. They share only the interpreter, the
imported modules and the event loop. The process reads its lineup from a file, and again at SIGHUP.
"""

from __future__ import annotations

import gc
import itertools
import logging
import os
import signal
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.framework.errors import CannotServe
from kvagents.framework.running.process import run_loop
from kvagents.framework.running.registry import RegistryError
from kvagents.framework.running.server import Launch
from kvhouse.host.lineup import NODE, Description, Lineup, decoded
from kvhouse.programs.launching import BadOption, launch_of, node_settings
from kvhouse.runtime.shared_log import SharedLog
from kvhouse.runtime.supervisor import UPGRADE, next_pause_s
from kvhouse.upkeep import processes
from kvhouse.upkeep.processes import Process, ending
from kvnode.building.service import run_node
from kvnode.cli.errors import CliError, Exit, complain, unwrap
from kvnode.data.system.descriptors import have_descriptors
from kvnode.data.system.logs import set_up_logging
from kvnode.data.system.versions import installed_version, version_on_disk
from kvnode.node.errors import StartError
from kvnode.service.manager import ServiceManager
from kvnode.service.stages import Stage
from kvnode.service.stop_order import LAST_CALL, Turn, stay_if_called
from kvnode.service.unit import PROGRAM_WATCHDOG_S
from kvnode.service.watchdog import show_progress

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig

log: Final = logging.getLogger("kvnode.house")

Tell = Callable[[str, Process], None]
"""Takes the state of a program, for the health report."""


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
    """The programs that run beside the node, in `tasks`."""

    def __init__(self, tasks: TaskGroup, logs: SharedLog, tell: Tell = lambda name, process: None) -> None:
        self._tasks: Final = tasks
        self._logs: Final = logs
        self._tell: Final = tell
        self._running: Final[dict[str, tuple[anyio.CancelScope, anyio.Event]]] = {}

    def start(self, name: str, program: Launch, log_name: str) -> None:
        """Keep a program running. `log_name` is its identifier in the journal."""
        self._running[name] = anyio.CancelScope(), anyio.Event()
        self._tasks.start_soon(self._keep, name, program, log_name)

    async def stop(self, names: Collection[str]) -> None:
        """Stop programs, and wait for them."""
        stopping = [self._running[name] for name in names]
        for scope, _ in stopping:
            scope.cancel()
        for _, ended in stopping:
            await ended.wait()
        for name in names:
            del self._running[name]

    async def _keep(self, name: str, program: Launch, log_name: str) -> None:
        scope, ended = self._running[name]
        with self._logs.of_program(program, log_name), scope:
            await _restarting(name, program.main, lambda: False, self._tell)
        ended.set()


@asynccontextmanager
async def _node_running(config: NodeConfig, tell: Tell) -> AsyncIterator[None]:
    """Keep the node running during the block. Raises StartError, in a group, if its first start fails."""
    has_served = False
    is_wanted = True
    stop = anyio.Event()

    def ready(_: object) -> None:
        nonlocal has_served
        if not has_served:
            watching.start_soon(partial(show_progress, ServiceManager(), computing_s=PROGRAM_WATCHDOG_S))
        has_served = True

    def restart() -> None:
        if version_on_disk() == installed_version():
            stop.set()
        else:  # only a new supervisor imports the new code
            ServiceManager().tell(UPGRADE)

    async def main() -> None:
        nonlocal stop
        stop = anyio.Event()
        if is_wanted:
            await run_node(config, ready=ready, stop=stop, restart=restart)

    async with anyio.create_task_group() as watching:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_restarting, NODE, main, lambda: not (has_served and is_wanted), tell)
            yield
            is_wanted = False
            stop.set()
        watching.cancel_scope.cancel()


@contextmanager
def _importing() -> Iterator[None]:
    """Spare the collector the modules that the block imports. Without any, nothing is frozen, or garbage would stay."""
    modules = len(sys.modules)
    gc.disable()
    try:
        yield
    finally:
        if len(sys.modules) > modules:
            gc.freeze()
        gc.enable()


async def _serve(config: NodeConfig, logs: SharedLog, file: FilePath) -> None:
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
        with _importing():
            for name in wanted.keys() - running.keys() - {NODE}:
                try:
                    guests.start(name, launch_of(wanted[name]), wanted[name].service)
                    running[name] = wanted[name]
                except (BadOption, RegistryError, CliError) as error:
                    complain(f"{name} cannot start: {error}")
                    tell(name, Process(failure=ending(Exit.USAGE, str(error))))

    async def stop(stage: Stage) -> None:
        await guests.stop([name for name, program in running.items() if program.stage is stage])

    with anyio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGHUP, LAST_CALL) as signals:
        async with _node_running(config, tell), anyio.create_task_group() as tasks:
            guests = Guests(tasks, logs, tell)
            agents = Turn(Stage.AGENT)
            rules = Turn(Stage.RULES)
            async with agents.held():
                async with rules.held():
                    await follow(_lineup_in(file).shared())
                    while (number := await anext(signals)) == signal.SIGHUP:
                        await follow(_lineup_in(file).shared())
                    agents.is_stopping = rules.is_stopping = True
                    await stop(Stage.RULES)
                await stop(Stage.AGENT)
            await stay_if_called(number, signals)
            await Turn(Stage.NODE).wait(number)  # for the programs that have processes of their own
            await stop(Stage.SERVER)


def _lineup_in(file: FilePath) -> Lineup:
    return decoded(file.read_bytes())


def main(file: FilePath) -> None:
    """Run the shared programs of the lineup in `file` until SIGTERM. Raises CliError."""
    try:
        settings = node_settings(_lineup_in(file).programs[NODE])
    except BadOption as error:
        raise CliError(str(error), Exit.USAGE) from None
    config = settings.config
    handler = set_up_logging(config.log.level, config.log.format, name=config.name)
    for warning in settings.warnings:
        log.warning(warning)
    have_descriptors(2 * config.limits.max_connections)  # as many again for the broker's clients
    try:
        run_loop(partial(_serve, config, SharedLog(handler, config.log.level), file))
    except* (StartError, CannotServe) as errors:
        raise CliError(str(unwrap(errors))) from None
    finally:
        handler.flush()
