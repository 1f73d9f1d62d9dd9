"""The client, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.supervision.connection import Lost
from kvagents.wago.bus import connect
from kvagents.wago.protocol import Channel
from tests.agents.wago.counterparts import Rack

pytestmark = pytest.mark.anyio


async def test_a_cancelled_request_leaves_no_monitor_and_no_stray_reply(rack: Rack):
    rack.set((1, 2), True)
    async with connect("rack") as controller:
        with anyio.move_on_after(0):
            await controller.levels(Channel(1, 1), print)
        assert await controller.read(Channel(1, 2))
        assert (await controller.ask("m")).rows == ("1 keepalive: 0:0 -",)


async def test_a_refusal_names_the_command(rack: Rack):
    async with connect("rack") as controller:
        with pytest.raises(Failed, match="rack refused 'i 9 1': 'error: No such device'"):
            await controller.ask("i 9 1")


async def test_a_hang_up_ends_the_block(rack: Rack):
    async def use() -> None:
        async with connect("rack") as controller:
            await controller.ask("D-")
            await anyio.sleep_forever()

    with pytest.raises(Lost, match="closed the connection"):
        await use()


@pytest.mark.parametrize(
    ("sent", "message"),
    [
        (b"SSH-2.0\r\n", "unexpected greeting 'SSH-2.0'"),
        (b"\xff" * 5000, "a line of more than 4096 bytes"),
        (b"* WAGO ready.\nhello\n", "unexpected line 'hello'"),
        (b"* WAGO ready.\n", "no reply within 5 s"),
        (b"", "silent for 5 s"),
    ],
    ids=["ssh", "binary", "garbage", "hung", "mute"],
)
async def test_a_wrong_peer_is_explained(rack: Rack, monkeypatch: pytest.MonkeyPatch, sent: bytes, message: str):
    async def serve(stream: Any) -> None:
        async with stream:
            await stream.send(sent)
            await anyio.sleep_forever()

    monkeypatch.setattr(rack, "serve", serve)
    with pytest.raises(Lost, match=message):
        async with connect("rack"):
            pass
