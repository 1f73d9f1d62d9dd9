"""The patterns that an agent wants to be volatile: entries below ``@.volatile.KIND.NAME``."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from kvagents.framework.supervision.supervise import Watcher
from kvagents.framework.tree.writer import Writer
from kvnode.client import ABSENT, Client, KvError
from kvnode.core.path import Path
from kvnode.data.errors import Severity

VOLATILE: Final = Path(("@", "volatile"))


class Volatile:
    """Keeps the volatile patterns in sync with the configuration at `root`."""

    def __init__(self, kv: Client, writer: Writer, watcher: Watcher, agent: tuple[str, str], root: Path) -> None:
        self._kv: Final = kv
        self._writer: Final = writer
        self._watcher: Final = watcher
        self._place: Final = VOLATILE / agent
        self._root: Final = root
        self._written: set[str] = set()
        self._always: set[str] = set()

    async def load(self) -> None:
        """Load the patterns of an earlier run. Raises KvError."""
        async with self._kv.tree(self._place) as rows:
            async for row in rows:
                self._written.add(str(row.path[-1]))

    def keep(self, patterns: Iterable[str]) -> None:
        """Replace the volatile patterns, keeping those from :meth:`add`."""
        wanted = self._always | set(patterns)
        for pattern in sorted(wanted - self._written):
            self._writer.tell(self._place / pattern, {"pattern": pattern}, partial(self._refused, pattern))
        for pattern in sorted(self._written - wanted):
            self._writer.tell(self._place / pattern, ABSENT)
            self._watcher.resolve(self._root, self._place / pattern)
        self._written = wanted

    def restate(self) -> None:
        """Write all patterns again, for a node that has lost them."""
        patterns = self._written
        self._written = set()
        self.keep(patterns)

    def add(self, pattern: str) -> None:
        """Make this pattern volatile for as long as the agent runs."""
        if pattern not in self._always:
            self._always.add(pattern)
            self.keep(self._written)

    def _refused(self, pattern: str, error: KvError) -> None:
        place = self._place / pattern
        command = f"""kv set '{place}' '{{"pattern": "{pattern}"}}'"""
        message = f"{pattern} would wear out the disk; ask an authorized user to run: {command} ({error})"
        self._watcher.failed(self._root, error.code, message, Severity.WARNING, owner=place)
