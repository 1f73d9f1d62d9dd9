"""Handles the packets that a client sends."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from kvagents.mqtt.codec import (
    Auth,
    Connack,
    Connect,
    Decoder,
    Disconnect,
    Malformed,
    Packet,
    Pingreq,
    Properties,
    Property,
    Puback,
    Pubcomp,
    Publish,
    Pubrec,
    Pubrel,
    Reason,
    Subscribe,
    Unsubscribe,
    UnsupportedVersion,
)
from kvagents.mqtt.codec.properties import NONE, PASSED_ON, property_bytes
from kvagents.mqtt.codec.reasons import FAILURES

from .broker import Broker
from .connection import Connection
from .message import Message
from .session import PUBACK, PUBCOMP, PUBREC, PUBREL

_TLS_HANDSHAKE: Final = b"\x16\x03"


class ClientProtocol(Connection):
    """A connection that decodes its input and applies it to a broker.

    The driver passes incoming bytes to :meth:`received` and keeps reading while that returns True. If `login` is
    then set, it authenticates the user, calls :meth:`admit` or :meth:`refuse`, and then :meth:`proceed`. Once
    `over` is set, it writes the remaining output and closes the connection.
    """

    def __init__(self, broker: Broker, peer: str, now: float) -> None:
        super().__init__(broker, peer, now)
        self.broker: Final = broker
        self._aliases: dict[int, str] = {}
        self._pending: list[Packet] = []
        self._decoder = Decoder(max_packet=broker.limits.connect_bytes)
        self._is_new = True
        broker.connections[self] = None

    # -- input -------------------------------------------------------------------------------------------------

    def received(self, data: bytes, now: float) -> bool:
        """Process received bytes. Return True if ready for more immediately."""
        self.broker.awake(now)
        if self.over:
            return False
        self.heard = now
        if self._is_new:
            self._is_new = False
            if data.startswith(_TLS_HANDSHAKE):
                self.is_fault_reported = True
                self.broker.on_unexpected_tls(self.peer)
        packets = self._decoder.feed(data)
        self._pending = self._pending + packets if self._pending else packets
        return self.proceed(now)

    def proceed(self, now: float) -> bool:
        """Handle buffered packets. Return True if ready for more input."""
        self.broker.now = now
        if self.connect is not None and self.broker.upstream.is_full:
            return False
        packets, self._pending = self._pending, []
        for at, packet in enumerate(packets):
            if type(packet) is Publish and self.session is not None:
                self._publish(packet, now)
            elif type(packet) is Puback and self.session is not None:
                self._puback(packet, now)
            else:
                self._handle(packet, now)
            if self.over:
                return False
            if self.login is not None:
                self._pending = packets[at + 1 :]
                return False
        if (error := self._decoder.error) is not None:
            self._malformed(error)
        return not (self.over or self.broker.upstream.is_full)

    def _handle(self, packet: Packet, now: float) -> None:
        if (type(packet) is Connect) != (self.connect is None):
            why = "a second CONNECT" if self.connect else f"the first packet is a {type(packet).__name__.upper()}"
            self.fail(Reason.PROTOCOL_ERROR, why)
            return
        handler = _HANDLERS.get(type(packet))
        if handler is None:
            self.fail(Reason.PROTOCOL_ERROR, f"a client must not send {type(packet).__name__.upper()}")
        else:
            handler(self, packet, now)

    def _malformed(self, error: Malformed) -> None:
        if isinstance(error, UnsupportedVersion):
            self.level = 4  # clients of all versions understand this refusal
        self.fail(error.reason, str(error))

    # -- connecting --------------------------------------------------------------------------------------------

    def _connect(self, packet: Connect, now: float) -> None:
        self.level = packet.level
        self.claimed_id = packet.client_id
        if Property.AUTHENTICATION_METHOD in packet.properties:
            self.fail(Reason.BAD_AUTHENTICATION_METHOD, "extended authentication is not supported")
        elif len(packet.client_id.encode()) > self.broker.limits.client_id_bytes:
            self.fail(Reason.CLIENT_ID_NOT_VALID, "the client id is too long")
        elif not packet.client_id and packet.level < 5 and not packet.clean_start:
            self.fail(Reason.CLIENT_ID_NOT_VALID, "a persistent session needs a client id")
        elif self.broker.wants_login:
            self.login = packet
        else:
            self.admit(packet, "", now)

    def admit(self, packet: Connect, user: str, now: float) -> None:
        """Accept the client as `user`, unless it may not publish its will or another user holds its client id."""
        access, will = self.broker.access, packet.will
        if access is not None and will is not None and not access.may_leave(user, will.topic, will.payload):
            why = f"{user} cannot connect: it may not write its will to {will.topic}"
            self.broker.on_denied(packet.client_id, why + self.broker.how_to_allow(user, "write", will.topic))
            self.is_fault_reported = True
            self.refuse(Reason.NOT_AUTHORIZED, f"{user} may not publish the will")
            return
        if packet.client_id and self.broker.is_taken(packet.client_id, user):
            self.refuse(Reason.NOT_AUTHORIZED, "another user is connected with this client id")
            return
        self.login, self.connect, self.user = None, packet, user
        granted = self._negotiate(packet)
        client_id = packet.client_id
        if not client_id:
            client_id = self.broker.new_id()
            granted[Property.ASSIGNED_CLIENT_ID] = client_id
        session, present, expiry = self.broker.open_session(self, client_id, packet)
        if expiry is not None:
            granted[Property.SESSION_EXPIRY] = expiry
        self.session = session
        self._send(Connack(present and packet.level > 3, 0, granted if packet.level == 5 else NONE))
        self.broker.upstream.connected(self)
        self.broker.on_admitted(self.peer)
        session.resume(self, now)

    def _negotiate(self, packet: Connect) -> dict[int, Any]:
        """Set this connection's limits, and return the CONNACK properties that announce them."""
        limits, asked = self.broker.limits, packet.properties
        self._decoder.max_packet = limits.packet_bytes
        self._max_packet = asked.get(Property.MAXIMUM_PACKET_SIZE, 0)
        self.window = min(asked.get(Property.RECEIVE_MAXIMUM, 65_535), limits.window)
        self.keep_alive_s = packet.keep_alive
        granted: dict[int, Any] = {
            Property.MAXIMUM_PACKET_SIZE: limits.packet_bytes,
            Property.RECEIVE_MAXIMUM: limits.receive,
            Property.TOPIC_ALIAS_MAXIMUM: limits.topic_aliases,
        }
        if packet.level == 5 and packet.keep_alive > limits.keep_alive_s:
            self.keep_alive_s = granted[Property.SERVER_KEEP_ALIVE] = limits.keep_alive_s
        return granted

    def refuse(self, reason: Reason, why: str) -> None:
        """Reject a pending login."""
        self.login = None
        self.fail(reason, why)

    def end(self, why: str, will: bool) -> None:
        """End the connection and discard unprocessed input."""
        self._pending, self._aliases = [], {}
        super().end(why, will)

    def _disconnect(self, packet: Disconnect, now: float) -> None:
        expiry = packet.properties.get(Property.SESSION_EXPIRY)
        if expiry is not None and self.session is not None:
            if expiry and not self.session.expiry_s:
                self.fail(Reason.PROTOCOL_ERROR, "a DISCONNECT cannot extend a session expiry of 0")
                return
            self.session.expiry_s = self.broker.expiry_of(expiry)
        self.end("the client disconnected", will=packet.reason == Reason.DISCONNECT_WITH_WILL)

    # -- messages from the client ------------------------------------------------------------------------------

    def _publish(self, packet: Publish, now: float) -> None:
        topic, properties, expires = packet.topic, b"", None
        if packet.properties:
            found = packet.properties
            topic = self._aliased(topic, found)
            if not topic:
                return
            if (seconds := found.get(Property.MESSAGE_EXPIRY)) is not None:
                expires = now + seconds
            properties = property_bytes({key: found[key] for key in PASSED_ON if key in found})
        qos, packet_id = packet.qos, packet.packet_id
        assert self.session is not None
        message = Message(topic, packet.payload, qos, packet.retain, properties, expires, self.session.client_id)
        if not qos:
            self.broker.upstream.publish(message, self, None)
        elif qos == 2:
            self._publish_once(message, packet)
        elif not packet.dup or self.turn_of(PUBACK, packet_id) is None:  # otherwise the client is only impatient
            turn = self.owe(PUBACK, packet_id)
            if not self.over:
                self.broker.upstream.publish(message, self, partial(self.settle, turn))

    def _publish_once(self, message: Message, packet: Publish) -> None:
        """Handle a QoS 2 message. The upstream gets only its first copy, even across connections."""
        session = self.session
        assert session is not None
        packet_id = packet.packet_id
        is_known = packet_id in session.received
        if (is_known or packet.dup) and self.turn_of(PUBREC, packet_id) is not None:
            return
        if not is_known and self.level == 5 and len(session.received) >= self.broker.limits.receive:
            self.fail(Reason.RECEIVE_MAXIMUM_EXCEEDED, "too many messages with QoS 2 are unfinished")
            return
        turn = self.owe(PUBREC, packet_id)
        if self.over:
            return
        if not is_known:
            session.received[packet_id] = False
            self.broker.upstream.publish(message, self, partial(self._answer_once, packet_id, turn))
        elif session.received[packet_id]:
            self.settle(turn, 0)

    def _answer_once(self, packet_id: int, turn: int, reason: int) -> None:
        """Acknowledge or refuse a QoS 2 message, or its copy on the session's next connection."""
        session = self.session
        assert session is not None
        session.answered(packet_id, is_accepted=reason < FAILURES)
        current = session.connection
        if current is self:
            self.settle(turn, reason)
        elif current is not None and (turn_of_copy := current.turn_of(PUBREC, packet_id)) is not None:
            current.settle(turn_of_copy, reason)

    def _aliased(self, topic: str, found: Properties) -> str:
        """Resolve a message's topic or alias. The result is empty if this ended the connection."""
        if Property.SUBSCRIPTION_ID in found:
            self.fail(Reason.PROTOCOL_ERROR, "a client's message has a subscription identifier")
            return ""
        alias = found.get(Property.TOPIC_ALIAS)
        if alias is None:
            return topic
        if alias > self.broker.limits.topic_aliases or not (topic or alias in self._aliases):
            self.fail(Reason.TOPIC_ALIAS_INVALID, f"invalid topic alias {alias}")
            return ""
        if topic:
            self._aliases[alias] = topic
        return topic or self._aliases[alias]

    def _release(self, packet: Pubrel, now: float) -> None:
        assert self.session is not None
        known = self.session.received.pop(packet.packet_id, None) is not None
        self.session.changes += 1
        if known or self.turn_of(PUBCOMP, packet.packet_id) is None:
            self.settle(self.owe(PUBCOMP, packet.packet_id), 0 if known else Reason.PACKET_ID_NOT_FOUND)

    # -- acknowledgements from the client -----------------------------------------------------------------------

    def _puback(self, packet: Puback, now: float) -> None:
        assert self.session is not None
        if self.session.confirmed(packet.packet_id, 1):
            self._resume(now)

    def _pubrec(self, packet: Pubrec, now: float) -> None:
        assert self.session is not None
        if packet.reason >= FAILURES:
            self.session.refused(packet.packet_id)
            self._resume(now)
            return
        self.session.confirmed(packet.packet_id, 2)
        known = packet.packet_id in self.session.inflight
        self.send_answer(PUBREL, packet.packet_id, 0 if known else Reason.PACKET_ID_NOT_FOUND)

    def _pubcomp(self, packet: Pubcomp, now: float) -> None:
        assert self.session is not None
        if self.session.completed(packet.packet_id):
            self._resume(now)

    # -- other packets -----------------------------------------------------------------------------------------

    def _subscribe(self, packet: Subscribe, now: float) -> None:
        suback = self.broker.subscribe(self, packet)
        if not self.over:
            self._send(suback)

    def _unsubscribe(self, packet: Unsubscribe, now: float) -> None:
        self._send(self.broker.unsubscribe(self, packet))

    def _ping(self, packet: Pingreq, now: float) -> None:
        self.out.append(b"\xd0\0")
        self.broker.mark(self)

    def _auth(self, packet: Auth, now: float) -> None:
        self.fail(Reason.PROTOCOL_ERROR, "no authentication is in progress")


_HANDLERS: Final[dict[type, Callable[[ClientProtocol, Any, float], None]]] = {
    Connect: ClientProtocol._connect,
    Pubrec: ClientProtocol._pubrec,
    Pubrel: ClientProtocol._release,
    Pubcomp: ClientProtocol._pubcomp,
    Subscribe: ClientProtocol._subscribe,
    Unsubscribe: ClientProtocol._unsubscribe,
    Pingreq: ClientProtocol._ping,
    Disconnect: ClientProtocol._disconnect,
    Auth: ClientProtocol._auth,
}
