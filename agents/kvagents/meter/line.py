"""The line to a meter: a serial port, or an adapter that passes it on over TCP."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from typing import Final

import anyio

from kvagents.framework import Failed
from kvagents.framework.toolbox.tcp import connect_host
from kvagents.meter.reader import Reader
from kvagents.meter.telegram import Telegram
from kvnode.client import Address, AddressError, parse_address
from kvnode.transport.address import LineSettings
from kvnode.transport.serial_port import PortError, SerialPort

BAUD_RATES: Final = (115_200, 9600)
TIMEOUT_S: Final = 15.0
"""The slowest meters send every 10 s."""
CONNECT_S: Final = 5.0
READ_BYTES: Final = 4096
PAUSE_S: Final = 0.02
"""Between two reads, so that bytes are handled in batches, and a flood cannot take all of the processor."""
Receive = Callable[[], Awaitable[bytes]]


@dataclass(frozen=True, slots=True)
class MeterLine:
    """A serial `device`, or else a TCP `address`. Without `baud`, the usual rates are tried."""

    device: str = ""
    address: Address | None = None
    baud: int | None = None
    timeout_s: float = TIMEOUT_S

    @classmethod
    def parse(cls, port: str, baud: int | None = None, timeout_s: float = TIMEOUT_S) -> MeterLine:
        """Read ``/dev/NAME`` or ``HOST:PORT``. Raises ValueError."""
        if port.startswith("/"):
            return cls(port, None, baud, timeout_s)
        try:
            address = parse_address(port)
        except AddressError:
            address = None
        if address is None or address.kind != "tcp":
            raise ValueError(f"expected a serial port such as /dev/ttyUSB0, or HOST:PORT, not {port!r}")
        return cls("", address, None, timeout_s)

    def __str__(self) -> str:
        return self.device or str(self.address)


async def listen(line: MeterLine, take: Callable[[Telegram], bool]) -> None:
    """Pass each telegram to `take`, until that returns False. Raises :class:`Failed` when no more arrive."""
    reader, has_worked = Reader(), False
    rates = BAUD_RATES if line.device and line.baud is None else (line.baud or 0,)
    for baud in rates:
        async with _open(line, baud) as receive:
            with anyio.move_on_after(line.timeout_s) as silence:
                while True:
                    for telegram in reader.feed(await receive()):
                        has_worked, silence.deadline = True, anyio.current_time() + line.timeout_s
                        if not take(telegram):
                            return
                    await anyio.sleep(PAUSE_S)
        if has_worked:
            break
    if not reader.unread:
        raise Failed("timeout", f"{line} is silent; check the cable, or the position of the reading head")
    cause = f" ({reader.fault})" if reader.fault else ""
    raise Failed("bad_reply", f"{line} sends no valid DSMR or SML{cause}; check the cable and the baud rate")


@asynccontextmanager
async def _open(line: MeterLine, baud: int) -> AsyncIterator[Receive]:
    try:
        if line.address is None:
            with closing(SerialPort(line.device, LineSettings(baud))) as port:

                async def read() -> bytes:
                    await port.readable()
                    return port.read()

                yield read
        else:
            async with await connect_host(line.address.host, line.address.port, CONNECT_S) as stream:
                yield lambda: stream.receive(READ_BYTES)
    except PortError as error:
        raise Failed("unreachable", f"{line}: {error}") from None
    except (anyio.EndOfStream, anyio.BrokenResourceError):
        raise Failed("unreachable", f"{line} has closed the connection") from None
    except OSError:
        raise Failed("unreachable", f"cannot connect to {line}; check the adapter and its address") from None
