"""The end of output on a connection that the other side has reset."""

from __future__ import annotations

import socket
import struct

import anyio
import pytest

from kvnode.data.system.streams import send_eof


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", [("asyncio", {"use_uvloop": True})])
async def test_a_reset_connection_is_broken_under_uvloop(anyio_backend) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        async with await anyio.connect_tcp(*server.getsockname()) as stream:
            with server.accept()[0] as other:
                other.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            with pytest.raises((anyio.BrokenResourceError, anyio.EndOfStream)):
                await stream.receive()
            with pytest.raises(anyio.BrokenResourceError):
                await send_eof(stream)
