"""The messages that an MQTT client has received and its user has not read."""

from __future__ import annotations

from typing import Final

import anyio
from anyio.abc import ObjectReceiveStream

from kvagents.mqtt.codec import Publish
from kvnode.data.system.bounded_queue import MOST_BYTES
from kvnode.data.system.wakeup import Wakeup


class Unread(ObjectReceiveStream[Publish]):
    """A memory object stream whose sender also waits while the payloads in it are too large."""

    def __init__(self, most: int, most_bytes: int = MOST_BYTES) -> None:
        self._sender, self._receiver = anyio.create_memory_object_stream[Publish](most)
        self._most_bytes: Final = most_bytes
        self._bytes = 0
        self._read: Final = Wakeup()

    @property
    def is_empty(self) -> bool:
        """True if no message is waiting."""
        return not self._sender.statistics().current_buffer_used

    async def send(self, packet: Publish) -> None:
        """Add a message once there is room. Raises BrokenResourceError if the reader has closed the stream."""
        while self._bytes >= self._most_bytes and self._sender.statistics().open_receive_streams:
            self._read.clear()
            await self._read.wait()
        self._bytes += len(packet.payload)
        await self._sender.send(packet)

    def end(self) -> None:
        """Signal that no more messages follow."""
        self._sender.close()

    async def receive(self) -> Publish:
        """Wait for the next message. Raises EndOfStream."""
        return self._taken(await self._receiver.receive())

    def receive_nowait(self) -> Publish:
        """Return the next message. Raises WouldBlock, EndOfStream."""
        return self._taken(self._receiver.receive_nowait())

    async def aclose(self) -> None:
        """Stop reading."""
        self._receiver.close()
        self._read.set()

    def _taken(self, packet: Publish) -> Publish:
        self._bytes -= len(packet.payload)
        self._read.set()
        return packet
