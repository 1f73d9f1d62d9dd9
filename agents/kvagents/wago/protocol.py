"""The line protocol of the ``wago`` daemon. Pure.

Each command gets one reply, in order: ``+text``, ``?error``, ``!+N`` (monitor N was created), or a block from
``=title`` to ``.``. Between replies come ``*`` notices and the signals of monitors: ``!N text`` and ``!-N`` (ended).
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from kvagents.framework import shown
from kvnode.client import Address, AddressError, parse_address

PORT: Final = 59995
MAX_LINE: Final = 4096
MAX_ROWS: Final = 20_000
MIN_TIME_S: Final = 0.001
POWER_ON_POLL_S: Final = 3.0
"""The daemon samples its inputs this slowly until a client changes that."""
MIN_PING_S: Final = 0.1
MIN_REPORT_S: Final = 0.011
"""The daemon refuses a counter interval below 0.01 s, and 0.01 itself, which it reads in single precision."""
MAX_TIME_S: Final = 864_000
"""The daemon keeps times as milliseconds in a 32-bit integer."""

Direction = Literal["input", "output"]

_DIRECTIONS: Final[dict[str, Direction]] = {"digital input": "input", "digital output": "output"}
_MONITOR: Final = re.compile(r"!([+-]?)([0-9]{1,10})(?: (.*))?")
_CARD: Final = re.compile(r"([0-9]{1,5}): ([^:]*):(\S*)(?: ([0-9]{1,5}))?(.*)")
_TIMER: Final = re.compile(r"([0-9]{1,10}) (timed|PWM,) \w+: ([0-9]{1,5}):([0-9]{1,5})\b")


class ProtocolError(ValueError):
    """The peer sent something that the daemon never would."""


class Channel(NamedTuple):
    """One input or output. Cards and channels count from 1."""

    card: int
    number: int

    def __str__(self) -> str:
        return f"{self.card}:{self.number}"

    def command(self, verb: str, *arguments: str) -> str:
        """A command line for this channel."""
        return " ".join((verb, str(self.card), str(self.number), *arguments))


@dataclass(frozen=True, slots=True)
class Reply:
    """The answer to a command."""

    text: str
    ok: bool = True
    rows: tuple[str, ...] = ()
    monitor: int | None = None


@dataclass(frozen=True, slots=True)
class Signal:
    """A report from a monitor."""

    monitor: int
    text: str
    is_last: bool = False


@dataclass(frozen=True, slots=True)
class Card:
    """An I/O module. Only digital ones have a `direction` and `levels`; None is a level that could not be read."""

    number: int
    type: str
    model: str
    channels: int
    direction: Direction | None = None
    levels: tuple[bool | None, ...] = ()


@dataclass(frozen=True, slots=True)
class Timer:
    """A monitor that switches an output back once, or back and forth if it `repeats`."""

    monitor: int
    channel: Channel
    repeats: bool


class Parser:
    """Turns lines into replies and signals."""

    def __init__(self) -> None:
        self._block: list[str] = []

    def feed(self, line: str) -> Reply | Signal | None:
        """The message that this line completes, if any. Raises :class:`ProtocolError`."""
        if self._block:
            return self._continue_block(line)
        if line.startswith(("+", "?")):
            return Reply(line[1:], ok=line[0] == "+")
        if match := _MONITOR.fullmatch(line):
            sign, number, text = match.groups("")
            return Reply(text, monitor=int(number)) if sign == "+" else Signal(int(number), text, sign == "-")
        if line.startswith("="):
            self._block = [line[1:]]
        elif line and not line.startswith("*"):
            raise ProtocolError(f"unexpected line {shown(line)}")
        return None

    def _continue_block(self, line: str) -> Reply | None:
        if line == ".":
            (title, *rows), self._block = self._block, []
            return Reply(title, rows=tuple(rows))
        if len(self._block) > MAX_ROWS:
            raise ProtocolError(f"a reply of more than {MAX_ROWS} lines")
        self._block.append(line.removeprefix("."))
        return None


def parse_cards(rows: Iterable[str]) -> dict[int, Card]:
    """The cards in a reply to ``Dp``, in slot order. Extra fields and rows of other shapes are ignored."""
    cards = {}
    for match in filter(None, map(_CARD.fullmatch, rows)):
        number, type, model, channels, rest = match.groups("0")
        direction = _DIRECTIONS.get(type)
        levels = tuple(None if bit == "?" else bit == "1" for bit in rest if direction and bit in "01?")
        cards[int(number)] = Card(int(number), type, model, int(channels), direction, levels)
    return dict(sorted(cards.items()))


def parse_timers(rows: Iterable[str]) -> list[Timer]:
    """The timers among the monitors in a reply to ``m``."""
    matches = filter(None, map(_TIMER.match, rows))
    return [Timer(int(match[1]), Channel(int(match[3]), int(match[4])), match[2] != "timed") for match in matches]


def seconds(time_s: float) -> str:
    """A time as an argument. It never rounds to 0, which the daemon takes to mean forever."""
    return f"{max(time_s, MIN_TIME_S):.3f}"


def parse_host(text: str) -> Address:
    """A controller's address; the port is optional. Raises ValueError."""
    address = parse_address(text, PORT)
    if address.kind != "tcp":
        raise AddressError(f"{text!r} is not a network address; use HOST or HOST:PORT")
    return address
