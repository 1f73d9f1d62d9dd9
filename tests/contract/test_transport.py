"""Every transport against the one contract, on every backend."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from kvnode.security.certificates import acceptor, dialler
from kvnode.security.keys import PrivateKey
from kvnode.transport.address import Address
from kvnode.transport.base import Transport
from kvnode.transport.connection import Connection, ConnectionClosed, DialFailed
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tcp import TcpTransport
from kvnode.transport.tls import TlsListener, start_tls
from tests.harness.transport_contract import CONTRACT, Check

pytestmark = pytest.mark.anyio


@cache
def contexts() -> dict[str, Any]:
    key = PrivateKey.from_number(5)
    return {"dialler": dialler(key), "acceptor": acceptor(key, "test")}


class Encrypted:
    """Another transport, with TLS on all its connections from the first byte."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner

    @asynccontextmanager
    async def dial(self, address: Address) -> AsyncIterator[Connection]:
        async with self._inner.dial(address) as connection:
            try:
                await start_tls(connection, contexts()["dialler"], server=False)
            except ConnectionClosed as error:
                raise DialFailed(f"{address}: {error}") from None
            yield connection

    async def listen(self, address: Address) -> TlsListener:
        return TlsListener(await self._inner.listen(address), contexts()["acceptor"])


@pytest.fixture(params=["tcp", "tcp6", "unix", "memory", "memory-in-bytes", "tls", "tls-memory-in-bytes"])
def where(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Transport, Address]:
    kinds: dict[str, tuple[Transport, Address]] = {
        "tcp": (TcpTransport(), Address("tcp", "127.0.0.1", 0)),
        "tcp6": (TcpTransport(), Address("tcp", "::1", 0)),
        "unix": (TcpTransport(), Address("unix", path=str(tmp_path / "s"))),
        "memory": (MemoryTransport(), Address("memory", path="a")),
        "memory-in-bytes": (MemoryTransport(chunk_bytes=8191), Address("memory", path="a")),
        "tls": (Encrypted(TcpTransport()), Address("tcp", "127.0.0.1", 0)),
        "tls-memory-in-bytes": (Encrypted(MemoryTransport(chunk_bytes=8191)), Address("memory", path="a")),
    }
    return kinds[request.param]


@pytest.mark.parametrize("check", CONTRACT, ids=lambda check: check.__name__)
@pytest.mark.slow
async def test_contract(check: Check, where: tuple[Transport, Address]) -> None:
    await check(*where)
