"""Drains an outbox into its database and reports failures."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import anyio

from kvagents.framework import Failed, Link
from kvagents.series.remote import Remote
from kvagents.series.remote.outbox import Outbox
from kvnode.data.errors import Severity
from kvnode.data.text.plural import counted

LONGEST_RETRY_S: Final = 30.0
FINISH_S: Final = 3.0
"""A write gets this long to finish when the agent stops; if it is cut off, it has to be repeated."""
REMEMBER_S: Final = 86_400.0
"""How long the warning about lost points stays open."""


async def send_forever(outbox: Outbox, remote: Remote, link: Link, note: Callable[[str], None]) -> None:
    """Send until cancelled. `note` takes a line for ``kv agent status``."""
    server, setup, lost = (link.path / (part,) for part in ("server", "setup", "lost"))
    failures, dropped, lost_at = 0, 0, 0.0

    def report(rejected: str | None = None) -> None:
        nonlocal dropped, lost_at
        if dropped != outbox.spool.dropped:
            dropped = outbox.spool.dropped
            rejected = f"the queue was full: dropped the oldest {counted(dropped, 'point')}; see queue_bytes"
        if rejected:
            lost_at = anyio.current_time()
            link.failed(lost, "points_lost", rejected, Severity.WARNING)
        elif anyio.current_time() - lost_at > REMEMBER_S:
            link.works(lost)
        facts = ((len(outbox.spool) if failures else 0, "queued"), (dropped, "dropped"))
        note(", ".join(f"{counted(count, 'point')} {word}" for count, word in facts if count))

    while True:
        try:
            if warning := await remote.connect():
                link.failed(setup, "server_setup", warning, Severity.WARNING)
            else:
                link.works(setup)
            if not len(outbox.spool):
                link.works(server)
            while True:
                rejected = await _send_batch(outbox, remote)
                failures = 0
                link.works(server)
                report(rejected)
        except Failed as error:
            failures += 1
            link.failed(server, error.code, error.message)
            report()
        await anyio.sleep(min(link.policy.delay_s(failures, link.random), LONGEST_RETRY_S))


async def _send_batch(outbox: Outbox, remote: Remote) -> str | None:
    writing = anyio.CancelScope()
    result: Failed | str | None = None

    async def limit_when_cancelled() -> None:
        try:
            await anyio.sleep_forever()
        finally:
            writing.deadline = anyio.current_time() + FINISH_S

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(limit_when_cancelled)
        try:
            with writing:
                async with outbox.batch() as samples:
                    writing.shield = True
                    result = await remote.write(samples)
        except Failed as error:
            result = error
        tasks.cancel_scope.cancel()
    if isinstance(result, Failed):
        raise result
    return result
