"""Waits for a value at a path, or for a node to catch up."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final, Protocol

import anyio

from kvnode.core.path import Path

from .entries import NodeEntries, reading_or_none
from .errors import NotFound, Unavailable, unavailable
from .items import ABSENT, OMITTED, Change, Reading, Uptodate, gone
from .records import plain
from .refusals import raise_if_shut_out
from .streams import WatchStream

POLL_S: Final = 0.5


class _Watcher(NodeEntries, Protocol):
    def watch(self, path: Path, *, depth: int | None = None) -> WatchStream: ...


async def until_current(client: NodeEntries, on_behind: Callable[[int | None], None] | None = None) -> dict[str, Any]:
    """Wait until the node has caught up, and return its status. `on_behind` gets the number of changes, if known."""
    while True:
        status = await client.status()
        if _is_current(status):
            return status
        if on_behind is not None:
            on_behind(status.get("behind") or None)
        await anyio.sleep(POLL_S)


async def until_value(client: _Watcher, path: Path, wanted: Any = OMITTED) -> Reading:
    """Wait for a value that is not stale; see :meth:`kvnode.client.Client.wait_for`. This outlasts outages."""
    while True:
        try:
            return await _first_accepted(client, path, wanted)
        except Unavailable as error:
            raise_if_shut_out(error)
            await anyio.sleep(POLL_S)


async def value_now(client: _Watcher, path: Path, wanted: Any) -> Reading:
    """Look once more when the time is up, so that a short wait still finds a value. Raises NotFound or Unavailable."""
    if not client.node:
        raise unavailable(f"no node could be reached while waiting for {path}")
    reading = await reading_or_none(client, path) or gone(path)
    may_yet_arrive = reading.deleted and not _is_current(await client.status())
    if reading.expired or may_yet_arrive or not _accepts(plain(wanted), reading.value):
        raise NotFound("not_found", f"timed out waiting for {path}", {"path": str(path)})
    return reading


def _is_current(status: dict[str, Any]) -> bool:
    return status.get("behind", 0) == 0 and bool(status.get("current", True))


async def _first_accepted(client: _Watcher, path: Path, wanted: Any) -> Reading:
    reading = await reading_or_none(client, path)  # raises if access is denied, which a watch would not
    if wanted is ABSENT and client.behind != 0:  # a value that has yet to arrive is not absent
        await until_current(client)
    elif wanted is ABSENT and reading is None:
        return gone(path)
    accepts = partial(_accepts, plain(wanted))
    has_had_value = False
    async with client.watch(path, depth=0) as items:
        async for item in items:
            if isinstance(item, Change):
                has_had_value = True
                if not item.expired and accepts(item.value):
                    return item
            elif isinstance(item, Uptodate) and not has_had_value and wanted is ABSENT:
                return gone(path)
    raise unavailable("the node closed the watch")


def _accepts(wanted: Any, value: Any) -> bool:
    if wanted is ABSENT or value is ABSENT:
        return wanted is value
    if wanted is OMITTED:
        return True
    return bool(wanted(value)) if callable(wanted) else _equal(value, wanted)


def _equal(left: Any, right: Any) -> bool:
    """Compare as in JSON: 1 equals 1.0, but not true."""
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(_equal(left[key], right[key]) for key in left)
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(map(_equal, left, right))
    return isinstance(left, bool) == isinstance(right, bool) and bool(left == right)
