"""The messages that a bridge has yet to send. They outlive its connections."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import datetime
from itertools import groupby
from typing import Final, NamedTuple

import anyio
import msgspec

from kvagents.mqtt.codec import Property, Publish, Reason
from kvagents.mqtt.io.client import ClientError, MessageRefused, MqttClient
from kvagents.mqtt.shared_topics import SharedTopics
from kvnode.client import Change
from kvnode.data.system.bounded_queue import BoundedQueue

MOST_WAITING: Final = 10_000
"""Maximum number of live messages queued for the remote broker. The oldest are dropped first."""
ONCE_WITHIN_S: Final = 3.0
"""A command for a device is dropped if it cannot be sent within this time."""
MOST_TRIES: Final = 3
"""A message is dropped when its topic has ended this many connections: MQTT 3.1.1 has no other way to refuse it."""
MOST_SUSPECTS: Final = 1_000
"""Maximum number of topics whose tries are counted."""
PER_PING: Final = 500
"""Maximum number of retained QoS 0 messages that one ping confirms."""


class _Retained(NamedTuple):
    packet: Publish
    change: Change | None
    """None for a deletion that was made while the agent was stopped."""


class Outbox:
    """Queues messages. `report` gets the reason for a dropped message, and None once its topic works again."""

    def __init__(self, report: Callable[[str | None], None]) -> None:
        self.shared: Final = SharedTopics()
        self.mark = ("", "")
        """The user property that is added to every message."""
        self._report: Final = report
        self._retained: dict[str, _Retained] = {}
        """The newest unconfirmed message of each local topic."""
        self._live: Final = BoundedQueue[tuple[Publish, float]](MOST_WAITING, lambda item: len(item[0].payload))
        self._wake = anyio.Event()
        self._tries: Counter[str] = Counter()
        self._given_up: dict[str, Change | None] = {}
        self._is_careful = False
        """Confirm messages one by one, to find out whether one of them ended the last connection."""
        self._refused: str | None = None
        """The remote topic of the last dropped message, until a message to it is accepted."""

    def add_live(self, packet: Publish, *, is_once: bool = False) -> None:
        """Queue a message that is not retained. One that `is_once` waits neither here nor at the remote broker."""
        good_until = math.inf
        if is_once:
            packet = msgspec.structs.replace(packet, qos=0)
            good_until = anyio.current_time() + ONCE_WITHIN_S
        if self._live.append((packet, good_until)) and self._refused is None:
            self._dropped(packet, "too many messages are waiting for the broker, so the oldest were dropped")
        self._wake.set()

    def add_retained(self, topic: str, packet: Publish, change: Change | None) -> None:
        """Queue the message for a change of a local topic, replacing any older one."""
        if change is None or self._given_up.get(topic) is not change:
            self._given_up.pop(topic, None)
            self._retained[topic] = _Retained(packet, change)
            self._wake.set()

    def holds(self, topic: str) -> bool:
        """Return True if the retained message of a local topic is unconfirmed."""
        return topic in self._retained

    def oldest(self) -> datetime | None:
        """Return the time of the oldest unconfirmed change."""
        return min((item.change.time for item in self._retained.values() if item.change), default=None)

    async def run(self, client: MqttClient) -> None:
        """Send messages until cancelled. Raises ClientError."""
        while True:
            self._wake = anyio.Event()
            live = len(self._live)
            await self._send_retained(client)
            for _ in range(live):
                if not self._live:  # one large message has displaced several
                    break
                packet, good_until = self._live.popleft()
                try:
                    if anyio.current_time() < good_until and not self._gives_up(packet):
                        await self._send(client, [packet])
                except BaseException:
                    self._live.put_back((packet, good_until))
                    raise
            await self._wake.wait()

    async def _send_retained(self, client: MqttClient) -> None:
        for topic, item in list(self._retained.items()):
            if self._gives_up(item.packet):
                self._given_up[topic] = self._retained.pop(topic).change
        for qos, group in groupby(list(self._retained.items()), lambda pair: pair[1].packet.qos):
            topics = [topic for topic, _ in group]
            step = 1 if qos or self._is_careful else PER_PING
            for at in range(0, len(topics), step):
                batch = {topic: self._retained[topic] for topic in topics[at : at + step]}
                accepted = await self._send(client, [item.packet for item in batch.values()])
                for topic, item in batch.items():
                    self.shared.note_sent(topic, item.packet.payload if item.packet.topic in accepted else b"")
                    if self._retained[topic] is item:
                        del self._retained[topic]
        self._is_careful = False

    def _gives_up(self, packet: Publish) -> bool:
        if self._tries[packet.topic] < MOST_TRIES:
            return False
        self._tries[packet.topic] -= 1  # the topic's next message gets one try
        self._dropped(
            packet, f"the message to {packet.topic} was dropped, because the broker disconnects on receiving it"
        )
        return True

    async def _send(self, client: MqttClient, packets: Sequence[Publish]) -> set[str]:
        """Send messages of one QoS and retain flag, and wait for confirmation unless they are live with QoS 0.

        Returns the remote topics that were accepted.
        """
        first = packets[0]
        try:
            accepted = [packet for packet in packets if await self._publish(client, packet)]
            if first.retain and not min(first.qos, client.max_qos):
                await client.ping()
        except BaseException as error:
            self._is_careful = True
            if len(packets) == 1 and (client.gone or type(error) is ClientError):
                if len(self._tries) >= MOST_SUSPECTS:
                    self._tries.clear()
                self._tries[first.topic] += 1
            raise
        for packet in accepted:
            del self._tries[packet.topic]
            if packet.topic == self._refused:
                self._refused = None
                self._report(None)
        return {packet.topic for packet in accepted}

    async def _publish(self, client: MqttClient, packet: Publish) -> bool:
        """Return False if the message is refused for good. It is dropped, so that it does not block the queue."""
        marks = (*packet.properties.get(Property.USER_PROPERTY, ()), self.mark)
        more = {**packet.properties, Property.USER_PROPERTY: marks} if client.level == 5 else {}
        try:
            await client.publish(msgspec.structs.replace(packet, qos=min(packet.qos, client.max_qos), properties=more))
        except MessageRefused as error:
            if error.reason == Reason.QUOTA_EXCEEDED:
                raise
            self._dropped(packet, str(error))
            return False
        return True

    def _dropped(self, packet: Publish, why: str) -> None:
        self._refused = packet.topic
        self._report(why)
