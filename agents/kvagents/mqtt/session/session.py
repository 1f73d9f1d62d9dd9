"""The state that outlives a client's connection: subscriptions and unacknowledged messages."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from typing import Final, NamedTuple, Protocol

from kvagents.mqtt.codec import Reason

from .limits import Limits
from .message import Message
from .replay import Replay

PUBACK: Final = b"\x40\x02"
PUBREC: Final = b"\x50\x02"
PUBREL: Final = b"\x62\x02"
PUBCOMP: Final = b"\x70\x02"
_MAX_PACKET_ID: Final = 65_535


class Granted(NamedTuple):
    """A granted subscription. `ids` is its encoded identifier, if it has one."""

    qos: int
    no_local: bool = False
    retain_as_published: bool = False
    ids: bytes = b""


class Outgoing(NamedTuple):
    """A message for one client."""

    message: Message
    qos: int
    ids: bytes
    retain: bool


def _size(item: Outgoing | None) -> int:
    return 0 if item is None else len(item.message.payload) + len(item.message.properties)


class Sender(Protocol):
    """The sending side of a :class:`~.connection.Connection`."""

    window: int
    congested: bool
    replay: Replay

    def send_message(self, message: Message, ids: bytes, retain: bool, now: float) -> None:
        """Send a QoS 0 message."""

    def send_numbered(self, item: Outgoing, packet_id: int, again: bool, now: float) -> bool:
        """Send a QoS 1 or 2 message. Return False if it is too large."""

    def send_answer(self, head: bytes, packet_id: int, reason: int) -> None:
        """Send an acknowledgement."""

    def turn_of(self, head: bytes, packet_id: int) -> int | None:
        """Return the turn of an acknowledgement, or None if it is not owed."""

    def settle(self, turn: int, reason: int) -> None:
        """Send an acknowledgement that is owed, in its turn."""

    def fail(self, reason: Reason, why: str) -> None:
        """Disconnect the client."""


class Session:
    """The state of one client (MQTT 5, section 4.1). Messages with QoS 1 and 2 leave in order, a window at a time."""

    def __init__(self, client_id: str, limits: Limits) -> None:
        self.client_id: Final = client_id
        self.connection: Sender | None = None
        self.filters: dict[str, Granted] = {}
        self.queue: deque[Outgoing] = deque()
        self.queued_bytes = 0
        self._queued_topics: Final[defaultdict[str, int]] = defaultdict(int)
        self.inflight: dict[int, Outgoing | None] = {}
        """Unacknowledged messages by packet id, in the order sent. None marks a QoS 2 id that awaits PUBCOMP."""
        self._inflight_bytes = 0
        self.received: dict[int, bool] = {}
        """Packet ids of QoS 2 messages from the client. The value is True once the upstream has accepted the message.
        """
        self.user = ""
        self.expiry_s = 0.0
        """The time that the session outlives its connection."""
        self.ends: float | None = None
        """The time at which the session expires; None while connected."""
        self.is_restored = False
        """True if the session is from an earlier run of the broker."""
        self.changes = 0
        """Counts the changes that must survive a restart of the broker."""
        self.dropped = 0
        """The number of messages that overflowed the queue or expired in it."""
        self._to_resend: deque[int] = deque()
        """In-flight ids still to be resent. A new connection may have a smaller window than the previous one."""
        self._limits: Final = limits
        self._last_id = 0

    def deliver(self, message: Message, qos: int, ids: bytes, retain: bool, now: float) -> None:
        """Send a message, or keep it until it can be sent. One with QoS 0 waits only behind its own topic."""
        connection = self.connection
        if not qos:
            if connection is None:
                return
            if message.topic not in self._queued_topics:
                connection.send_message(message, ids, retain, now)
            elif 2 * len(self.queue) < self._limits.queued and 2 * self.queued_bytes < self._limits.queued_bytes:
                self._enqueue(Outgoing(message, 0, ids, retain))
        elif connection is None or self.queue or self._is_window_full(connection) or connection.congested:
            self._enqueue(Outgoing(message, qos, ids, retain))
        else:
            self._send(connection, Outgoing(message, qos, ids, retain), now)

    def _is_window_full(self, connection: Sender) -> bool:
        return len(self.inflight) >= connection.window or self._inflight_bytes > self._limits.queued_bytes

    def _enqueue(self, item: Outgoing) -> None:
        self.changes += 1
        self.queue.append(item)
        self._queued_topics[item.message.topic] += 1
        self.queued_bytes += _size(item)
        while len(self.queue) > self._limits.queued or self.queued_bytes > self._limits.queued_bytes:
            if self.connection is not None:
                self.connection.fail(Reason.QUOTA_EXCEEDED, "the client does not read")
            self._dequeue()
            self.dropped += 1

    def _dequeue(self) -> Outgoing:
        self.changes += 1
        item = self.queue.popleft()
        topic = item.message.topic
        self._queued_topics[topic] -= 1
        if not self._queued_topics[topic]:
            del self._queued_topics[topic]
        self.queued_bytes -= _size(item)
        return item

    def _send(self, connection: Sender, item: Outgoing, now: float) -> None:
        packet_id = self._last_id % _MAX_PACKET_ID + 1
        while packet_id in self.inflight:
            packet_id = packet_id % _MAX_PACKET_ID + 1
        if connection.send_numbered(item, packet_id, False, now):
            self.changes += 1
            self._last_id = packet_id
            self.inflight[packet_id] = item
            self._inflight_bytes += _size(item)

    def pump(self, now: float) -> None:
        """Send as many queued messages as the client accepts."""
        connection = self.connection
        while self._to_resend and connection is not None and not connection.congested:
            if len(self.inflight) - len(self._to_resend) >= connection.window:
                return
            self._resend(connection, self._to_resend.popleft(), now)
        while self.queue and connection is not None and not connection.congested:
            if self._is_window_full(connection):
                return
            item = self._dequeue()
            expires = item.message.expires
            if expires is not None and expires <= now:
                self.dropped += 1
            elif item.qos:
                self._send(connection, item, now)
            else:
                connection.send_message(item.message, item.ids, item.retain, now)

    def confirmed(self, packet_id: int, qos: int) -> bool:
        """Record an acknowledgement. Return False if no message with that id and QoS was sent."""
        item = self.inflight.get(packet_id)
        if item is None or item.qos != qos:
            return False
        self.changes += 1
        self._inflight_bytes -= _size(item)
        if qos == 1:
            del self.inflight[packet_id]
        else:
            self.inflight[packet_id] = None
        return True

    def completed(self, packet_id: int) -> bool:
        """Record that the client released a packet id. Return False if it was not in use."""
        known = self.inflight.get(packet_id, 0) is None
        if known:
            self.changes += 1
            del self.inflight[packet_id]
        return known

    def refused(self, packet_id: int) -> None:
        """Record that the client refused a QoS 2 message."""
        self.changes += 1
        self._inflight_bytes -= _size(self.inflight.pop(packet_id, None))

    def answered(self, packet_id: int, *, is_accepted: bool) -> None:
        """Record the upstream's answer to a QoS 2 message from the client. A refusal frees its packet id."""
        if self.received.get(packet_id) is not False:
            return
        self.changes += 1
        if is_accepted:
            self.received[packet_id] = True
        else:
            del self.received[packet_id]

    def prune(self, may_read: Callable[[str], bool]) -> None:
        """Drop what a returning client must not get: messages with QoS 0, and topics that it may no longer read."""
        for _ in range(len(self.queue)):
            item = self._dequeue()
            if item.qos and may_read(item.message.topic):
                self._enqueue(item)
        for packet_id, sent in list(self.inflight.items()):
            if sent is None or may_read(sent.message.topic):
                continue
            self.confirmed(packet_id, sent.qos)  # with QoS 2, the client may hold the id, and gets its release

    def resume(self, connection: Sender, now: float) -> None:
        """Resend unacknowledged messages in their original order, then send those queued since."""
        self.changes += 1
        self.connection, self.ends = connection, None
        self._to_resend = deque(self.inflight)
        self.pump(now)

    def _resend(self, connection: Sender, packet_id: int, now: float) -> None:
        if packet_id not in self.inflight:
            return
        item = self.inflight[packet_id]
        if item is None:
            connection.send_answer(PUBREL, packet_id, 0)
        elif not connection.send_numbered(item, packet_id, True, now):
            self.changes += 1
            self._inflight_bytes -= _size(self.inflight.pop(packet_id))

    def restore(self, items: list[tuple[int, Outgoing | None]], received: dict[int, bool]) -> None:
        """Restore the items of a previous run under their packet ids; 0 means not yet sent."""
        # A message that was not accepted before the restart is lost, so its retransmission must count as new.
        self.received = {packet_id: True for packet_id, is_accepted in received.items() if is_accepted}
        for packet_id, item in items:
            if packet_id:
                self.inflight[packet_id] = item
                self._inflight_bytes += _size(item)
            elif item is not None:
                self._enqueue(item)
