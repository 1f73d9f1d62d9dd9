"""``kv lock``: run a command while holding a lock."""

from __future__ import annotations

from typing import Final

import asyncclick as click

from kvnode.cli.arguments.durations import DURATION
from kvnode.cli.arguments.rows import path_argument
from kvnode.cli.command import AFTER_DASHES, command
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.cli.processes.ending import in_order
from kvnode.cli.processes.handler import STOP_GRACE_S, check_program
from kvnode.core.path import Path

_SIGNALLED: Final = 128


@command("lock", examples=("kv lock locks.backup -- printenv KV_LOCK_TOKEN", "kv lock locks.backup --no-wait -- date"))
@path_argument
@click.argument("program", nargs=-1, metavar="-- COMMAND...")
@click.option(
    "--ttl", type=DURATION, default="15s", show_default=True, metavar="TIME", help="When a dead holder's lock ends."
)
@click.option("--no-wait", is_flag=True, help="Fail at once if the lock is held.")
async def lock(console: Console, path: Path, program: tuple[str, ...], ttl: float, no_wait: bool) -> int:
    """Wait for the lock at PATH, run COMMAND, and exit with its code.

    The lock is exclusive among the clients of one node. Clients of different nodes can both get it; when those nodes
    hear from each other, the client with the lower token loses it. COMMAND gets its fencing token in KV_LOCK_TOKEN.

    All processes that COMMAND starts end with it. If the lock is lost, or kv is suspended for too long to renew it,
    they are stopped, and the exit code is 4. The code is also 4 if the lock is still held after --timeout. Without that
    option, there is no time limit.
    """
    from kvnode.cli.processes.locked_job import LockedJob
    from kvnode.client.locks import STOP_SHARE, locked

    if not program or program != click.get_current_context().meta[AFTER_DASHES]:
        raise usage("the command must follow two dashes: kv lock PATH -- COMMAND")
    check_program(program[0])
    job = LockedJob(path, program, grace_s=min(STOP_GRACE_S, ttl * STOP_SHARE / 2))
    wait_s = console.timeout_s if console.timeout_given else None
    code = 0

    async def work() -> None:
        nonlocal code
        holding = locked(link.client, path, ttl, 0 if no_wait else wait_s, events=job, patience_s=link.timeout_s)
        async with holding as held:
            code = await job.run({"KV_NODE": link.address, "KV_LOCK_TOKEN": str(held.token)})

    async with console.session() as link:
        await in_order(work)
    return code if code >= 0 else _SIGNALLED - code
