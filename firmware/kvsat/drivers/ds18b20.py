"""A thermometer on 1-Wire: DS18B20, DS18S20, DS1822, DS1825 or DS28EA00."""

from binascii import unhexlify

from . import Base


class Driver(Base):
    """Reports degrees Celsius. Without an `address`, the sensor must be alone on its pin."""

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
            # The library's own scan leaves out all families but 10, 22 and 28.
            found = [unhexlify(self.address)] if self.address else bus.scan() or bus.ow.scan()
            family = found[0][0]
            data: bytes = bus.read_scratch(found[0]) if family in (0x10, 0x22, 0x28, 0x3B, 0x42) else b""
        except Exception:
            raise OSError("no valid answer")
        if len(found) > 1:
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
