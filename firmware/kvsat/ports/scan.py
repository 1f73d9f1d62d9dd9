"""Lists the devices on a bus, for `kv satellite scan`."""

import errno

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .hardware import Hardware

SCAN_MS = 2000
MAX_DEVICES = 32


def scan(port: "Hardware", pins: tuple[int, ...]) -> list[object]:
    """Return the addresses on a 1-Wire pin, or on SDA and SCL. Raises OSError for a faulty bus."""
    try:
        if len(pins) == 1:
            from kvsat.drivers.ds18b20 import search

            return list(search(port.onewire(pins[0]).ow))
        return _scan_i2c(port, pins)
    except OSError as error:
        raise OSError(port.bus_fault(pins) or str(error))


def _scan_i2c(port: "Hardware", pins: tuple[int, ...]) -> list[object]:
    """Probe each address. MicroPython's `scan` would wait for a stuck clock 112 times."""
    bus = port.i2c(*pins)
    deadline = port.now() + SCAN_MS
    addresses: list[object] = []
    for address in range(0x08, 0x78):
        try:
            bus.writeto(address, b"")
            addresses.append(address)
        except OSError as error:
            if error.args[0] != errno.ENODEV:
                raise
        if fault := port.bus_fault(pins):  # a low data line looks like an answer
            raise OSError(fault)
        if port.now() > deadline or len(addresses) > MAX_DEVICES:  # so does one that rises late
            raise OSError("the bus is too slow; check its cable and pull-ups")
    return addresses
