"""A 1-Wire bus on which every bit reads as 0, inside a simulated board. It takes as long as on a Pico."""

import time


class Bus:
    """Stands in for both `OneWire` and `DS18X20`."""

    def __init__(self) -> None:
        self.ow = self

    def _search_rom(self, address: object, index: int) -> tuple[bytes, int]:
        time.sleep(0.02)
        return b"\xff" * 8, 1

    def scan(self) -> list[bytes]:
        """Return 255 devices that do not exist."""
        return [self._search_rom(None, 0)[0] for _ in range(255)]

    def crc8(self, address: bytes) -> int:
        """Reject each of their addresses."""
        return 1

    def convert_temp(self) -> None:
        """Succeed, because a low line looks like a device's answer."""

    def read_scratch(self, address: bytes) -> bytes:
        """Return zeros, which have a valid checksum."""
        return bytes(9)
