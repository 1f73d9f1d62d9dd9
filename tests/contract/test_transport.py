"""Every transport against the one contract, on every backend."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import Any

import pytest

from kvnode.security.certificates import acceptor, dialler
from kvnode.security.keys import PrivateKey
from kvnode.testing.transport_contract import CONTRACT, Check
from kvnode.transport.address import Address
from kvnode.transport.base import Transport
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tcp import TcpTransport
from kvnode.transport.tls import TlsTransport

pytestmark = pytest.mark.anyio


@cache
def contexts() -> dict[str, Any]:
    key = PrivateKey.from_number(5)
    return {"dialler": dialler(key), "acceptor": acceptor(key, "test")}


def encrypted(inner: Transport) -> TlsTransport:
    return TlsTransport(inner, **contexts())


@pytest.fixture(params=["tcp", "tcp6", "unix", "memory", "memory-in-bytes", "tls", "tls-memory-in-bytes"])
def where(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Transport, Address]:
    kinds: dict[str, tuple[Transport, Address]] = {
        "tcp": (TcpTransport(), Address("tcp", "127.0.0.1", 0)),
        "tcp6": (TcpTransport(), Address("tcp", "::1", 0)),
        "unix": (TcpTransport(), Address("unix", path=str(tmp_path / "s"))),
        "memory": (MemoryTransport(), Address("memory", path="a")),
        "memory-in-bytes": (MemoryTransport(chunk_bytes=8191), Address("memory", path="a")),
        "tls": (encrypted(TcpTransport()), Address("tcp", "127.0.0.1", 0)),
        "tls-memory-in-bytes": (encrypted(MemoryTransport(chunk_bytes=8191)), Address("memory", path="a")),
    }
    return kinds[request.param]


@pytest.mark.parametrize("check", CONTRACT, ids=lambda check: check.__name__)
@pytest.mark.slow
async def test_contract(check: Check, where: tuple[Transport, Address]) -> None:
    await check(*where)
