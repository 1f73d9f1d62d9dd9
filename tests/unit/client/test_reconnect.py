"""When a client dials again, on trio's virtual clock: it jumps to the next moment at which something is due.

Only for code that hands nothing to a thread, since the clock does not wait for threads.
"""

from __future__ import annotations

from itertools import pairwise

import pytest
import trio
from trio.testing import MockClock

from kvnode.client import Unavailable, connect
from kvnode.client.options import Options
from kvnode.transport.address import Address
from kvnode.transport.memory import MemoryTransport
from tests.harness.served import ScriptedNode, scripted

pytestmark = pytest.mark.trio


class Dialled(MemoryTransport):
    """A network that notes when somebody dials."""

    def __init__(self) -> None:
        super().__init__()
        self.at: list[float] = []

    def dial(self, address: Address):
        self.at.append(trio.current_time())
        return super().dial(address)


@pytest.mark.parametrize(
    ("random", "pauses"),
    [
        (0.0, [0.025, 0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 2.5, 2.5]),
        (1.0, [0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 5.0, 5.0]),
    ],
)
async def test_pauses_grow_up_to_a_bound_and_are_drawn_from_their_upper_half(
    autojump_clock: MockClock, random: float, pauses: list[float]
) -> None:
    network = Dialled()
    async with connect("memory:nowhere", transport=network, patient=True, random=lambda: random):
        await trio.sleep(3600)
    found = [later - earlier for earlier, later in pairwise(network.at)]
    assert found[: len(pauses)] == pytest.approx(pauses)
    assert set(map(round, found[len(pauses) :], [6] * len(found))) == {pauses[-1]}


async def test_a_node_that_accepts_and_says_nothing_is_given_up(autojump_clock: MockClock) -> None:
    async def silent(node: ScriptedNode) -> None:
        await trio.sleep_forever()

    network = MemoryTransport()
    began = trio.current_time()
    async with scripted(network, "memory:n", silent):
        with pytest.raises(Unavailable, match="connected, but no answer in 5 s"):
            async with connect("memory:n", transport=network):
                pass
    assert trio.current_time() - began == pytest.approx(Options().hello_timeout)
