"""A DHT22, and an I2C bus with an SHT3x, inside a simulated board. They take as long as on a Pico."""

import errno
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from kvsat.ports.unix import Port

SLOW = 254
SHORTED = 255


class DHT22:
    """`value` is the pin's byte: half degrees, or a fault."""

    def __init__(self, value: int) -> None:
        self.value = value

    def measure(self) -> None:
        """Wake the sensor and read it."""
        time.sleep(0.27)
        if not 0 < self.value < SLOW:
            raise OSError(errno.ETIMEDOUT)

    def temperature(self) -> float:
        """Return degrees Celsius."""
        return self.value / 2

    def humidity(self) -> float:
        """Return percent."""
        return 40.0


class I2C:
    """Stands in for `SoftI2C`. Unless the byte of SDA is 0, an SHT3x at 0x44 measures 25 degrees and 40 percent."""

    def __init__(self, port: "Port", sda: int, scl: int) -> None:
        self.sda = port.read(sda)
        self.scl = port.read(scl)

    def writeto(self, address: int, data: bytes) -> None:
        """Address a device. A shorted or slow data line looks like an answer."""
        if self.scl >= SLOW:
            time.sleep(0.05)
        if self.scl == SHORTED:
            raise OSError(errno.ETIMEDOUT)
        is_present = address == 0x44 and self.sda > 0
        if not is_present and self.sda < SLOW:
            raise OSError(errno.ENODEV, "ENODEV")

    def readfrom(self, address: int, size: int) -> bytes:
        """Return a measurement."""
        self.writeto(address, b"")
        time.sleep(0.013)
        return bytes(size) if self.sda >= SLOW else b"\x66\x66\x93" * 2

    def readfrom_mem(self, address: int, register: int, size: int) -> bytes:
        """Return the same, since an SHT3x has no registers."""
        return self.readfrom(address, size)
