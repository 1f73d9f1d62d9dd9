"""A port that stops serving leaves no connection behind."""

from __future__ import annotations

import socket
from contextlib import suppress

import anyio
import anyio.lowlevel
import pytest

from kvagents.modbus.serve import listening
from kvnode.testing.processes import free_port

pytestmark = pytest.mark.anyio


@pytest.fixture(params=[False, True], ids=["asyncio", "uvloop"])
def anyio_backend(request: pytest.FixtureRequest) -> tuple[str, dict[str, bool]]:
    return "asyncio", {"use_uvloop": request.param}


@pytest.mark.parametrize("turns", range(6))
async def test_a_master_that_connects_while_the_port_closes_is_disconnected(turns: int):
    port = free_port()
    with socket.socket() as master:
        with anyio.CancelScope() as scope:
            async with listening("127.0.0.1", port):
                master.connect(("127.0.0.1", port))
                for _ in range(turns):  # accepting a connection takes several turns of the event loop
                    await anyio.lowlevel.checkpoint()
                scope.cancel()
        with anyio.fail_after(20), suppress(ConnectionResetError):
            await anyio.wait_readable(master)
            assert master.recv(1) == b""
