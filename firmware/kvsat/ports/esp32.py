"""The ESP32 family."""

from machine import ADC, RTC, Pin

from .hardware import Hardware


class Port(Hardware):
    """An ESP32, whose ADC needs attenuation and its factory calibration."""

    def __init__(self) -> None:
        super().__init__()
        self.rtc = RTC()
        self.marked = bytearray(2)

    def mark(self, number: int) -> None:
        self.marked[0] = number >> 8
        self.marked[1] = number & 255
        self.rtc.memory(self.marked)

    def last_mark(self) -> int:
        return int.from_bytes(self.rtc.memory()[:2], "big")

    def volts(self, pin: int) -> float:
        return float(ADC(Pin(pin), atten=ADC.ATTN_11DB).read_uv() / 1000000)
