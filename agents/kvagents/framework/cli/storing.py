"""Writes the entries that a command has imported or adopted."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.framework.cli.console import WRITE_GRACE_S, Console, ConsoleSession
from kvagents.framework.toolbox.mirror import batches
from kvnode.client import Put
from kvnode.core.path import Path


async def store(console: Console, session: ConsoleSession, entries: Mapping[Path, Any]) -> None:
    """Write any number of entries, in batches and with a progress bar. The timeout applies to each batch."""
    done = 0
    with console.progress(len(entries)) as progress:
        for batch in batches(entries):
            progress.show(f"{done} of {len(entries)} written", done)
            with session.limit(WRITE_GRACE_S):
                writes = [Put(path, value) for path, value in batch.items()]
                await session.client.batch(writes, timeout=session.timeout_s)
            done += len(batch)
