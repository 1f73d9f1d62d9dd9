"""Every call ends when the node is gone, and keeps its time limit. The calls are found by name; the time is virtual."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime

import anyio
import pytest
import trio
from trio.testing import MockClock

from kvnode.client import Client, LiveMirror, Options, Path, Put, Unavailable, connect
from kvnode.client.calls import Call, Calls
from kvnode.client.inspection import Inspection
from kvnode.client.trust import Trust
from kvnode.codec import client_messages as p
from kvnode.core.ticks import Known
from kvnode.security.keys import PrivateKey
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tasks import background_tasks
from tests.harness.served import scripted

LIMIT_S = 2.0
ARGUMENTS = {
    "path": Path.parse("a"), "value": 1, "writes": [Put("a", 1)], "change": {"b": 1}, "seconds": 60, "number": 1,
    "patterns": "a", "since": datetime.fromtimestamp(0, UTC), "name": "b", "records": [], "pattern": None, "depth": 1,
    "keys": [b""], "changes": Known(), "numbers": [1], "question": ("a",), "action": "Open",
    "user": "eva", "take": list, "statements": [], "paths": [Path.parse("a")],
    "welcome": None, "key": PrivateKey.generate(), "trust": [],
}  # fmt: skip
ENDLESS = {"watch", "follow", "events", "resume_watch", "link_changes", "keep", "until_shut_out"}
IMMEDIATE = {"close", "post", "post_batch"}


def limit_of(method):
    """Return the name of the argument that limits a call. A mirror passes its options on to the client."""
    names = inspect.signature(method).parameters
    return next((name for name in ("timeout", "wait") if name in names), "timeout" if "options" in names else None)


CALLS = [
    (owner, name)
    for owner in (Client, Inspection, LiveMirror)
    for name, method in inspect.getmembers(owner, inspect.isfunction)
    if not name.startswith("_") and limit_of(method)
]


UNLIMITED = [
    (owner, name)
    for owner in (Client, Inspection, Trust)
    for name, method in inspect.getmembers(owner, inspect.isfunction)
    if not name.startswith("_") and not limit_of(method) and name not in ENDLESS | IMMEDIATE
]


async def call(method):
    parameters = inspect.signature(method).parameters.values()
    required = [p.name for p in parameters if p.default is p.empty and p.kind is p.POSITIONAL_OR_KEYWORD]
    limit = {limit_of(method): LIMIT_S} if limit_of(method) else {}
    result = method(*(ARGUMENTS[name] for name in required), **limit)
    if isinstance(result, AbstractAsyncContextManager):
        await result.__aenter__()
    await (anext(result) if isinstance(result, AsyncIterable) else result)


def in_virtual_time(story):
    trio.run(story, clock=MockClock(autojump_threshold=0))  # anyio.run() of release 4.11 would drop the clock


async def freeze(node):
    """Serve the snapshot of a mirror, and nothing after it."""
    node.welcome()
    watch = await node.next()
    node.send(p.Begin(watch.id, p.FULL), p.Marker(watch.id, {}, True))
    await anyio.sleep_forever()


def test_the_calls_are_found():
    assert {"set", "update", "increment", "lock", "command", "undo", "restore"} <= {name for _, name in CALLS}


@asynccontextmanager
async def without_node(owner, is_down):
    """Yield an instance of `owner` whose node has gone down or is frozen."""
    network, stop = MemoryTransport(), anyio.Event()

    async def serve(task_status):
        async with scripted(network, "memory:a", freeze):
            task_status.started()
            await stop.wait()

    async with anyio.create_task_group() as tasks, AsyncExitStack() as stack:
        await tasks.start(serve)
        stack.callback(stop.set)
        kv = await stack.enter_async_context(connect("memory:a", transport=network))
        mirror = await stack.enter_async_context(kv.mirror("a"))
        if is_down:
            stop.set()
            await anyio.sleep(1)
        assert kv.is_connected != is_down
        yield {Client: kv, Inspection: kv.inspection, Trust: kv.trust, LiveMirror: mirror}[owner]


@pytest.mark.parametrize("is_down", [True, False], ids=["down", "frozen"])
@pytest.mark.parametrize(("owner", "name"), CALLS, ids=[f"{owner.__name__}.{name}" for owner, name in CALLS])
def test_a_call_keeps_its_limit(owner, name, is_down):
    async def story():
        async with without_node(owner, is_down) as target:
            began, most_s = anyio.current_time(), LIMIT_S + (0 if is_down else Options().grace)
            with anyio.fail_after(most_s + 0.01), pytest.raises(Unavailable):
                await call(getattr(target, name))
            assert anyio.current_time() - began >= LIMIT_S - 0.01

    in_virtual_time(story)


def test_an_earlier_suspension_does_not_round_a_limit_away():
    """Otherwise a session whose clock is virtual would look at the call again and again."""
    calls = Calls(grace_s=0)
    late = calls.by_id[1] = Call(p.Status(1), b"", 4.0, None, read=True, again=True, suspended_s=0.1)
    assert calls.overdue(4.0, suspended_s=0.1) == [late]


@pytest.mark.parametrize("is_down", [True, False], ids=["down", "frozen"])
@pytest.mark.parametrize(("owner", "name"), UNLIMITED, ids=[f"{owner.__name__}.{name}" for owner, name in UNLIMITED])
def test_a_call_without_a_limit_of_its_own_ends_too(owner, name, is_down):
    async def story():
        async with without_node(owner, is_down) as target:
            with anyio.fail_after(12.01), pytest.raises(Unavailable):
                await call(getattr(target, name))

    in_virtual_time(story)


@pytest.mark.parametrize("name", ["conflicts", "compact"])
def test_a_slow_node_that_answers_pings_gets_its_time(name):
    async def work_slowly(node):
        node.welcome()
        request = await node.next()
        while anyio.current_time() < 100:
            node.send(p.Pong((await node.next()).id))
        node.send(p.Done(request.id, (2, 1)))
        await node.idle()

    async def story():
        network = MemoryTransport()
        async with scripted(network, "memory:a", work_slowly), connect("memory:a", transport=network) as kv:
            assert await getattr(kv, name)() == {"conflicts": [], "compact": (2, 1)}[name]

    in_virtual_time(story)


def test_the_mirror_of_a_patient_client_waits_for_its_node():
    async def start_late():
        await anyio.sleep(100)
        async with scripted(network, "memory:a", freeze):
            await anyio.sleep_forever()

    async def story():
        async with background_tasks() as tasks, connect("memory:a", transport=network, patient=True) as kv:
            tasks.start_soon(start_late)
            async with kv.mirror("a"):
                assert kv.is_connected

    network = MemoryTransport()
    in_virtual_time(story)
