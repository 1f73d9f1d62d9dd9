"""A Sensirion SHT30, SHT31 or SHT35 on I2C."""

from . import Base


def _crc(data: bytes) -> int:
    crc = 0xFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc << 1 ^ (0x131 if crc & 0x80 else 0)
    return crc


class Driver(Base):
    """Reports degrees Celsius or percent humidity. The pin is SDA."""

    is_bus = True
    scl = 0
    address = 0x44
    quantity = "temperature"

    def read(self, pin: int) -> float:
        bus = self.port.i2c(pin, self.scl)
        bus.writeto(self.address, b"\x2c\x06")  # single shot; the sensor holds the clock for up to 15 ms
        data: bytes = bus.readfrom(self.address, 6)
        if _crc(data[:3]) or _crc(data[3:]):
            raise OSError("bad checksum")
        if self.quantity == "humidity":
            return round(100 * (data[3] << 8 | data[4]) / 65535, 1)
        return round(175 * (data[0] << 8 | data[1]) / 65535 - 45, 2)
