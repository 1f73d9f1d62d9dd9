"""An MQTT client for bridges and scripts: one connection, no persistent session."""

from __future__ import annotations

import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Final, TypeVar

import anyio
import msgspec

from kvagents.mqtt.codec import (
    Connack,
    Connect,
    Decoder,
    Disconnect,
    Packet,
    Pingreq,
    Pingresp,
    Property,
    Puback,
    Pubcomp,
    Publish,
    Pubrec,
    Pubrel,
    Reason,
    Suback,
    Subscribe,
    Subscription,
    encode,
)
from kvagents.mqtt.codec.reasons import FAILURES, text_of
from kvagents.mqtt.io.unread import Unread
from kvnode.transport.address import Address
from kvnode.transport.base import running
from kvnode.transport.connection import Connection as Wire
from kvnode.transport.connection import ConnectionClosed, DialFailed
from kvnode.transport.names import why_unresolved
from kvnode.transport.stream import StreamConnection
from kvnode.transport.tasks import background_tasks
from kvnode.transport.tcp import TcpTransport

CONNECT_S: Final = 10.0
UNREAD: Final = 1_000
"""Maximum number of unread messages. Beyond it, the client stops reading from the broker."""
SILENT_INTERVALS: Final = 1.5
"""The connection is closed after this many keep-alive intervals without data from the broker."""
P = TypeVar("P", bound=Packet)


class ClientError(Exception):
    """The broker is unreachable, refused a request, or disconnected. The message is one line."""


class VersionRefused(ClientError):
    """The broker does not support this MQTT version."""


class LoginRefused(ClientError):
    """The broker does not accept the user or the password."""


class MessageRefused(ClientError):
    """The broker does not accept a message. The connection remains usable."""

    def __init__(self, topic: str, reason: int) -> None:
        super().__init__(f"the broker refused the message to {topic}: {text_of(reason)}")
        self.reason: Final = reason


class MqttClient:
    """A client created by :func:`connected`. `messages` yields incoming messages until the connection ends."""

    def __init__(self, wire: Wire, level: int) -> None:
        self._wire: Final = wire
        self.level: Final = level
        self._decoder: Final = Decoder(level)
        self._last_id = 0
        self._open: dict[tuple[type, int], anyio.Event] = {}
        self._answers: dict[tuple[type, int], Packet] = {}
        self._held: set[int] = set()
        """Packet ids of received QoS 2 messages, kept to detect duplicates."""
        self.gone = ""
        """The reason why the connection ended; empty while it is open."""
        self._heard = anyio.current_time()
        self._read_timeout_s: float | None = None
        self._keep_alive_s = 0
        self._max_packet = 0
        self._can_retain = True
        self.max_qos = 2
        """The highest QoS that the broker accepts."""
        self.messages: Final = Unread(UNREAD)

    # -- requests ----------------------------------------------------------------------------------------------

    async def publish(self, message: Publish) -> None:
        """Publish a message and wait for any acknowledgement that its QoS requires. Raises ClientError."""
        if message.retain and not self._can_retain:
            raise MessageRefused(message.topic, Reason.RETAIN_NOT_SUPPORTED)  # the broker would disconnect
        if not message.qos:
            await self._send(message)
            return
        number = self._next_id()
        numbered = msgspec.structs.replace(message, packet_id=number)
        if message.qos == 1:
            reason = (await self._ask(numbered, Puback, number)).reason
        else:
            reason = (await self._ask(numbered, Pubrec, number)).reason
            if reason < FAILURES:
                await self._ask(Pubrel(number), Pubcomp, number)
        if reason >= FAILURES:
            raise MessageRefused(message.topic, reason)

    async def subscribe(self, wanted: Sequence[Subscription]) -> None:
        """Subscribe. Raises ClientError if any subscription is refused."""
        number = self._next_id()
        answer = await self._ask(Subscribe(number, tuple(wanted)), Suback, number)
        for one, reason in zip(wanted, answer.reasons, strict=False):
            if reason >= FAILURES:
                raise ClientError(f"the broker refused the subscription to {one.filter}: {text_of(reason)}")

    async def ping(self) -> None:
        """Send a ping and wait for the next response. For one task at a time. Raises ClientError."""
        await self._ask(Pingreq(), Pingresp, 0)

    async def _ask(self, packet: Packet, kind: type[P], number: int) -> P:
        key, event = (kind, number), anyio.Event()
        self._open[key] = event
        try:
            await self._send(packet)
            await event.wait()
        finally:
            self._open.pop(key, None)
        answer = self._answers.pop(key, None)
        if not isinstance(answer, kind):
            raise ClientError(self.gone)
        return answer

    def _next_id(self) -> int:
        self._last_id = self._last_id % 65_535 + 1
        return self._last_id

    async def _send(self, packet: Packet) -> None:
        data = encode(packet, self.level)
        if isinstance(packet, Publish) and 0 < self._max_packet < len(data):
            raise MessageRefused(packet.topic, Reason.PACKET_TOO_LARGE)  # the broker would disconnect
        try:
            await self._wire.send(data)
        except ConnectionClosed as error:
            raise ClientError(f"lost the connection to the broker: {error}") from None

    # -- the connection ----------------------------------------------------------------------------------------

    async def greet(self, packet: Connect) -> None:
        """Perform the CONNECT handshake. Raises ClientError."""
        await self._send(packet)
        found: list[Packet] = []
        while not found:
            found = await self._read()
        answer = found[0]
        if not isinstance(answer, Connack):
            raise ClientError("this is not an MQTT broker")
        if answer.reason in (1, Reason.UNSUPPORTED_VERSION):
            raise VersionRefused("the broker does not support this MQTT version")
        if answer.reason:
            is_login = answer.reason in (Reason.BAD_USER_OR_PASSWORD, Reason.NOT_AUTHORIZED)
            refusal = LoginRefused if is_login else ClientError
            raise refusal(f"the broker refused the connection: {text_of(answer.reason)}")
        self._read_timeout_s = packet.keep_alive * SILENT_INTERVALS or None
        intervals = packet.keep_alive, answer.properties.get(Property.SERVER_KEEP_ALIVE, 0)
        self._keep_alive_s = min(filter(None, intervals), default=0)
        self._max_packet = answer.properties.get(Property.MAXIMUM_PACKET_SIZE, 0)
        self._can_retain = bool(answer.properties.get(Property.RETAIN_AVAILABLE, 1))
        self.max_qos = answer.properties.get(Property.MAXIMUM_QOS, 2)
        for more in found[1:]:
            await self._take(more)

    async def _read(self) -> list[Packet]:
        try:
            with anyio.fail_after(self._read_timeout_s):
                found = self._decoder.feed(await self._wire.receive())
        except TimeoutError:
            self._wire.close("the broker does not answer pings")
            raise ClientError(self._wire.why) from None
        except ConnectionClosed as error:
            raise ClientError(f"lost the connection to the broker: {error}") from None
        self._heard = anyio.current_time()
        if self._decoder.error is not None and not found:
            raise ClientError(f"the broker sent an invalid packet: {self._decoder.error}")
        return found

    async def run(self) -> None:
        """Read until the connection ends."""
        try:
            while True:
                for packet in await self._read():
                    await self._take(packet)
        except ClientError as error:
            self.gone = self.gone or str(error)
        finally:
            for event in self._open.values():
                event.set()
            self.messages.end()

    async def aclose(self) -> None:
        """Close the stream of messages, whether or not the broker has accepted the connection."""
        self.messages.end()
        await self.messages.aclose()

    async def _take(self, packet: Packet) -> None:
        if isinstance(packet, Publish):
            await self._deliver(packet)
        elif isinstance(packet, Pubrel):
            self._held.discard(packet.packet_id)
            await self._send(Pubcomp(packet.packet_id))
        elif isinstance(packet, Disconnect):
            self.gone = f"the broker ended the connection: {text_of(packet.reason)}"
        elif isinstance(packet, (Puback, Pubrec, Pubcomp, Suback)):
            self._answered(packet, packet.packet_id)
        elif isinstance(packet, Pingresp):
            self._answered(packet, 0)

    def _answered(self, packet: Packet, number: int) -> None:
        event = self._open.pop((type(packet), number), None)
        if event is not None:
            self._answers[type(packet), number] = packet
            event.set()

    async def _deliver(self, packet: Publish) -> None:
        """Deliver a message, then acknowledge it."""
        if packet.qos < 2 or packet.packet_id not in self._held:
            try:
                await self.messages.send(packet)
            except anyio.BrokenResourceError:
                return  # the reader has closed the stream
        if packet.qos == 1:
            await self._send(Puback(packet.packet_id))
        elif packet.qos == 2:
            self._held.add(packet.packet_id)
            await self._send(Pubrec(packet.packet_id))

    async def keep_alive(self) -> None:
        """Send pings until cancelled, as often as the stricter side requires."""
        with suppress(ClientError):  # the reader also notices a lost connection
            while self._keep_alive_s:
                await anyio.sleep(self._keep_alive_s / 2)
                await self._send(Pingreq())

    @property
    def silent_s(self) -> float:
        """The time since data was last read from the broker."""
        return anyio.current_time() - self._heard


@asynccontextmanager
async def connected(address: Address, packet: Connect, tls: ssl.SSLContext | None = None) -> AsyncIterator[MqttClient]:
    """Connect to the broker at `address` and yield the client. Raises ClientError."""
    try:
        async with _dialled(address, tls) as wire, aclosing(MqttClient(wire, packet.level)) as client:
            with anyio.move_on_after(CONNECT_S) as scope:
                await client.greet(packet)
            if scope.cancelled_caught:
                raise ClientError(f"{address}: the broker does not answer")
            async with background_tasks() as tasks:
                tasks.start_soon(client.run)
                tasks.start_soon(client.keep_alive)
                yield client
                with suppress(ClientError):
                    await client._send(Disconnect())
                await wire.finish()
    except DialFailed as error:
        raise ClientError(str(error)) from None


@asynccontextmanager
async def _dialled(address: Address, tls: ssl.SSLContext | None) -> AsyncIterator[Wire]:
    if tls is None:
        async with TcpTransport().dial(address) as wire:
            yield wire
        return
    if reason := await why_unresolved(address.host):
        raise DialFailed(f"{address}: {reason}")
    try:
        with anyio.fail_after(CONNECT_S):
            stream = await anyio.connect_tcp(address.host, address.port, ssl_context=tls, tls_standard_compatible=False)
    except TimeoutError:
        raise DialFailed(f"{address}: no answer within {CONNECT_S:g} s") from None
    except (OSError, anyio.ConnectionFailed, anyio.BrokenResourceError) as error:
        raise DialFailed(f"{address}: {error.__cause__ or error}") from None
    async with running(StreamConnection(stream, str(address))) as wire:
        yield wire
