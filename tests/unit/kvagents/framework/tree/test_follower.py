"""The agent's shared stream, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest
import trio.testing

from kvagents.framework.running.supervise import Watcher
from kvagents.framework.tree.follower import LINGER_S, Follower
from kvnode.core.path import Path, Pattern
from tests.unit.kvagents.fake_kv import FakeKv

pytestmark = pytest.mark.anyio

A, B = Path(("a",)), Path(("b",))


@pytest.fixture
def anyio_backend() -> Any:
    return "trio", {"clock": trio.testing.MockClock(autojump_threshold=0)}


class Streaming(FakeKv):
    """Records the patterns of its stream, which stays silent."""

    @asynccontextmanager
    async def follow(self, patterns: list[Pattern]) -> AsyncIterator[Streaming]:
        self.followed = {pattern.text for pattern in patterns}
        yield self

    def add(self, *patterns: Pattern) -> None:
        self.followed |= {pattern.text for pattern in patterns}

    def remove(self, *patterns: Pattern) -> None:
        self.followed -= {pattern.text for pattern in patterns}

    async def take(self) -> None:
        await anyio.sleep_forever()


async def test_a_new_path_does_not_wait_for_an_unused_one_to_be_dropped():
    kv, heard = Streaming({}), list[Any]()
    follower = Follower(kv, Watcher())
    end = follower.subscribe(A, heard.append, config=A)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(follower.run)
        await anyio.wait_all_tasks_blocked()
        end()
        await anyio.wait_all_tasks_blocked()
        follower.subscribe(B, heard.append, config=B)
        await anyio.wait_all_tasks_blocked()
        assert kv.followed == {"a", "b"}
        await anyio.sleep(2 * LINGER_S)
        assert kv.followed == {"b"}
        tasks.cancel_scope.cancel()


async def test_a_subscription_from_before_the_fallback_to_single_streams_can_end():
    kv, heard = FakeKv({}), list[Any]()
    follower = Follower(kv, Watcher())
    end = follower.subscribe(A, heard.append, config=A)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(follower.run)
        await anyio.sleep(1)
        assert len(heard) == 1
        end()
        kv.put("a", 1)
        await anyio.sleep(1)
        assert len(heard) == 1
        tasks.cancel_scope.cancel()
