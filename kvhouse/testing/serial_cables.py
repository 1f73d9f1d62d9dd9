"""Serial cables between hosts, in virtual time. The real link layer runs on them, and paces itself by the baud rate."""

from __future__ import annotations

from typing import Final

from kvnode.data.system.wakeup import Wakeup
from kvnode.transport.address import LineSettings

from .network import OWNER, Network

BAUD: Final = 115_200


def serial_address(host: str, other: str) -> str:
    """Return the address of the port at `host` whose cable leads to `other`."""
    return f"serial:/{host}/{other}?baud={BAUD}"


class SerialCables:
    """The ports of a house. A cut between two hosts also cuts their cable."""

    def __init__(self, network: Network) -> None:
        self.network: Final = network
        self.ports: Final[dict[tuple[str, str], _Port]] = {}

    def open(self, path: str, settings: LineSettings) -> _Port:
        """Stand in for :class:`~kvnode.transport.serial_port.SerialPort`."""
        _, host, other = path.split("/")
        self.ports[host, other] = _Port(self, host, other)
        return self.ports[host, other]


class _Port:
    def __init__(self, cables: SerialCables, host: str, other: str) -> None:
        self._cables: Final = cables
        self._host: Final = host
        self._other: Final = other
        self._owner: Final = OWNER.get()
        self._received = b""
        self._has_input: Final = Wakeup()

    async def readable(self) -> None:
        await self._has_input.wait()

    def read(self) -> bytes:
        data = self._received
        self._received = b""
        self._has_input.clear()
        return data

    def write(self, data: bytes = b"") -> bool:
        far_end = self._cables.ports.get((self._other, self._host))
        is_alive = self._owner is not None and not self._owner.is_dead
        is_connected = is_alive and self._cables.network.connects(self._host, self._other)
        if data and far_end is not None and is_connected:
            far_end.receive(data)
        return True

    def receive(self, data: bytes) -> None:
        self._received += data
        self._has_input.set()

    def close(self) -> None:
        if self._cables.ports.get((self._host, self._other)) is self:
            del self._cables.ports[self._host, self._other]
