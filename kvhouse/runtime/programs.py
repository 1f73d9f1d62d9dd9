"""Runs the programs of a lineup: the shared process, and a process for each of the others."""

from __future__ import annotations

import gc
import math
import os
import signal
import threading
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path as FilePath
from typing import Final

from kvhouse.host.lineup import NODE, PAGE, SHARED, Description, Lineup
from kvhouse.runtime.privileges import become_user_of
from kvhouse.runtime.supervisor import Program, Supervisor, give_way, reporting
from kvhouse.upkeep import processes
from kvhouse.upkeep.processes import Process
from kvnode.cli.errors import CliError
from kvnode.data.system.versions import installed_version
from kvnode.service.local_node import is_served
from kvnode.service.stop_order import GROUP_VARIABLE
from kvnode.service.unit import PROGRAM_START_S, PROGRAM_WATCHDOG_S, SHARED_WATCHDOG_S

_COMMON: Final = (
    "anyio._backends._asyncio",
    "cryptography.hazmat.backends.openssl.backend",
    "cryptography.hazmat.primitives.asymmetric.ec",
    "kvagents.framework.driving.drive",
    "kvagents.framework.running.run",
    "kvhouse.programs.launching",
    "kvnode.client.follow",
    "kvnode.client.trust",
    "sqlite3",
    "uvloop",
)
"""Most programs need these modules. Importing them before the fork saves memory and time."""


def import_shared(kinds: Collection[str] = ()) -> None:
    """Import the common modules, and the kinds that allow it. Otherwise the steward and the agent would each do so."""
    from kvagents.framework.running import registry
    from kvnode.data.system.kind_files import kinds_to_preload

    gc.disable()  # imports make hardly any garbage
    for name in _COMMON:
        with suppress(ModuleNotFoundError):  # uvloop is not available everywhere
            import_module(name)
    for kind in kinds_to_preload(set(kinds)):
        with suppress(registry.RegistryError):  # the steward reports that
            registry.load(kind, to_plan=True)
    installed_version()  # cached now, because the programs run what was installed at this moment
    gc.freeze()
    gc.enable()


def _run_alone(name: str, program: Description, file: FilePath) -> int:
    from kvhouse.programs import launching

    gc.disable()  # until its loop starts
    if program.kind == PAGE:
        importing = threading.Thread(target=_import_page)
        importing.start()
        importing.join()
    return launching.run(name, program, file)


def _import_page() -> None:
    """Linux keeps a priority for each thread, so the page itself runs at the usual one."""
    give_way()
    with suppress(ImportError):  # its start reports that
        from kvagents.web.command import import_server

        import_server()


def _prepare(program: Description) -> None:
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # until its loop takes it; the lineup is read after that
    become_user_of(program)


def _run_shared(file: FilePath) -> None:
    gc.disable()  # until its loop starts
    from kvhouse.runtime import shared

    shared.main(file)


class Programs:
    """The running programs of a host."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor: Final = supervisor
        self._running: Final[dict[str, tuple[Description, Program]]] = {}
        self.lineup: Lineup | None = None
        supervisor.on_change = self._publish
        os.environ[GROUP_VARIABLE] = os.urandom(8).hex()

    def _publish(self, _: Sequence[Program]) -> None:
        if self.lineup is not None:
            running = {name: program.process() for name, (_, program) in self._running.items()}
            processes.save(self.lineup.socket, processes.SUPERVISED, running)

    def follow(self, wanted: Lineup) -> dict[str, int | None]:
        """Stop and start programs until these run, and return their processes. The lineup must have been saved.

        The first call waits for the node. Raises CliError if that cannot start, or Stopped.
        """
        before = self.lineup
        self.lineup = wanted
        by_process = {SHARED: wanted.programs[NODE]}
        by_process |= {name: one for name, one in wanted.programs.items() if not one.is_shared}
        if before is not None:
            outdated = before.outdated_by(wanted) - before.shared().keys()
            if not before.keeps_shared_process(wanted):
                outdated.add(SHARED)
            self._stop(outdated & self._running.keys())
        for name, (description, program) in self._running.items():
            self._running[name] = by_process[name], program
            has_news = name == SHARED or description != by_process[name]
            if has_news and program.pid is not None:
                os.kill(program.pid, signal.SIGHUP)
        for name, description in by_process.items():
            if name not in self._running:
                program = _program(name, description, wanted)
                self._running[name] = description, program
                self._supervisor.start(program)
                if name == SHARED and before is None:
                    self._supervisor.wait_until(program, partial(is_served, FilePath(wanted.socket)), "the node")
        return {name: self._running[wanted.process_of(name)][1].pid for name in wanted.programs}

    def wait_for_guest(self, name: str, is_ready: Callable[[], bool]) -> None:
        """Wait for a program of the shared process. Raises CliError if it fails first, or Stopped."""
        assert self.lineup is not None
        socket = self.lineup.socket

        def is_settled() -> bool:
            if processes.load(socket, processes.GUESTS).get(name, Process()).failure:
                raise CliError(f"the {name} cannot start; see the messages above")
            return is_ready()

        self._supervisor.wait_until(self._running[SHARED][1], is_settled, f"the {name}")

    def _stop(self, names: Collection[str]) -> None:
        """Programs of one stage need not find out whether others stop too, which takes time."""
        stopping = [self._running.pop(name) for name in names]
        stages = {description.stage for description, _ in stopping}
        number = signal.SIGINT if len(stages) == 1 else signal.SIGTERM
        self._supervisor.stop([program for _, program in stopping], number)


def _program(name: str, description: Description, lineup: Lineup) -> Program:
    is_shared = name == SHARED
    main = partial(_run_shared, lineup.file) if is_shared else partial(_run_alone, name, description, lineup.file)
    return Program(
        name,
        partial(reporting, main),
        prepare=partial(_prepare, description),
        log_name=description.service,
        watchdog_s=SHARED_WATCHDOG_S if is_shared else PROGRAM_WATCHDOG_S,
        start_s=math.inf if is_shared else PROGRAM_START_S,
    )
