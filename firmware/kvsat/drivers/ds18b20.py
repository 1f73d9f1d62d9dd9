"""A thermometer on 1-Wire: DS18B20, DS18S20, DS1822, DS1825 or DS28EA00."""

from binascii import unhexlify

from . import Base

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

MAX_DEVICES = 32


def search(bus: "Any") -> "Iterator[bytes]":
    """Yield the addresses on a `OneWire` bus. Raises OSError at the first one that is garbled.

    If every bit reads as 0, MicroPython's `scan` would find 255 devices, which takes five seconds.
    """
    step = getattr(bus, "_search_rom", None)
    if step is None:  # the library does not promise this method
        yield from bus.scan()[:MAX_DEVICES]
        return
    address = None
    branch = 65
    for _ in range(MAX_DEVICES):
        address, branch = step(address, branch)
        if not address:
            return
        if not address[0] or bus.crc8(address):
            raise OSError("no valid answer")
        yield address
        if not branch:
            return


def _thermometers(bus: object) -> list[bytes]:
    """Return up to two thermometers of the usual families, or else all other devices."""
    usual = []
    others = []
    for address in search(bus):
        if address[0] in (0x10, 0x22, 0x28):
            usual.append(address)
        else:
            others.append(address)
        if len(usual) == 2:
            break
    return usual or others


class Driver(Base):
    """Reports degrees Celsius. Without an `address`, the sensor must be alone on its pin."""

    is_bus = True
    address = ""

    def start(self, pin: int) -> int:
        try:
            self.port.onewire(pin).convert_temp()
        except Exception:  # MicroPython's library raises plain exceptions
            raise OSError("no sensor answers")
        return 750

    def read(self, pin: int) -> float:
        bus = self.port.onewire(pin)
        try:
            addresses = [unhexlify(self.address)] if self.address else _thermometers(bus.ow)
            family = addresses[0][0]
            data: bytes = bus.read_scratch(addresses[0]) if family in (0x10, 0x22, 0x28, 0x3B, 0x42) else b""
        except Exception:
            raise OSError("no valid answer")
        if len(addresses) > 1:
            raise OSError("several sensors; set address")
        # Family 3b includes thermocouple converters, with fault bits in the reading. A DS1825 has this bit clear.
        if not data or (family == 0x3B and data[4] & 0x80):
            raise OSError("unsupported device of family " + hex(family))
        value = ((data[1] << 8 | data[0]) ^ 0x8000) - 0x8000
        if family == 0x10:
            value *= 8  # a DS18S20 counts half degrees
        # A shorted line reads as zeros, with a valid CRC. Byte 6 tells the power-on 85 degrees from measured ones.
        if not data[4] or (value == 85 * 16 and data[6] == 0x0C):
            raise OSError("check the sensor's power")
        return value / 16
