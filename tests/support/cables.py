"""Checks that a connection to a device leaves nothing behind that TCP could deliver when a pulled cable is back."""

from __future__ import annotations

import socket
from collections.abc import Container, Iterator
from contextlib import suppress
from pathlib import Path

import anyio

from kvagents.framework.testing.contract import _client, _follows, _running

IP_MINTTL = 21
"""At 255, a socket hears nothing more from loopback."""


def connections_to(port: int) -> Iterator[socket.socket]:
    """Yield this process's connections to a port of loopback."""
    for file in list(Path("/proc/self/fd").iterdir()):
        with suppress(OSError):  # it has been closed since, or is not connected
            if file.is_socket():
                with socket.fromfd(int(file.name), socket.AF_INET, socket.SOCK_STREAM) as connection:
                    if connection.getpeername() == ("127.0.0.1", port):
                        yield connection


class PulledCable:
    """Makes this process's connections to a port deaf, except those from the `spared` addresses."""

    def __init__(self, port: int, spared: Container[tuple[str, int]] = ()) -> None:
        self._rows = []
        for connection in connections_to(port):
            if connection.getsockname() not in spared:
                connection.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 255)
                self._rows.append(f":{connection.getsockname()[1]:04X} 0100007F:{port:04X}")
        assert self._rows, f"nothing is connected to port {port}"

    def is_in_use(self) -> bool:
        table = Path("/proc/net/tcp").read_text()
        return any(row in table for row in self._rows)

    async def given_up(self) -> None:
        """Wait until the kernel has forgotten the connections. By default, it tries for over a minute."""
        with anyio.fail_after(8):
            while self.is_in_use():  # noqa: ASYNC110  # the kernel can only be polled
                await anyio.sleep(0.02)


async def leaves_nothing_for_tcp_to_deliver(bench) -> None:
    """A further check of the contract, for a bench whose device listens at its `port`."""
    bench.start_node()
    of_the_device = [connection.getsockname() for connection in connections_to(bench.port)]
    async with _running(bench), _client(bench) as kv:
        await _follows(bench, kv)
        cable = PulledCable(bench.port, spared=of_the_device)
    await cable.given_up()
