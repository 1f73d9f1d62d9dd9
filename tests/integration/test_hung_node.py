"""A write that its program has given up is not carried out when a hung node wakes up."""

from __future__ import annotations

import anyio
import pytest

from kvnode.client import Client, Unavailable, connect
from kvnode.client.options import Options
from kvnode.testing.processes import NodeProcess

pytestmark = [pytest.mark.integration, pytest.mark.anyio]


async def time_out(kv: Client) -> None:
    with pytest.raises(Unavailable, match="in time"):
        await kv.set("door", "open", timeout=0.1)


async def cancel(kv: Client) -> None:
    with anyio.move_on_after(0.1):
        await kv.set("door", "open")


async def lose_the_connection(kv: Client) -> None:
    with pytest.raises(Unavailable, match="nothing was heard"):
        await kv.set("door", "open", timeout=60)


@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize(("give_up", "ping_after"), [(time_out, 60), (cancel, 60), (lose_the_connection, 1)])
async def test_a_write_that_was_given_up_stays_undone(give_up, ping_after, tmp_path):
    with NodeProcess("attic", tmp_path) as node:
        async with connect(node.address, options=Options(ping_after=ping_after)) as kv:
            await kv.set("door", "closed")
            node.pause()
            await give_up(kv)
        node.resume()
        async with connect(node.address) as kv:
            await kv.set("bell", True)  # a later write
            assert (await kv.get("door")).value == "closed"
