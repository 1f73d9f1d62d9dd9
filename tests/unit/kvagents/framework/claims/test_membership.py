"""An instance learns at once that it is deposed, also after a hang. The test plays the node's part in the election."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import anyio
import pytest

from kvagents.framework.claims.membership import HANDOVER_S, Membership
from kvnode.client import Unavailable
from kvnode.data.clock import Clock, running_on
from kvnode.model.hosts import ANNOUNCE_EVERY_S, HOSTS, SILENCE_S, Standing
from tests.support.virtual_node import VirtualNode, anyio_backend, wall

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio
AGENT = "knx/house"


class Host:
    """Stands in for the client of an instance, and keeps its announcements from the node."""

    def __init__(self, node: VirtualNode, client) -> None:
        self._node = node
        self.watch, self.link_changes, self.name = client.watch, client.link_changes, None
        self.hung_s = 0.0
        self.answers = True
        self.lost_announcement = anyio.Event()

    async def send(self, *_) -> None:
        if not self.answers:
            self.lost_announcement.set()
            raise Unavailable("timeout", "the node did not answer in time")

    async def elect(self, host: str) -> None:
        standing = Standing(agents=(AGENT,), active={AGENT: host}, covered=(AGENT,))
        self._node.put(HOSTS / (self.name,), standing.value())
        await anyio.sleep(0.1)

    def hang(self) -> None:
        self.hung_s += 2 * SILENCE_S


@asynccontextmanager
async def elected() -> AsyncIterator[tuple[Membership, Host]]:
    node = VirtualNode()
    async with node.connect() as client, anyio.create_task_group() as tasks:
        host = Host(node, client)
        host.name = await anext(name async for name in client.link_changes() if name)
        with running_on(Clock(lambda: wall().timestamp(), lambda: host.hung_s)):
            membership = Membership(host, *AGENT.split("/"))
            tasks.start_soon(membership.run)
            await host.elect(host.name)
            assert membership.is_here
            yield membership, host
        tasks.cancel_scope.cancel()


async def test_it_stops_after_each_hang_in_which_it_was_replaced():
    async with elected() as (membership, host):
        for _ in range(2):
            host.hang()
            assert not membership.is_here
            await anyio.sleep(1)
            await host.elect("cellar")
            await anyio.sleep(10)
            await host.elect(host.name)
            assert membership.is_here


async def test_an_agent_that_stalls_through_its_own_work_is_not_restarted_each_time():
    async with elected() as (membership, host):
        host.hang()
        assert not membership.is_here
        await anyio.sleep(2 * HANDOVER_S)
        host.hang()
        assert membership.is_here


async def test_a_lost_announcement_does_not_delay_the_news_of_the_election():
    async with elected() as (membership, host):
        host.answers = False
        with anyio.fail_after(2 * ANNOUNCE_EVERY_S):
            await host.lost_announcement.wait()
        await host.elect("cellar")
        assert not membership.is_here
