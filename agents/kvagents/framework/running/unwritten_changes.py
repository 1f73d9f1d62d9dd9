"""Keeps the changes of on/off readings in a file while they wait for the node, so that they outlast the agent.

The file exists only during such a wait. The next run queues its changes ahead of all new readings, marked so that they
move nothing that a late change must not move. If another instance has worked meanwhile, they would replace its newer
readings, so they are reported as lost.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path as FilePath
from typing import Final, Literal

import anyio
import anyio.to_thread
import msgspec

from kvagents.framework.link import OVERFLOW
from kvagents.framework.planning.attributes import as_path
from kvagents.framework.tree.reporter import Reporter
from kvagents.framework.tree.writer import Writer
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.lateness import AGAIN, PROMPT_S
from kvnode.data.system.private_files import make_private_folder, write_private

log = logging.getLogger(__name__)

NAME: Final = "unwritten.json"


class _Stored(msgspec.Struct):
    version: Literal[1]
    status_at: datetime
    """No status of the run that wrote the file is newer."""
    changes: list[tuple[str, bool, datetime]]
    """The path, the value and the time of each report, oldest first."""


def parse(content: bytes) -> tuple[datetime, list[tuple[Path, bool, datetime]]]:
    """Return the fields of a file. Raises ValueError or DecodeError."""
    stored = msgspec.json.decode(content, type=_Stored)
    return stored.status_at, [(as_path(path), value, time) for path, value, time in stored.changes]


class UnwrittenChanges:
    """The file in an agent's `folder`, for the changes that wait in `writer`."""

    def __init__(self, folder: FilePath, writer: Writer, reporter: Reporter) -> None:
        self._file: Final = folder / NAME
        self._writer: Final = writer
        self._reporter: Final = reporter

    def restore(self) -> None:
        """Queue the changes of an earlier run. Call it after the reporter has loaded, and before any binding runs."""
        try:
            status_at, changes = parse(self._file.read_bytes())
        except (FileNotFoundError, NotADirectoryError):
            return
        except (OSError, ValueError, msgspec.DecodeError) as error:
            log.warning("cannot read the changes that have waited for the node: %s", error)
            return
        reporter = self._reporter
        is_overtaken = reporter.last_seen is not None and reporter.last_seen > status_at
        for path, value, time in changes:
            source = reporter.points.sources.get(path)
            if source is None:
                continue
            if is_overtaken:
                message = f"changes of {path} are lost: the agent stopped while they were waiting for the node"
                reporter.failed(source.config / (OVERFLOW,), OVERFLOW, message)
            else:
                delay_s = max((SYSTEM.now() - time).total_seconds(), PROMPT_S)
                self._writer.tell(path, value, lazy=True, delay_s=delay_s, author=reporter.book.subsystem + AGAIN)
        self._writer.is_backlog_kept = True
        self._writer.backlog_changed.set()

    async def run(self) -> None:
        """Keep the file up to date until cancelled, and once more then."""
        try:
            while True:
                await self._writer.backlog_changed.wait()
                self._writer.backlog_changed.clear()
                await anyio.to_thread.run_sync(self._store, self._content())
        finally:
            if self._writer.is_backlog_kept or self._writer.waiting_changes():
                self._store(self._content())

    def _content(self) -> bytes | None:
        now = SYSTEM.now()
        waiting = self._writer.waiting_changes()
        self._writer.is_backlog_kept = bool(waiting)
        changes = [(str(path), value, now - timedelta(seconds=age_s)) for path, value, age_s in waiting]
        status_at = max(now, self._reporter.last_seen or now)
        return msgspec.json.encode(_Stored(1, status_at, changes)) if changes else None

    def _store(self, content: bytes | None) -> None:
        if content is None:
            self.discard()
            return
        try:
            make_private_folder(self._file.parent)
            write_private(self._file, content)
        except OSError as error:
            log.warning("cannot save the changes that wait for the node: %s", error)

    def discard(self) -> None:
        """Delete the file, since its changes have been written."""
        with suppress(OSError):
            self._file.unlink()
