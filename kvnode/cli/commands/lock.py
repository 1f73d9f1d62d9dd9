"""``kv lock``: run a command while holding a lock."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

import anyio
import anyio.to_thread
import asyncclick as click

from kvnode.cli.command import AFTER_DASHES, command
from kvnode.cli.console import Console
from kvnode.cli.durations import DURATION
from kvnode.cli.ending import in_order
from kvnode.cli.errors import complain, usage
from kvnode.cli.handler import STOP_GRACE_S, check_program
from kvnode.cli.rows import path_argument
from kvnode.core.path import Path

_SIGNALLED: Final = 128
_GUARD: Final = ("/bin/sh", "-c", 'read group || exit; read _; kill -s KILL -- "-$group" 2>/dev/null')
"""Reads the number of a process group, and kills the group when its input closes, as it does if kv is killed."""


@command("lock", examples=("kv lock locks.backup -- printenv KV_LOCK_TOKEN", "kv lock locks.backup --no-wait -- date"))
@path_argument
@click.argument("program", nargs=-1, metavar="-- COMMAND...")
@click.option(
    "--ttl", type=DURATION, default="15s", show_default=True, metavar="TIME", help="When a dead holder's lock ends."
)
@click.option("--no-wait", is_flag=True, help="Fail at once if the lock is held.")
async def lock(console: Console, path: Path, program: tuple[str, ...], ttl: float, no_wait: bool) -> int:
    """Wait for the lock at PATH, run COMMAND, and exit with its code.

    The lock is exclusive among the clients of one node. Clients of different nodes can both get it; when their claims
    meet, the one with the lower token loses it. COMMAND gets its fencing token in KV_LOCK_TOKEN.

    If the lock is lost, COMMAND and its children are stopped, and the exit code is 4. The code is also 4 if the lock is
    still held after --timeout. Without that option, there is no time limit.
    """
    from kvnode.client import Refused
    from kvnode.client.locks import STOP_SHARE

    if not program or program != click.get_current_context().meta[AFTER_DASHES]:
        raise usage("the command must follow two dashes: kv lock PATH -- COMMAND")
    check_program(program[0])
    code = 0

    async def run_locked(wait_s: float | None) -> None:
        nonlocal code
        async with link.client.lock(path, ttl=ttl, wait=wait_s) as held:
            variables = {"KV_NODE": link.address, "KV_LOCK_TOKEN": str(held.token)}
            code = await _run(program, variables, grace_s=min(STOP_GRACE_S, ttl * STOP_SHARE / 2))

    async def work() -> None:
        try:
            await run_locked(0)
        except Refused as error:
            if no_wait or error.code != "contended":
                raise
            complain(f"{error}; waiting")
            await run_locked(console.timeout_s if console.timeout_given else None)

    async with console.session() as link:
        await in_order(work)
    return code if code >= 0 else _SIGNALLED - code


async def _run(program: Sequence[str], variables: dict[str, str], grace_s: float) -> int:
    """Run a program in a process group of its own, and leave no process of that group behind."""
    with _guarded(program, variables) as process:
        ended = partial(anyio.to_thread.run_sync, process.wait, abandon_on_cancel=True)
        try:
            return await ended()
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGTERM)
                with anyio.move_on_after(grace_s, shield=True):
                    await ended()


@contextmanager
def _guarded(program: Sequence[str], variables: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    """Start a program whose group is killed at the end of the block, or when kv is."""
    with subprocess.Popen(_GUARD, stdin=subprocess.PIPE, start_new_session=True) as guard:
        assert guard.stdin is not None
        pipe = guard.stdin.fileno()

        def tell_guard() -> None:
            """Run in the child before the program starts, since kv may be killed at any moment."""
            os.write(pipe, b"%d\n" % os.getpid())

        yield subprocess.Popen(program, env=os.environ | variables, start_new_session=True, preexec_fn=tell_guard)
