"""Inputs and outputs: when to read, what to switch, and what has changed.

State is kept in parallel lists, and channels with equal settings share a driver, because an object for each channel
would take four times the memory.

A channel is *closed* while its driver cannot be opened, or is suspended after a crash. It then has an error, and a
`Base` with its options stands in for the driver.
"""

import json
import sys

from kvsat.drivers import Base

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterator
    from typing import Any

    from kvsat.ports.hardware import Hardware

    from .rules import Rule

RETRY_AFTER_MS = 3600000  # how long safe mode lasts, and the suspension of a pin
REWRITE_MS = 1000  # the pause after an output has failed
ROUND_MS = 50  # once a round has taken this long, the remaining sensors wait for the next


class Channels:
    """All channels of a board, by index. Times are milliseconds since the start."""

    def __init__(self, port: "Hardware") -> None:
        self.port = port
        self.host_required = 0
        self.safe = False
        self.on_trial = True  # if so, a bug in a driver ends the firmware, which rolls the version back
        self._closed: dict[int, tuple[str, Any]] = {}  # the name and options of the driver, by channel
        self._turn = 0  # the first channel whose sensor may be read in the next round
        self.pins = bytearray()
        self.changed = bytearray()
        self.rules: list[Rule] = []

    def load(self, lines: "Iterator[str]", safe: bool, suspended: "Container[int]" = ()) -> None:
        """Open the channels of a configuration. In `safe` mode, only open the outputs, with their interlocks."""
        count, self.host_required = json.loads(next(lines))
        self.safe = safe
        self.drivers: list[Any] = [None] * count
        self.values: list[Any] = [None] * count  # None is unknown, and a string is an error
        self._pending: list[Any] = [None] * count  # an output's command, or True while an input measures
        self._due = [0] * count  # when an input is read next, or an output may switch again
        groups = []
        for line in lines:  # the rules come last, but the interlocks must be known before any output is set
            if not line.startswith('["rule"'):
                groups.append(line)
                continue
            from .rules import Rule

            rule = Rule(*json.loads(line)[1])
            if rule.kind == "interlock" or not safe:
                self.rules.append(rule)
        while groups:
            name, options, pins = json.loads(groups.pop(0))
            if safe and "fail_safe" not in options:
                break  # outputs come first
            self._add(name, options, pins, suspended)

    def _add(self, name: str, options: "Any", pins: list[int], suspended: "Container[int]") -> None:
        """Add the channels that share a driver."""
        driver = None
        for pin in pins:
            index = len(self.pins)
            self.drivers[index] = Base(self.port, options)
            self._closed[index] = name, options
            self.pins.append(pin)
            self.changed.append(0)
            if pin in suspended:
                self._report(index, "crashed: it hung or reset the board, which runs without it for an hour")
                self._due[index] = RETRY_AFTER_MS
            else:
                driver = self._open(index, driver, 0)
            if "fail_safe" in options:
                for rule in self.rules:
                    if rule.input == index and not any(rule.limits):
                        rule.limits = (False, False)  # no output is below 0, so this limit means "off"

    def _open(self, index: int, driver: "Any", now: int) -> "Any":
        """Try to open a closed channel. Return its driver, which is loaded unless it is given."""
        name, options = self._closed[index]
        self._mark(index)
        try:
            if driver is None:
                driver = __import__("kvsat.drivers." + name, None, None, ("Driver",)).Driver(self.port, options)
            driver.open(self.pins[index])
            self.drivers[index] = driver
            del self._closed[index]
        except Exception as error:
            self._fail(index, error)
            self._due[index] = now + self.drivers[index].interval
        self.port.mark(0)
        if index not in self._closed and driver.fail_safe is not None:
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
        if driver.fail_safe is None:
            driver.write(self.pins[index], value)
            self._due[index] = 0
        elif value and isinstance(self.values[index], str):
            raise OSError(self.values[index])
        else:
            self._pending[index] = value

    def step(self, now: int, silence: int, stopping: bool) -> bool:
        """Read and switch what is due. Return False while an output is waiting out a minimum time.

        `silence` is how long the host has been away. While `stopping`, only interlocks override fail-safe values.
        """
        settled = True
        first = self._turn
        self._turn = 0
        for index in range(len(self.pins)):
            driver = self.drivers[index]
            if driver.fail_safe is not None and index not in self._closed:
                settled &= self._switch(index, now, silence, stopping)
            elif now < self._due[index]:
                continue
            elif not driver.interval and index not in self._closed:  # a digital input, which never has to wait
                self.read(index, driver, now)
            elif index >= first and not self._turn:
                if index in self._closed:
                    self._open(index, None, now)
                else:
                    self.read(index, driver, now)
                if self.port.now() - now > ROUND_MS:
                    self._turn = index + 1
        return settled

    def _switch(self, index: int, now: int, silence: int, stopping: bool) -> bool:
        """Give an output the value that is in force. Return False if it has to wait out a minimum time."""
        driver = self.drivers[index]
        if stopping or 0 < driver.fail_safe_after <= silence:
            self._pending[index] = None
        value = driver.fail_safe if self._pending[index] is None else self._pending[index]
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
        if now >= self._due[index] or (locked and not has_failed):
            self.write(index, value, now)
            return True
        return has_failed

    def read(self, index: int, driver: Base, now: int) -> None:
        """Start a measurement, or collect its result."""
        is_measuring = self._pending[index]
        self._pending[index] = None
        self._due[index] = now + driver.interval
        self._mark(index)
        try:
            wait = 0 if is_measuring else driver.start(self.pins[index])
            if wait:
                self._due[index] = self.port.now() + wait
                self._pending[index] = True
            else:
                value: Any = driver.read(self.pins[index])
                if value is not None and value != self.values[index]:
                    self._report(index, _checked(value))
        except Exception as error:
            self._fail(index, error)
            # A sensor that is slow to fail gets at most a quarter of the board's time.
            self._due[index] = now + max(driver.interval, 4 * (self.port.now() - now))
        self.port.mark(0)

    def write(self, index: int, value: float, now: int) -> None:
        """Switch an output, and start its minimum time."""
        driver = self.drivers[index]
        self._mark(index)
        try:
            driver.write(self.pins[index], value)
            self._report(index, value)
            self._due[index] = now + (driver.min_on if value else driver.min_off)
        except Exception as error:
            self._fail(index, error)
            self._due[index] = self.port.now() + REWRITE_MS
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
