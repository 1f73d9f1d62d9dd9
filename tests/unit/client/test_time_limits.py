"""Every call that takes a time limit keeps it. The calls are found by their signatures, and the time is virtual."""

from __future__ import annotations

import inspect
from contextlib import AbstractAsyncContextManager, AsyncExitStack

import anyio
import pytest
import trio
from trio.testing import MockClock

from kvnode.client import Client, LiveMirror, Options, Put, Unavailable, connect
from kvnode.client.calls import Call, Calls
from kvnode.client.inspection import Inspection
from kvnode.codec import client_messages as p
from kvnode.testing.served import scripted
from kvnode.transport.memory import MemoryTransport

LIMIT_S = 2.0
ARGUMENTS = {"path": "a", "value": 1, "writes": [Put("a", 1)], "change": {"b": 1}, "seconds": 60, "number": 1}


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


async def call(method):
    parameters = inspect.signature(method).parameters.values()
    required = [p.name for p in parameters if p.default is p.empty and p.kind is p.POSITIONAL_OR_KEYWORD]
    result = method(*(ARGUMENTS[name] for name in required), **{limit_of(method): LIMIT_S})
    await (result.__aenter__() if isinstance(result, AbstractAsyncContextManager) else result)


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


@pytest.mark.parametrize("is_down", [True, False], ids=["down", "frozen"])
@pytest.mark.parametrize(("owner", "name"), CALLS, ids=[f"{owner.__name__}.{name}" for owner, name in CALLS])
def test_a_call_keeps_its_limit(owner, name, is_down):
    async def story():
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
            target = {Client: kv, Inspection: kv.inspection, LiveMirror: mirror}[owner]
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


@pytest.mark.parametrize("name", ["counter", "point", "holds"])
def test_a_read_without_a_limit_of_its_own_ends_too(name):
    async def story():
        async with connect("memory:a", transport=MemoryTransport(), patient=True) as kv:
            with anyio.fail_after(11), pytest.raises(Unavailable):
                await getattr(kv, name)("a")

    in_virtual_time(story)
