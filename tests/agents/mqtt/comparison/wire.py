"""A client's connection that reads only when it is asked to, so that a script decides on the order of all steps."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from itertools import cycle

from msgspec.structs import replace

from kvagents.mqtt import codec
from kvagents.mqtt.codec.reasons import FAILURES

PATIENCE_S = 90


class Wire:
    """Keeps what has come: `messages`, the `acknowledgements` of its own, and all other `answers` that matter."""

    def __init__(self, port: int, connect: codec.Connect) -> None:
        self.messages: list[codec.Publish] = []
        self.answers: list[str] = []
        self.acknowledgements: list[codec.Puback | codec.Pubrec | codec.Pubcomp] = []
        self.is_open = True
        self._socket = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._level = connect.level
        self._decoder = codec.Decoder(connect.level)
        self._ids = cycle(range(1, 65_536))
        self._unanswered = 1
        self._send(connect)
        self.read_until(lambda: bool(self.answers))

    def request(self, *packets: codec.Publish | codec.Subscribe | codec.Unsubscribe) -> None:
        """Number packets, and send them in one segment."""
        numbered = []
        for packet in packets:
            if isinstance(packet, codec.Publish) and not packet.qos:
                numbered.append(packet)
            else:
                self._unanswered += 1
                numbered.append(replace(packet, packet_id=next(self._ids)))
        self._send(*numbered)

    def ping(self) -> None:
        self._unanswered += 1
        self._send(codec.Pingreq())

    def is_answered(self) -> bool:
        return self._unanswered <= 0

    def read_until(self, is_done: Callable[[], bool]) -> None:
        while self.is_open and not is_done():
            data = self._receive()
            for packet in self._decoder.feed(data):
                self._handle(packet)
            assert self._decoder.error is None
            if not data:
                self.answers.append("closed")
                self.close()

    def leave(self) -> None:
        """Disconnect in good order."""
        self._send(codec.Disconnect())
        self.vanish()

    def vanish(self) -> None:
        """End the stream, and wait for the broker to notice. What was not read is lost."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)
        while self.is_open and self._receive():
            pass
        self.close()

    def close(self) -> None:
        self.is_open = False
        self._socket.close()

    def _receive(self) -> bytes:
        try:
            return self._socket.recv(1 << 16)
        except ConnectionError:
            return b""

    def _send(self, *packets: codec.Packet) -> None:
        with suppress(OSError):
            self._socket.sendall(b"".join(codec.encode(packet, self._level) for packet in packets))

    def _handle(self, packet: codec.Packet) -> None:
        if isinstance(packet, codec.Puback | codec.Pubrec | codec.Pubcomp):
            self.acknowledgements.append(packet)
        match packet:
            case codec.Publish():
                self._take_message(packet)
                return
            case codec.Disconnect():  # Accepted.REASON
                return
            case codec.Puback() | codec.Pubrec() if packet.reason >= FAILURES:
                self.answers.append(f"refused {packet.reason:d}")
            case codec.Pubrec():
                self._send(codec.Pubrel(packet.packet_id))
                return
            case codec.Pubrel():
                self._send(codec.Pubcomp(packet.packet_id))
            case codec.Connack():
                self.answers.append(f"connected {packet.reason:d}, session {packet.session_present}")
            case codec.Suback() | codec.Unsuback():
                self.answers.append(f"{type(packet).__name__} {list(map(int, packet.reasons))}")
        self._unanswered -= 1

    def _take_message(self, message: codec.Publish) -> None:
        self.messages.append(message)
        if message.qos == 1:
            self._send(codec.Puback(message.packet_id))
        elif message.qos == 2:
            self._unanswered += 1
            self._send(codec.Pubrec(message.packet_id))


def drain(*wires: Wire) -> None:
    """Read until a ping brings no further message. Each acknowledgement may release one."""
    busy = [wire for wire in wires if wire.is_open]
    while busy:
        counts = {wire: len(wire.messages) for wire in busy}
        for wire in busy:
            wire.ping()
        for wire in busy:
            wire.read_until(wire.is_answered)
        busy = [wire for wire in busy if len(wire.messages) > counts[wire]]
