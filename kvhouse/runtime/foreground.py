"""Runs a host's programs in the foreground.

The supervisor lives as long as the house, and every program is forked from it, so it holds only what they share. At
the start, and whenever the watcher wakes it, it runs the :mod:`~kvhouse.runtime.steward`, which sends it lineups.
"""

from __future__ import annotations

import json
import math
import os
import signal
import socket
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from importlib import import_module
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvhouse.host.lineup import BROKER, NODE, SHARED, WATCHER, Description, Lineup, Request, decoded
from kvhouse.runtime.supervisor import Program, Supervisor, reporting
from kvhouse.upkeep import processes
from kvnode.cli.connecting.address import is_served
from kvnode.cli.errors import Exit
from kvnode.data.system.user_folders import SANDBOX, sandbox
from kvnode.data.system.versions import installed_version
from kvnode.service.house_sockets import simulation_link
from kvnode.service.manager import PIPE_VARIABLE
from kvnode.service.stages import Stage
from kvnode.service.stop_order import GROUP_VARIABLE
from kvnode.service.unit import PROGRAM_START_S, PROGRAM_WATCHDOG_S, SHARED_WATCHDOG_S, WATCHDOG_S

MAX_SCRATCH_BYTES: Final = 30
"""A longer TMPDIR leaves too little room for the paths of a simulation's sockets."""
_SHORT: Final = "/tmp"  # noqa: S108 - only the parent of a private folder with a random name
_NOT_INHERITED: Final = ("STATE_DIRECTORY", "NOTIFY_SOCKET", PIPE_VARIABLE, "WATCHDOG_USEC", "KVNODE_INSECURE")
_WATCHDOGS_S: Final = {NODE: WATCHDOG_S, WATCHER: WATCHDOG_S, SHARED: SHARED_WATCHDOG_S}
_SHARED: Final = (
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


def _import_shared(request: Request) -> None:
    """Import the common modules, and the kinds that allow it. Otherwise the steward and the agent would each do so."""
    from kvagents.framework.running import registry
    from kvhouse.host.hosts import saved_settings
    from kvnode.data.system.kind_files import kinds_to_preload

    for name in _SHARED:
        with suppress(ModuleNotFoundError):  # uvloop is not available everywhere
            import_module(name)
    if settings := saved_settings(request, request.host):
        kinds = {agent.partition("/")[0] for agent in settings.agents}
        for kind in kinds_to_preload(kinds):
            with suppress(registry.RegistryError):  # the steward reports that
                registry.load(kind)


def _run_alone(program: Description) -> int:
    from kvhouse.programs import launching

    return launching.run(program)


def _run_shared(file: str) -> None:
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # also during the import
    from kvhouse.runtime import compact

    compact.main(FilePath(file))


class _Programs:
    """The running programs of a host."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor: Final = supervisor
        self._running: Final[dict[str, tuple[Description, Program]]] = {}
        self.lineup: Lineup | None = None
        self._socket = ""
        supervisor.on_change = self._publish

    def _publish(self, programs: Sequence[Program]) -> None:
        if self._socket:
            running = {one.name: one.process() for one in programs if not one.runs_once}
            processes.save(self._socket, processes.SUPERVISED, running)

    def follow(self, wanted: Lineup) -> dict[str, int | None]:
        """Stop and start programs until these run, and return their processes."""
        self._socket = wanted.socket
        alone = {name: one for name, one in wanted.programs.items() if not one.is_shared}
        shared, first = (SHARED, NODE) if NODE in wanted.shared() else (BROKER, BROKER)
        if wanted.shared():
            alone = {shared: wanted.programs[first], **alone}
        gone = [name for name, (description, _) in self._running.items() if alone.get(name) != description]
        self._supervisor.stop([self._running.pop(name)[1] for name in gone])
        if shared in self._running and (pid := self._running[shared][1].pid) is not None:
            os.kill(pid, signal.SIGHUP)
        for name, description in sorted(alone.items(), key=lambda pair: pair[1].stage):
            if name not in self._running:
                main = partial(_run_shared, wanted.file) if name == shared else partial(_run_alone, description)
                is_node = description.kind == NODE
                # The process of --compact has guests of all stages. So all get their signal at once, and take turns.
                stage = Stage.NODE if shared == SHARED else description.stage
                program = Program(name, partial(reporting, main), stage)
                program.watchdog_s = _WATCHDOGS_S.get(name, PROGRAM_WATCHDOG_S)
                program.start_s = math.inf if is_node else PROGRAM_START_S
                self._supervisor.start(program)
                self._running[name] = description, program
                if is_node and self.lineup is None:
                    self._supervisor.wait_until(program, partial(is_served, FilePath(wanted.socket)))
        self.lineup = wanted
        return {name: self._running[wanted.process_of(name)][1].pid for name in wanted.programs}

    def consult(self, request: Request) -> int:
        """Run a steward, and follow each lineup that it sends. Returns its exit code."""
        ours, theirs = socket.socketpair()

        def start(wanted: Lineup) -> Mapping[str, int | None]:
            theirs.sendall(msgspec.json.encode(wanted) + b"\n")
            with theirs.makefile("rb") as replies:
                pids: dict[str, int | None] = json.loads(replies.readline())
            return pids

        with ours:
            with theirs:
                main = partial(reporting, partial(_round, request, self.lineup, start))
                steward = self._supervisor.start(Program("steward", main, sys.maxsize, prints=True, runs_once=True))
            while message := self._supervisor.receive(ours):
                reply = json.dumps(self.follow(decoded(message)))
                with suppress(BrokenPipeError):  # its exit code says why
                    ours.sendall(f"{reply}\n".encode())
        return self._supervisor.finish(steward)


def _round(request: Request, before: Lineup | None, start: Callable[[Lineup], Mapping[str, int | None]]) -> None:
    from kvhouse.runtime import running

    (running.follow_services if request.install else running.in_foreground)(request, before, start)


def run(request: Request) -> int:
    """Run a host until a signal stops it. With `request.install`, systemd runs its programs. Raises CliError."""
    for name in _NOT_INHERITED:
        os.environ.pop(name, None)
    if request.compact:
        os.environ[GROUP_VARIABLE] = os.urandom(8).hex()
    elif not request.install:
        _import_shared(request)
    installed_version()  # cached now, because the programs run what was installed at this moment
    code: int = Exit.OK
    with ExitStack() as stack:
        if request.simulate:
            parent = _SHORT if len(tempfile.gettempdirb()) > MAX_SCRATCH_BYTES else None
            scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="kv-", dir=parent))
            stack.enter_context(simulation_link(FilePath(scratch), os.environ))
            if folder := sandbox(os.environ):  # only the socket goes there
                os.environ["XDG_RUNTIME_DIR"] = str(folder)
                del os.environ[SANDBOX]
            os.environ.update(XDG_STATE_HOME=scratch, XDG_CONFIG_HOME=scratch)
            for name in [name for name in os.environ if name.startswith("KVNODE_")]:  # such as peers
                del os.environ[name]
            request = replace(request, free_ports=True)
        supervisor = stack.enter_context(Supervisor())
        programs = _Programs(supervisor)
        code = programs.consult(request)
        while code == Exit.OK:
            supervisor.keep_running()
            programs.consult(request)
    return code
