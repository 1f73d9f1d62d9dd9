"""Framing: splits a byte stream into messages.

A frame is four bytes of length, big-endian, and that many bytes of payload (one MessagePack object). The decoder
is sans-I/O: bytes in, payloads out. An announced length above the bound is refused before anything is buffered,
so a peer cannot force a large allocation. The stream is then out of sync and must be closed.
"""

from __future__ import annotations

import struct
from typing import Final

HEADER_BYTES: Final = 4
MAX_PAYLOAD_BYTES: Final = 8 * 1024 * 1024
"""The largest payload, in either direction."""

_length_at: Final = struct.Struct(">I").unpack_from
_SHORT_BYTES: Final = 1024
_HEADERS: Final = tuple(size.to_bytes(HEADER_BYTES, "big") for size in range(_SHORT_BYTES))
"""Precomputed headers for short payloads, which are the most common."""
_TEXT_STARTS: Final = (b"GET ", b"POST", b"HEAD", b"PUT ", b"HTTP", b"SSH-", b"\x16\x03\x01", b"\x16\x03\x03")


class FrameError(ValueError):
    """Input that is not a valid sequence of frames. The connection is unusable afterwards."""


def frame(payload: bytes) -> bytes:
    """Prefix `payload` with its header. Raises FrameError if it exceeds :data:`MAX_PAYLOAD_BYTES`."""
    size = len(payload)
    if size < _SHORT_BYTES:
        return _HEADERS[size] + payload
    if size > MAX_PAYLOAD_BYTES:
        raise FrameError(f"a message of {size} bytes is too large; the limit is {MAX_PAYLOAD_BYTES}")
    return size.to_bytes(HEADER_BYTES, "big") + payload


class FrameDecoder:
    """An incremental decoder that buffers bytes and returns complete payloads.

    `max_payload` is the limit in bytes. It may be changed between calls, to keep it small until the other side has
    identified itself.
    """

    __slots__ = ("_gathered", "_parts", "_wanted", "max_payload")

    def __init__(self, max_payload: int = MAX_PAYLOAD_BYTES) -> None:
        self.max_payload = max_payload
        self._parts: list[bytes] = []
        self._gathered = 0
        self._wanted = HEADER_BYTES

    @property
    def buffered_bytes(self) -> int:
        """Bytes of a frame that is not yet complete: at most one frame, and one chunk that was fed."""
        return self._gathered

    def feed(self, data: bytes) -> list[bytes]:
        """Return the payloads that `data` completes, in order. Raises FrameError, which leaves the decoder unusable."""
        if self._parts:
            self._parts.append(data)
            self._gathered += len(data)
            if self._gathered < self._wanted:
                return []
            data = b"".join(self._parts)
            self._parts.clear()
        elif not data:
            return []
        return self._cut(data)

    def _cut(self, data: bytes) -> list[bytes]:
        payloads: list[bytes] = []
        size = len(data)
        pos = 0
        wanted = HEADER_BYTES
        while size - pos >= HEADER_BYTES:
            start = pos + HEADER_BYTES
            (length,) = _length_at(data, pos)
            if length > self.max_payload:
                raise FrameError(_describe(data[pos:start], length, self.max_payload))
            if size - start < length:
                wanted += length
                break
            pos = start + length
            payloads.append(data[start:pos])
        if pos < size:
            self._parts.append(data[pos:] if pos else data)
        self._gathered = size - pos
        self._wanted = wanted
        return payloads


def _describe(header: bytes, length: int, limit: int) -> str:
    if header.startswith(_TEXT_STARTS) or any(start.startswith(header[:3]) for start in _TEXT_STARTS):
        return "this is not a kvnode connection: the other side speaks HTTP, TLS or SSH"
    return f"a frame of {length} bytes was announced; the limit is {limit}"
