"""The traffic of whole hosts in a full mesh, at rest and when one restarts.

Each host has a real node, which takes part in the election, and an idle rules agent of its own. They run in the house
simulator, in virtual time. Bytes are those of the frames between nodes, without TLS, TCP and IP.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final
from unittest.mock import patch

import anyio

from kvhouse.testing import House, run_house
from kvnode.codec import peer as codec
from kvnode.codec.framing import HEADER_BYTES
from kvnode.core.messages import PeerMessage
from kvnode.core.ticks import Dot
from kvnode.model.hosts import HOSTS

from .measure import REST_MS
from .mesh import Counted

COUNTS: Final = (3, 10, 40)
SETTLE_S: Final = 15
DOWN_S: Final = 2
AGENT_START_S: Final = 1
"""An agent is ready this long after its node."""
RESTART_S: Final = 10
"""The time for which a restart is observed. It is one round of heartbeats and of renewed claims."""


@dataclass(slots=True)
class Row:
    """The results for one size. `restart_bytes` is on all links, beyond the traffic of as long a time at rest."""

    hosts: int
    rest_bytes_per_node_s: float
    restart_bytes: int
    rewritten_entries: int


def measure(hosts: int) -> Row:
    """Measure one size."""

    async def story(house: House) -> Row:
        await build(house, hosts)
        with counting() as rest:
            await anyio.sleep(REST_MS / 1_000)
        rest_bytes_per_s = rest.all_bytes / (REST_MS / 1_000)
        entries = election_entries(house)
        with counting() as restarting:
            await restart(house, max(house.nodes))
        rewritten = election_entries(house) - entries
        return Row(
            hosts=hosts,
            rest_bytes_per_node_s=rest_bytes_per_s / hosts,
            restart_bytes=round(restarting.all_bytes - rest_bytes_per_s * RESTART_S),
            rewritten_entries=len(rewritten),
        )

    return run_house(story)


async def build(house: House, hosts: int) -> None:
    """Add the hosts and their agents, and wait until they are at rest."""
    for number in range(hosts):
        await house.add_host(f"n{number:04}")
    await anyio.sleep(SETTLE_S)
    for host in reversed(house.nodes):
        await house.add_agent("rules", host, host)
    await anyio.sleep(SETTLE_S)


async def restart(house: House, host: str) -> None:
    """Stop all programs of a host, and start them again."""
    end = anyio.current_time() + RESTART_S
    await house.shut_down(host)
    await anyio.sleep(DOWN_S)
    await house.start(f"node@{host}")
    await anyio.sleep(AGENT_START_S)
    await house.mend()
    await anyio.sleep_until(end)


def election_entries(house: House) -> set[Dot]:
    """Return the IDs of the present writes below ``@.hosts``."""
    replica = house.nodes[min(house.nodes)].replica
    assert replica is not None
    return {version.dot for _, siblings in replica.tree.scan(HOSTS) for version in siblings}


@contextmanager
def counting() -> Iterator[Counted]:
    """Count the frames that all nodes of this process send to their peers."""
    counted = Counted()
    encode = codec.encode

    def encode_and_count(seq: int, message: PeerMessage) -> bytes:
        payload = encode(seq, message)
        counted.frames[type(message).__name__] += 1
        counted.bytes[type(message).__name__] += HEADER_BYTES + len(payload)
        return payload

    with patch.object(codec, "encode", encode_and_count):
        yield counted
