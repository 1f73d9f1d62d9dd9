"""Inputs and outputs: when to read, what to switch, and what has changed.

State is kept in parallel lists, and channels with equal settings share a driver, because an object for each channel
would take four times the memory.
"""

import json

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from kvsat.drivers import Base
    from kvsat.ports.hardware import Hardware

    from .rules import Rule


class Channels:
    """All channels of a board, by index. Times are milliseconds since the start."""

    def __init__(self, port: "Hardware") -> None:
        self.port = port
        self.host_required = 0
        self.safe = False
        self.pins = bytearray()
        self.changed = bytearray()
        self.rules: list[Rule] = []

    def load(self, lines: "Iterator[str]", safe: bool) -> None:
        """Open the channels of a configuration. In `safe` mode, only open the outputs, with their interlocks."""
        count, self.host_required = json.loads(next(lines))
        self.safe = safe
        self.drivers: list[Any] = [None] * count
        self.values: list[Any] = [None] * count  # None is unknown, and a string is an error
        self.pending: list[Any] = [None] * count  # an output's command, or True while an input measures
        self.due = [0] * count  # when an input is read next, or an output may switch again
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
            driver = __import__("kvsat.drivers." + name, None, None, ("Driver",)).Driver(self.port, options)
            for pin in pins:
                index = len(self.pins)
                driver.open(pin)
                self.drivers[index] = driver
                self.pins.append(pin)
                self.changed.append(0)
                if driver.fail_safe is not None:
                    self.rest(index)
                    for rule in self.rules:
                        if rule.input == index and not any(rule.limits):
                            rule.limits = (False, False)  # no output is below 0, so this limit means "off"

    def set(self, index: int, value: float | None) -> None:
        """Command an output; None releases it. For a counter, give the total from which it continues."""
        driver = self.drivers[index]
        if self.safe or not (value is None or value >= 0):
            raise ValueError(value)
        if driver.fail_safe is None:
            driver.write(self.pins[index], value)
            self.due[index] = 0
        else:
            self.pending[index] = value

    def step(self, now: int, silence: int, stopping: bool) -> bool:
        """Read and switch what is due. Return False while an output is waiting out a minimum time.

        `silence` is how long the host has been away. While `stopping`, only interlocks override fail-safe values.
        """
        settled = True
        for index in range(len(self.pins)):
            driver = self.drivers[index]
            if driver.fail_safe is None:
                if now >= self.due[index]:
                    self.read(index, driver, now)
                continue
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
            if value != self.values[index]:
                if locked or now >= self.due[index]:
                    self.write(index, value, now)
                else:
                    settled = False
        return settled

    def read(self, index: int, driver: "Base", now: int) -> None:
        """Start a measurement, or collect its result."""
        value: object
        try:
            wait = 0 if self.pending[index] else driver.start(self.pins[index])
            if wait:
                self.pending[index], self.due[index] = True, self.port.now() + wait
                return
            value = driver.read(self.pins[index])
        except OSError as error:
            value = str(error)[:60]
        self.pending[index], self.due[index] = None, now + driver.interval
        if value is not None and value != self.values[index]:
            self.values[index], self.changed[index] = value, 1

    def write(self, index: int, value: float, now: int) -> None:
        """Switch an output, and start its minimum time."""
        driver = self.drivers[index]
        driver.write(self.pins[index], value)
        self.values[index], self.changed[index] = value, 1
        self.due[index] = now + (driver.min_on if value else driver.min_off)

    def rest(self, index: int) -> None:
        """Set an output for a time when no input is read: off if it has an interlock, or else to `fail_safe`."""
        value = self.drivers[index].fail_safe
        for rule in self.rules:
            if rule.output == index and rule.kind == "interlock":
                value = type(value)(0)
        self.write(index, value, 0)

    def close(self) -> None:
        """Put all outputs to rest at once."""
        for index in range(len(self.pins)):
            if self.drivers[index].fail_safe is not None:
                try:
                    self.rest(index)
                except Exception:  # noqa: S112  # one broken driver must not leave the others on
                    continue
