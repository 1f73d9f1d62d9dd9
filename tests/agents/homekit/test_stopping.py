"""A bridge that stops leaves no socket open, whatever a phone is doing at that moment."""

from __future__ import annotations

import socket
from contextlib import nullcontext, suppress
from ipaddress import IPv4Address
from types import SimpleNamespace

import anyio
import pytest

from kvagents.framework.toolbox.tcp import DISCARD_AT_CLOSE
from kvagents.homekit.bridge import Driver
from kvnode.cli.processes.ports import free_port
from kvnode.core.path import Path

pytestmark = pytest.mark.anyio

HOST = "127.0.0.1"


@pytest.fixture(params=["asyncio", "uvloop"])
def anyio_backend(request: pytest.FixtureRequest) -> tuple[str, dict[str, bool]]:
    return "asyncio", {"use_uvloop": request.param == "uvloop"}


def bridge_on(port: int) -> Driver:
    link = SimpleNamespace(path=Path.parse("agent.homekit.house"), answering=lambda *_: nullcontext())
    return Driver(link, SimpleNamespace(host=IPv4Address(HOST), port=port), None)


@pytest.mark.parametrize("turns", range(9))
async def test_it_hangs_up_on_a_phone_that_is_just_connecting(turns: int) -> None:
    port = free_port()
    with socket.socket() as phone:
        async with bridge_on(port).serving():
            phone.connect((HOST, port))
            for _ in range(turns):
                await anyio.lowlevel.checkpoint()
        with anyio.fail_after(10), suppress(ConnectionResetError):
            await anyio.wait_readable(phone)
            assert phone.recv(1) == b""


@pytest.mark.parametrize("turns", range(9))
async def test_it_frees_its_port_when_a_phone_has_just_reset_its_connection(turns: int) -> None:
    port = free_port()
    with socket.socket() as phone:
        phone.setsockopt(*DISCARD_AT_CLOSE)

        async def reset() -> None:
            for _ in range(turns):
                await anyio.lowlevel.checkpoint()
            phone.close()

        async with anyio.create_task_group() as tasks, bridge_on(port).serving():
            phone.connect((HOST, port))
            phone.sendall(b"GET /accessories HTTP/1.1\r\nHost: bridge\r\n\r\n")
            await anyio.wait_readable(phone)
            tasks.start_soon(reset)
            await anyio.lowlevel.checkpoint()
    with socket.socket() as phone, pytest.raises(ConnectionRefusedError):
        phone.connect((HOST, port))
