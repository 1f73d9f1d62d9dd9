"""A bridge's queues are bounded by bytes in both directions."""

from __future__ import annotations

import anyio
import pytest

from kvagents.mqtt.codec import Publish
from kvagents.mqtt.io.bridge_outbox import Outbox
from kvagents.mqtt.io.unread import Unread

pytestmark = pytest.mark.anyio

PICTURE = Publish("cam", bytes(1 << 20))


async def test_the_outbox_drops_large_messages_and_reports_it_once() -> None:
    reports: list[str | None] = []
    outbox = Outbox(reports.append)
    for _ in range(16):
        outbox.add_live(PICTURE)
    assert not reports
    for _ in range(5):
        outbox.add_live(PICTURE)
    assert reports == ["too many messages are waiting for the broker, so the oldest were dropped"]


async def test_a_client_stops_reading_while_large_messages_are_unread() -> None:
    async with Unread(1_000, most_bytes=1 << 20) as unread, anyio.create_task_group() as tasks:
        await unread.send(PICTURE)
        tasks.start_soon(unread.send, PICTURE)
        await anyio.wait_all_tasks_blocked()
        assert unread.receive_nowait() == PICTURE
        with pytest.raises(anyio.WouldBlock):
            unread.receive_nowait()
        assert await unread.receive() == PICTURE
    unread.end()
