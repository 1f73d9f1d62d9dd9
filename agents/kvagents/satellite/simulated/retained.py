"""The memory that the ports for real chips expect of `machine`, inside a simulated board."""


class RTC:
    """Two bytes that survive a reset: an ESP32's RTC memory or, as `mem32`, a Pico's scratch register."""

    def memory(self, data: bytes = b"") -> bytes:
        """Store `data`, or return what is stored."""
        with open("retained", "r+b", 0) as file:
            if not data:
                return file.read(2)
            file.write(data)
        return data

    def __getitem__(self, address: int) -> int:
        return int.from_bytes(self.memory(), "big")

    def __setitem__(self, address: int, value: int) -> None:
        self.memory(value.to_bytes(2, "big"))


mem32 = RTC()
