"""Prunes old versions from the history.

The store prunes a path whenever it adds to its history. A periodic, incremental sweep removes old versions of
idle paths, and versions that no pattern below ``@.history`` covers any more. The total size is also limited: at
the limit, the oldest versions are removed regardless of the patterns.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

import anyio

from kvnode.core.history import Recorder, parts_of, place_at
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.node.driver import Driver
from kvnode.node.errors import Stopping
from kvnode.store.base import StoreError

SWEEP_EVERY_S: Final = 3_600.0
FIRST_SWEEP_S: Final = 60.0
"""The delay before the first sweep. Until then, the size of the history is unknown."""
AGAIN_S: Final = 60.0
"""The minimum delay before a failed sweep is retried."""
SWEEP_ROWS: Final = 500
"""The number of rows that a sweep reads in one step."""

HISTORY_FULL: Final = "history_full"

_log: Final = logging.getLogger(__name__)


async def keep_swept(
    driver: Driver, max_bytes: int, wall_ms: Callable[[], int] | None = None, every_s: float = SWEEP_EVERY_S
) -> None:
    """Sweep soon after startup, periodically, and whenever the size may exceed `max_bytes`, until cancelled.

    Ages are measured against `wall_ms`, by default the driver's trusted time.
    """
    wait_s = min(FIRST_SWEEP_S, every_s)
    while True:
        with anyio.move_on_after(wait_s):
            await driver.store.past_use.until_over(max_bytes)
        wait_s = every_s
        try:
            await keep_within(driver, max_bytes, wall_ms() if wall_ms else driver.now().trusted)
        except StoreError as err:
            _log.warning("history not swept", extra={"why": str(err)})
            await anyio.sleep(AGAIN_S)
        except Stopping:
            return


async def keep_within(driver: Driver, max_bytes: int, now_ms: int) -> None:
    """Sweep the history and enforce its size limit.

    If it still exceeds `max_bytes`, delete the oldest versions until a tenth of that is free, and report it. Raises
    StoreError, Stopping.
    """
    swept = await sweep(driver, now_ms)
    _log.debug("history swept", extra={"rows": swept.gone, "bytes": swept.size})
    is_full = swept.size > max_bytes
    if is_full:
        versions = await _trim(driver, swept.oldest(swept.size - max_bytes * 9 // 10))
        driver.store.past_use.dropped += versions
        text = f"the history has reached {max_bytes} bytes: removed the {counted(versions, 'oldest version')}"
        driver.report(HISTORY_FULL, driver.replica.name, text)
    elif driver.reports.get(HISTORY_FULL, driver.replica.name) is not None:
        text = "the history is below its size limit again"
        driver.report(HISTORY_FULL, driver.replica.name, text, resolved=True)


@dataclass(slots=True)
class Swept:
    """The result of a sweep. `by_age` holds the bytes kept by write time, the first part of the place."""

    gone: int = 0
    versions: int = 0
    size: int = 0
    by_age: Counter[bytes] = field(default_factory=Counter)

    def count(self, key: bytes, record: bytes) -> None:
        """Count a row that is kept."""
        size = len(key) + len(record)
        self.versions += 1
        self.size += size
        self.by_age[_age_of(key)] += size

    def oldest(self, size: int) -> tuple[bytes, int]:
        """Return the cutoff (age, bytes) that frees `size` bytes: everything older, plus `bytes` of that age."""
        for age in sorted(self.by_age):
            if self.by_age[age] >= size:
                return age, size
            size -= self.by_age[age]
        return b"\xff", 0


def _age_of(key: bytes) -> bytes:
    """Return the key's write time, at a resolution of about a minute."""
    return parts_of(key)[1][:4]


async def sweep(driver: Driver, now_ms: int, *, step: int = SWEEP_ROWS) -> Swept:
    """Scan the whole history once, pruning unwanted rows and counting the rest. Raises StoreError, Stopping."""
    sweeper = _Sweeper(driver.replica.state.history, now_ms)
    high, swept = b"\xff", Swept()
    while rows := await driver.store.past(b"", high, step):
        high = rows[-1][0]
        surplus = []
        for key, record in rows:
            if sweeper.is_surplus(key):
                surplus.append(key)
            else:
                swept.count(key, record)
        await _forget(driver, surplus)
        swept.gone += len(surplus)
    driver.store.past_use.found(swept.versions, swept.size)
    return swept


async def _trim(driver: Driver, oldest: tuple[bytes, int]) -> int:
    """Delete the oldest history rows (see :meth:`Swept.oldest`) and return their number."""
    age, left = oldest
    high, gone, use = b"\xff", 0, driver.store.past_use
    while rows := await driver.store.past(b"", high, SWEEP_ROWS):
        high = rows[-1][0]
        surplus = []
        for key, record in rows:
            size, row_age = len(key) + len(record), _age_of(key)
            if row_age < age or (row_age == age and left > 0):
                if row_age == age:
                    left -= size
                surplus.append(key)
                use.found(use.versions - 1, use.size - size)
        await _forget(driver, surplus)
        gone += len(surplus)
    return gone


async def _forget(driver: Driver, keys: list[bytes]) -> None:
    if keys:
        await driver.store.forget_past(keys)


class _Sweeper:
    """Selects the rows to prune, given each path's rows newest first."""

    def __init__(self, recorder: Recorder, now_ms: int) -> None:
        self._recorder: Final = recorder
        self._now_ms: Final = now_ms
        self._at = b""
        self._left = 0
        self._oldest = b""

    def is_surplus(self, key: bytes) -> bool:
        of, place = parts_of(key)
        if of != self._at:
            keep = self._recorder.keep_of(Path.from_key(of))
            self._at, self._left = of, keep.versions
            self._oldest = b"" if keep.ms is None else place_at(self._now_ms - keep.ms)
        self._left -= 1
        return self._left < 0 or place < self._oldest
