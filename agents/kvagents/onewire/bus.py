"""The agent's only I/O: calls to owserver through pyownet, in worker threads.

Design constraints:

* pyownet blocks and is not thread-safe: every call runs in a worker thread, one at a time per server.
* It waits 2 s for a silent server, but for ever for one that keeps saying "still working": each call carries a
  time limit. Its own factory ``proxy()`` makes calls without one, so the persistent proxy is built directly.
* A cancelled call is not abandoned (a thread that still uses the connection would break the next call): its
  socket is shut down instead, which ends it at once.
* An owserver that is asked to stop waits for persistent connections to end, so a :class:`OwserverSession` lasts for one
  poll and is closed after it. A session that finds its connection cut (the server was restarted) calls again once.
* Paths name the bus (``/bus.0/uncached/28.67452301EF00/...``): a device that is gone then gives an error at once,
  without a search of all buses. The buses of a chained owserver are nested
  (``/bus.0/bus.1``), and ``uncached`` is understood only after them.
* Devices with an alias are listed only by their alias, except below ``unaliased``.
"""

from __future__ import annotations

import errno
import logging
import re
import socket
import struct
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, TypeVar

import anyio
from anyio import to_thread
from anyio.lowlevel import checkpoint_if_cancelled
from pyownet import protocol

from kvagents.framework import Failed
from kvagents.framework.toolbox.tcp import discard_late_data
from kvagents.onewire.model import Rom, RomError, family_of
from kvnode.data.text.host_port import join_host
from kvnode.transport.names import resolve

log = logging.getLogger(__name__)

T = TypeVar("T")

CALL_TIMEOUT_S: Final = 5.0
"""The time limit of a call, even if the server keeps reporting that it is still working."""

MAX_HUBS: Final = 4
"""The maximum nesting depth of hubs and chained owservers."""
READ_ONLY: Final = errno.EROFS
ONLY_READ: Final = "owserver was started with --readonly"
_FAKE_ADAPTERS: Final = (b"Simulated-Random", b"Simulated-Mock")
_BUS: Final = re.compile(r"((?:/bus\.[0-9]+)+)(.*)")

# Raised by pyownet for malformed replies, in addition to its own errors.
_GARBAGE: Final = (AssertionError, struct.error, UnicodeError, IndexError)
_CUT: Final = (errno.EPIPE, errno.ECONNRESET, errno.ECONNABORTED, errno.ENOTCONN, errno.EBADF)


class ServerError(Failed):
    """A failure of owserver itself, with the code ``unreachable``, ``timeout``, ``closed`` or ``protocol``."""


class DeviceError(Exception):
    """owserver works but a device gave no answer; `errno` is owserver's number."""

    def __init__(self, message: str, errno: int) -> None:
        super().__init__(message)
        self.errno = errno


# owserver's own texts mislead (1 reads "command line parameters invalid"), so these are ours.
_MEANINGS: Final = {
    1: "owserver does not know this path",
    2: "the device does not answer",
    5: "input or output error on the bus",
    19: "the device is not there",
    22: "the device does not answer properly",
    READ_ONLY: ONLY_READ,
    95: "this cannot be written",
}


class _Proxy(protocol._PersistentProxy):  # type: ignore[misc]  # pyownet ships no types
    """pyownet's persistent proxy, which also remembers the connection in use so that it can be cut."""

    live: Any = None
    was_cut = False

    def _new_connection(self) -> Any:
        self.live = super()._new_connection()
        discard_late_data(self.live.socket)
        return self.live

    def cut(self) -> None:
        """End a call that another thread is waiting in."""
        self.was_cut = True
        if self.live is not None:
            with suppress(OSError):  # already closed
                self.live.socket.shutdown(socket.SHUT_RDWR)


class OwserverSession:
    """Calls to one owserver over one connection. Methods raise :class:`ServerError` and :class:`DeviceError`."""

    def __init__(self, proxy: _Proxy, where: str, timeout_s: float) -> None:
        self._proxy = proxy
        self._where = where
        self._timeout_s = timeout_s
        self._limiter = anyio.CapacityLimiter(1)

    async def scan(self) -> dict[Rom, str]:
        """Search all buses: the devices found, each with the path of its bus, such as ``/bus.0``.

        The path is longer behind a hub (``/bus.0/1F.0011223344AA/main``) or another owserver (``/bus.0/bus.1``).
        """
        buses = [(f"/{name}", MAX_HUBS) for name in await self._names("/") if name.startswith("bus.")]
        found: dict[Rom, str] = {}
        while buses:
            bus, left = buses.pop(0)
            try:
                names = await self._names(_uncached(bus, "/unaliased"))
            except DeviceError as error:
                log.debug("no search on %s: %s", bus, error)  # its devices are reported as missing
                continue
            further = [name for name in names if name.startswith("bus.")]
            if not further:
                for rom in _roms(names):
                    found.setdefault(rom, bus)
                    if (family := family_of(rom)) is not None:
                        further += [f"{rom}/{branch}" for branch in family.branches]
            buses += [(f"{bus}/{name}", left - 1) for name in further if left]
        return found

    async def fakes(self, devices: Mapping[Rom, str]) -> set[Rom]:
        """Return those of the scanned `devices` whose readings owserver makes up, as it does on a new Debian."""
        fake_buses = set()
        for bus in sorted(set(devices.values())):
            with suppress(DeviceError):  # the branch of a hub has no adapter
                if (await self._read(f"{bus}/interface/settings/name")).strip() in _FAKE_ADAPTERS:
                    fake_buses.add(bus)
        return {rom for rom, bus in devices.items() if bus in fake_buses}

    async def alarms(self, bus: str) -> list[Rom]:
        """Find a bus's devices in alarm by conditional search, whose duration depends on their number."""
        return _roms(await self._names(f"{_uncached(bus, '/unaliased')}/alarm"))

    async def read(self, bus: str, rom: Rom, name: str) -> bytes:
        """Read an attribute of a device."""
        return await self._read(f"{_uncached(bus)}/{rom}/{name}")

    async def write(self, bus: str, rom: Rom, name: str, data: bytes) -> None:
        """Write an attribute of a device."""
        await self._write(f"{bus}/{rom}/{name}", data)

    async def convert(self, bus: str) -> None:
        """Start a temperature conversion in all sensors of a bus. Does not wait for its end."""
        await self._write(f"{bus}/simultaneous/temperature", b"1")

    async def measure(self, bus: str, rom: Rom, bits: int | None) -> bytes:
        """Convert and read a single sensor. This is slow, but lets owserver supply parasite power."""
        return await self._read(f"{_uncached(bus)}/{rom}/temperature{bits or ''}")

    async def _names(self, path: str) -> list[str]:
        """List the children of a path."""
        entries = await self._call(lambda: list(self._proxy.dir(path, bus=True, timeout=self._timeout_s)))
        return [entry.strip("/").rpartition("/")[2] for entry in entries]

    async def _read(self, path: str) -> bytes:
        return await self._call(lambda: bytes(self._proxy.read(path, timeout=self._timeout_s)))

    async def _write(self, path: str, data: bytes) -> None:
        await self._call(lambda: self._proxy.write(path, data, timeout=self._timeout_s))

    async def _call(self, call: Callable[[], T]) -> T:
        done = False

        async def cut_when_cancelled() -> None:
            try:
                await anyio.sleep_forever()
            finally:
                if not done:
                    self._proxy.cut()

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(cut_when_cancelled)
            outcome = await to_thread.run_sync(self._attempt, call, limiter=self._limiter)
            done = True
            tasks.cancel_scope.cancel()
        # A cancelled call must not be reported as a server error.
        await checkpoint_if_cancelled()
        if isinstance(outcome, (ServerError, DeviceError)):
            raise outcome
        return outcome

    def _attempt(self, call: Callable[[], T]) -> T | ServerError | DeviceError:
        """Call, in a worker thread; errors are returned, because a task group would wrap them."""
        reused = self._proxy.conn is not None
        self._proxy.was_cut = False
        try:
            return call()
        except (protocol.Error, *_GARBAGE) as error:
            if not (reused and _is_cut(error)) or self._proxy.was_cut:
                return _translate(error, self._where)
        try:
            return call()
        except (protocol.Error, *_GARBAGE) as error:
            return _translate(error, self._where)

    async def close(self) -> None:
        """Close the connection, so that owserver can stop. Cancellation does not keep it open."""
        self._proxy.close_connection()
        if self._proxy.live is not None:
            self._proxy.live.socket.close()  # pyownet leaves that to the garbage collector


@asynccontextmanager
async def open_session(host: str, port: int, *, timeout_s: float = CALL_TIMEOUT_S) -> AsyncIterator[OwserverSession]:
    """A :class:`OwserverSession` with the owserver at `host` and `port`; the connection is made by the first call.

    Raises :class:`ServerError` when the name cannot be resolved.
    """
    where = f"owserver at {join_host(host, port)}"
    try:
        found = [_socket_address(ip, port) for ip in await resolve(host)]
    except OSError as error:
        raise ServerError("unreachable", f"{where}: {error}") from None
    session = OwserverSession(await _first_that_answers(found, where), where, timeout_s)
    try:
        yield session
    finally:
        await session.close()


def fake_warning(roms: Iterable[Rom]) -> str:
    """Return the warning for the result of :meth:`OwserverSession.fakes`."""
    return (
        f"owserver has fake devices with random readings, such as {min(roms)}; "
        "replace the line with FAKE in /etc/owfs.conf by your adapter, and restart owserver"
    )


def _socket_address(ip: str, port: int) -> tuple[int, Any]:
    """Return the address family and the socket address for an IP address."""
    ((family, _, _, _, address),) = socket.getaddrinfo(
        ip, port, type=socket.SOCK_STREAM, proto=socket.IPPROTO_TCP, flags=socket.AI_NUMERICHOST
    )
    return family, address


async def _first_that_answers(found: list[tuple[int, Any]], where: str) -> _Proxy:
    """Try a host's addresses in turn. A single address is tested by the first call instead."""
    error: Exception = ServerError("unreachable", f"{where}: the name has no address")
    for family, address in found:
        proxy = _Proxy(family, address)
        if len(found) == 1:
            return proxy
        try:
            await to_thread.run_sync(proxy.ping)
        except (protocol.Error, *_GARBAGE) as failure:
            error = _translate(failure, where)
            continue
        return proxy
    raise error


def _uncached(bus: str, more: str = "") -> str:
    """Return the bus path that bypasses owserver's cache."""
    found = _BUS.fullmatch(bus)
    assert found is not None, bus
    return f"{found[1]}/uncached{more}{found[2]}"


def _roms(names: Iterable[str]) -> list[Rom]:
    """The devices among these names."""
    found = []
    for name in names:
        with suppress(RomError):
            found.append(Rom.parse(name))
    return found


def _is_cut(error: BaseException) -> bool:
    """True if the connection was closed under us, as a restart of the server does."""
    if isinstance(error, protocol.ShortRead):
        return True
    return isinstance(error, protocol.ConnError) and error.errno in _CUT


def _translate(error: BaseException, where: str) -> ServerError | DeviceError:
    if isinstance(error, protocol.OwnetError):
        number = error.errno or 0
        path = error.filename or ""
        return DeviceError(f"{path}: {_MEANINGS.get(number, f'owserver error {number}')}", number)
    if isinstance(error, protocol.OwnetTimeout) or isinstance(error.__context__, TimeoutError):
        return ServerError("timeout", f"{where} does not answer in time")
    if isinstance(error, protocol.ConnError):
        return ServerError("unreachable", f"{where}: {error.strerror or error}")
    if isinstance(error, protocol.ShortRead):
        return ServerError("closed", f"{where} closed the connection")
    return ServerError("protocol", f"{where} does not speak the owserver protocol ({type(error).__name__})")
