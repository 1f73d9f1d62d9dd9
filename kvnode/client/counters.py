"""Reads counters and adds to them. :mod:`kvnode.data.counters` describes their entries."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Any, Final, Protocol

import anyio

from kvnode.core.path import Path
from kvnode.data.counters import is_number, share_among

from .entries import Entries
from .errors import NOT_DONE, CasFailed, Unavailable, refused
from .items import ABSENT, Put, Reading, Written
from .time_limits import time_left, time_limit
from .updates import MAX_PAUSE_S, plus

READ_S: Final = 10.0
"""The time limit for reading a counter."""


class RunEntries(Entries, Protocol):
    """The part of :class:`~kvnode.client.Client` that counters need."""

    @property
    def _run(self) -> str:
        """The name of the connected node's run."""

    async def _put_in_run(self, run: str, put: Put, ack: str, timeout_s: float, author: str | None) -> Written:
        """Write through this run of a node, or not at all."""


async def counter_shares(client: RunEntries, path: Path) -> dict[Path, Any]:
    """Read the entries of a counter. A number at `path` itself counts too, so a plain number can become a counter."""
    with time_limit(READ_S):
        _, readings = await _read(client, path)
    return _shares_in(path, readings)


def total_of(shares: Mapping[Path, Any]) -> float:
    """Sum the entries of a counter. Raises Refused."""
    total: float = 0
    for path, share in shares.items():
        total = plus(path, share, total)
    return total


async def increment(
    client: RunEntries, path: Path, amount: float, ack: str, timeout_s: float, author: str | None = None
) -> tuple[float, Written]:
    """Add to the share of the node's run within `timeout_s`, and return the new total.

    The total is computed first, so that nothing can fail once the addition is made.
    """
    with time_limit(timeout_s):
        while True:
            run, readings = await _read(client, path)
            own = path / (run,)
            shares = _shares_in(path, readings)
            shares[own] = plus(own, shares.get(own, ABSENT), amount)
            total = total_of(shares)
            put = Put(own, shares[own], readings.get(own, ABSENT))
            try:
                return total, await client._put_in_run(run, put, ack, time_left(timeout_s), author)
            except CasFailed:
                if not time_left():
                    raise refused("contended", f"{path} kept changing for {timeout_s:g} s; nothing was added") from None
            except Unavailable as error:
                if error.outcome != NOT_DONE or not time_left():
                    raise
            await anyio.sleep(random.uniform(0, MAX_PAUSE_S))


async def _read(client: RunEntries, path: Path) -> tuple[str, dict[Path, Reading]]:
    """Read all entries from one run of a node, and return its name with them."""
    while True:
        run = client._run
        async with client.tree(path, depth=1) as rows:
            readings = {reading.path: reading async for reading in rows}
        if run and client._run == run:
            return run, readings


def _shares_in(counter: Path, readings: Mapping[Path, Reading]) -> dict[Path, Any]:
    """Return the value of each entry. One that is not a number is left out only at the path of an existing counter."""
    shares = {}
    for path, reading in readings.items():
        numbers = [version.value for version in reading.siblings if is_number(version.value)]
        if numbers:
            shares[path] = share_among(numbers)
        elif path != counter or len(readings) == 1:
            shares[path] = reading.value
    return shares
