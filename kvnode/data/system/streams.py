"""Ends the output of a byte stream, without the RuntimeError that uvloop raises after a reset."""

from __future__ import annotations

import anyio
from anyio.abc import ByteStream


async def send_eof(stream: ByteStream) -> None:
    """Signal the end of output. After a reset, this may raise BrokenResourceError or OSError."""
    try:
        await stream.send_eof()
    except RuntimeError as error:  # uvloop has already closed the socket
        raise anyio.BrokenResourceError from error
