"""Publishes a node's problems as records below ``@.errors.node.NAME``, one per kind of report.

A record is written like any other change, at ack level ``memory``, so it reaches the peers even while the local disk is
failing.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

import anyio

from kvnode.codec.values import ValueCodecError, pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Notify, Now, Report
from kvnode.core.path import Path, key_range_end
from kvnode.core.policy import read
from kvnode.core.replica import Replica
from kvnode.data.errors import ErrorBook, Severity
from kvnode.node import acks
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError, Stopping
from kvnode.node.membership import UNLOCKED

from .clock_watch import CLOCK
from .memory_watch import LOW_MEMORY
from .removed import REMOVED

STORE_FAILED: Final = "store_failed"
STORE_HANGS: Final = "store_hangs"
STORE_DOUBT: Final = "store_doubt"
OUTSIDE_VIEW: Final = "outside_view"
SHOWN: Final[Mapping[str, Severity]] = {
    STORE_FAILED: Severity.CRITICAL,
    STORE_HANGS: Severity.ERROR,  # a busy card can hang for seconds, which must not ring a phone at once
    STORE_DOUBT: Severity.WARNING,
    CLOCK: Severity.WARNING,
    LOW_MEMORY: Severity.WARNING,
    REMOVED: Severity.ERROR,
    OUTSIDE_VIEW: Severity.ERROR,
    UNLOCKED: Severity.WARNING,
}
"""The kinds of reports that get a record. Each has only one subject, so the kind serves as the record's path."""
WRITE_EVERY_S: Final = 1.0
"""The minimum interval between writes. Changes within it are batched."""

_log: Final = logging.getLogger(__name__)


class Troubles:
    """Maintains the error records of `driver`'s node. The application adds `more_kinds` to :data:`SHOWN`.

    Create it before the driver runs, because it adopts the records of an earlier process.
    """

    def __init__(self, driver: Driver, clock: Callable[[], Now], more_kinds: Mapping[str, Severity]) -> None:
        self._shown: Final = {**SHOWN, **more_kinds}
        self._driver: Final = driver
        self._clock: Final = clock
        self.book: Final = ErrorBook(Path(("node", driver.replica.name)))
        self._wake = anyio.Event()
        self._adopt(driver.replica)
        driver.reports.listen(self._take)
        driver.on_system_notify(self._notice)

    def is_open(self, kind: str) -> bool:
        """Return whether there is an unresolved record of this kind. At the start, it is an earlier process's."""
        return any(record.code == kind for record in self.book.open())

    async def run(self) -> None:
        """Write changed records until the node stops."""
        try:
            await self._driver.call(lambda replica, now: None)  # after one turn, all startup reports are in
            while True:
                self._wake = anyio.Event()
                self._adopt(self._driver.replica)
                self._close_old(self._driver.replica)
                if await self._write():
                    await self._wake.wait()
                await anyio.sleep(WRITE_EVERY_S)
        except Stopping:
            return

    def _notice(self, notices: Sequence[Notify]) -> None:
        """Look again when a record changes. A peer can bring back one that an earlier process could not store."""
        top = self.book.top.key
        if any(notice.key.startswith(top) for notice in notices):
            self._wake.set()

    def _adopt(self, replica: Replica) -> None:
        low, stored = self.book.top.key, {}
        for key, siblings in replica.tree.scan_range(low, key_range_end(low)):
            place = Path.from_key(key)
            reading = read(siblings, replica.policy_of(place), 0, _value)
            if reading is not None:
                self.book.adopt(place, reading.value)
                stored[place] = reading.value
        self.book.compare(stored)

    def _close_old(self, replica: Replica) -> None:
        """Resolve an earlier process's errors that this process does not have."""
        standing = {row.kind for row in self._driver.reports}
        if replica.state.doubted:
            standing.add(STORE_DOUBT)
        for record in self.book.open():
            if record.code not in standing:
                self.book.works(record.path, self._now())

    def _take(self, report: Report, news: bool) -> None:
        severity = self._shown.get(report.kind)
        if severity is None:
            return
        path = Path((report.kind,))
        if report.resolved:
            self.book.works(path, self._now())
        else:
            self.book.fail(path, report.kind, report.text, self._now(), severity)
        self._wake.set()

    async def _write(self) -> bool:
        """Write the new records, and return whether that succeeded."""
        changed = self.book.take_changed()
        if not changed:
            return True
        changes = [
            Change(self.book.place(path), None if value is None else pack(value), author="node")
            for path, value in changed.items()
        ]
        try:
            await self._driver.propose(changes, acks.MEMORY)
        except Stopping:
            raise
        except NodeError as err:
            self.book.not_written(changed)
            _log.warning("cannot write this node's error record", extra={"why": str(err)})
            return False
        return True

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self._clock().wall / 1000, UTC)


def _value(data: bytes) -> Any:
    try:
        return unpack(data)
    except ValueCodecError:
        return None
