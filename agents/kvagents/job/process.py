"""Runs one program, without a shell, and makes sure that its process group does not outlive the run."""

from __future__ import annotations

import errno
import os
import signal
import stat
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import anyio
from anyio.abc import ByteReceiveStream, Process

from kvagents.framework import Failed
from kvagents.job.record import RunEnd
from kvnode.data.system.input_file import input_file

MAX_OUTPUT: Final = 4096
"""How many bytes are kept from the end of each stream."""
GRACE_S: Final = 5.0
"""The time between SIGTERM and SIGKILL."""
INHERITED: Final = ("PATH", "HOME", "USER", "LANG", "LC_ALL", "TZ", "TMPDIR", "KV_NODE")
_REAPER: Final = ("/bin/sh", "-c", 'read group || exit; read _; kill -s KILL -- "-$group"')
"""Reads the number of a process group, and kills the group if the pipe closes because the agent has died."""


def find_program(folder: Path | None, name: str) -> Path:
    """The executable with this file name. Raises :class:`Failed`."""
    if folder is None:
        raise Failed("not_allowed", "no programs are allowed: start the agent with --programs DIR")
    file = folder / name
    if not (os.access(file, os.F_OK) and file.is_file()):
        raise Failed("no_program", f"there is no program {name} in {folder}")
    if not os.access(file, os.X_OK):
        raise Failed("no_program", f"{name} is not executable: chmod +x {file}")
    for path in (folder, file):
        if path.stat().st_mode & stat.S_IWOTH:
            raise Failed("not_allowed", f"every user can change {path}: chmod o-w {path}")
    return file


class _Tail:
    """The end of a stream, with secrets masked."""

    def __init__(self, secrets: Mapping[str, str]) -> None:
        self._secrets: Final = sorted((text.encode() for text in secrets.values() if text), key=len, reverse=True)
        self._data = b""

    async def read(self, stream: ByteReceiveStream | None) -> None:
        assert stream is not None
        size = MAX_OUTPUT + max(map(len, self._secrets), default=0)  # so that no secret is cut before it is masked
        async for chunk in stream:
            self._data = (self._data + chunk)[-size:]

    def text(self) -> str:
        data = self._data
        for secret in self._secrets:
            data = data.replace(secret, b"*" * len(secret))
        cut = "..." if len(data) >= MAX_OUTPUT else ""
        return cut + data[-MAX_OUTPUT:].decode(errors="replace")


async def run_program(
    argv: Sequence[str],
    *,
    cwd: Path,
    stdin: bytes,
    variables: Mapping[str, str],
    secrets: Mapping[str, str],
    timeout_s: float,
) -> RunEnd:
    """Run a program until it exits, times out, or this task is cancelled.

    `variables` and `secrets` are added to its environment. The values of `secrets` are masked in its output.
    """
    environ = {**{key: os.environ[key] for key in INHERITED if key in os.environ}, **variables, **secrets}
    out, err = _Tail(secrets), _Tail(secrets)
    try:
        await anyio.Path(cwd).mkdir(mode=0o700, parents=True, exist_ok=True)
        async with _started(argv, cwd, environ, stdin) as process, anyio.create_task_group() as tasks:
            tasks.start_soon(out.read, process.stdout)
            tasks.start_soon(err.read, process.stderr)
            try:
                with anyio.move_on_after(timeout_s) as limit:
                    await _exit_of(process)
            finally:
                await _stop(process)
            tasks.cancel_scope.deadline = anyio.current_time() + GRACE_S  # a detached child may hold the pipes open
    except (OSError, ValueError) as error:
        hint = "; check its #! line" if getattr(error, "errno", None) in (errno.ENOEXEC, errno.ENOENT) else ""
        return RunEnd(f"could not start: {error}{hint}")
    code = process.returncode or 0
    problem = None
    if limit.cancelled_caught:
        problem = f"timed out after {timeout_s:g} s"
    elif code < 0:
        problem = f"was killed by signal {-code}"
    elif code:
        problem = f"exited with {code}"
    return RunEnd(problem, code, out.text(), err.text())


@asynccontextmanager
async def _started(argv: Sequence[str], cwd: Path, environ: Mapping[str, str], stdin: bytes) -> AsyncGenerator[Process]:
    async with await anyio.open_process(_REAPER, start_new_session=True) as reaper:
        assert reaper.stdin is not None
        try:
            with anyio.CancelScope(shield=True), input_file(stdin) as file:
                process = await anyio.open_process(argv, stdin=file, cwd=cwd, env=environ, start_new_session=True)
                await reaper.stdin.send(f"{process.pid}\n".encode())
            async with process:
                yield process
        finally:
            with suppress(ProcessLookupError):
                reaper.kill()


async def _exit_of(process: Process) -> None:
    while process.returncode is None:
        with anyio.move_on_after(0.5):  # asyncio's wait() also waits for children that have inherited the pipes
            await process.wait()


async def _stop(process: Process) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, number)
        with anyio.move_on_after(GRACE_S, shield=True):
            await _exit_of(process)
