"""Reads standard input or a file without blocking the event loop or Ctrl-C.

A thread that waits for input cannot be interrupted, and Python joins ordinary threads at exit. Reads therefore run in
daemon threads and use :func:`os.read`, which holds no lock that interpreter shutdown needs.
"""

from __future__ import annotations

import asyncio
import codecs
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from kvnode.cli.errors import usage
from kvnode.data.text.encodings import START_BYTES, NotText, decode_text, encoding_of

CHUNK_BYTES: Final = 1 << 18
MAX_LINE_BYTES: Final = 32 << 20
STDIN_FD: Final = 0

Drained = Callable[[], Awaitable[None]]
"""Called when all lines read so far have been consumed, before waiting for more."""


async def read_chunk(fd: int) -> bytes:
    """Read the next chunk; empty at EOF."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[bytes] = loop.create_future()

    def settle(data: bytes | None, error: OSError | None) -> None:
        if done.cancelled():
            return
        if error is not None:
            done.set_exception(error)
        else:
            done.set_result(data or b"")

    def work() -> None:
        data, error = None, None
        try:
            data = os.read(fd, CHUNK_BYTES)
        except OSError as exc:
            error = exc
        try:
            loop.call_soon_threadsafe(settle, data, error)
        except RuntimeError:
            return  # the event loop has closed

    threading.Thread(target=work, daemon=True, name="kv reads its input").start()
    return await done


async def read_text(limit: int, fd: int = STDIN_FD, name: str = "standard input") -> str:
    """Read a whole file of at most `limit` bytes as text. Raises CliError."""
    return decode(await read_bytes(limit, fd, name), name)


async def read_bytes(limit: int, fd: int, name: str) -> bytes:
    """Read a whole file of at most `limit` bytes. Raises CliError."""
    parts: list[bytes] = []
    size = 0
    while chunk := await read_chunk(fd):
        parts.append(chunk)
        size += len(chunk)
        if size > limit:
            raise usage(f"{name} is longer than {limit} bytes")
    return b"".join(parts)


async def read_lines(fd: int, name: str, drained: Drained | None = None) -> AsyncIterator[tuple[int, str]]:
    """Yield the 1-based number and the text of each non-blank line. `name` is used in error messages."""
    rest = b""
    number = 0
    async for chunk in _in_utf8(fd, name):
        *lines, rest = (rest + chunk).split(b"\n")
        for line in lines:
            number += 1
            if line.strip():
                yield number, line.decode() if line.isascii() else decode(line, f"{name}, line {number}")
        if len(rest) > MAX_LINE_BYTES:
            raise usage(f"{name}, line {number + 1}: longer than {MAX_LINE_BYTES} bytes")
        if drained is not None:
            await drained()
    if rest.strip():
        yield number + 1, decode(rest, f"{name}, line {number + 1}")


async def _in_utf8(fd: int, name: str) -> AsyncIterator[bytes]:
    """Transcode the input to UTF-8 without a byte-order mark."""
    start = b""
    while len(start) < START_BYTES and (chunk := await read_chunk(fd)):
        start += chunk
    encoding = encoding_of(start)
    if encoding.startswith("utf-8"):
        yield start.removeprefix(codecs.BOM_UTF8)
        while chunk := await read_chunk(fd):
            yield chunk
        return
    decoder = codecs.getincrementaldecoder(encoding)()
    chunk = start
    try:
        while chunk:
            yield decoder.decode(chunk).encode()
            chunk = await read_chunk(fd)
        yield decoder.decode(b"", final=True).encode()
    except UnicodeDecodeError:
        raise usage(f"{name}: not {encoding.upper()} text; save it as UTF-8") from None


def decode(data: bytes, what: str) -> str:
    """Decode text. `what` names the input in error messages. Raises CliError."""
    try:
        return decode_text(data)
    except NotText as error:
        has_lines = b"\n" in data.strip()
        raise usage(f"{what}, {error}" if has_lines else f"{what}: {error.problem}") from None
