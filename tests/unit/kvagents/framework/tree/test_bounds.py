"""The framework's queues are bounded by bytes."""

import anyio
import pytest

from kvagents.framework.tree.takeover import MissedEvents
from kvagents.mqtt.codec import Publish
from kvagents.mqtt.io.unread import Unread
from kvnode.client import EventItem
from kvnode.core.path import Path
from kvnode.data.system.bounded_queue import BoundedQueue

MEGABYTE = bytes(1 << 20)


def test_the_oldest_items_make_room_and_the_newest_always_stays():
    queue = BoundedQueue(3, len, most_bytes=10)
    assert [queue.append(item) for item in ("a", "b", "c", "d", "123456789")] == [0, 0, 0, 1, 2]
    assert list(queue) == ["d", "123456789"]
    assert queue.append("x" * 11) == 2
    assert len(queue) == 1


def test_a_takeover_keeps_only_the_last_large_events():
    missed = MissedEvents()
    for number in range(40):
        missed.events.append(EventItem(Path(("cam", number)), MEGABYTE, "", "", 0))
    assert [event.path[1] for event in missed.events] == list(range(25, 40))


@pytest.mark.anyio
async def test_a_bridge_stops_receiving_until_its_large_messages_are_read():
    sent = []

    async def send_all():
        for topic in "abc":
            await unread.send(Publish(topic, MEGABYTE))
            sent.append(topic)
        unread.end()

    async with Unread(100, most_bytes=2 << 20) as unread, anyio.create_task_group() as tasks:
        tasks.start_soon(send_all)
        await anyio.wait_all_tasks_blocked()
        assert sent == ["a", "b"]
        assert [packet.topic async for packet in unread] == ["a", "b", "c"]
