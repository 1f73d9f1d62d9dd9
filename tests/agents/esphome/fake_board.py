"""A board on loopback that speaks ESPHome's API, for the tests that cannot wait for a build of the real firmware."""

from __future__ import annotations

import base64
import math
import socket
import struct
import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from aioesphomeapi import api_pb2 as pb
from aioesphomeapi.core import MESSAGE_TYPE_TO_PROTO
from cryptography.exceptions import InvalidTag
from noise.connection import NoiseConnection

from kvnode.cli.processes.ports import free_port

NUMBERS = {sort: number for number, sort in MESSAGE_TYPE_TO_PROTO.items()}


class Plain:
    """Frames without encryption. All lengths and types that occur here fit one byte."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection

    def take(self, count: int) -> bytes:
        data = self.connection.recv(count, socket.MSG_WAITALL) if count else b""
        if len(data) < count:
            raise ConnectionError
        return data

    def receive(self):
        marker, size, number = self.take(3)
        if marker != 0:
            self.connection.sendall(b"\x00Bad indicator byte")
            self.connection.shutdown(socket.SHUT_WR)
            self.take(1000)
        return MESSAGE_TYPE_TO_PROTO[number].FromString(self.take(size))

    def send(self, message) -> None:
        data = message.SerializeToString()
        self.connection.sendall(bytes([0, len(data), NUMBERS[type(message)]]) + data)


class Encrypted(Plain):
    """Frames after a Noise handshake."""

    def shake_hands(self, name: str, key: str) -> None:
        self._noise = NoiseConnection.from_name(b"Noise_NNpsk0_25519_ChaChaPoly_SHA256")
        self._noise.set_as_responder()
        self._noise.set_psks(base64.b64decode(key))
        self._noise.set_prologue(b"NoiseAPIInit\x00\x00")
        self._noise.start_handshake()
        self._read()
        self._write(b"\x01" + name.encode() + b"\x00")
        try:
            self._noise.read_message(self._read()[1:])
        except InvalidTag:
            self._refuse(b"Handshake MAC failure")
        self._write(b"\x00" + self._noise.write_message())

    def _refuse(self, reason: bytes) -> None:
        self._write(b"\x01" + reason)
        self.take(1000)

    def _read(self) -> bytes:
        marker, size = struct.unpack(">BH", self.take(3))
        if marker != 1:
            self._refuse(b"Bad indicator byte")
        return self.take(size)

    def _write(self, data: bytes) -> None:
        self.connection.sendall(struct.pack(">BH", 1, len(data)) + data)

    def receive(self):
        data = self._noise.decrypt(self._read())
        return MESSAGE_TYPE_TO_PROTO[int.from_bytes(data[:2])].FromString(data[4:])

    def send(self, message) -> None:
        data = message.SerializeToString()
        self._write(self._noise.encrypt(struct.pack(">HH", NUMBERS[type(message)], len(data)) + data))


class FakeBoard:
    """It has one number, ``Level``. Like the real thing, it does not report a value again.

    It also lists its `more` entities. It does not react to their commands, but keeps them in `requests`.
    """

    def __init__(self, name: str = "porch", key: str | None = None, *, mac: str = "", more: Sequence[Any] = ()) -> None:
        self.name, self.key, self.port, self.level = name, key, free_port(), 1
        self.mac = mac
        self.is_booting = False
        """If set, the next client first hears that there is no state yet, and then a failed measurement."""
        self.more = more
        self.requests: list[Any] = []
        self._lock = threading.RLock()
        self._subscribers: list[Plain] = []
        self._sockets: list[socket.socket] = []
        self._threads: list[threading.Thread] = []

    def start(self) -> None:
        self._spawn(self._accept, socket.create_server(("127.0.0.1", self.port)))

    def stop(self) -> None:
        while self._threads:  # the listener comes first, so no thread is added after it
            with suppress(OSError):
                self._sockets[0].shutdown(socket.SHUT_RDWR)
            self._threads.pop(0).join()
            self._sockets.pop(0).close()
        self._subscribers.clear()

    def set(self, level: float) -> float:
        with self._lock:
            has_changed, self.level = level != self.level, level
            for subscriber in self._subscribers if has_changed else ():
                with suppress(OSError):
                    subscriber.send(pb.NumberStateResponse(key=7, state=level))
        return level

    def send(self, message) -> None:
        with self._lock:
            for subscriber in self._subscribers:
                with suppress(OSError):
                    subscriber.send(message)

    def got(self, sort: type) -> list[Any]:
        return [request for request in self.requests if isinstance(request, sort)]

    def _spawn(self, work, connection: socket.socket) -> None:
        self._sockets.append(connection)
        self._threads.append(thread := threading.Thread(target=work, args=(connection,), daemon=True))
        thread.start()

    def _accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                self._spawn(self._serve, listener.accept()[0])

    def _serve(self, connection: socket.socket) -> None:
        client = Encrypted(connection) if self.key else Plain(connection)
        with suppress(OSError):
            if self.key:
                client.shake_hands(self.name, self.key)
            while True:
                request = client.receive()
                with self._lock:
                    self.requests.append(request)
                    for reply in self._answer(client, request):
                        client.send(reply)

    def _answer(self, client: Plain, request):
        match request:
            case pb.HelloRequest():
                yield pb.HelloResponse(api_version_major=1, api_version_minor=14, name=self.name)
            case pb.DeviceInfoRequest():
                yield pb.DeviceInfoResponse(name=self.name, model="fake", mac_address=self.mac)
            case pb.ListEntitiesRequest():
                yield pb.ListEntitiesNumberResponse(key=7, name="Level", max_value=1e6, step=1)
                yield from self.more
                yield pb.ListEntitiesDoneResponse()
            case pb.SubscribeStatesRequest():
                self._subscribers.append(client)
                if self.is_booting:
                    self.is_booting = False
                    yield pb.NumberStateResponse(key=7, state=-1, missing_state=True)
                    yield pb.NumberStateResponse(key=7, state=math.nan)
                yield pb.NumberStateResponse(key=7, state=self.level)
                yield pb.GetTimeRequest()
            case pb.NumberCommandRequest():
                self.set(request.state)
            case pb.PingRequest():
                yield pb.PingResponse()
            case pb.DisconnectRequest():
                yield pb.DisconnectResponse()
