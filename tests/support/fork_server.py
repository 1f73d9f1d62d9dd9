"""Starts ``kv`` and the simulators by forking a process that has done the imports, as ``kv up`` starts its programs.

Imports are most of what a short-lived ``kv`` costs, and the tests start about a thousand. The fork is handed over to
the test's process, so it is an ordinary child to :class:`subprocess.Popen`, with its own files, signals and exit code.
Any start that asks for more than that, such as a terminal or another ``PYTHONPATH``, runs a new interpreter.
"""

from __future__ import annotations

import atexit
import ctypes
import gc
import inspect
import json
import os
import re
import runpy
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest.mock import patch

from kvnode.data.system.entry_points import AGENTS, COMMANDS, installed

ROOT = str(Path(__file__).parents[2])
MODULES = re.compile(r"kvnode|kvnode\.testing\..*|kvagents\..*|tests\..*")
PRELOADED = (
    "anyio._backends._asyncio",
    "kvagents.framework.cli.agent_commands",
    "kvagents.framework.running.run",
    "kvagents.framework.driving.drive",
    "kvagents.framework.running.server",
    "kvagents.gpio.agent",
    "kvagents.knx.agent",
    "kvagents.knx.special_points",
    "kvagents.modbus.agent",
    "kvagents.modbus.point",
    "kvagents.mqtt.agent",
    "kvagents.mqtt.commands.serve_run",
    "kvagents.rules.agent",
    "kvagents.rules.runtime.runner",
    "kvagents.series.agent",
    "kvagents.web.serve",
    "kvhouse.commands.apply",
    "kvhouse.runtime.foreground",
    "kvhouse.runtime.running",
    "kvnode.cli.main",
    "ruamel.yaml",
    "yaml",
    "cryptography.hazmat.backends.openssl.backend",
    "kvnode.cli.connecting.session",
    "kvnode.client.changes",
    "kvnode.client.counters",
    "kvnode.client.holds",
    "kvnode.client.inspection",
    "kvnode.client.locks",
    "kvnode.client.mirror",
    "kvnode.client.saved_watch",
    "kvnode.client.trust",
    "kvnode.building.service",
    "uvloop",
)
READ_AT_START = ("PYTHON", "LANG", "LC_", "TZ", "LD_")
"""The prefixes of the variables that a running interpreter no longer heeds."""
NEED_EXEC = ("executable", "preexec_fn", "pass_fds", "shell", "uid", "gid", "gids")
"""Arguments of Popen that a fork does not support."""
PR_SET_CHILD_SUBREAPER = 36
MAX_REQUEST_BYTES = 100_000


class ForkServer:
    """The test's end. The server starts with the first request."""

    def __init__(self) -> None:
        self._env = dict(os.environ)
        self._lock = threading.Lock()
        self._line, self._other_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._process: subprocess.Popen[bytes] | None = None

    @contextmanager
    def serving(self) -> Iterator[None]:
        """Within this block, Popen forks ``kv`` where it can."""
        execute = subprocess.Popen._execute_child
        signature = inspect.signature(execute)

        def fork_or_execute(process: subprocess.Popen[Any], *args: Any) -> None:
            given = signature.bind(process, *args).arguments
            pid = self._fork(given)
            if pid is None:
                execute(process, *args)
                return
            process.pid, process._child_created = pid, True
            pipes = ("p2cread", "p2cwrite", "c2pread", "c2pwrite", "errread", "errwrite")
            process._close_pipe_fds(*(given[name] for name in pipes))

        with patch.object(subprocess.Popen, "_execute_child", fork_or_execute):
            yield

    def close(self) -> None:
        self._line.close()
        self._other_end.close()
        if self._process is not None:
            self._process.communicate()

    def _fork(self, given: Mapping[str, Any]) -> int | None:
        """Return the new process, or None if this start needs a new interpreter."""
        match given["args"]:
            case [sys.executable, "-m", str(module), *rest] if MODULES.fullmatch(module):
                words = [module, *map(os.fsdecode, rest)]
            case _:
                return None
        env = dict(os.environ if given["env"] is None else given["env"])
        pipes = (given["p2cread"], given["c2pwrite"], given["errwrite"])
        files = [own if pipe == -1 else pipe for own, pipe in enumerate(pipes)]
        cwd = os.path.abspath(given["cwd"] or ".")
        request = json.dumps([words, env, cwd, given["start_new_session"]], default=os.fsdecode).encode()
        if (
            any(given[name] for name in NEED_EXEC)
            or (given["umask"], given["process_group"]) != (-1, -1)
            or any(map(os.isatty, files))
            or _settings(env) != _settings(self._env)
            or len(request) > MAX_REQUEST_BYTES
        ):
            return None
        with self._lock, _adopting_orphans():
            if self._process is None:
                self._start()
            socket.send_fds(self._line, [request], files)
            pid = self._line.recv(32)
        assert pid, self._process.communicate()[1].decode()
        return int(pid)

    def _start(self) -> None:
        with self._other_end as line:
            command = [sys.executable, "-P", __file__, str(line.fileno()), "kvnode"]  # so that forks look like ours
            pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
            self._process = subprocess.Popen(command, env=self._env, pass_fds=[line.fileno()], **pipes)


def _settings(env: Mapping[str, str]) -> dict[str, Any]:
    found: dict[str, Any] = {name: value for name, value in env.items() if name.startswith(READ_AT_START)}
    found["PYTHONPATH"] = [folder for folder in env.get("PYTHONPATH", "").split(os.pathsep) if folder not in ("", ROOT)]
    return found


@contextmanager
def _adopting_orphans() -> Iterator[None]:
    prctl = ctypes.CDLL(None).prctl
    prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    try:
        yield
    finally:
        prctl(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


def _serve(line: socket.socket) -> tuple[bytes, list[int]]:
    """Fork twice for each request, which orphans the new process. Only that process returns, with its request."""
    while True:
        request, files, _, _ = socket.recv_fds(line, MAX_REQUEST_BYTES, 3)
        if not request:
            sys.exit()
        reading, writing = os.pipe()
        if (parent := os.fork()) == 0:
            if pid := os.fork():
                os.write(writing, b"%d" % pid)
                os._exit(0)
            os.close(reading)
            os.close(writing)
            return request, files
        os.waitpid(parent, 0)
        line.send(os.read(reading, 32))
        for file in (reading, writing, *files):
            os.close(file)


def _run(request: bytes, files: list[int]) -> None:
    words, env, cwd, new_session = json.loads(request)
    if new_session:
        os.setsid()
    for own, file in enumerate(files):
        os.dup2(file, own)
        os.close(file)
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    sys.argv[:] = words
    try:
        runpy.run_module(words[0], run_name="__main__", alter_sys=True)
    except SystemExit as ending:
        if isinstance(ending.code, int):
            _end_quickly(ending.code)
        raise


def _end_quickly(code: int) -> None:
    """End as the children of multiprocessing do. Freeing all modules would cost more than most commands."""
    threading._shutdown()
    atexit._run_exitfuncs()
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except (OSError, ValueError):
        return
    os._exit(code)


def preload() -> None:
    for name in PRELOADED:
        import_module(name)
    for group in (AGENTS, COMMANDS):
        installed(group)


def main() -> None:
    preload()
    gc.freeze()
    with socket.socket(fileno=int(sys.argv[1])) as line:
        request, files = _serve(line)
    _run(request, files)


if __name__ == "__main__":
    main()
