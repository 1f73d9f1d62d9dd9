"""The agent's shared stream, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework.supervision.supervise import Watcher
from kvagents.framework.tree.follower import LINGER_S, Follower
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, on_trio

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio

A, B = Path(("a",)), Path(("b",))


async def test_a_new_path_does_not_wait_for_an_unused_one_to_be_dropped():
    node, heard = VirtualNode({"b": 1}), list[Any]()
    async with node.connect() as kv, anyio.create_task_group() as tasks:
        follower = Follower(kv, Watcher())
        end = follower.subscribe(A, lambda item: None, config=A)
        tasks.start_soon(follower.run)
        await anyio.sleep(0.01)
        end()
        await anyio.sleep(0.01)
        follower.subscribe(B, heard.append, config=B)
        await anyio.sleep(0.01)
        assert (heard[0].value, (await kv.status())["clients"]["followed"]) == (1, 2)
        await anyio.sleep(2 * LINGER_S)
        assert (await kv.status())["clients"]["followed"] == 1
        tasks.cancel_scope.cancel()
