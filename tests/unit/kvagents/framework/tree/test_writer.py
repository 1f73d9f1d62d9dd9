"""Values wait for a node, go together, and one that is refused holds up no other."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import anyio
import pytest

from kvagents.framework.tree.writer import Writer, write_all
from kvnode.client import ABSENT, Client, KvError
from kvnode.core.path import Path
from kvnode.data.clock import until_next
from kvnode.data.lateness import delay_of
from tests.support.virtual_node import VirtualNode, on_trio

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio


@asynccontextmanager
async def running(kv: VirtualNode) -> AsyncIterator[Writer]:
    async with kv.connect() as client, anyio.create_task_group() as tasks:
        writer = Writer(client)
        tasks.start_soon(writer.run)
        yield writer
        tasks.cancel_scope.cancel()


async def test_of_values_told_while_no_node_is_there_the_newest_of_each_path_is_written():
    kv = VirtualNode()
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
    kv = VirtualNode()
    async with running(kv) as writer:
        for number in range(1000):
            writer.tell(Path(("v", number)), number)
        await anyio.sleep(1)
    assert len(kv.writes) == 1000
    assert kv.batches <= 3


async def test_what_is_refused_is_told_and_the_others_are_written():
    kv = VirtualNode()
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
    async with kv.connect() as client:
        assert set(await write_all(client, dict.fromkeys([*bad, Path(("v", 5))], 0))) == bad


async def test_what_is_told_during_a_write_is_not_lost(monkeypatch: pytest.MonkeyPatch):
    async def slowly(*args: Any, batch: Any = Client.batch, **options: Any) -> Any:
        done = await batch(*args, **options)
        await anyio.sleep(1)
        return done

    monkeypatch.setattr(Client, "batch", slowly)
    kv = VirtualNode()
    async with running(kv) as writer:
        writer.tell(Path(("a",)), 1)
        await anyio.sleep(0.5)
        writer.tell(Path(("a",)), 2)
        await anyio.sleep(5)
        assert (kv.at("a"), writer.waiting) == (2, 0)


@pytest.mark.parametrize(("away_s", "found"), [(50, True), (70, None)])
async def test_a_value_that_has_waited_too_long_is_dropped(away_s: float, found: bool | None):
    kv = VirtualNode()
    async with running(kv) as writer:
        kv.away = True
        writer.tell(Path(("press",)), True, good_s=60)
        writer.tell(Path(("level",)), 1)
        await anyio.sleep(away_s)
        kv.away = False
        await anyio.sleep(5)
        assert (kv.at("press"), kv.at("level"), writer.waiting) == (found, 1, 0)


async def test_a_reading_does_not_wait_for_the_answer_to_the_one_before():
    kv, stored = VirtualNode(), []
    async with running(kv) as writer:
        await anyio.sleep(1 + until_next(1))
        for value in range(3):
            writer.tell(Path(("a",)), value, stored=lambda: stored.append(True), lazy=True)
            await anyio.sleep(0.1)
            assert (kv.at("a"), writer.waiting, stored) == (value, 1, [])
        await anyio.sleep(1)
        assert (writer.waiting, len(stored), kv.batches) == (0, 1, 3)


async def test_a_refused_reading_is_told_and_those_posted_with_it_are_written():
    kv, refused = VirtualNode(), []
    kv.refuses.add(Path(("bad",)))
    async with running(kv) as writer:
        for name in ("a", "bad", "b"):
            writer.tell(Path((name,)), 1, refused.append, lazy=True)
        await anyio.sleep(0.1)
        assert (kv.at("a"), kv.at("b"), len(refused), writer.waiting) == (1, 1, 1, 0)


async def test_the_newest_reading_outlasts_an_outage_that_begins_while_it_is_unanswered():
    kv = VirtualNode()
    async with running(kv) as writer:
        writer.tell(Path(("a",)), 1, lazy=True)
        await anyio.sleep(0.1)
        kv.away = True
        writer.tell(Path(("a",)), 2, lazy=True)
        writer.tell(Path(("b",)), 3, lazy=True)
        await anyio.sleep(60)
        kv.away = False
        await anyio.sleep(10)
        assert (kv.at("a"), kv.at("b"), writer.waiting) == (2, 3, 0)


async def test_an_unanswered_reading_is_not_written_again_in_the_next_turn():
    kv = VirtualNode()
    async with kv.connect() as client:
        writer = Writer(client)
        await anyio.sleep(1 + until_next(1))
        writer.tell(Path(("a",)), "old", lazy=True)
        with anyio.move_on_after(0.1):
            await writer.run()
        kv.away = True
        writer.take()
        await anyio.sleep(60)
        kv.away = False
        kv.put("a", "new")
        with anyio.move_on_after(10):
            await writer.run()
    assert kv.at("a") == "new"


@pytest.mark.parametrize(("away_s", "values"), [(50, [True, False]), (70, [False])])
async def test_waiting_presses_are_written_as_one_before_the_release(away_s: float, values: list[bool]):
    kv = VirtualNode()
    async with running(kv) as writer:
        kv.away = True
        for _ in range(3):
            await anyio.sleep(1)
            writer.tell(Path(("bell",)), True, good_s=60)
            writer.tell(Path(("bell",)), False)
        await anyio.sleep(away_s)
        kv.away = False
        await anyio.sleep(5)
        assert ([write[-1] for write in kv.writes], writer.waiting) == (values, 0)


async def test_quick_presses_are_all_written_in_order():
    kv = VirtualNode()
    async with running(kv) as writer:
        for number, button in enumerate("aabbabc"):
            writer.tell(Path((button,)), number, good_s=60)
        await anyio.sleep(1)
        assert ([write[-1] for write in kv.writes], writer.waiting) == (list(range(7)), 0)


@pytest.mark.slow
async def test_a_flood_of_presses_is_bounded_and_ends_with_the_last(caplog):
    kv = VirtualNode()
    async with running(kv) as writer:
        for number in range(2000):
            writer.tell(Path(("a",)), number, good_s=60)
            assert writer.waiting <= 201
        await anyio.sleep(5)
        assert (kv.at("a"), writer.waiting) == (1999, 0)
    assert "too many presses" in caplog.text


async def test_only_a_value_that_the_tree_has_is_skipped():
    kv = VirtualNode()
    async with running(kv) as writer:
        for value in (1, 1, 2):
            writer.tell(Path(("a",)), value, if_changed=True)
            await anyio.sleep(1)
        assert ([write[-1] for write in kv.writes], writer.waiting) == ([1, 2], 0)


async def test_changes_of_on_off_readings_keep_their_order_and_their_time():
    kv = VirtualNode()
    door, motion = Path(("door",)), Path(("motion",))
    reports = [(door, True), (door, False), (motion, True), (door, True)]
    async with running(kv) as writer:
        for path in (door, motion):
            writer.tell(path, False, lazy=True)
        await anyio.sleep(5)
        kv.writes.clear()
        kv.away = True
        for path, value in reports:
            writer.tell(path, value, lazy=True, author="bus")
            writer.tell(path, value, lazy=True, author="bus")
        await anyio.sleep(100)
        kv.away = False
        await anyio.sleep(10)
        assert (kv.writes, writer.waiting) == (reports, 0)
        assert delay_of((await kv.get(door)).author) >= 100


@pytest.mark.slow
async def test_a_chattering_contact_overflows_alone():
    kv, overflows = VirtualNode(), []
    async with running(kv) as writer:
        kv.away = True
        for name, count in [("leak", 4), ("loose", 1500)]:
            for number in range(count):
                writer.tell(Path((name,)), number % 2 == 0, lazy=True, overflowed=partial(overflows.append, name))
        assert writer.waiting <= 4 + 20
        kv.away = False
        await anyio.sleep(60)
    assert (kv.written("leak"), kv.at("loose"), set(overflows)) == ([True, False] * 2, False, {"loose"})


async def test_a_shutdown_writes_the_changes_that_wait():
    kv = VirtualNode()
    async with kv.connect() as client:
        writer = Writer(client)
        for value in (True, False):
            writer.tell(Path(("leak",)), value, lazy=True)
        await writer.write_changes(client)
    assert kv.written("leak") == [True, False]
