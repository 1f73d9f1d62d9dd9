"""The state and output of one client connection. :mod:`.protocol` handles its input.

PUBACK, PUBREC and PUBCOMP leave in the order in which their packets arrived, although the upstream accepts a live
message sooner than a retained one. MQTT 5, section 4.6, asks that order only of clients. But libraries such as
espMqttClient expect it of a broker too: they ignore any other acknowledgement, and send its message again. Only the
acknowledgements wait. Reading, delivery and all other answers go on.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from kvagents.mqtt.codec import (
    Connack,
    Connect,
    Disconnect,
    Packet,
    Reason,
    encode,
)

from .drop import Drop
from .limits import Limits
from .message import Message
from .replay import Replay
from .session import Outgoing, Session

GRACE: Final = 1.5
"""A client is disconnected after this many keep-alive intervals of silence (MQTT 5, section 3.1.2.10)."""
PROMPT_S: Final = 5.0
"""A connection that breaks this soon after its last packet is taken to have had a living client until then."""
MAX_OWED: Final = 65_535
"""Maximum number of packets that await their acknowledgement. A client has no more packet ids than that."""


class Owner(Protocol):
    """The part of :class:`~.broker.Broker` that a connection calls."""

    replaying: dict[Connection, None]
    on_dropped: Callable[[Drop], None]

    @property
    def limits(self) -> Limits:
        """The broker's limits."""

    def mark(self, connection: Connection) -> None:
        """Mark a connection as having output to write."""

    def connection_ended(self, connection: Connection, will: bool) -> None:
        """Handle the end of a connection."""


class Connection:
    """The state of one network connection. `out` holds pending output."""

    def __init__(self, owner: Owner, peer: str, now: float) -> None:
        self._owner: Final = owner
        self.peer: Final = peer
        self.dialled = ""
        """The broker's address that the client has dialled."""
        self.heard = self.since = now
        self.unread_until = now
        """The last time at which the broker was not reading. That excuses silence, but is no sign of life."""
        self.out: list[bytes] = []
        self._unwritten = 0
        self.dirty = False
        self.congested = False
        """True while the client is behind with reading. The driver clears it with :meth:`drained`."""
        self.over = ""
        """The reason why the connection ended; empty while it is open."""
        self.claimed_id = ""
        """The client id in its CONNECT, even if that was refused."""
        self.is_fault_reported = False
        """True if the reason for which it is about to be dropped has an error of its own."""
        self.login: Connect | None = None
        """A CONNECT that awaits authentication."""
        self.connect: Connect | None = None
        """The CONNECT that was accepted."""
        self.session: Session | None = None
        self.user = ""
        self.is_certified = False
        """True if a certificate has named the user, so that no password was checked."""
        self.level = 0
        self.keep_alive_s = 0
        self.window = 0
        self.replay = Replay()
        self._max_packet = 0
        self._owed: Final[dict[int, tuple[bytes, int]]] = {}
        """The kind and packet id of each acknowledgement that is not sent yet, by its turn. The turns have no gaps."""
        self._turns: Final[dict[tuple[bytes, int], int]] = {}
        """The last turn of each kind and packet id in `_owed`."""
        self._reasons: Final[dict[int, int]] = {}
        """The reason codes that are known, and wait for an earlier turn."""
        self._first_turn = 0
        self._next_turn = 0

    def fail(self, reason: Reason, why: str, *, will: bool = True) -> None:
        """Disconnect the client, with a reason if its protocol version allows."""
        if self.over:
            return
        if self.connect is None:
            if self.level:
                self._send(Connack(False, reason))
        elif self.level == 5:
            self._send(Disconnect(reason))
        self.drop(reason, f"{reason.text}: {why}" if why else reason.text, will=will)

    def drop(self, reason: Reason, why: str, *, will: bool) -> None:
        """End the connection without a word to the client, and report that."""
        if not self.over:
            self.report_drop(reason, why)
            self.end(why, will)

    def report_drop(self, reason: Reason, why: str) -> None:
        """Report that the broker, and not the client, is ending the connection."""
        was_admitted = self.connect is not None
        drop = Drop(self.claimed_id, self.peer, reason, why, was_admitted, self.is_fault_reported, self.dialled)
        self._owner.on_dropped(drop)

    def end(self, why: str, will: bool) -> None:
        """End the connection. Data in `out` may still be sent."""
        if not self.over:
            self.over = why
            self.replay.clear()
            self._owner.mark(self)
            self._owner.connection_ended(self, will)

    def lost(self, why: str, now: float, *, is_closed_by_client: bool) -> None:
        """End a connection whose socket is gone. A reset, or a close that was long on its way, is no sign of life."""
        silence_s = now - self.heard
        is_overdue = 0 < self.keep_alive_s < silence_s
        if silence_s < PROMPT_S or (is_closed_by_client and not is_overdue):
            self.heard = now
        self.end(why, will=True)

    def check(self, now: float) -> None:
        """End the connection if the client has been silent for too long."""
        if self.connect is None:
            if self.login is None and now - self.since > self._owner.limits.connect_s:
                self.drop(Reason.MAXIMUM_CONNECT_TIME, "timed out waiting for CONNECT", will=False)
        elif self.keep_alive_s and now - max(self.heard, self.unread_until) > self.keep_alive_s * GRACE:
            self.fail(Reason.KEEP_ALIVE_TIMEOUT, f"nothing was heard for {self.keep_alive_s * GRACE:g} s")

    # -- acknowledgements of the client's packets --------------------------------------------------------------

    def owe(self, head: bytes, packet_id: int) -> int:
        """Queue an acknowledgement, and return its turn for :meth:`settle`. One too many ends the connection."""
        turn = self._next_turn
        self._next_turn += 1
        self._owed[turn] = head, packet_id
        self._turns[head, packet_id] = turn
        if turn - self._first_turn >= MAX_OWED:
            self.fail(Reason.RECEIVE_MAXIMUM_EXCEEDED, "too many messages await their acknowledgement")
        return turn

    def turn_of(self, head: bytes, packet_id: int) -> int | None:
        """Return the turn of an acknowledgement, or None if it is not owed."""
        return self._turns.get((head, packet_id))

    def settle(self, turn: int, reason: int) -> None:
        """Give an acknowledgement its reason code, and send those that wait for no earlier one."""
        if self.over or turn not in self._owed:
            return
        self._reasons[turn] = reason
        while (first := self._first_turn) in self._reasons:
            head, packet_id = self._owed[first]
            self.send_answer(head, packet_id, self._reasons[first])
            if self._turns[head, packet_id] == first:
                del self._turns[head, packet_id]
            del self._owed[first], self._reasons[first]
            self._first_turn += 1

    # -- messages to the client --------------------------------------------------------------------------------

    def send_message(self, message: Message, ids: bytes, retain: bool, now: float) -> None:
        """Send a QoS 0 message. It is dropped if the client is congested or the message is too large for it."""
        if self.congested:
            return
        frame = message.frame(ids if self.level == 5 else None, 0, retain, now)[0]
        if self._max_packet and len(frame) > self._max_packet:
            return
        self.out.append(frame)
        self._count(len(frame))

    def _count(self, size: int) -> None:
        """Account for message bytes added to `out`."""
        self._unwritten += size
        if self._unwritten > self._owner.limits.unread_bytes:
            self.congested = True
        if not self.dirty:
            self._owner.mark(self)

    def written(self, congested: bool) -> None:
        """Record that `out` was written. `congested` is True if the client must read its backlog first."""
        self.out, self._unwritten = [], 0
        self.congested = congested

    def send_numbered(self, item: Outgoing, packet_id: int, again: bool, now: float) -> bool:
        """Send a QoS 1 or 2 message. Return False if it exceeds the client's maximum packet size."""
        head, tail = item.message.frame(item.ids if self.level == 5 else None, item.qos, item.retain, now)
        if self._max_packet and len(head) + len(tail) + 2 > self._max_packet:
            return False
        if again:
            head = bytes((head[0] | 8,)) + head[1:]
        self.out += (head, packet_id.to_bytes(2, "big"), tail)
        self._count(len(head) + len(tail))
        return True

    def send_answer(self, head: bytes, packet_id: int, reason: int) -> None:
        """Send one of the four acknowledgements. The reason, if any, is included only in MQTT 5."""
        if reason and self.level == 5:
            self.out.append(head[:1] + b"\x03" + packet_id.to_bytes(2, "big") + bytes((reason,)))
        else:
            self.out.append(head + packet_id.to_bytes(2, "big"))
        if not self.dirty:
            self._owner.mark(self)

    def _resume(self, now: float) -> None:
        """Resume sending to the client."""
        assert self.session is not None
        self.session.pump(now)
        if self.replay.due:
            self._owner.replaying[self] = None

    def drained(self, now: float) -> None:
        """Record that the client has read its backlog."""
        self.congested = False
        if self.session is not None and not self.over:
            self._resume(now)

    def _send(self, packet: Packet) -> None:
        self.out.append(encode(packet, self.level))
        self._owner.mark(self)
