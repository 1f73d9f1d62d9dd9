"""Runs a host's programs, in the same way in a terminal, in a container and as a service.

The supervisor lives as long as the house, and every program is forked from it, so it holds only what they share. It
reads neither the tree nor a key. For that, it forks two short-lived processes:

* the :mod:`~kvhouse.runtime.steward`, at the start and whenever it is woken, which sends it lineups;
* the upkeep of :mod:`kvhouse.upkeep.nightly`, at intervals.
"""

from __future__ import annotations

import json
import math
import os
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvhouse.host.hosts import saved_settings
from kvhouse.host.lineup import Lineup, Nightly, Request, decoded
from kvhouse.runtime.privileges import become_keeper_of_files
from kvhouse.runtime.programs import Programs, import_shared
from kvhouse.runtime.supervisor import Program, Supervisor, next_pause_s, reporting
from kvhouse.upkeep import nightly, processes
from kvnode.cli.errors import Exit
from kvnode.cli.trust.key_files import admin_folder
from kvnode.data.system.user_folders import SANDBOX, sandbox
from kvnode.service import house_control
from kvnode.service.house_sockets import simulation_link
from kvnode.service.manager import PIPE_VARIABLE, ServiceManager
from kvnode.service.unit import HOST_VIEW, PROGRAM_START_S

MAX_SCRATCH_BYTES: Final = 30
"""A longer TMPDIR leaves too little room for the paths of a simulation's sockets."""
_SHORT: Final = "/tmp"  # noqa: S108 - only the parent of a private folder with a random name
_NOT_INHERITED: Final = ("STATE_DIRECTORY", "NOTIFY_SOCKET", PIPE_VARIABLE, "WATCHDOG_USEC", "KVNODE_INSECURE")


class _Host:
    """The supervisor's part in keeping a host up to date."""

    def __init__(self, request: Request, supervisor: Supervisor, door: socket.socket) -> None:
        self._request: Final = request
        self._supervisor: Final = supervisor
        self._programs: Final = Programs(supervisor)
        self._door: Final = door
        """The socket of :mod:`kvnode.service.house_control`. It listens once the node does."""
        self._upkeep: tuple[Nightly | None, Program] | None = None
        self.failure = ""
        """How the last steward failed, or an empty text."""

    def consult(self, task: str, limit_s: float = math.inf) -> int:
        """Run a steward with a function of :mod:`~kvhouse.runtime.running`, and return its exit code."""
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                main = partial(_steward, task, self._request, self._programs.lineup, theirs)
                steward = self._chore("steward", main)
                steward.prints = True
                steward.descriptors = (theirs.fileno(),)
                steward.watchdog_s = PROGRAM_START_S
                steward.start_s = limit_s
                self._supervisor.start(steward)
            while message := self._supervisor.receive(ours):
                reply = json.dumps(self._follow(decoded(message)))
                with suppress(BrokenPipeError):  # its exit code says why
                    ours.sendall(f"{reply}\n".encode())
        code = self._supervisor.finish(steward)
        self.failure = steward.failure if code else ""
        if self._programs.lineup is not None and not self._request.simulate:
            self._renew_upkeep(self._programs.lineup)
        return code

    def _follow(self, wanted: Lineup) -> dict[str, int | None]:
        if not self._door.getsockname():
            house_control.listen(self._door, wanted.socket)
            processes.forget(wanted.socket, processes.UPKEEP)
        return self._programs.follow(wanted)

    def _chore(self, name: str, main: Callable[[], None]) -> Program:
        chore = Program(name, partial(reporting, main), runs_once=True)
        if not self._request.user:
            chore.prepare = become_keeper_of_files
        return chore

    def _renew_upkeep(self, lineup: Lineup) -> None:
        """Have the upkeep look now, and start it over if the backups have moved."""
        if self._upkeep is not None and self._upkeep[0] != lineup.nightly:
            self._supervisor.stop([self._upkeep[1]])
            processes.forget(lineup.socket, processes.UPKEEP)
            self._upkeep = None
        if self._upkeep is None:
            upkeep = self._chore("upkeep", partial(nightly.take_turn, lineup, time.monotonic() + nightly.LOOK_S))
            upkeep.every_s = nightly.LOOK_S
            upkeep.folder = admin_folder() if self._request.user else HOST_VIEW / admin_folder().relative_to("/")
            self._upkeep = lineup.nightly, self._supervisor.start(upkeep)
        elif self._upkeep[1].pid is None:
            self._upkeep[1].due = time.monotonic()

    def keep_up_to_date(self) -> None:
        """Run a steward whenever the host is woken, and again after one has failed. Raises Stopped."""
        pause_s = 0.0
        while True:
            pause_s = next_pause_s(pause_s, 0) if self.failure else 0.0
            self._supervisor.keep_running(self._door, pause_s or None)
            with house_control.callers(self._door):
                self.consult("take_round")


def _steward(task: str, request: Request, before: Lineup | None, line: socket.socket) -> None:
    from kvhouse.runtime import running

    def start(wanted: Lineup) -> Mapping[str, int | None]:
        line.sendall(msgspec.json.encode(wanted) + b"\n")
        with line.makefile("rb") as replies:
            reply = replies.readline()
        if not reply:  # the supervisor is stopping, and says why
            os._exit(Exit.FAILED)
        pids: dict[str, int | None] = json.loads(reply)
        return pids

    getattr(running, task)(request, before, start)


@contextmanager
def _scratch_folders() -> Iterator[None]:
    """Keep a simulation's data and settings in a temporary folder."""
    parent = _SHORT if len(tempfile.gettempdirb()) > MAX_SCRATCH_BYTES else None
    with (
        tempfile.TemporaryDirectory(prefix="kv-", dir=parent) as scratch,
        simulation_link(FilePath(scratch), os.environ),
    ):
        if folder := sandbox(os.environ):  # only the socket goes there
            os.environ["XDG_RUNTIME_DIR"] = str(folder)
            del os.environ[SANDBOX]
        os.environ.update(XDG_STATE_HOME=scratch, XDG_CONFIG_HOME=scratch)
        for name in [name for name in os.environ if name.startswith("KVNODE_")]:  # such as peers
            del os.environ[name]
        yield


def run(request: Request) -> int:
    """Run a host until a signal stops it. `request.install` means that this is its service. Raises CliError."""
    systemd = ServiceManager()
    for name in _NOT_INHERITED:
        os.environ.pop(name, None)
    settings = saved_settings(request, request.host)
    import_shared([agent.partition("/")[0] for agent in settings.agents] if settings else ())
    with ExitStack() as stack:
        if request.simulate:
            stack.enter_context(_scratch_folders())
            request = replace(request, free_ports=True)
        door = stack.enter_context(house_control.door())
        supervisor = stack.enter_context(Supervisor(systemd))
        host = _Host(request, supervisor, door)
        code = host.consult("take_round", PROGRAM_START_S if request.install else math.inf)
        if code != Exit.OK and request.install:  # at a boot, nobody is there to mend it
            failure = host.failure
            code = host.consult("resume")
            host.failure = failure
        if code != Exit.OK:
            systemd.tell(f"STATUS={host.failure}")
            return code
        systemd.tell("READY=1")
        host.keep_up_to_date()
    if supervisor.is_upgrading and not (request.install or request.simulate):  # systemd restarts a service itself
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606  # our own command line
    return Exit.OK
