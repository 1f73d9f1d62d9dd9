"""Answers history queries."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from kvnode.codec import admin_messages as ip
from kvnode.codec.client import encode_part
from kvnode.core.history import parts_of, place_at, read_past, row_key, rows_end
from kvnode.core.path import path_key
from kvnode.node.driver import Driver
from kvnode.store.base import StoreError

from .rows import RowEncoder
from .streams import FRAME_BYTES
from .validation import RequestError, checked_path

MOST_ROWS: Final = 1_000
"""The maximum number of past versions in one reply."""
TRIES: Final = 3
"""The number of attempts to read the history without the path changing in the meantime."""


class Recall:
    """Handler for :class:`~kvnode.codec.admin_messages.History`. `wall_ms` replaces the driver's clock for expiry."""

    def __init__(self, driver: Driver, wall_ms: Callable[[], int] | None = None) -> None:
        self._driver: Final = driver
        self._encoder: Final = RowEncoder(driver.replica, wall_ms or driver.wall_ms, is_stale=driver.is_stale)

    async def answer(self, request: ip.History, author: str) -> ip.Recalled:
        """Return the path's current and past versions. Raises RequestError, NodeError."""
        path = checked_path(request.path)
        key, replica = path_key(path), self._driver.replica
        limit = min(max(request.limit, 0), MOST_ROWS)
        low = row_key(key, place_at(request.since_ms or 0))
        high = rows_end(key) if request.before is None else row_key(key, request.before)
        for _ in range(TRIES):
            siblings = replica.tree.get(key)
            try:
                rows = await self._driver.past(low, high, limit + 1)
            except StoreError as err:
                raise RequestError("store_unavailable", str(err)) from None
            if replica.tree.holds(key, siblings):
                break
        else:
            siblings = replica.tree.get(key)
        past = _fitting([_past_row(row, record) for row, record in rows[:limit]])
        keep = replica.state.history.keep_of(path)
        return ip.Recalled(
            self._encoder.encode(key, siblings) if siblings else None,
            {str(v.dot): dict(v.vector) for v in siblings},
            str(replica.policy_of(path)),
            (keep.versions, keep.ms) if keep.versions else None,
            past,
            len(rows) > len(past),
        )


def _past_row(key: bytes, record: bytes) -> ip.PastRow:
    version, by = read_past(record)
    body = (version.inc, version.tick, msgspec.Raw(version.body))
    return ip.PastRow(parts_of(key)[1], encode_part(body), dict(version.vector), version.is_tombstone, by)


def _fitting(rows: list[ip.PastRow]) -> tuple[ip.PastRow, ...]:
    """Return the leading rows that fit into one reply, but at least one."""
    size = 0
    for count, row in enumerate(rows):
        size += len(row.sib)
        if size > FRAME_BYTES * 16 and count:
            return tuple(rows[:count])
    return tuple(rows)
