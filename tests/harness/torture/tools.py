"""Clients that use the tools on top of the store: counters, map updates, locks and state files."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any, Final

import anyio

from kvnode.client import Change, KvError, Refused, Unavailable, Uptodate
from kvnode.client.errors import NOT_DONE

from .history import COUNTERS, MAPS, MIRRORED, TOOLS, Added, Counted, Held, History, Resumed, Retired, Stored, Updated
from .load import TIMEOUT_S, Recorder

PARALLEL_COUNTERS: Final = 2
ADDITIONS_PER_COUNTER: Final = 500
"""Each addition has a digit of its own in the total, so a counter is replaced before it gets too long."""
KEYS_PER_MAP: Final = 100
WRITES_PER_PATH: Final = 12
"""A mirrored path is written this often, and then deleted for good."""
LOCK_TTL_S: Final = 3.0
LONG_HOLD_SHARE: Final = 0.05
"""The share of locks that are held long enough to be renewed."""
RESUME_WAIT_S: Final = 0.3
PATIENT_RUNS: Final = 20
"""After this many failures in a row, a script assumes that what it has seen is gone for good."""


def outcome_of(error: KvError) -> str:
    """Return ``fail`` for an error that had no effect, and ``info`` for any other."""
    is_undone = isinstance(error, Refused) or (isinstance(error, Unavailable) and error.outcome == NOT_DONE)
    return "fail" if is_undone else "info"


class Tools:
    """The operations of all clients, which draw their amounts and keys from one sequence."""

    def __init__(self, history: History, rng: random.Random) -> None:
        self._history: Final = history
        self._rng: Final = rng
        self._additions: Final = count()
        self._keys: Final = count()
        self._mirrored_writes: Final[dict[str, int]] = {}
        self.counters: Final[list[str]] = []
        """The paths of all counters so far."""

    async def run(self, client: Recorder, pause_s: float, stop: anyio.Event) -> None:
        """Use the tools at random until `stop` is set."""
        kinds: dict[Callable[[Recorder], Awaitable[object]], int] = {
            self.add: 4,
            self.read_latest: 2,
            self.update: 2,
            self._hold_lock: 2,
            self.write_mirrored: 3,
        }
        while not stop.is_set():
            (kind,) = self._rng.choices(list(kinds), list(kinds.values()))
            async with client.turnstile.passing():
                await kind(client)
            await anyio.sleep(self._rng.expovariate(1 / pause_s))

    async def add(self, client: Recorder, ack: str = "disk") -> bool:
        """Add a power of 16 to a counter. Return whether that was acknowledged."""
        number, lane = divmod(next(self._additions), PARALLEL_COUNTERS)
        generation, digit = divmod(number, ADDITIONS_PER_COUNTER)
        path = f"{COUNTERS}.n{generation * PARALLEL_COUNTERS + lane}"
        if path not in self.counters:
            self.counters.append(path)
        outcome = "ok"
        code = ""
        try:
            await client.client.increment(path, 16**digit, ack=ack, timeout=TIMEOUT_S)
        except KvError as error:
            outcome = outcome_of(error)
            code = error.code
        self._history.add(Added(self._history.now, client.node, path, digit, outcome, code, is_on_disk=ack == "disk"))
        return outcome == "ok"

    async def read_latest(self, client: Recorder) -> None:
        """Read one of the counters that are in use."""
        if self.counters:
            with anyio.move_on_after(TIMEOUT_S):
                await self.read(client, self._rng.choice(self.counters[-PARALLEL_COUNTERS:]))

    async def read(self, client: Recorder, path: str, *, final: bool = False) -> None:
        """Read a counter."""
        start = self._history.now
        total = ""
        code = ""
        try:
            total = f"{await client.client.counter(path):x}"
        except KvError as error:
            code = error.code
        self._history.add(Counted(self._history.now, client.node, path, total, code, final, start))

    async def update(self, client: Recorder, ack: str = "disk") -> None:
        """Set a new key in the map that all nodes share. Merge concurrent maps, as their owner would."""
        number = next(self._keys)
        path = f"{MAPS}.n{number // KEYS_PER_MAP}"
        key = f"k{number}"
        outcome = "ok"
        code = ""
        try:
            await client.client.update(path, {key: 1}, ack=ack, timeout=TIMEOUT_S)
        except KvError as error:
            outcome = outcome_of(error)
            code = error.code
        self._history.add(Updated(self._history.now, client.node, path, key, outcome))
        if code == "ambiguous":
            with anyio.move_on_after(2 * TIMEOUT_S), suppress(KvError):
                reading = await client.client.get(path)
                merged = {key: 1 for version in reading.siblings for key in version.value}
                await client.client.set(path, merged, expect=reading, timeout=TIMEOUT_S)

    async def _hold_lock(self, client: Recorder) -> None:
        """Hold the lock of this node's clients, or the one that all nodes share."""
        history = self._history
        is_shared = self._rng.random() < 0.3
        path = f"{TOOLS}.lock.{'all' if is_shared else client.node}"
        hold_s = LOCK_TTL_S / 2 if self._rng.random() < LONG_HOLD_SHARE else self._rng.uniform(0, 0.1)
        with anyio.move_on_after(2 * LOCK_TTL_S), suppress(KvError):
            async with client.client.lock(path, ttl=LOCK_TTL_S, wait=0.5) as lock:
                start = history.now
                try:
                    await anyio.sleep(hold_s)
                finally:
                    history.add(Held(history.now, start, client.node, path, lock.token, is_shared))

    async def write_mirrored(self, client: Recorder, ack: str = "disk") -> None:
        """Write a greater number to one of this client's mirrored paths, or delete the oldest for good."""
        writes = self._mirrored_writes[client.name] = self._mirrored_writes.get(client.name, 0) + 1
        number, step = divmod(writes, WRITES_PER_PATH)
        with suppress(KvError):
            if step == 0:
                path = f"{MIRRORED}.{client.name}.n{max(number - 2, 0)}"
                self._history.add(Retired(self._history.now, path))
                await client.client.delete(path, ack=ack, timeout=TIMEOUT_S)
                self._history.add(Stored(self._history.now, path, None))
            else:
                path = f"{MIRRORED}.{client.name}.n{number + 1}"
                await client.client.set(path, writes, ack=ack, timeout=TIMEOUT_S)
                self._history.add(Stored(self._history.now, path, writes))


class MirrorScript:
    """A script that keeps a copy of the mirrored paths with a state file, on any node."""

    def __init__(self, file: Path, history: History) -> None:
        self._file: Final = file
        self._history: Final = history
        self._failures = 0

    async def run(self, hands: Mapping[str, Recorder], rng: random.Random, pause_s: float, stop: anyio.Event) -> None:
        """Run on random nodes until `stop` is set."""
        while not stop.is_set():
            hand = rng.choice(list(hands.values()))
            async with hand.turnstile.passing():
                with anyio.move_on_after(2 * TIMEOUT_S):
                    await self.once(hand, allow_older=self._failures >= PATIENT_RUNS)
            await anyio.sleep(rng.expovariate(1 / pause_s))

    async def finish(self, hand: Recorder) -> None:
        """Bring the copy up to date for the last time."""
        await self.once(hand, final=True)
        if self._failures:
            await self.once(hand, allow_older=True, final=True)

    async def once(self, hand: Recorder, *, allow_older: bool = False, final: bool = False) -> None:
        """Run up to the end of the snapshot, and record what was reported."""
        before = self._content()
        changes: list[tuple[str, int | None]] = []
        code = "interrupted"
        options: dict[str, Any] = {"allow_older": True} if allow_older else {}
        try:
            async with hand.client.resume_watch(self._file, MIRRORED, wait_s=RESUME_WAIT_S, **options) as watch:
                async for item in watch:
                    if isinstance(item, Uptodate):
                        break
                    if isinstance(item, Change):
                        changes.append((str(item.path), None if item.deleted else item.value))
            code = ""
            self._failures = 0
        except KvError as error:
            code = error.code
            self._failures += 1
        finally:
            record = Resumed(
                at=self._history.now,
                node=hand.node,
                changes=tuple(changes),
                code=code,
                is_file_changed=self._content() != before,
                allows_older=allow_older,
                final=final,
            )
            self._history.add(record)

    def _content(self) -> bytes:
        return self._file.read_bytes() if self._file.exists() else b""
