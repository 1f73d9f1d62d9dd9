"""Whole nodes on a machine whose clock is wrong, is stepped, or sleeps."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path as FilePath
from typing import Any, NamedTuple

import anyio
import pytest

from kvnode.building.service import Node
from kvnode.client import Change, Client, NotFound, connect
from kvnode.core.path import Path
from kvnode.node.config.model import NodeConfig
from kvnode.node.startup import listening, opened
from kvnode.node.upkeep import clock_watch, error_records, history_sweep
from tests.harness.inprocess import WAIT_S, eventually
from tests.support.clocks import DAY_S, HOUR_S, START_S, YEAR_S, Machine

pytestmark = pytest.mark.anyio

RULE = {"pattern": "x", "days": 30}


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clock_watch, "LOOK_S", 0.01)
    monkeypatch.setattr("kvnode.data.clock.LOOK_S", 0.01)
    monkeypatch.setattr(error_records, "WRITE_EVERY_S", 0.01)


async def until(check: Callable[[], Awaitable[bool]]) -> None:
    with anyio.fail_after(WAIT_S):
        while not await check():  # noqa: ASYNC110  # there is no event to wait for
            await anyio.sleep(0.005)


class Host(NamedTuple):
    node: Node
    kv: Client

    def holds(self, path: str) -> bool:
        return any(not version.is_tombstone for version in self.node.replica.tree.at(Path.parse(path)))

    async def record(self) -> Any:
        try:
            return (await self.kv.get("@.errors.node.a.clock")).value
        except NotFound:
            return None

    async def waits_for(self, text: str) -> None:
        async def is_shown() -> bool:
            record = await self.record()
            return bool(record and not record["resolved"] and text in record["message"])

        await until(is_shown)

    async def stops_waiting(self) -> None:
        async def is_resolved() -> bool:
            return bool((await self.record())["resolved"])

        await until(is_resolved)

    async def swept(self) -> list[object]:
        """Let the periodic sweep run, and return the past values of x."""
        use = self.node.driver.store.past_use
        use.found(-1, 0)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(history_sweep.keep_swept, self.node.driver, 1 << 30, None, 0.001)
            await eventually(lambda: use.versions >= 0)
            tasks.cancel_scope.cancel()
        return [one.version.value for one in (await self.kv.history("x")).past]

    async def collected(self) -> None:
        """Wait for a pass of the garbage collector."""
        await self.kv.set("marker", 1)
        await self.kv.delete("marker")
        await eventually(lambda: not self.node.replica.tree.at(Path.parse("marker")))

    async def record_history(self) -> None:
        await self.kv.set("@.history.x", RULE)
        for value in (1, 2):
            await self.kv.set("x", value)


@asynccontextmanager
async def running(machine: Machine, folder: FilePath | None = None) -> AsyncIterator[Host]:
    place: dict[str, Any] = {"store": "memory"} if folder is None else {"data": str(folder)}
    config = NodeConfig(name="a", listen="127.0.0.1:0", socket="none", **place)
    stop, ready = anyio.Event(), anyio.Event()
    async with listening(config) as listeners, opened(config, machine.clock) as (store, replica):
        node = Node(config, store, replica, listeners, clock=machine.clock)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(node.run, stop, lambda address: ready.set())
            await ready.wait()
            async with connect(str(node.address)) as kv:
                yield Host(node, kv)
            stop.set()


async def test_a_wrong_year_does_not_erase_the_history() -> None:
    machine = Machine()
    async with running(machine) as host:
        await host.record_history()
        machine.step(3 * YEAR_S)
        await host.kv.set("x", 3)
        machine.suspend(720)
        assert await host.swept() == [2, 1]
        await host.waits_for("pruning the history")
        machine.step(-3 * YEAR_S)
        await host.stops_waiting()
        assert await host.swept() == [2, 1]


async def test_a_clock_that_has_settled_is_believed() -> None:
    machine = Machine()
    async with running(machine) as host:
        await host.record_history()
        machine.step(YEAR_S)
        await host.waits_for("jumped ahead")
        machine.suspend(HOUR_S)
        await host.stops_waiting()
        assert await host.swept() == []


async def test_a_start_in_a_wrong_year_waits_and_so_does_the_next(tmp_path: FilePath) -> None:
    async with running(Machine(), tmp_path) as host:
        await host.record_history()
    machine = Machine(START_S + 3 * YEAR_S)
    for value, past in ((3, [2, 1]), (4, [3, 2, 1])):
        async with running(machine, tmp_path) as host:
            await host.kv.set("x", value)
            await host.waits_for("pruning the history")
            assert await host.swept() == past


async def test_a_clock_that_was_never_set_is_reported() -> None:
    machine = Machine(10)
    async with running(machine) as host:
        await host.record_history()
        await host.waits_for("has not been set")
        machine.step(START_S)
        await host.waits_for("jumped ahead")


async def test_an_expired_value_returns_with_the_right_time() -> None:
    machine = Machine()
    async with running(machine) as host, host.kv.watch("x") as items:

        async def seen(*, deleted: bool) -> None:
            with anyio.fail_after(WAIT_S):
                while not (isinstance(item := await anext(items), Change) and item.deleted == deleted):
                    pass

        await host.kv.set("x", 1, expiry=machine.clock.now() + timedelta(days=7))
        await seen(deleted=False)
        machine.step(YEAR_S)
        await seen(deleted=True)
        await host.waits_for("expired values")
        await host.collected()
        machine.step(-YEAR_S)
        await seen(deleted=False)
        assert (await host.kv.get("x")).value == 1


async def test_an_expired_value_is_removed_once_the_clock_has_settled() -> None:
    machine = Machine()
    async with running(machine) as host:
        await host.kv.set("x", 1, expiry=machine.clock.now() + timedelta(days=7))
        machine.step(YEAR_S)
        await host.waits_for("expired values")
        machine.suspend(HOUR_S)
        await eventually(lambda: not host.holds("x"))


async def test_a_lease_ignores_steps_and_counts_suspension() -> None:
    machine = Machine()
    async with running(machine) as host:
        await host.kv.set("x", 1, ttl=600)
        machine.step(DAY_S)
        assert not (await host.kv.get("x")).expired
        await host.collected()
        assert await host.record() is None
        machine.step(-2 * DAY_S)
        machine.suspend(600)
        await eventually(lambda: not host.holds("x"))


async def test_a_lease_from_before_a_restart_waits_for_the_clock(tmp_path: FilePath) -> None:
    async with running(Machine(), tmp_path) as host:
        await host.kv.set("x", 1, ttl=7 * DAY_S)
    machine = Machine(START_S + YEAR_S)
    async with running(machine, tmp_path) as host:
        await host.waits_for("leases")
        machine.suspend(60)
        await host.kv.set("y", 1, ttl=0.001)
        await eventually(lambda: not host.holds("y"))
        assert (await host.kv.get("x")).expired
        machine.suspend(HOUR_S)
        await host.stops_waiting()

        def is_deleted() -> bool:
            machine.suspend(1)  # the grace for renewals
            return not host.holds("x")

        await eventually(is_deleted)
