"""A DHT22 or AM2302 temperature and humidity sensor."""

from . import Base

_latest: dict[int, tuple[int, dict[str, float]]] = {}


class Driver(Base):
    """The sensor needs two seconds between measurements, so its two channels share one, even a failed one."""

    is_bus = True
    quantity = "temperature"

    def start(self, pin: int) -> int:
        return max(2000 - self.port.now(), 0)  # it also needs them after power-on

    def read(self, pin: int) -> float:
        now = self.port.now()
        if pin not in _latest or now - _latest[pin][0] >= 2000:
            _latest[pin] = now, {}
            sensor = self.port.dht22(pin)
            try:
                sensor.measure()
            except Exception:  # MicroPython's library raises a plain exception for a bad checksum
                raise OSError("no valid answer")
            _latest[pin] = now, {"temperature": sensor.temperature(), "humidity": sensor.humidity()}
        if not _latest[pin][1]:
            raise OSError("no valid answer")
        return round(_latest[pin][1][self.quantity], 1)
