"""Transfers between far-apart paths, and readers that must always find the same total.

A *ledger* has two sides, with thousands of other values between them, and a counter with a share for each side. One
batch moves an amount from side to side, in the values and in the counter, and moves the ledger's one item. Each batch
builds on the previous one by compare-and-set, so none is concurrent with another. After a batch that may have been
lost, the writer leaves the ledger as it is, and opens a new one.
"""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import count
from typing import Final

import anyio

from kvnode.client import ABSENT, AckTimeout, CasFailed, Del, KvError, Put
from kvnode.codec.values import unpack
from kvnode.core.ticks import Dot
from kvnode.data.counters import run_name

from .history import LEDGER_TOTAL, SIDES, SUMS, TRANSFERS, History, Listed, Moved
from .load import TIMEOUT_S, Recorder
from .tools import Tools, outcome_of

BETWEEN: Final = f"{TRANSFERS}.m"
VALUES_BETWEEN: Final = 2_000
"""A scan of this many values takes several turns of the node."""
_ACKS: Final = ("disk", "disk", "memory")

_Rows = list[tuple[str, int]]


class _Ledger:
    """A ledger as its writer has left it."""

    def __init__(self, name: str) -> None:
        self.name: Final = name
        self._dots: dict[str, Dot] = {}

    def transfer(self, left_amount: int) -> list[Put | Del]:
        """Return the batch that leaves this amount on the first side, and moves the item."""
        writes: list[Put | Del] = []
        for side, amount in zip(SIDES, (left_amount, LEDGER_TOTAL - left_amount), strict=True):
            writes.append(self._put(f"{TRANSFERS}.{side}.{self.name}.amount", amount))
            writes.append(self._put(f"{SUMS}.{self.name}.{run_name(f'side-{side}', 0)}", amount))
        source, target = (f"{TRANSFERS}.{side}.{self.name}.item" for side in SIDES)
        if target in self._dots:
            source, target = target, source
        if source in self._dots:
            writes.append(Del(source, frozenset({self._dots[source]})))
        return [*writes, self._put(target, 1)]

    def _put(self, path: str, value: int) -> Put:
        return Put(path, value, frozenset({self._dots[path]}) if path in self._dots else ABSENT)

    def applied(self, writes: list[Put | Del], dots: list[Dot]) -> None:
        """Note the dots that the node has given to a batch."""
        self._dots = {str(write.path): dot for write, dot in zip(writes, dots, strict=True) if isinstance(write, Put)}


class Transfers:
    """The writers and readers of all ledgers."""

    def __init__(self, history: History, tools: Tools, rng: random.Random) -> None:
        self._history: Final = history
        self._tools: Final = tools
        self._rng: Final = rng
        self._numbers: Final = count()
        self._open: Final[dict[str, _Ledger]] = {}
        """The ledger of each node's writer."""

    async def prepare(self, client: Recorder) -> None:
        """Write the values between the sides, on all nodes."""
        values = [Put(f"{BETWEEN}.n{number}", 0) for number in range(VALUES_BETWEEN)]
        await client.client.batch(values, ack="all", timeout=60)

    async def write(self, client: Recorder, pause_s: float, stop: anyio.Event) -> None:
        """Make transfers until `stop` is set."""
        while not stop.is_set():
            async with client.turnstile.passing():
                await self._transfer(client)
            await anyio.sleep(self._rng.expovariate(1 / pause_s))

    async def _transfer(self, client: Recorder) -> None:
        if client.node not in self._open:
            self._open[client.node] = _Ledger(f"{client.node}{next(self._numbers)}")
        ledger = self._open[client.node]
        writes = ledger.transfer(self._rng.randrange(LEDGER_TOTAL))
        try:
            written = await client.client.batch(writes, ack=self._rng.choice(_ACKS), timeout=TIMEOUT_S)
            ledger.applied(writes, [one.dot for one in written])
        except AckTimeout as error:
            ledger.applied(writes, list(error.dots))
        except KvError as error:
            if isinstance(error, CasFailed) or outcome_of(error) == "info":
                del self._open[client.node]
            return
        self._history.add(Moved(self._history.now, client.node, ledger.name))

    async def read(self, client: Recorder, pause_s: float, stop: anyio.Event) -> None:
        """Read until `stop` is set. No turnstile holds it back, so it waits for a node that is down, and is first."""
        while not stop.is_set():
            kinds: dict[str, Callable[[Recorder], Awaitable[_Rows]]] = {
                "listing": _listing,
                "dump": _dump,
                "sums": self._sums,
            }
            for how in self._rng.sample(list(kinds), len(kinds)):
                with anyio.move_on_after(2 * TIMEOUT_S), suppress(KvError):
                    await self._tools.read_latest(client)
                    was_behind = await _is_behind(client)
                    rows = await kinds[how](client)
                    is_behind = was_behind or await _is_behind(client)
                    self._history.add(Listed(self._history.now, client.node, how, tuple(rows), is_behind))
                await anyio.sleep(self._rng.expovariate(1 / pause_s))

    async def _sums(self, client: Recorder) -> _Rows:
        paths = [f"{SUMS}.{ledger.name}" for ledger in self._open.values()]
        sums = [(path, int(await client.client.counter(path))) for path in paths]
        return [(path, total) for path, total in sums if total]  # a ledger may not have arrived yet


async def _is_behind(client: Recorder) -> bool:
    status = await client.client.status()
    return not status["current"] or status["behind"] != 0


async def _listing(client: Recorder) -> _Rows:
    async with client.client.tree(TRANSFERS) as readings:
        rows = [(str(reading.path), reading) async for reading in readings]
    return [(path, reading.value) for path, reading in rows if not path.startswith(f"{BETWEEN}.")]


async def _dump(client: Recorder) -> _Rows:
    rows: _Rows = []
    async with client.client.dump(TRANSFERS) as records:
        async for record in records:
            if not (path := str(record.path)).startswith(f"{BETWEEN}."):
                live = [version for version in record.versions() if not version.is_tombstone]
                if live:  # a restored node may have an outdated version beside the newest, as in a conflict
                    rows.append((path, unpack(max(live, key=lambda version: version.order).details.value)))
    return rows
