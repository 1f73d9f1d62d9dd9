"""Changes of a value by compare-and-set."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

import anyio

from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.counters import decimal_sum, is_finite, is_number

from .entries import NodeEntries, reading_or_none, wait_for_start
from .errors import CasFailed, refused
from .items import ABSENT, Absent, Put, Reading, Written
from .records import plain

MAX_PAUSE_S: Final = 0.02
"""The longest pause between attempts. Pauses are random, so that competing writers fall out of step."""


def check_settled(reading: Reading) -> None:
    """Raise Refused if building on this reading would drop a concurrent value, or revive a stale one."""
    if len(reading.dots) > 1 and reading.conflict:
        raise refused("ambiguous", f"{reading.path} has concurrent values; choose one first with kv conflicts resolve")
    if reading.expired:
        raise refused("unsuitable", f"{reading.path} is stale: its lease has run out")


def successor(old: Reading, path: Path, value: Any, expect: Reading | Absent | None) -> Put:
    """Build a write that replaces `old` and keeps its expiry and remaining lease. Raises as :func:`check_settled`."""
    check_settled(old)
    ttl_ms = None if old.until is None else max(int((old.until - SYSTEM.now()).total_seconds() * 1000), 1)
    return Put(path, value, expect, old.expiry, ttl_ms)


async def update(
    client: NodeEntries, path: Path, change: Callable[[Any], Any], ack: str, timeout_s: float, author: str | None = None
) -> tuple[Any, Written]:
    """Replace a value with ``change(value)``, retrying while other writers get in between."""
    deadline = anyio.current_time() + timeout_s
    await wait_for_start(client, timeout_s)
    while True:
        old = await reading_or_none(client, path)
        put = Put(path, change(ABSENT), ABSENT) if old is None else successor(old, path, change(old.value), old)
        try:
            (written,) = await client.batch([put], ack=ack, timeout=timeout_s, author=author)
        except CasFailed:
            if anyio.current_time() >= deadline:
                raise refused("contended", f"{path} kept changing for {timeout_s:g} s; nothing was written") from None
            await anyio.sleep(random.uniform(0, MAX_PAUSE_S))
        else:
            return put.value, written


def as_function(path: Path, change: object) -> Callable[[Any], Any]:
    """Convert a map or a record to the function that sets its keys. Raises Refused."""
    keys = change if isinstance(change, Mapping) else plain(change)
    if isinstance(keys, Mapping):
        return partial(with_keys, path, keys=keys)
    if callable(change):
        return change
    expected = "update takes a map, a dataclass, a struct or a function"
    raise refused("bad_value", f"{expected}, not {type(change).__name__}; set replaces a whole value")


def with_keys(path: Path, value: Any, keys: Mapping[Any, Any]) -> dict[Any, Any]:
    """Return a copy of the map at `path` with these keys set. ``ABSENT`` removes a key. Raises Refused."""
    if value is ABSENT:
        value = {}
    if not isinstance(value, dict):
        raise refused(
            "unsuitable",
            f"the value at {path} is not a map, so it has no keys to change; set it to one first, such as {{}}",
        )
    return {key: item for key, item in {**value, **keys}.items() if item is not ABSENT}


def plus(path: Path, value: Any, amount: float) -> float:
    """Add to the number at `path`, in decimal, so that 0.1 + 0.2 is 0.3. Raises Refused."""
    if value is ABSENT:
        value = 0
    if not is_number(value):
        raise refused("unsuitable", f"the value at {path} is not a number")
    total = decimal_sum(value, amount)
    if not is_finite(total):
        raise refused("unsuitable", f"the sum at {path} would be {total}")
    return total
