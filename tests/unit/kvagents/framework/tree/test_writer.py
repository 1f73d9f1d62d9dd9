"""Values wait for a node, go together, and one that is refused holds up no other."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest
import trio.testing

from kvagents.framework.tree.writer import Writer, write_all
from kvnode.client import ABSENT, KvError
from kvnode.core.path import Path
from tests.unit.kvagents.fake_kv import FakeKv

pytestmark = pytest.mark.anyio


@pytest.fixture
def anyio_backend() -> Any:
    return "trio", {"clock": trio.testing.MockClock(autojump_threshold=0)}


class Plain(FakeKv):
    """A tree that has only the calls of the protocol Kv."""

    batch: Any = None


@asynccontextmanager
async def running(kv: FakeKv) -> AsyncIterator[Writer]:
    writer = Writer(kv)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(writer.run)
        yield writer
        tasks.cancel_scope.cancel()


@pytest.mark.parametrize("made", [FakeKv, Plain])
async def test_of_values_told_while_no_node_is_there_the_newest_of_each_path_is_written(made: type[FakeKv]):
    kv = made()
    async with running(kv) as writer:
        kv.away = True
        for value in range(5):
            writer.tell(Path(("a",)), value)
            writer.tell(Path(("b",)), -value)
            await anyio.sleep(1)
        assert (kv.at("a"), writer.waiting) == (None, 2)
        kv.away = False
        await anyio.sleep(1)
        assert (kv.at("a"), kv.at("b"), writer.waiting) == (4, -4, 0)
        writer.tell(Path(("a",)), ABSENT)
        await anyio.sleep(1)
        assert kv.at("a") is None


async def test_a_thousand_values_are_a_few_writes():
    kv = FakeKv()
    async with running(kv) as writer:
        for number in range(1000):
            writer.tell(Path(("v", number)), number)
        await anyio.sleep(1)
    assert len(kv.writes) == 1000
    assert kv.batches <= 3


async def test_what_is_refused_is_told_and_the_others_are_written():
    kv = FakeKv()
    bad = {Path(("v", number)) for number in (3, 4, 77)}
    kv.refuses |= bad
    refused: list[KvError] = []
    async with running(kv) as writer:
        for number in range(100):
            writer.tell(Path(("v", number)), number, refused.append)
        await anyio.sleep(1)
        assert writer.waiting == 0
    assert len(kv.entries) == 97
    assert [error.code for error in refused] == ["reserved"] * 3
    assert set(await write_all(kv, dict.fromkeys([*bad, Path(("v", 5))], 0))) == bad


async def test_what_is_told_during_a_write_is_not_lost():
    class Slow(FakeKv):
        async def batch(self, *args: Any, **options: Any) -> Any:
            done = await super().batch(*args, **options)
            await anyio.sleep(1)
            return done

    kv = Slow()
    async with running(kv) as writer:
        writer.tell(Path(("a",)), 1)
        await anyio.sleep(0.5)
        writer.tell(Path(("a",)), 2)
        await anyio.sleep(5)
        assert (kv.at("a"), writer.waiting) == (2, 0)


@pytest.mark.parametrize(("away_s", "found"), [(50, True), (70, None)])
async def test_a_value_that_has_waited_too_long_is_dropped(away_s: float, found: bool | None):
    kv = FakeKv()
    async with running(kv) as writer:
        kv.away = True
        writer.tell(Path(("press",)), True, good_s=60)
        writer.tell(Path(("level",)), 1)
        await anyio.sleep(away_s)
        kv.away = False
        await anyio.sleep(5)
        assert (kv.at("press"), kv.at("level"), writer.waiting) == (found, 1, 0)
