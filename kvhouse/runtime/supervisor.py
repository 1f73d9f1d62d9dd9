"""Runs programs as child processes: restarts those that die or hang, and stops them.

Children are forked, so they share the modules that the parent has imported. The parent never has an event loop or a
key. Each child has its own process group, so that Ctrl-C reaches only the parent. All get their signal to
stop at once, and take turns; see :mod:`kvnode.service.stop_order`.

A child shows progress as it would to systemd, but on a pipe. See :mod:`kvnode.service.watchdog`.
"""

from __future__ import annotations

import gc
import math
import os
import select
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path as FilePath
from typing import Any, Final, NoReturn, Self

from kvhouse.runtime.privileges import Prctl
from kvhouse.upkeep.processes import HUNG, Process, ending
from kvnode.cli.errors import CliError, Exit, complain, explain, unwrap
from kvnode.cli.main import main as kv_main
from kvnode.data.clock import until_next
from kvnode.data.system import journal
from kvnode.data.system.versions import installed_version
from kvnode.service.manager import PIPE_VARIABLE, ServiceManager
from kvnode.service.watchdog import BEATS, Stall

FIRST_PAUSE_S: Final = 1.0
LONGEST_PAUSE_S: Final = 30.0
"""The pause before a restart doubles up to this, and starts over once a program has run this long."""
STOP_S: Final = 30.0
POLL_S: Final = 0.05
LOOK_S: Final = 2.0
AFTER_BEAT_S: Final = 0.005
"""The supervisor looks this long after its programs have sent their keep-alives."""
GIVING_WAY: Final = 10
"""This niceness gets about a tenth of the usual share of a busy processor."""
MAX_REASON_CHARS: Final = 300
_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)
UPGRADE: Final = "X_UPGRADE=1"
"""A program sends this to have the supervisor end, and start again as the version that is installed."""
_FAILED: Final = "X_FAILED="


class Stopped(Exception):
    """A signal or an upgrade has asked the supervisor to stop. It ends the supervisor's block without an error."""


@dataclass(eq=False)
class Program:
    """A program to keep running. `main` runs in the child and returns its exit code."""

    name: str
    main: Callable[[], int]
    prepare: Callable[[], None] = lambda: None
    """Runs in the child first, and may change its user."""
    descriptors: tuple[int, ...] = ()
    """The parent's descriptors that it keeps, beside the standard ones."""
    log_name: str = ""
    """Its identifier in systemd's journal, if that is not the parent's."""
    prints: bool = False
    """True if it shares the standard output of the supervisor."""
    runs_once: bool = False
    """True if its end is no failure. The processes that it has started are stopped with it."""
    every_s: float | None = None
    """If it `runs_once`, the time from its end to another run."""
    folder: FilePath | None = None
    """If it `runs_once`, it also runs again when a file appears in this folder or leaves it."""
    folder_time: int = 0
    """The folder's modification time at the last start."""
    watchdog_s: float | None = None
    """Once it has said that it is ready, it is killed if it shows no progress for this long."""
    start_s: float = math.inf
    """With a watchdog, the time that it has to get ready."""
    pid: int | None = None
    started: float = 0.0
    pause_s: float = 0.0
    due: float | None = None
    """When to restart it."""
    status: int | None = None
    """How its last run ended: its exit code, or minus the number of a signal."""
    restarts: int = 0
    failure: str = ""
    watch: _Watch | None = None

    def process(self) -> Process:
        """Describe it for the health report."""
        return Process(self.pid or 0, self.started, self.restarts, self.failure, installed_version())


class _Watch:
    """The notifications of one run of a program."""

    def __init__(self) -> None:
        self.reader, self.writer = os.pipe()
        os.set_blocking(self.reader, False)
        os.set_blocking(self.writer, False)
        self.is_ready = self.is_hung = self.wants_upgrade = False
        self.reason = ""
        self._stall: Stall | None = None

    def read(self) -> bool:
        """Take what the program has sent. Return False if it has been silent."""
        try:
            sent = os.read(self.reader, 1 << 16)
        except BlockingIOError:
            return False
        for line in sent.decode(errors="replace").splitlines():
            self.is_ready |= line == "READY=1"
            self.is_hung |= line == "WATCHDOG=trigger"
            self.wants_upgrade |= line == UPGRADE
            if line.startswith(_FAILED):
                self.reason = line.removeprefix(_FAILED)[:MAX_REASON_CHARS]
        return True

    def look(self, pid: int, now: float, watchdog_s: float, start_s: float) -> None:
        """Find out whether the program hangs."""
        if self._stall is None:
            self._stall = Stall(FilePath(f"/proc/{pid}"), LOOK_S, now, watchdog_s / BEATS)
        if self.read():
            self._stall.reset(now)
        elif self.is_ready or start_s < math.inf:
            self._stall.look(now)
            self.is_hung |= self._stall.exceeds(watchdog_s if self.is_ready else start_s)


def _time_of(folder: FilePath | None) -> int:
    with suppress(OSError):
        return 0 if folder is None else folder.stat().st_mtime_ns
    return 0


def next_pause_s(last_s: float, ran_s: float) -> float:
    """Return the pause before a program is restarted, given the last pause and how long it then ran."""
    return FIRST_PAUSE_S if ran_s > LONGEST_PAUSE_S else min(max(last_s * 2, FIRST_PAUSE_S), LONGEST_PAUSE_S)


def reporting(work: Callable[[], int | None]) -> int:
    """Run a step in a child process, which reports errors as ``kv`` does."""
    try:
        return work() or Exit.OK
    except Exception as error:
        code, text = explain(unwrap(error))
        complain(text)
        ServiceManager().tell(_FAILED + text)
        return code


def give_way() -> None:
    """Let the calling thread yield to the other programs from now on, so that the first lamp does not wait for it."""
    os.nice(GIVING_WAY)


def kv(words: Sequence[str]) -> Callable[[], int]:
    """Return the main function of a ``kv`` command."""
    return partial(kv_main, list(words))


def external(*words: str) -> Callable[[], int]:
    """Return a main function that turns the child into another program."""
    return lambda: os.execvp(words[0], words)  # noqa: S606  # without a shell


class Supervisor:
    """A context manager that handles signals, and stops its programs at the end of the block.

    It shows its own progress to a `manager`.
    """

    def __init__(self, manager: ServiceManager | None = None) -> None:
        self._manager: Final = manager or ServiceManager({})
        self._programs: Final[list[Program]] = []
        self._is_stopping = False
        self.is_upgrading = False
        self._woken, self._waker = socket.socketpair()
        self._handlers: dict[int, Any] = {}
        self._look_at = 0.0
        self.on_change: Callable[[Sequence[Program]], None] = lambda programs: None
        """Called after a program has been started, or has failed."""

    def __enter__(self) -> Self:
        self._waker.setblocking(False)
        signal.set_wakeup_fd(self._waker.fileno(), warn_on_full_buffer=False)
        heeded = [one for one in _SIGNALS if one != signal.SIGHUP or signal.getsignal(one) != signal.SIG_IGN]  # nohup
        self._handlers = {number: signal.signal(number, self._on_signal) for number in heeded}
        gc.collect()
        gc.freeze()  # or the children's collectors would write to all shared pages
        return self

    def __exit__(self, sort: type[BaseException] | None, *_: object) -> bool:
        self._manager.tell("STOPPING=1")
        self.stop(list(self._programs))
        signal.set_wakeup_fd(-1)
        for number, handler in self._handlers.items():
            signal.signal(number, handler)
        self._woken.close()
        self._waker.close()
        return sort is Stopped

    def start(self, program: Program) -> Program:
        """Start a program. Unless it `runs_once`, it is restarted whenever the caller waits."""
        self._programs.append(program)
        self._fork(program)
        return program

    def stop(self, programs: Sequence[Program], number: int = signal.SIGTERM) -> None:
        """Stop programs for good with a signal, and kill those that take too long."""
        for sent in (number, signal.SIGKILL):
            for program in programs:
                _signal(program, sent)
            deadline = time.monotonic() + STOP_S
            while any(program.pid for program in programs) and (left_s := deadline - time.monotonic()) > 0:
                self._reap(min(left_s, LOOK_S))
        for program in programs:
            self._programs.remove(program)

    def finish(self, program: Program) -> int:
        """Wait for a program that is not to be restarted, and return its exit code. Raises Stopped."""
        while program.pid is not None:
            self._wait(None)
        self._programs.remove(program)
        status = program.status or 0
        if status < 0:
            complain(f"{program.name} was ended by signal {-status}")
        return Exit.FAILED if status < 0 else status

    def receive(self, line: socket.socket) -> bytes:
        """Read a line from a child. It is empty if the child has ended. Raises Stopped."""
        received = b""
        while not received.endswith(b"\n"):
            if not select.select([line], [], [], 0)[0]:
                self._wait(None, line)
            elif part := line.recv(1 << 16):
                received += part
            else:
                return b""
        return received

    def wait_until(self, program: Program, is_ready: Callable[[], bool], title: str) -> None:
        """Wait for a program to be ready. Raises CliError if it ends first, or Stopped."""
        while not is_ready():
            self._wait(POLL_S)
            if program.pid is None:
                code = Exit.USAGE if program.status == Exit.USAGE else Exit.FAILED
                raise CliError(f"{title} cannot start; see the messages above", code)

    def keep_running(self, line: socket.socket | None = None, limit_s: float | None = None) -> None:
        """Restart each program that ends, until a `line` asks for attention or the time is up. Raises Stopped."""
        lines = [] if line is None else [line]
        deadline = time.monotonic() + (limit_s or math.inf)
        while not select.select(lines, [], [], 0)[0] and (left_s := deadline - time.monotonic()) > 0:
            self._wait(left_s, *lines)

    def _tend(self) -> float:
        """Kill the programs that hang, and restart those that have ended. Return the time until this is due again."""
        now = time.monotonic()
        if now >= self._look_at:
            self._look_at = now + until_next(LOOK_S, now - AFTER_BEAT_S)
            self._kill_hung(now)
        for program in self._programs:
            if program.pid is None and program.folder_time != _time_of(program.folder):
                program.due = now
            if program.pid is None and program.due is None:
                self._schedule(program, now)
            elif program.due is not None and program.due <= now:
                program.restarts += 1
                self._fork(program)
        dues = [program.due for program in self._programs if program.due is not None]
        return max(min([self._look_at, *dues]) - now, 0)

    def _kill_hung(self, now: float) -> None:
        for program in self._programs:
            if program.pid is not None and program.watch is not None and program.watchdog_s is not None:
                program.watch.look(program.pid, now, program.watchdog_s, program.start_s)
                self.is_upgrading |= program.watch.wants_upgrade
                if program.watch.is_hung:
                    os.kill(program.pid, signal.SIGKILL)

    def _schedule(self, program: Program, now: float) -> None:
        if program.runs_once:
            program.due = None if program.every_s is None else now + program.every_s
            return
        is_hung = program.failure == HUNG  # the watchdog has spaced these restarts already
        program.pause_s = 0 if is_hung else next_pause_s(program.pause_s, now - program.started)
        program.due = now + program.pause_s
        if is_hung:
            complain(f"{program.name} {HUNG}; restarting it")
        else:
            complain(f"{program.name} {ending(program.status or 0)}; restarting it in {program.pause_s:g} s")
        self.on_change(self._programs)

    def _on_signal(self, number: int, _: object) -> None:
        self._is_stopping |= number != signal.SIGCHLD

    def _wait(self, timeout_s: float | None, *lines: socket.socket) -> None:
        if not self._is_stopping:
            due_s = self._tend()
            self._reap(due_s if timeout_s is None else min(timeout_s, due_s), *lines)
        if self._is_stopping or self.is_upgrading:
            raise Stopped

    def _reap(self, timeout_s: float, *lines: socket.socket) -> None:
        """Wait for a signal or a line, and note which children have ended. In a container, it collects orphans too."""
        if self._manager.watchdog_s is not None:
            self._manager.tell("WATCHDOG=1")
        if self._woken in select.select([self._woken, *lines], [], [], timeout_s)[0]:
            self._woken.recv(4096)
        with suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                for program in self._programs:
                    if program.pid == ended[0]:
                        _note_end(program, os.waitstatus_to_exitcode(ended[1]))

    def _fork(self, program: Program) -> None:
        sys.stdout.flush()
        sys.stderr.flush()
        program.started, program.due, parent = time.monotonic(), None, os.getpid()
        program.folder_time = _time_of(program.folder)
        signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)  # until the child has dropped the parent's handlers
        try:
            program.watch = None if program.watchdog_s is None else _Watch()
            program.pid = os.fork()
        except OSError as error:
            complain(f"cannot start {program.name}: {error.strerror}")
            _note_end(program, Exit.FAILED)
        if program.pid == 0:
            self._be_child(program, parent)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
        self.on_change(self._programs)

    def _be_child(self, program: Program, parent: int) -> NoReturn:
        code: int = Exit.FAILED
        try:
            signal.set_wakeup_fd(-1)
            for number in self._handlers:
                signal.signal(number, signal.SIG_DFL)
            _detach(program)
            signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
            if os.getppid() == parent:
                code = program.main()
            sys.stderr.flush()
        except BaseException:  # a child must never return into the parent's code
            traceback.print_exc()
        finally:
            os._exit(code)


def _detach(program: Program) -> None:
    """Leave a child with its own process group, user and log, and without the descriptors of the others."""
    kept = list(program.descriptors)
    if program.watch is not None and program.watchdog_s is not None:
        kept.append(program.watch.writer)
        os.environ[PIPE_VARIABLE] = str(program.watch.writer)
        os.environ["WATCHDOG_USEC"] = str(int(program.watchdog_s * 1e6))
        os.environ["WATCHDOG_PID"] = str(os.getpid())
    for below, above in pairwise([2, *sorted(kept), os.sysconf("SC_OPEN_MAX")]):
        os.closerange(below + 1, above)
    if os.getsid(0) == os.getppid():  # a service: Linux compares priorities only within a session
        os.setpgid(0, 0)
    else:
        os.setsid()
    with open(os.devnull, "r+b") as nothing:  # standard output is for the parent's lines alone
        os.dup2(nothing.fileno(), 0)
        if not program.prints:
            os.dup2(nothing.fileno(), 1)
    program.prepare()
    if sys.platform == "linux":
        Prctl.SET_NAME(program.name.encode())
        Prctl.SET_PDEATHSIG(signal.SIGTERM)  # a change of user would undo this
    if program.log_name:
        journal.continue_as(program.log_name)


def _signal(program: Program, number: int) -> None:
    if program.pid is not None:
        os.kill(program.pid, number)
        os.kill(program.pid, signal.SIGCONT)
        if program.runs_once:
            with suppress(OSError):  # it has no group yet
                os.killpg(program.pid, number)


def _note_end(program: Program, status: int) -> None:
    watch, program.watch = program.watch, None
    program.pid, program.status, program.failure = None, status, ending(status)
    if watch is not None:
        watch.read()
        program.failure = HUNG if watch.is_hung else ending(status, watch.reason)
        os.close(watch.reader)
        os.close(watch.writer)
