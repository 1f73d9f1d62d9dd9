"""Programs as tasks of one process: the node, the broker, the watcher, and the agents that drive no bus.

Each program reaches the node through its own socket, with its own rights. They share only the interpreter, the
imported modules and the event loop. The process reads its lineup from a file, and again at SIGHUP. It then restarts
only the programs that cannot become their new descriptions. That includes the node, whose clients reconnect.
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
from dataclasses import replace
from functools import partial
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.framework.errors import CannotServe
from kvagents.framework.running.process import run_loop
from kvagents.framework.running.registry import RegistryError
from kvagents.framework.running.secret_readers import review_secrets
from kvagents.framework.running.server import Launch
from kvhouse.host.lineup import NODE, Description, Lineup, decoded
from kvhouse.programs.launching import BadOption, launch_of, log_level_of, node_settings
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
    from kvnode.node.config.load import Settings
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
        self._launches: Final[dict[str, Launch]] = {}

    def start(self, name: str, program: Launch, log_name: str) -> None:
        """Keep a program running. `log_name` is its identifier in the journal."""
        self._running[name] = anyio.CancelScope(), anyio.Event()
        self._launches[name] = program
        self._tasks.start_soon(self._keep, name, log_name)

    def change_log(self, name: str, wanted: Description) -> None:
        """Give a running program the log level of a new description."""
        level = log_level_of(wanted, self._launches[name])
        self._launches[name] = replace(self._launches[name], log_level=level)  # its task may not have begun yet
        self._logs.change_level(name, level)

    async def stop(self, names: Collection[str]) -> None:
        """Stop programs, and wait for them."""
        stopping = [self._running[name] for name in names]
        for scope, _ in stopping:
            scope.cancel()
        for _, ended in stopping:
            await ended.wait()
        for name in names:
            del self._running[name], self._launches[name]

    async def _keep(self, name: str, log_name: str) -> None:
        scope, ended = self._running[name]
        program = self._launches[name]
        with self._logs.of_program(name, program, log_name), scope:
            await _restarting(name, program.main, lambda: False, self._tell)
        ended.set()


class _Node:
    """The node of the shared process. It can restart with other settings while the other programs go on."""

    def __init__(self, description: Description, config: NodeConfig, logs: SharedLog, tell: Tell) -> None:
        self._description = description
        self._config = config
        self._logs: Final = logs
        self._tell: Final = tell
        self._stop = anyio.Event()
        self._while_running: Final = anyio.Lock()
        self._has_served = False
        self._is_wanted = True

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Keep the node running during the block. Raises StartError, in a group, if its first start fails."""
        async with anyio.create_task_group() as watching:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(_restarting, NODE, partial(self._run, watching), self._is_over, self._tell)
                yield
                self._is_wanted = False
                self._stop.set()
            watching.cancel_scope.cancel()

    async def follow(self, wanted: Description) -> None:
        """Take a new description. If that needs a restart, return once the present run has ended."""
        if wanted == self._description:
            return
        try:
            settings = _settings_of(wanted)
        except CliError as error:
            complain(f"the node keeps its former options: {error}")
            return
        self._logs.take_over(_set_up_process(settings), settings.config.log.level)
        must_restart = not self._description.can_become(wanted)
        self._description = wanted
        if must_restart:
            self._config = settings.config
            self._stop.set()
            async with self._while_running:
                pass

    def _is_over(self) -> bool:
        return not (self._has_served and self._is_wanted)

    async def _run(self, watching: TaskGroup) -> None:
        """Run the node until it ends for another reason than new settings."""
        while True:
            async with self._while_running:
                if not self._is_wanted:
                    return
                config = self._config
                self._stop = anyio.Event()
                await run_node(config, ready=partial(self._on_ready, watching), stop=self._stop, restart=self._restart)
            if self._config is config:
                return
            self._tell(NODE, Process(os.getpid(), time.monotonic()))

    def _on_ready(self, watching: TaskGroup, _: object) -> None:
        if not self._has_served:
            watching.start_soon(partial(show_progress, ServiceManager(), computing_s=PROGRAM_WATCHDOG_S))
        self._has_served = True

    def _restart(self) -> None:
        if version_on_disk() == installed_version():
            self._stop.set()
        else:  # only a new supervisor imports the new code
            ServiceManager().tell(UPGRADE)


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


async def _serve(first: Description, config: NodeConfig, logs: SharedLog, file: FilePath) -> None:
    running: dict[str, Description] = {}
    states: dict[str, Process] = {}
    socket = _lineup_in(file).socket

    def tell(name: str, state: Process) -> None:
        states[name] = state
        processes.save(socket, processes.GUESTS, states)

    async def follow(wanted: Mapping[str, Description]) -> None:
        for stage in sorted({one.stage for one in running.values()}, reverse=True):
            of_stage = [name for name, guest in running.items() if guest.stage == stage]
            gone = [name for name in of_stage if not running[name].can_become(wanted.get(name))]
            await guests.stop(gone)
            for name in gone:
                del running[name]
        await node.follow(wanted[NODE])
        for name in [name for name, guest in running.items() if guest != wanted[name]]:
            running[name] = wanted[name]
            guests.change_log(name, wanted[name])
            review_secrets()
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

    node = _Node(first, config, logs, tell)
    with anyio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGHUP, LAST_CALL) as signals:
        async with node.running(), anyio.create_task_group() as tasks:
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


def _settings_of(node: Description) -> Settings:
    """Return the settings of the node. Raises CliError."""
    try:
        return node_settings(node)
    except BadOption as error:
        raise CliError(str(error), Exit.USAGE) from None


def _set_up_process(settings: Settings) -> logging.Handler:
    """Apply those of the node's settings that concern the whole process, and return the handler of its log."""
    config = settings.config
    handler = set_up_logging(config.log.level, config.log.format, name=config.name)
    for warning in settings.warnings:
        log.warning(warning)
    have_descriptors(2 * config.limits.max_connections)  # as many again for the broker's clients
    return handler


def main(file: FilePath) -> None:
    """Run the shared programs of the lineup in `file` until SIGTERM. Raises CliError."""
    node = _lineup_in(file).programs[NODE]
    settings = _settings_of(node)
    logs = SharedLog(_set_up_process(settings), settings.config.log.level)
    try:
        run_loop(partial(_serve, node, settings.config, logs, file))
    except* (StartError, CannotServe) as errors:
        raise CliError(str(unwrap(errors))) from None
    finally:
        logs.handler.flush()
