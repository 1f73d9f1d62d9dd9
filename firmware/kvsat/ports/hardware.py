"""Pins and buses through MicroPython's `machine` module."""

from machine import ADC, PWM, Pin, SoftI2C

from . import Console

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Hardware(Console):
    """The interface for drivers. Pins are GPIO numbers."""

    def __init__(self) -> None:
        super().__init__()
        self._pwm: dict[int, Any] = {}

    def input(self, pin: int, bias: str) -> None:
        """Make a pin an input, with a bias of up, down or none."""
        Pin(pin, Pin.IN, {"up": Pin.PULL_UP, "down": Pin.PULL_DOWN}.get(bias))

    def read(self, pin: int) -> bool:
        """Return whether a pin is high."""
        return bool(Pin(pin).value())

    def write(self, pin: int, level: bool) -> None:
        """Drive a pin. Level and direction are set together, so that a relay does not click at the start."""
        Pin(pin, Pin.OUT, value=level)

    def watch(self, pin: int, handler: object, rising: bool, falling: bool) -> None:
        """Call `handler` with one argument on these edges."""
        Pin(pin).irq(handler=handler, trigger=Pin.IRQ_RISING * rising | Pin.IRQ_FALLING * falling)

    def volts(self, pin: int) -> float:
        """Sample an analog input."""
        return float(ADC(Pin(pin)).read_u16() * 3.3 / 65535)

    def pwm(self, pin: int, frequency: int, duty: int) -> None:
        """Set a duty cycle from 0 to 65535."""
        if pin not in self._pwm:
            self._pwm[pin] = PWM(Pin(pin), freq=frequency, duty_u16=duty)
        self._pwm[pin].duty_u16(duty)

    def i2c(self, sda: int, scl: int) -> "Any":
        """Return an I2C bus. It is driven in software, so any two pins work."""
        return SoftI2C(scl=Pin(scl), sda=Pin(sda), freq=100000)

    def onewire(self, pin: int) -> "Any":
        """Return the thermometers on a 1-Wire bus."""
        from ds18x20 import DS18X20
        from onewire import OneWire

        return DS18X20(OneWire(Pin(pin)))

    def dht22(self, pin: int) -> "Any":
        """Return a DHT22."""
        from dht import DHT22

        return DHT22(Pin(pin))

    def is_low(self, pin: int) -> bool:
        """Return whether a line of a bus is low."""
        return not self.read(pin)

    def mark(self, number: int) -> None:
        """Keep a number from 0 to 256 in memory that survives a reset."""
        raise NotImplementedError

    def last_mark(self) -> int:
        """Return that number."""
        raise NotImplementedError

    def join(self, ssid: str, password: str, restart: bool = False) -> bool:
        """Start joining Wi-Fi if necessary, or after a `restart` of the radio. Return whether it is joined."""
        import network

        wlan = network.WLAN(network.STA_IF)
        if restart:
            wlan.active(False)  # this leaves the network; deinit() can hang a Pico W
        wlan.active(True)
        if wlan.isconnected() and not restart:
            return True
        is_joining = wlan.status() in (network.STAT_CONNECTING, 2)  # a Pico W reports 2 while it waits for DHCP
        if restart or not is_joining:
            wlan.config(pm=wlan.PM_NONE)  # power saving delays commands
            wlan.connect(ssid, password)
        return False
