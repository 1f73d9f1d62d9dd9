"""The configuration file of a board: JSON lines without names. Pure.

The first line is ``[channel count, host_required]``. Then come ``[driver, options, pins]``, outputs first, and
``["rule", arguments, []]``. Channels are numbered in the order of their pins in the file.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

from kvsat.drivers import pwm
from kvsat.ports.pwm_slices import claim


class Wiring(NamedTuple):
    """All that a board knows about a channel. Sorting gives the order in the file."""

    is_input: bool
    driver: str
    options: str
    pin: int

    @classmethod
    def of(cls, driver: str, options: Mapping[str, Any], pin: int) -> Wiring:
        """Build one with the options in a canonical form."""
        return cls("fail_safe" not in options, driver, _text(options), pin)

    @property
    def pins(self) -> tuple[int, ...]:
        """The pin, and SCL for an I2C sensor."""
        scl = json.loads(self.options).get("scl")
        return (self.pin,) if scl is None else (self.pin, scl)


def encode(channels: Sequence[Wiring], rules: Iterable[Sequence[Any]], host_required_ms: int) -> bytes:
    """The file for these sorted channels."""
    lines: list[Any] = [[len(channels), host_required_ms]]
    for (driver, options), group in groupby(channels, lambda channel: (channel.driver, channel.options)):
        lines.append([driver, json.loads(options), [channel.pin for channel in group]])
    lines += [["rule", rule, []] for rule in rules]
    return "".join(f"{_text(line)}\n" for line in lines).encode()


def decode(data: bytes) -> list[Wiring]:
    """The channels in a file; none if it is damaged."""
    try:
        lines = map(json.loads, data.splitlines()[1:])
        return [Wiring.of(str(driver), dict(options), int(pin)) for driver, options, pins in lines for pin in pins]
    except (ValueError, TypeError, OverflowError, RecursionError):
        return []


def pwm_conflict(channels: Iterable[Wiring], platform: str) -> str | None:
    """Name two PWM pins that would disturb each other on this platform, if there are any."""
    if platform != "rp2":
        return None
    frequencies: dict[int, int] = {}
    try:
        for channel in channels:
            if channel.driver == "pwm":
                claim(frequencies, channel.pin, json.loads(channel.options).get("frequency", pwm.Driver.frequency))
    except ValueError as error:
        return str(error)
    return None


def _text(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"), sort_keys=True, allow_nan=False)
