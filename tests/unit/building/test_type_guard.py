"""Types on running nodes: clients are checked, peers are not."""

from __future__ import annotations

import pytest

from kvnode.client import Put, Refused, connect
from kvnode.model.value_types import MAX_TYPES
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import running_node
from tests.harness.served import ServedNode, served_client

pytestmark = pytest.mark.anyio
SMALL = {"pattern": "#", "max": 9}


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


async def test_a_batch_must_fit_every_matching_type() -> None:
    async with served_client() as (node, kv):
        await kv.batch([Put("@.types.small", SMALL), Put("@.types.positive", {"pattern": "b", "min": 0})])
        for value, name in ((10, "small"), (-1, "positive")):
            with pytest.raises(Refused, match=name) as caught:
                await kv.batch([Put("a", 1), Put("b", value)])
            assert (caught.value.code, caught.value.fields["path"], node.get("a")) == ("wrong_type", "b", None)
        await kv.set("@.about.a", {"name": "outside of #"})
        await kv.delete("b")
        await kv.delete("@.types.small")
        await kv.set("b", 10)


async def test_types_replicate_and_survive_a_restart_and_values_from_peers_are_kept() -> None:
    network = MemoryTransport()
    async with served_client(network=network) as (a, kv):
        async with running_node(ServedNode("b"), network, seeds=[str(a.address)]) as b:
            broken = {"pattern": "#", "schema": {"type": 1}}
            for path, value in {"@.types.small": SMALL, "@.types.x": broken, "@.types.y": 1, "big": 99}.items():
                await b.set(path, value)
                await a.until(path, value)
        await kv.set("fine", 1)
        with pytest.raises(Refused, match="at most 9"):
            await kv.set("big", 98)
    async with (
        running_node(ServedNode("a", disk=a.disk), network) as again,
        connect(str(again.address), transport=network) as kv,
    ):
        with pytest.raises(Refused, match="at most 9"):
            await kv.set("big", 98)
        assert again.get("big") == 99


async def test_the_node_checks_definitions_and_bounds_a_batch() -> None:
    async with served_client() as (_, kv):
        with pytest.raises(Refused, match="bad sample 1 is accepted"):
            await kv.set("@.types.t", SMALL | {"bad": [1]})
        with pytest.raises(Refused, match="types can be defined"):
            await kv.batch(Put(f"@.types.t{n}", SMALL) for n in range(MAX_TYPES + 1))
        await kv.set("@.types.t", {"pattern": "#", "schema": {"pattern": "(){1500}"}})
        with pytest.raises(Refused, match="too many steps"):
            await kv.batch(Put(f"a{n}", "") for n in range(200))
        await kv.set("a", "")
