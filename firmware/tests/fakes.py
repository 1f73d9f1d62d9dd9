"""Fakes of MicroPython's hardware modules and clock. This one module stands in for all of them."""

import sys

PWRON_RESET, WDT_RESET = 1, 3
STA_IF, STAT_CONNECTING = 0, 1001
TICKS_PERIOD = 1 << 30


class World:
    def reset(self):
        self.ticks = TICKS_PERIOD - 50  # every test crosses the wrap-around
        self.cause = PWRON_RESET
        self.levels, self.handlers, self.scratchpads, self.chips = {}, {}, {}, {}
        self.calls = []
        self.faults = {}  # by pin: shorted, open or slow
        self.retained = b""
        mem32[0x4005800C] = 0
        self.radio = lambda: None  # runs whenever the Wi-Fi driver is used
        self.driven = set()  # each pin and level that was ever put out

    def set(self, pin, level):
        self.levels[pin] = level
        handler, trigger = self.handlers.get(pin, (None, 0))
        if trigger & (Pin.IRQ_RISING if level else Pin.IRQ_FALLING):
            handler(Pin(pin))


world = World()
mem32 = {}


def install():
    import kvsat.ports

    kvsat.ports.clock = sys.modules[__name__]
    for name in ("machine", "onewire", "ds18x20", "dht", "network", "socket"):
        sys.modules[name] = sys.modules[__name__]


def ticks_ms():
    return world.ticks % TICKS_PERIOD


def ticks_add(ticks, delta):
    return (ticks + delta) % TICKS_PERIOD


def ticks_diff(a, b):
    return (a - b + TICKS_PERIOD // 2) % TICKS_PERIOD - TICKS_PERIOD // 2


def reset_cause():
    return world.cause


class WDT:
    def __init__(self, timeout):
        assert timeout <= 8388

    def feed(self):
        world.calls.append("feed")


class RTC:
    def memory(self, data=None):
        if data is not None:
            world.retained = bytes(data)
        return world.retained


class Pin:
    IN, OUT, PULL_UP, PULL_DOWN, IRQ_FALLING, IRQ_RISING = 0, 1, 1, 2, 4, 8

    def __init__(self, number, mode=None, pull=None, *, value=None):
        if number > 99:
            raise ValueError("invalid pin")
        self.number = number
        if mode == Pin.OUT:
            world.levels[number] = int(value)
            world.driven.add((number, int(value)))
        elif mode == Pin.IN:
            world.levels.setdefault(number, int(pull == Pin.PULL_UP))

    def value(self):
        return 0 if self.fault() == "shorted" else world.levels.get(self.number, 1)

    def fault(self):
        return world.faults.get(self.number)

    def irq(self, handler, trigger):
        world.handlers[self.number] = handler, trigger


class ADC:
    ATTN_11DB = 3

    def __init__(self, pin, atten=None):
        self.read_u16 = lambda: round(pin.value() / 3.3 * 65535)
        self.read_uv = lambda: round(min(pin.value(), 3.1 if atten else 1.1) * 1e6)


class PWM:
    def __init__(self, pin, *, freq, duty_u16):
        self.duty_u16 = lambda duty: world.set(pin.number, (freq, duty))


class SoftI2C:
    def __init__(self, scl, sda, *, freq):
        self.scl = scl.fault()
        self.sda = sda.fault()

    def select(self, address):
        if self.scl in ("shorted", "slow"):
            world.ticks += 50
        if self.scl == "shorted":
            raise OSError(110)
        if self.sda not in ("shorted", "slow") and (address not in world.chips or "open" in (self.sda, self.scl)):
            raise OSError(19)

    def readfrom_mem(self, address, register, size):
        self.select(address)
        if self.sda:
            return bytes(size)
        return bytes(world.chips[address][register : register + size])

    def readfrom(self, address, size):
        return self.readfrom_mem(address, 0, size)

    def writeto(self, address, data):
        self.select(address)
        world.calls.append(data)

    def writeto_mem(self, address, register, data):
        self.writeto(address, bytes([register]) + data)


class OneWire:
    def __init__(self, pin):
        self.reads_zeros = pin.fault() in ("shorted", "slow")
        self.roms = [] if pin.fault() else sorted(world.scratchpads)

    def _search_rom(self, last, branch):
        if self.reads_zeros:
            world.ticks += 20
            return b"\xff" * 8, 1
        left = [rom for rom in self.roms if not last or rom > last]
        return (left[0], len(left) - 1) if left else (None, 0)

    def crc8(self, rom):
        return rom not in self.roms

    def scan(self):
        return [self._search_rom(None, 65)[0] for _ in range(255)] if self.reads_zeros else self.roms


class DS18X20:
    def __init__(self, bus):
        self.ow = bus
        self.scan = lambda: [rom for rom in bus.scan() if rom[0] in (0x10, 0x22, 0x28)]

    def convert_temp(self):
        if not self.ow.roms and not self.ow.reads_zeros:
            raise Exception

    def read_scratch(self, rom):
        return bytes(9) if self.ow.reads_zeros else world.scratchpads[rom]


class DHT22:
    def __init__(self, pin):
        self.temperature, self.humidity = lambda: -101 * 0.1, lambda: 652 * 0.1
        self.pin = pin

    def measure(self):
        world.calls.append("measure")
        world.ticks += 270
        if self.pin.fault():
            raise OSError(110)


class WLAN:
    PM_NONE = 0

    def __init__(self, interface):
        world.radio()
        self.active = lambda is_on: is_on or world.calls.append("radio off")
        self.config = lambda *arguments, **keywords: None
        self.isconnected = lambda: "connected" in world.calls
        self.status = lambda: STAT_CONNECTING if world.calls else 1000
        self.connect = lambda *login: world.calls.append(login)


class socket:  # MicroPython's name
    def setblocking(self, flag):
        raise MemoryError

    def close(self):
        raise OSError(9)
