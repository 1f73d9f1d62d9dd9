"""Races compare-and-set clients against one real driver.

The simulator calls a replica sequentially, so it cannot check that the driver serialises concurrent clients. Here,
several tasks each read a counter and increment it if it is unchanged. Only what clients can observe is checked.
"""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Final

import anyio
import anyio.lowlevel

from kvnode.codec.values import pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Now
from kvnode.core.path import Path
from kvnode.core.policy import live
from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot
from kvnode.node.driver import Driver, system_clock
from kvnode.node.errors import RefusedError
from kvnode.store.memory import MemoryDisk, MemoryStore

_WHERE: Final = Path(("race", "counter"))
_LIMIT_S: Final = 60.0

Expected = frozenset[Dot]


def race(seed: int, *, clients: int = 4, rounds: int = 4) -> list[str]:
    """Let each client increment the counter `rounds` times. Return the violations observed."""
    return anyio.run(_race, seed, clients, rounds)


async def _race(seed: int, clients: int, rounds: int) -> list[str]:
    rng = Random(f"kvnode race {seed}")
    store = MemoryStore(MemoryDisk())
    replica = Replica("A", session=seed, random_bits=rng.getrandbits, now=Now(0, 0), loaded=store.load())
    driver = Driver(replica, store)
    won: list[Expected] = []
    with anyio.fail_after(_LIMIT_S):
        async with anyio.create_task_group() as tasks:
            await tasks.start(driver.run)
            async with anyio.create_task_group() as racers:
                for number in range(clients):
                    racers.start_soon(_increment, driver, rounds, Random(f"{seed} {number}"), won)
            driver.stop()
    store.close()
    return _impossible(won, _read(driver)[1], clients * rounds)


async def _increment(driver: Driver, rounds: int, rng: Random, won: list[Expected]) -> None:
    done = 0
    while done < rounds:
        for _ in range(rng.randrange(3)):
            await anyio.lowlevel.checkpoint()
        expect, count = _read(driver)
        try:
            await driver.propose([Change(_WHERE, pack(count + 1), expect=expect)])
        except RefusedError:
            continue
        won.append(expect)
        done += 1


def _read(driver: Driver) -> tuple[Expected, int]:
    """Return the counter's live dots and value."""
    shown = live(driver.replica.tree.at(_WHERE), system_clock().wall)
    return frozenset(v.dot for v in shown), unpack(bytes(shown[0].details.value)) if shown else 0


def _impossible(won: list[Expected], count: int, raised: int) -> list[str]:
    """Check that no two successful writes had the same expectation, and that no increment was lost."""
    out = []
    for expect, winners in Counter(won).items():
        if winners > 1:
            out.append(
                f"{winners} clients set the same {' '.join(map(str, expect)) or 'absent entry'}, and all succeeded"
            )
    if count != raised:
        out.append(f"the counter was raised {raised} times and is {count}")
    return out
