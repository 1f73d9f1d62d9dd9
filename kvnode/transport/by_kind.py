"""One transport for every kind of address that a peer can have."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Final

from .address import Address
from .base import Listener, Transport
from .connection import Connection
from .tcp import TcpTransport

if TYPE_CHECKING:
    from .serial import SerialTransport


class TransportByKind:
    """Sockets or serial lines, depending on the address. The serial code is imported on first use."""

    def __init__(self) -> None:
        self._sockets: Final = TcpTransport()
        self._serial: SerialTransport | None = None

    def dial(self, address: Address) -> AbstractAsyncContextManager[Connection]:
        """See :meth:`Transport.dial`."""
        return self._choose(address).dial(address)

    async def listen(self, address: Address) -> Listener:
        """See :meth:`Transport.listen`."""
        return await self._choose(address).listen(address)

    def close(self) -> None:
        """Release the serial ports."""
        if self._serial is not None:
            self._serial.close()

    def _choose(self, address: Address) -> Transport:
        if address.kind != "serial":
            return self._sockets
        if self._serial is None:
            from .serial import SerialTransport

            self._serial = SerialTransport()
        return self._serial
