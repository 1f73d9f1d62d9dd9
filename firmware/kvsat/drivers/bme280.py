"""A Bosch BME280 on I2C, with the floating-point compensation from its data sheet."""

from struct import unpack

from . import Base


class Driver(Base):
    """Reports degrees Celsius, percent humidity or hectopascals. The pin is SDA."""

    is_bus = True
    scl = 0
    address = 0x76
    quantity = "temperature"

    def start(self, pin: int) -> int:
        bus = self.port.i2c(pin, self.scl)
        chip = bus.readfrom_mem(self.address, 0xD0, 1)[0]
        if chip != 0x60 and (chip != 0x58 or self.quantity == "humidity"):
            raise OSError("a BMP280 has no humidity sensor" if chip == 0x58 else "not a BME280")
        if chip == 0x60:
            bus.writeto_mem(self.address, 0xF2, b"\x01")
        bus.writeto_mem(self.address, 0xF4, b"\x25")  # forced mode, one sample each
        return 12

    def read(self, pin: int) -> float:
        read = self.port.i2c(pin, self.scl).readfrom_mem
        trim: tuple[int, ...] = unpack("<HhhHhhhhhhhhBB", read(self.address, 0x88, 26))
        data = read(self.address, 0xF7, 8)
        raw = int.from_bytes(data[3:6], "big") >> 4
        if raw == 0x80000 or not trim[3]:
            raise OSError("check the sensor's power")
        delta = raw / 16384 - trim[0] / 1024
        fine = delta * trim[1] + delta * delta / 64 * trim[2]
        if self.quantity == "pressure":
            return round(_pascals(int.from_bytes(data[:3], "big") >> 4, fine, trim[3:12]) / 100, 2)
        if self.quantity == "humidity":
            packed = unpack("<hBbBbb", read(self.address, 0xE1, 7))
            return round(_humidity(data[6] << 8 | data[7], fine, trim[13], packed), 1)
        return round(fine / 5120, 2)


def _pascals(raw: int, fine: float, trim: tuple[int, ...]) -> float:
    p1, p2, p3, p4, p5, p6, p7, p8, p9 = trim
    t = fine / 2 - 64000
    offset = (t * t * p6 / 32768 + t * p5 * 2) / 4 + p4 * 65536
    sensitivity = (1 + (p3 * t * t / 524288 + p2 * t) / 524288 / 32768) * p1
    p = (1048576 - raw - offset / 4096) * 6250 / sensitivity
    return p + (p9 * p * p / 2147483648 + p * p8 / 32768 + p7) / 16


def _humidity(raw: int, fine: float, h1: int, trim: tuple[int, ...]) -> float:
    h2, h3, high4, nibbles, high5, h6 = trim
    t = fine - 76800
    offset = (high4 * 16 + (nibbles & 15)) * 64 + (high5 * 16 + (nibbles >> 4)) * t / 16384
    h = (raw - offset) * h2 / 65536 * (1 + h6 * t / 67108864 * (1 + h3 * t / 67108864))
    return max(0.0, min(h * (1 - h1 * h / 524288), 100.0))
