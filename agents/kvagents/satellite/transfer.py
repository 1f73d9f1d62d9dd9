"""Moves files to and from a board."""

from __future__ import annotations

import hashlib
from typing import Final

from kvagents.framework import Failed
from kvagents.satellite.session import BoardSession
from kvsat.board.protocol import MSG_CONTROL, MSG_WRITE

CHUNK_BYTES: Final = 128
MAX_CONFIG_BYTES: Final = 64 * 1024


async def stage(session: BoardSession, name: str, data: bytes) -> bool:
    """Stage and verify a file. Return False if the board had it already."""
    digest = hashlib.sha256(data).hexdigest()
    if await session.call(MSG_CONTROL, "keep", name, digest):
        return False
    for offset in range(0, len(data) or 1, CHUNK_BYTES):
        await session.call(MSG_WRITE, name, offset, data[offset : offset + CHUNK_BYTES])
    if not await session.call(MSG_CONTROL, "keep", name, digest):
        raise Failed("flash", f"{name} does not read back correctly; the board's flash may be full or worn")
    return True


async def read_config(session: BoardSession) -> bytes:
    """Fetch the configuration that the board runs, or as much of it as is readable."""
    data = b""
    while len(data) < MAX_CONFIG_BYTES and session.hello.config:
        piece = await session.call(MSG_CONTROL, "read", len(data))
        if not (piece and isinstance(piece, bytes)):
            break
        data += piece
    return data
