"""Writes the entries that a command has imported or adopted."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from kvagents.framework.cli.console import (
    WRITE_GRACE_S,
    Console,
    ConsoleSession,
    halfway,
    portion,
    warn,
)
from kvagents.framework.toolbox.mirror import batches
from kvnode.client import Client, KvError, Put
from kvnode.core.path import Path


async def warn_of_entry(client: Client, path: Path, entry: Mapping[str, Any]) -> None:
    """Print the warnings of ``kv plan`` for an entry that a command has made from its options."""
    from kvagents.framework.running.lint_tree import lint_tree

    with suppress(KvError):  # the user may be unable to read the other agents
        for problem in await lint_tree(client, path, {path: entry}):
            warn(str(problem))


async def store(console: Console, session: ConsoleSession, entries: Mapping[Path, Any]) -> None:
    """Write any number of entries, in batches and with a progress bar. The timeout applies to each batch."""
    done = 0
    with halfway(), console.progress(len(entries)) as progress:
        for batch in batches(entries):
            progress.show(f"{done} of {len(entries)} written", done)
            with portion("writing", len(batch), "value", last=list(batch)[-1]), session.limit(WRITE_GRACE_S):
                writes = [Put(path, value) for path, value in batch.items()]
                await session.client.batch(writes, timeout=session.timeout_s)
            done += len(batch)
