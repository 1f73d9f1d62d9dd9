"""Reads counters and adds to them. :mod:`kvnode.data.counters` describes their entries."""

from __future__ import annotations

import random
from collections.abc import Mapping, MutableMapping
from functools import partial
from typing import Any, Final, Protocol

import anyio
import msgspec

from kvnode.core.path import Path
from kvnode.data.counters import counter_of_run_share, is_number, node_of_run, share_among

from .additions import AdditionQueue
from .advice import warn_once
from .entries import Entries
from .errors import NOT_DONE, SNAPSHOT_GONE, CasFailed, Unavailable, refused
from .items import ABSENT, Put, Reading, Written
from .session import Session
from .streams import Scope, TreeStream
from .time_limits import time_left, time_limit
from .updates import MAX_PAUSE_S, plus

READ_S: Final = 10.0
"""The time limit for reading a counter."""


class RunEntries(Entries, Protocol):
    """The part of :class:`~kvnode.client.Client` that counters need."""

    @property
    def _session(self) -> Session:
        """The client's session."""

    @property
    def _additions(self) -> MutableMapping[tuple[Path, str], AdditionQueue]:
        """The queues that are in use, by counter and ack level."""

    @property
    def _run(self) -> str:
        """The name of the connected node's run."""

    async def _put_in_run(self, run: str, put: Put, ack: str, timeout_s: float, author: str | None) -> Written:
        """Write through this run of a node, or not at all."""


async def counter_shares(client: RunEntries, path: Path) -> dict[Path, Any]:
    """Read the entries of a counter. A number at `path` itself counts too, so a plain number can become a counter."""
    with time_limit(READ_S):
        _, readings = await _read(client, path)
    _warn_of_strays(path, readings)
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
    """Add to the share of the node's run within `timeout_s`, and return the new total."""
    if not isinstance(amount, (int, float)):
        raise refused("bad_value", f"the amount to add to {path} must be a number, not {type(amount).__name__}")
    queue = client._additions.setdefault((path, ack), AdditionQueue())
    add_all = partial(_add_all, client, path, ack=ack, timeout_s=timeout_s, author=author)
    with time_limit(timeout_s):
        return await queue.add(amount, author, add_all, client._session.options.grace)


async def _add_all(
    client: RunEntries, path: Path, amounts: list[float], *, ack: str, timeout_s: float, author: str | None
) -> tuple[list[float], Written]:
    """Add in one write. The totals are computed first, so that nothing can fail once the addition is made."""
    while True:
        run, readings = await _read(client, path)
        _warn_of_strays(path, readings)
        own = path / (run,)
        shares = _shares_in(path, readings)
        totals = []
        for amount in amounts:
            shares[own] = plus(own, shares.get(own, ABSENT), amount)
            totals.append(total_of(shares))
        put = Put(own, shares[own], readings.get(own, ABSENT))
        try:
            return totals, await client._put_in_run(run, put, ack, time_left(timeout_s), author)
        except CasFailed:
            if not time_left():
                raise refused("contended", f"{path} kept changing for {timeout_s:g} s; nothing was added") from None
        except Unavailable as error:
            if error.outcome != NOT_DONE or not time_left():
                raise
        await anyio.sleep(random.uniform(0, MAX_PAUSE_S))


async def stored_entries(client: RunEntries, path: Path) -> dict[Path, Reading]:
    """Read the stored entries that listings show as the counter at `path`, each with the amount that it counts."""
    with time_limit(READ_S):
        _, readings = await _read(client, path)
    is_counter = any(map(counter_of_run_share, readings))
    strays = _strays(path, readings) if is_counter else readings.keys() - {path}
    return {
        share: msgspec.structs.replace(readings[share], value=amount)
        for share, amount in _shares_in(path, readings).items()
        if share not in strays and is_number(amount)
    }


def _strays(counter: Path, readings: Mapping[Path, Reading]) -> set[Path]:
    """Return the entries below a counter that are named after neither a run nor a node."""
    below = readings.keys() - {counter}
    nodes = {node_of_run(path[-1]) for path in below}
    others = [path for path in below if not counter_of_run_share(path)]
    return {path for path in others if path[-1] not in (*nodes, readings[path].node)}


def _warn_of_strays(counter: Path, readings: Mapping[Path, Reading]) -> None:
    numbers = [str(path) for path in _strays(counter, readings) if is_number(readings[path].value)]
    if numbers:
        warn_once(f"the counter {counter} includes each number directly below it, such as {min(numbers)}")


async def _read(client: RunEntries, path: Path) -> tuple[str, dict[Path, Reading]]:
    """Read all entries from one run of a node, and return its name with them."""
    session = client._session
    while True:
        run = client._run
        try:
            async with TreeStream(session, Scope(path, depth=1), shares=True) as rows:
                readings = {reading.path: reading async for reading in rows}
        except Unavailable as error:
            if error.code != SNAPSHOT_GONE:
                raise
            continue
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
