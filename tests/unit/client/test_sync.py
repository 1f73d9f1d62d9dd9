"""The blocking client, against a node that runs in a thread of its own."""

from __future__ import annotations

import gc
import pickle
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from itertools import islice
from typing import Unpack

import pytest
from anyio.from_thread import start_blocking_portal

from kvnode.client import (
    OMITTED,
    Change,
    Client,
    Closed,
    EventItem,
    NotFound,
    Put,
    Reading,
    Unavailable,
    Uptodate,
    connect,
    sync,
)
from kvnode.client.keywords import ConnectOptions
from kvnode.client.sync import SyncClient
from kvnode.transport.tcp import TcpTransport
from tests.harness.inprocess import WAIT_S, running_node
from tests.harness.served import ServedNode


@asynccontextmanager
async def _node(name: str = "n"):  # type: ignore[no-untyped-def]  # for the portal only
    async with running_node(ServedNode(name), TcpTransport(), listen="127.0.0.1:0") as node:
        yield str(node.address)


@contextmanager
def served(name: str = "n") -> Iterator[str]:
    """The address of a node."""
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(_node(name)) as address:
        yield address


@contextmanager
def client(**options: Unpack[ConnectOptions]) -> Iterator[SyncClient]:
    with served() as address, sync.connect(address, **options) as kv:
        yield kv


def test_reading_and_writing() -> None:
    with client(author="me") as kv:
        written = kv.set("a.b", 1)
        reading = kv.get("a.b")
        assert isinstance(reading, Reading)
        assert (reading.value, reading.dot, reading.author) == (1, written.dot, "me")
        kv.batch([Put("a.c", 2), Put("a.d", 3)], ack="memory")
        kv.delete("a.b", ack="memory")
        with pytest.raises(NotFound):
            kv.get("a.b")
        assert [(str(r.path), r.value) for r in kv.tree("a")] == [("a.c", 2), ("a.d", 3)]
        assert kv.status()["node"] == "n"
        kv.set("@.history.all", {"pattern": "#", "versions": 3})
        kv.set("undone", 1)
        kv.set("undone", 2)
        assert kv.undo("undone")[0].value == 1
        assert [r.version.value for r in kv.history("undone").past] == [2, 1]
        assert [r.value for r in kv.tree("undone", keys=True)] == [OMITTED]
        assert kv.conflicts() == []


def test_following_several_patterns() -> None:
    with client() as kv, kv.follow("f.a") as items:
        assert next(items) == Uptodate(("f.a",))
        kv.batch([Put("f.a", 1), Put("f.b", 2)])
        (change,) = items.take()
        items.add("f.+")
        assert isinstance(change, Change)
        assert [getattr(item, "value", item) for item in islice(items, 2)] == [2, Uptodate(("f.+",))]
        items.remove("f.+")
        kv.batch([Put("f.b", 3), Put("f.a", 4)])
        assert next(items).value == 4  # type: ignore[union-attr]  # it is a change, or has no value
        items.close()
        with pytest.raises(Closed):
            next(items)


def test_watching() -> None:
    with client() as kv:
        kv.set("w.x", 1)
        changes = kv.watch("w")
        first, marker = islice(changes, 2)
        assert isinstance(first, Change)
        assert first.value == 1
        assert isinstance(marker, Uptodate)
        kv.set("w.x", 2)
        second = next(changes)
        assert isinstance(second, Change)
        assert second.value == 2
        changes.close()
        assert kv.status()["clients"]["streams"] == 0


def test_events() -> None:
    with client() as kv:
        events = kv.events("e")
        got: list[EventItem] = []
        with start_blocking_portal() as portal:
            waiting = portal.start_task_soon(_next_of, events, got)
            while not kv.status()["clients"]["streams"]:
                pass
            kv.send("e.x", "hello")
            waiting.result(WAIT_S)
        assert [(str(e.path), e.value) for e in got] == [("e.x", "hello")]
        events.close()


def test_events_count_from_the_call_on() -> None:
    with client() as kv:
        events = kv.events("e")
        kv.send("e.x", "hello")
        assert next(events).value == "hello"


async def _next_of(events: Iterator[EventItem], got: list[EventItem]) -> None:
    got.append(next(events))


def test_nobody_there() -> None:
    with pytest.raises(Unavailable, match="connection refused"), sync.connect("127.0.0.1:1"):
        pass


# -- leaving it ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("end", [SystemExit(3), KeyboardInterrupt(), ValueError("wrong")])
def test_what_ends_the_block_comes_out_as_it_is(end: BaseException) -> None:
    def program(address: str) -> None:
        with sync.connect(address) as kv:
            kv.set("x", 1)
            raise end

    with served() as address, pytest.raises(type(end)) as found:
        program(address)
    assert found.value is end


def test_a_client_can_be_left_with_open_streams() -> None:
    with client() as kv:
        kv.set("w.x", 1)
        watch, rows, unread = kv.watch("w"), kv.tree("w"), kv.watch()
        assert next(watch) is not None
        assert next(rows).value == 1
    for stream in (watch, rows, unread):
        with pytest.raises(Closed):
            next(stream)
    with pytest.raises(Closed):
        kv.get("w.x")
    kv.close()


def test_a_thread_that_waits_is_told_of_the_end() -> None:
    told: list[type[BaseException]] = []

    def follow(kv: SyncClient) -> None:
        try:
            for item in kv.watch("w"):
                started.set() if isinstance(item, Uptodate) else None
        except Closed as err:
            told.append(type(err))

    started = threading.Event()
    with client() as kv:
        thread = threading.Thread(target=follow, args=(kv,))
        thread.start()
        assert started.wait(WAIT_S)
    thread.join(WAIT_S)
    assert told == [Closed]


@pytest.mark.slow
def test_calls_from_many_threads() -> None:
    def work(number: int) -> list[int]:
        kv.set(f"t.n{number}", number, ack="memory")
        return [reading.value for reading in kv.tree(f"t.n{number}")]

    with client() as kv, ThreadPoolExecutor(16) as threads:
        assert list(threads.map(work, range(200))) == [[number] for number in range(200)]


def test_what_nobody_refers_to_is_closed() -> None:
    """Also if the garbage collector runs in the thread of the event loop, where nothing may wait for that."""

    async def collect(_: Client) -> None:
        gc.collect()

    with served() as address, sync.connect(address) as kv:
        sync.connect(address).set("w.x", 1)
        _wait_for(kv, connections=1, streams=0)
        gc.disable()
        try:
            held: list[object] = [kv.watch("w"), kv.watch("w"), sync.connect(address)]
            held.append(held)
            del held
            _wait_for(kv, connections=2, streams=2)
            kv._host.call(collect)
        finally:
            gc.enable()
        _wait_for(kv, connections=1, streams=0)


def _wait_for(kv: SyncClient, **counts: int) -> None:
    until = time.monotonic() + WAIT_S
    while {key: kv.status()["clients"][key] for key in counts} != counts:
        assert time.monotonic() < until


def test_a_client_is_not_for_another_process() -> None:
    with client() as kv, pytest.raises(TypeError, match="connect there"):
        pickle.dumps(kv)


def test_a_portal_of_ones_own() -> None:
    with (
        start_blocking_portal() as portal,
        portal.wrap_async_context_manager(_node()) as address,
        portal.wrap_async_context_manager(connect(address)) as inner,
    ):
        kv = SyncClient(portal, inner)
        kv.set("w.x", 1)
        assert next(kv.watch("w")).value == 1  # type: ignore[union-attr]  # a change comes first


def test_a_forked_child_cannot_use_a_follow_stream_of_its_parent(monkeypatch: pytest.MonkeyPatch) -> None:
    with client() as kv, kv.follow("a") as items:
        monkeypatch.setattr(items._reader, "_owner", object())  # after a fork, the host runs a new client
        for use in (items.take, lambda: items.add("b"), lambda: items.remove("a"), lambda: next(items)):
            with pytest.raises(Closed, match="parent process"):
                use()


def test_a_follow_stream_keeps_its_order_between_single_items_and_take() -> None:
    with client() as kv:
        kv.batch([Put(f"w.{name}", name) for name in "abc"])
        with kv.follow("w.#") as items:
            seen = [next(items), *items.take()]
            assert [item.value for item in seen[:3]] == ["a", "b", "c"]


@pytest.mark.parametrize("closed", ["stream", "client"])
def test_what_was_read_ahead_is_not_yielded_after_a_close(closed: str) -> None:
    with client() as kv:
        kv.batch([Put(f"w.{name}", name) for name in "abc"])
        items = kv.follow("w.#")
        assert next(items).value == "a"
        (items if closed == "stream" else kv).close()
        with pytest.raises(Closed):
            next(items)
