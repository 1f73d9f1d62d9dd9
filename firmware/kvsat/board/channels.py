"""Inputs and outputs: when to read, what to switch, and what has changed.

State is kept in parallel lists, and channels with equal settings share a driver, because an object for each channel
would take four times the memory.

A channel is *closed* while its driver cannot be opened, or is suspended after a crash. It then has an error, and a
`Base` with its options stands in for the driver.
"""

import sys

from kvsat.drivers import Base

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from kvsat.ports.hardware import Hardware

    from .rules import Rule

RETRY_AFTER_MS = 3600000  # how long safe mode lasts, and the suspension of a pin
REWRITE_MS = 1000  # the pause after an output has failed
ROUND_MS = 50  # once a round has taken this long, the remaining sensors wait for the next


class Channels:
    """All channels of a board, by index. `startup` fills them in. Times are milliseconds since the start."""

    def __init__(self, port: "Hardware") -> None:
        self.port = port
        self.host_required = 0
        self.safe = False
        self.on_trial = True  # if so, a bug in a driver ends the firmware, which rolls the version back
        self.closed: dict[int, tuple[str, Any]] = {}  # the name and options of the driver, by channel
        self._turn = 0  # the first channel whose sensor may be read in the next round
        self.pins = bytearray()
        self.changed = bytearray()
        self.drivers: list[Any] = []
        self.values: list[Any] = []  # None is unknown, and a string is an error
        self.pending: list[Any] = []  # an output's command, a closed counter's total, or True while an input measures
        self.due: list[int] = []  # when an input is read next, or an output may switch again
        self.rules: list[Rule] = []

    def open(self, index: int, driver: "Any", now: int) -> "Any":
        """Try to open a closed channel. Return its driver, which is loaded unless it is given."""
        name, options = self.closed[index]
        self._mark(index)
        try:
            if driver is None:
                driver = __import__("kvsat.drivers." + name, None, None, ("Driver",)).Driver(self.port, options)
            driver.open(self.pins[index])
            if driver.fail_safe is None and self.pending[index] is not None:
                driver.write(self.pins[index], self.pending[index])
            self.drivers[index] = driver
            del self.closed[index]
        except Exception as error:
            self._fail(index, error)
            self.due[index] = now + self.drivers[index].interval
        self.port.mark(0)
        if index not in self.closed and driver.fail_safe is not None:
            self.write(index, self._rest(index), now)
        return driver

    def _mark(self, index: int) -> None:
        """Note whose driver is about to run; see `recovery`. A crash on trial says nothing about the old version."""
        if not self.on_trial:
            self.port.mark(self.pins[index] + 1)

    def _fail(self, index: int, error: Exception) -> None:
        """Make a driver's exception the error of its channel."""
        driver = self.drivers[index]
        pin = self.pins[index]
        pins = (pin, driver.scl) if hasattr(driver, "scl") else (pin,)
        text = str(error)[:70]
        if isinstance(error, OSError) and (driver.fail_safe is None or not self.on_trial):
            if driver.is_bus:
                text = self.port.bus_fault(pins) or text
            self._report(index, text)
            return
        if not isinstance(self.values[index], str):
            getattr(sys, "print_exception", print)(error)
        if self.on_trial:
            raise type(error)(text + " (pin " + ", ".join(map(str, pins)) + ")")
        self._report(index, "crashed: " + type(error).__name__ + ": " + text)

    def _report(self, index: int, value: object) -> None:
        """Keep a channel's value or error, and send it to the host if it is new."""
        if value != self.values[index]:
            self.values[index] = value
            self.changed[index] = 1

    def set(self, index: int, value: float | None) -> None:
        """Command an output; None releases it. For a counter, give the total from which it continues."""
        driver = self.drivers[index]
        if self.safe or not (value is None or value >= 0):
            raise ValueError(value)
        if driver.fail_safe is None and index in self.closed:
            self.pending[index] = value
        elif driver.fail_safe is None:
            driver.write(self.pins[index], value)
            self.due[index] = 0
        elif value and isinstance(self.values[index], str):
            raise OSError(self.values[index])
        else:
            self.pending[index] = value

    def step(self, now: int, silence: int, stopping: bool) -> bool:
        """Read and switch what is due. Return False while an output is waiting out a minimum time.

        `silence` is how long the host has been away. While `stopping`, only interlocks override fail-safe values.
        """
        settled = True
        first = self._turn
        self._turn = 0
        for index in range(len(self.pins)):
            driver = self.drivers[index]
            if driver.fail_safe is not None and index not in self.closed:
                settled &= self._switch(index, now, silence, stopping)
            elif now < self.due[index]:
                continue
            elif not driver.interval and index not in self.closed:  # a digital input, which never has to wait
                self.read(index, driver, now)
            elif index >= first and not self._turn:
                if index in self.closed:
                    self.open(index, None, now)
                else:
                    self.read(index, driver, now)
                if self.port.now() - now > ROUND_MS:
                    self._turn = index + 1
        return settled

    def _switch(self, index: int, now: int, silence: int, stopping: bool) -> bool:
        """Give an output the value that is in force. Return False if it has to wait out a minimum time."""
        driver = self.drivers[index]
        if stopping or 0 < driver.fail_safe_after <= silence:
            self.pending[index] = None
        value = driver.fail_safe if self.pending[index] is None else self.pending[index]
        locked = False
        for rule in self.rules:
            if rule.output == index and rule.step(self.values[rule.input], now):
                if rule.kind == "interlock":
                    locked = True
                elif not stopping:
                    value = rule.value
        if locked:
            value = type(driver.fail_safe)(0)
        if value == self.values[index]:
            return True
        has_failed = isinstance(self.values[index], str)
        if now >= self.due[index] or (locked and not has_failed):
            self.write(index, value, now)
            return True
        return has_failed

    def read(self, index: int, driver: Base, now: int) -> None:
        """Start a measurement, or collect its result."""
        is_measuring = self.pending[index]
        self.pending[index] = None
        self.due[index] = now + driver.interval
        self._mark(index)
        try:
            wait = 0 if is_measuring else driver.start(self.pins[index])
            if wait:
                self.due[index] = self.port.now() + wait
                self.pending[index] = True
            else:
                value: Any = driver.read(self.pins[index])
                if value is not None and value != self.values[index]:
                    self._report(index, _checked(value))
        except Exception as error:
            self._fail(index, error)
            # A sensor that is slow to fail gets at most a quarter of the board's time.
            self.due[index] = now + max(driver.interval, 4 * (self.port.now() - now))
        self.port.mark(0)

    def write(self, index: int, value: float, now: int) -> None:
        """Switch an output, and start its minimum time."""
        driver = self.drivers[index]
        self._mark(index)
        try:
            driver.write(self.pins[index], value)
            self._report(index, value)
            self.due[index] = now + (driver.min_on if value else driver.min_off)
        except Exception as error:
            self._fail(index, error)
            self.due[index] = self.port.now() + REWRITE_MS
        self.port.mark(0)

    def _rest(self, index: int) -> float:
        """Return an output's value while no input is read: off if it has an interlock, or else `fail_safe`."""
        value: float = self.drivers[index].fail_safe
        for rule in self.rules:
            if rule.output == index and rule.kind == "interlock":
                value = type(value)(0)
        return value

    def close(self) -> None:
        """Put all outputs to rest at once."""
        for index in range(len(self.pins)):
            driver = self.drivers[index]
            if driver.fail_safe is not None:
                try:
                    driver.write(self.pins[index], self._rest(index))
                except Exception:  # noqa: S112  # one broken driver must not leave the others on
                    continue


def _checked(value: object) -> object:
    """Return a reading, or raise TypeError for one that would break a rule or the link."""
    if isinstance(value, str):
        return value[:70]
    if not isinstance(value, (bool, int, float)):
        raise TypeError("not a number")
    return value
