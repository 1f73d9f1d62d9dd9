"""A command that arrives during a poll. The bus is as slow as a real one, in virtual time."""

from __future__ import annotations

from contextlib import nullcontext

import anyio
import pytest

from kvagents.onewire import owserver
from kvagents.onewire.agent import OneWire
from kvagents.onewire.model import Rom
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend"]

SWITCH = Rom.parse("3A.67452301EF11")
COUNTER = Rom.parse("1D.67452301EF12")


class SlowBus:
    """An owserver with a switch and a counter. Each request has its own connection, so replies may cross."""

    def __init__(self) -> None:
        self.level = b"0"
        self.polled = anyio.Event()
        self.next_reply_s = 0.0

    async def scan(self) -> dict[Rom, str]:
        return dict.fromkeys((SWITCH, COUNTER), "/bus.0")

    async def fakes(self, devices: dict[Rom, str]) -> set[Rom]:
        return set()

    async def write(self, bus: str, rom: Rom, name: str, data: bytes) -> None:
        self.level = data

    async def read(self, bus: str, rom: Rom, name: str) -> bytes:
        if rom == COUNTER:
            await anyio.sleep(0.3)
            return b"7"
        level = self.level
        reply_s = self.next_reply_s
        self.next_reply_s = 0.0
        self.polled.set()
        await anyio.sleep(reply_s)
        return level


@pytest.mark.anyio
@pytest.mark.parametrize("attribute", ["dest", "state"])
@pytest.mark.parametrize("reply_s", [0.0, 0.1])
async def test_a_reading_from_before_a_command_is_not_taken_for_a_manual_change(monkeypatch, attribute, reply_s):
    bus = SlowBus()
    monkeypatch.setattr(owserver, "open_session", lambda host, port: nullcontext(bus))
    node = VirtualNode(
        {
            "agent.onewire.t": {"interval": 60},
            "agent.onewire.t.pump": {"device": str(SWITCH), "attr": "PIO.B", "src": "set", attribute: "pump"},
            "agent.onewire.t.water": {"device": str(COUNTER), "dest": "water"},
        }
    )
    async with running_agent(OneWire, node):
        await anyio.sleep(120)
        bus.polled = anyio.Event()
        bus.next_reply_s = reply_s
        await bus.polled.wait()
        node.put("set", True, author="anna")
        await anyio.sleep(5)
        assert node.at("pump") is True
        assert node.at("@.commands.onewire.t.set")["by"] == "anna"
