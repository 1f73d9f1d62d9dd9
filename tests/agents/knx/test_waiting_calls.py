"""Events that ask for a telegram while the gateway is out of reach, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework import Lost
from kvagents.framework.tree import calls
from kvagents.knx import bus as knx_bus
from tests.agents.knx.test_points import Wire, running, wire
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = pytest.mark.anyio
BUS = {"routing": True, "sends": ["5/2/1"]}


@pytest.fixture
async def plugged_in(wire: Wire, monkeypatch: pytest.MonkeyPatch) -> anyio.Event:
    event = anyio.Event()
    connected = knx_bus.connected

    def connect_if_plugged_in(*arguments: Any) -> Any:
        if not event.is_set():
            raise Lost("unreachable", "no answer")
        return connected(*arguments)

    monkeypatch.setattr(knx_bus, "connected", connect_if_plugged_in)
    return event


async def send(kv: VirtualNode, *payloads: int) -> None:
    for payload in payloads:
        await kv.send("home.knx.send", {"address": "5/2/1", "payload": payload})
    await anyio.sleep(1)


def sent(wire: Wire) -> list[int]:
    return [telegram.value.value for telegram in wire.sent]


def has_error(kv: VirtualNode, text: str) -> bool:
    return any(text in message for message in kv.errors())


async def test_calls_wait_for_a_late_gateway_and_are_made_once_in_order(wire: Wire, plugged_in: anyio.Event):
    async with running(kv := VirtualNode({"agent.knx.t": BUS})):
        await send(kv, 1, 2, 3)
        await anyio.sleep(25)
        plugged_in.set()
        await anyio.sleep(300)
        assert (sent(wire), kv.errors()) == ([1, 2, 3], [])


async def test_a_stale_call_is_dropped_and_its_error_outlasts_the_outage(wire: Wire, plugged_in: anyio.Event):
    async with running(kv := VirtualNode({"agent.knx.t": BUS})):
        await send(kv, 1)
        await anyio.sleep(62)
        assert has_error(kv, "was dropped")
        plugged_in.set()
        await anyio.sleep(600)
        assert (sent(wire), has_error(kv, "was dropped")) == ([], True)
        await send(kv, 2)
        await anyio.sleep(60)
        assert (sent(wire), kv.errors()) == ([2], [])


async def test_an_interrupted_call_is_reported_and_not_repeated(wire: Wire, monkeypatch: pytest.MonkeyPatch):
    async def lose(*_: Any) -> None:
        raise Lost("unreachable", "no answer")

    async with running(kv := VirtualNode({"agent.knx.t": BUS})):
        monkeypatch.setattr(wire.connection, "write", lose)
        await send(kv, 1)
        await anyio.sleep(300)
        assert (sent(wire), has_error(kv, "may not have been carried out")) == ([], True)


async def test_a_full_queue_drops_its_oldest_call(wire: Wire, plugged_in: anyio.Event, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(calls, "MAX_WAITING", 2)
    async with running(kv := VirtualNode({"agent.knx.t": BUS})):
        await send(kv, 1, 2, 3)
        assert has_error(kv, "2 are waiting")
        plugged_in.set()
        await anyio.sleep(30)
        assert sent(wire) == [2, 3]


async def test_an_edit_reports_the_calls_that_were_waiting(plugged_in: anyio.Event):
    async with running(kv := VirtualNode({"agent.knx.t": BUS})):
        await send(kv, 1)
        kv.put("agent.knx.t", BUS | {"sends": ["5/2/2"]})
        await anyio.sleep(30)
        assert has_error(kv, "was changed")
