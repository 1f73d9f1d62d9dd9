"""Keeps on disk the topics of the messages that wait for the node, so that the next run can report them as lost."""

from __future__ import annotations

import logging
from pathlib import Path as FilePath
from typing import Final

import anyio
import msgspec
from anyio import to_thread

from kvagents.mqtt.tree.outbox import LiveOutbox
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.system.private_files import write_private

log: Final = logging.getLogger(__name__)

NAME: Final = "unsent.json"
EVERY_S: Final = 1.0


class UnsentFile:
    """A list of topics in the broker's folder. The file exists only while there are any."""

    def __init__(self, folder: FilePath, outbox: LiveOutbox) -> None:
        self._path: Final = folder / NAME
        self._outbox: Final = outbox
        self._saved: set[str] = set()

    async def load(self) -> None:
        """Note the topics that the previous run has left as lost."""
        try:
            self._saved = msgspec.json.decode(await anyio.Path(self._path).read_bytes(), type=set[str])
        except FileNotFoundError:
            return
        except (OSError, msgspec.DecodeError) as error:
            log.error("the topics of unsent messages cannot be read: %s", error, extra={"file": str(self._path)})
        for topic in sorted(self._saved):
            self._outbox.losses.note(topic, SYSTEM.steady())

    async def run(self) -> None:
        """Save changes until cancelled, then save once more."""
        try:
            while True:
                await anyio.sleep(until_next(EVERY_S))
                await self._save()
        finally:
            with anyio.CancelScope(shield=True):
                await self._save()

    async def _save(self) -> None:
        topics = self._outbox.endangered_topics()
        if topics == self._saved:
            return
        self._saved = topics
        try:
            await to_thread.run_sync(self._write, sorted(topics))
        except OSError as error:
            log.error("the topics of unsent messages cannot be saved: %s", error, extra={"file": str(self._path)})

    def _write(self, topics: list[str]) -> None:
        if topics:
            write_private(self._path, msgspec.json.encode(topics))
        else:
            self._path.unlink(missing_ok=True)
