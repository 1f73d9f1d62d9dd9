"""Scrubbing: slowly and continuously compares memory with the store, to detect corruption before a restart.

A round reads the rows of the store back in small batches, checks their checksums, and compares them with the
entries in memory. It also recomputes the tree's fingerprints. Each mismatch is checked again when no write is
pending, because a row that is being written differs without being damaged.

* A record that is missing, outdated or has a bad checksum is rewritten from memory.
* An intact record with the same dots but different contents means that memory is damaged, not the disk. Nothing is
  written, so the next start reads the good record.

Such a repair does not update the store's row tally, so the next start may find that rows were missing and query the
peers once.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from typing import Final, Literal

import anyio

from kvnode.core.entry import decode_record
from kvnode.core.path import Path
from kvnode.core.replica import Replica
from kvnode.core.tree import KEY_END
from kvnode.node.driver import Driver
from kvnode.node.errors import Stopping
from kvnode.store.base import StoreError

BATCH_ROWS: Final = 100
PAUSE_S: Final = 1.0
"""The pause between batches, which limits the read rate."""
REST_S: Final = 3600.0
"""The pause between rounds. It also precedes the first round, since loading has just checked everything."""
LOOKS: Final = 5
"""The number of rechecks for a mismatch that keeps changing. After that, it waits for the next round."""
RECHECK_PAUSE_S: Final = 0.2
"""The pause between rechecks."""

Fault = Literal["sound", "store", "memory"]


class Missing(Enum):
    """A sentinel for a record that is missing from the store."""

    MISSING = "missing"


MISSING: Final = Missing.MISSING
Stored = bytes | Missing | None
"""A stored record; None if its checksum is wrong."""


class Scrubber:
    """Scrubs the store behind `driver`, recording progress and findings in the driver's counters."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver

    async def run(self) -> None:
        """Run rounds until the node stops. An unreadable store is reported."""
        while True:
            await anyio.sleep(REST_S)
            try:
                await self.round()
            except StoreError as err:
                self._driver.report("store_damaged", "store", f"scrubbing found damage: {err}")
            except Stopping:
                return

    async def round(self) -> None:
        """Scrub everything once. Raises StoreError, Stopping."""
        await self._check_memory()
        low, end = b"", b""
        while end < KEY_END:
            rows = await self._driver.store.read_back(low, BATCH_ROWS)
            end = rows[-1][0] + b"\0" if len(rows) == BATCH_ROWS else KEY_END
            for key in suspects(self._driver.replica, low, end, dict(rows)):
                await self._recheck(key)
            self._driver.counters["scrubbed_rows"] += len(rows)
            low = end
            await anyio.sleep(PAUSE_S)
        self._driver.counters["scrub_rounds"] += 1

    async def _check_memory(self) -> None:
        """Recompute the tree's fingerprints, a chunk at a time."""
        low: bytes | None = b""
        while low is not None:
            sound, low = self._driver.replica.tree.check(low)
            if not sound:
                self._memory_damaged("the tree", "its fingerprint does not match its entries")
            await anyio.sleep(PAUSE_S / BATCH_ROWS)

    async def _recheck(self, key: bytes) -> None:
        """Recheck a key until pending data is written and the entry is unchanged between two checks."""
        tree, store = self._driver.replica.tree, self._driver.store
        for _ in range(LOOKS):
            siblings, quiet = tree.get(key), not store.pending
            stored = dict(await store.read_back(key, 1)).get(key, MISSING)
            if quiet and not store.pending and tree.holds(key, siblings):
                await self._repair(key, stored)
                return
            await anyio.sleep(RECHECK_PAUSE_S)

    async def _repair(self, key: bytes, stored: Stored) -> None:
        """Handle a mismatch. No write is pending, so any difference is damage."""
        fault = fault_of(self._driver.replica, key, stored)
        if fault == "store":
            await self._driver.call(lambda replica, now: replica.state.rewrite(key))
            self._driver.counters["store_faults"] += 1
            where = _name(key)
            text = f"the stored record of {where} was damaged; it was rewritten from memory"
            self._driver.report("store_damaged", where, text)
        elif fault == "memory":
            self._memory_damaged(_name(key), "memory differs from the intact record on disk")

    def _memory_damaged(self, where: str, why: str) -> None:
        self._driver.counters["memory_faults"] += 1
        self._driver.report("memory_damaged", where, f"{where}: {why}: this machine's memory may be faulty")


def suspects(replica: Replica, low: bytes, end: bytes, rows: Mapping[bytes, bytes | None]) -> list[bytes]:
    """Return the keys with low <= key < end whose stored record differs from memory."""
    keys = sorted(rows.keys() | set(replica.tree.keys(low, end)))
    return [key for key in keys if fault_of(replica, key, rows.get(key, MISSING)) != "sound"]


def fault_of(replica: Replica, key: bytes, record: Stored) -> Fault:
    """Compare a stored record with what memory would store."""
    if replica.state.is_waiting(key):
        return "sound"  # a lazy write is about to replace the record
    wanted = replica.state.record(key)
    if record == (MISSING if wanted is None else wanted):
        return "sound"
    if not isinstance(record, bytes) or wanted is None:
        return "store"
    try:
        stored, held = decode_record(record), decode_record(wanted)
    except ValueError:
        return "memory"  # the record's checksum is valid, so the entry in memory must be corrupt
    if [v.dot for v in stored] == [v.dot for v in held] and any(
        a.body != b.body for a, b in zip(stored, held, strict=True)
    ):
        return "memory"
    return "store"


def _name(key: bytes) -> str:
    return str(Path.from_key(key))
