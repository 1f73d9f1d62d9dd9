"""Reads whole frames from a connection. Shared with the code that takes over after the first frame."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvnode.codec.framing import MAX_PAYLOAD_BYTES, FrameDecoder
from kvnode.transport.connection import Connection

FIRST_PAYLOAD_BYTES: Final = 1024 * 1024
"""The size limit of a connection's first frame, which identifies the caller."""


class Frames:
    """A reader of a connection's frames. `on_bytes` is called for every chunk received."""

    def __init__(self, connection: Connection, max_payload: int = FIRST_PAYLOAD_BYTES) -> None:
        self.connection: Final = connection
        self.on_bytes: Callable[[], None] | None = None
        self._decoder = FrameDecoder(max_payload)
        self._ready: list[bytes] = []

    async def batch(self) -> list[bytes]:
        """Receive at least one payload. Raises ConnectionClosed at EOF, and FrameError for invalid framing."""
        while not self._ready:
            data = await self.connection.receive()
            if self.on_bytes is not None:
                self.on_bytes()
            self._ready = self._decoder.feed(data)
        batch, self._ready = self._ready, []
        return batch

    async def deliver(self, take: Callable[[list[bytes]], bool]) -> None:
        """Pass incoming payloads to `take` until it returns False.

        `take` must not block, and its exceptions propagate. Also raises the same errors as :meth:`batch`.
        """

        def cut(data: bytes) -> bool:
            if self.on_bytes is not None:
                self.on_bytes()
            payloads = self._decoder.feed(data)
            return not payloads or take(payloads)

        ready, self._ready = self._ready, []
        if not ready or take(ready):
            await self.connection.deliver(cut)

    async def next(self) -> bytes:
        """Receive one payload from a sender that has not identified itself. Later ones remain for :meth:`batch`."""
        payload, *self._ready = await self.batch()
        return payload

    def known(self) -> None:
        """Allow full-size payloads, now that the sender has identified itself."""
        self._decoder.max_payload = MAX_PAYLOAD_BYTES

    async def first(self) -> bytes:
        """Receive the first payload. Later ones remain for :meth:`batch`."""
        payload = await self.next()
        self.known()
        return payload
