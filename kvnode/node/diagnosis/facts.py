"""Gathers the facts for ``kv doctor``: disk, clock, ports, addresses. Blocking calls run on a thread."""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread

from kvnode.codec import client_messages as p
from kvnode.codec.client import WireError, decode_answer, framed
from kvnode.codec.framing import FrameError
from kvnode.core.replica import Replica
from kvnode.node.peers.discovery import is_wildcard
from kvnode.transport import names
from kvnode.transport.address import Address
from kvnode.transport.by_kind import TransportByKind
from kvnode.transport.connection import Connection, ConnectionClosed, DialFailed, ListenFailed
from kvnode.transport.frame_reader import Frames
from kvnode.transport.tcp import TcpTransport

from .findings import DiskFacts

PROBE_TIMEOUT_S: Final = 3.0
"""The timeout for connecting to an address, and separately for its reply."""
DELETES_LOOKED_AT: Final = 1_000
_PROBE_BYTES: Final = 512


def disk_facts(folder: Path) -> DiskFacts:
    """Measure the space in a store's folder and the duration of a synced write. Blocks."""
    try:
        usage = shutil.disk_usage(folder)
    except OSError as err:
        return DiskFacts(str(folder), 0, 0, None, err.strerror or str(err))
    try:
        sync_ms = _time_sync(folder)
    except OSError as err:
        return DiskFacts(str(folder), usage.free, usage.total, None, f"cannot be written: {err.strerror or err}")
    return DiskFacts(str(folder), usage.free, usage.total, sync_ms)


def _time_sync(folder: Path) -> float:
    """Time a small synced write, in milliseconds."""
    with tempfile.NamedTemporaryFile(dir=folder, prefix=".kv-doctor-") as file:
        began = time.perf_counter()
        file.write(bytes(_PROBE_BYTES))
        file.flush()
        os.fsync(file.fileno())
        return (time.perf_counter() - began) * 1000


async def probe(address: Address) -> str | None:
    """Return why no node answers at this address, or None if one does."""
    if address.kind == "serial":
        return await _probe_line(address)
    if address.kind == "tcp" and (why := await names.why_unresolved(address.host)):
        return why
    try:
        async with TcpTransport(dial_timeout_s=PROBE_TIMEOUT_S).dial(address) as connection:
            return await _greet(connection)
    except DialFailed as err:
        return str(err)


async def _probe_line(address: Address) -> str | None:
    with closing(TransportByKind()) as transport:
        try:
            async with transport.dial(address):
                return None
        except DialFailed as err:
            return str(err)


async def _greet(connection: Connection) -> str | None:
    """Send a client hello and return the problem with the reply, if any."""
    connection.queue(framed(p.ClientHello(p.PROTOCOL_MIN, p.PROTOCOL_MAX, "kv doctor")))
    with anyio.move_on_after(PROBE_TIMEOUT_S):
        try:
            answer = decode_answer(await Frames(connection).first())
        except (ConnectionClosed, FrameError, WireError) as err:
            return f"{connection.peer}: something other than a node answers: {err}"
        if isinstance(answer, p.Fail):
            return None if answer.code in ("login_required", "limit") else f"{connection.peer}: {answer.message}"
        return None if isinstance(answer, p.ServerHello) else f"{connection.peer}: something other than a node answers"
    return f"{connection.peer}: connected, but no answer within {PROBE_TIMEOUT_S:g} s"


def reachable_form(address: Address) -> Address:
    """Return an address for connecting to a local listener, since a wildcard cannot be dialled."""
    if not is_wildcard(address):
        return address
    return Address("tcp", "127.0.0.1", address.port)


async def bindable(address: Address) -> str | None:
    """Return why the address cannot be bound, or None if it can."""
    try:
        listener = await TcpTransport().listen(address)
    except ListenFailed as err:
        return str(err).removeprefix(f"{address}: ")
    await listener.aclose()
    return None


def deletes_waiting(replica: Replica) -> Counter[str]:
    """Count the deletes waiting for each unreachable member. Examines at most :data:`DELETES_LOOKED_AT`."""
    reachable = replica.reachable()
    counts: Counter[str] = Counter()
    if replica.state.view is not None:  # its peers decide when it forgets (R8)
        return counts
    for key in _deleted(replica):
        counts.update(replica.forget.waits_for(key) - reachable)
    return counts


def _deleted(replica: Replica) -> Iterator[bytes]:
    left = DELETES_LOOKED_AT
    for key in replica.state.unsettled:
        if any(v.is_tombstone for v in replica.tree.get(key)):
            yield key
            left -= 1
        if not left:
            return
