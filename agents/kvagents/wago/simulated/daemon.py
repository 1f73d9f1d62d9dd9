"""A model of the ``wago`` daemon and its cards. Pure: time is an argument, and a client is a function that takes lines.

It starts as the real one does: with all outputs low, and sampling every three seconds. A pulse that falls between two
samples is lost.
"""

from __future__ import annotations

import math
import re
import struct
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Final, Literal

from kvagents.wago.protocol import POWER_ON_POLL_S

Client = Callable[[str], None]
Bit = tuple[int, int]
"""Card and channel."""

INPUT: Final = "digital input:750-4xx"
OUTPUT: Final = "digital output:750-5xx"
CARDS: Final = ((INPUT, 8), (OUTPUT, 16), ("unknown device:750-455", 0))
NOISE: Final = 0.1
_COMMAND: Final = re.compile(r"([Dm]\S?|dc|.?)(.*)", re.DOTALL)


class _Refused(Exception):
    """The text of a ``?`` reply."""


@dataclass(slots=True)
class Monitor:
    """Something the daemon watches or times for a client."""

    type: Literal["ping", "edges", "count", "once", "loop"]
    client: Client | None
    bit: Bit = (0, 0)
    times: tuple[float, ...] = ()
    due: float = math.inf
    edges: str = "*"
    count: int = 0
    reported: int = 0
    level: bool = False
    """The level that it last saw or set."""

    @property
    def is_timer(self) -> bool:
        """True if it drives an output, and so outlives its connection."""
        return self.type in ("once", "loop")

    def send(self, line: str) -> None:
        """Send a line, unless the client has disconnected."""
        if self.client is not None:
            self.client(line)


class Daemon:
    """The controller. `wires` connects outputs to inputs. Call :meth:`advance` before anything else that happens."""

    def __init__(self, cards: Sequence[tuple[str, int]] = CARDS, wires: Mapping[Bit, Bit] | None = None) -> None:
        self._cards: Final = dict(enumerate(cards, 1))
        self._wires: Final = wires or {}
        self.levels: Final = {(card, n + 1): False for card, (_, size) in self._cards.items() for n in range(size)}
        self.monitors: Final[dict[int, Monitor]] = {}
        self.poll_s = POWER_ON_POLL_S
        self._polls_from = 0.0
        self._sample_due = math.inf
        """The next sample is scheduled only if a level has changed."""
        self._now = 0.0
        self._last_monitor = 0
        self._stuck_at: bool | None = None
        self._noise: Random | None = None

    @property
    def next_due(self) -> float:
        """When the next timer fires, or a change is sampled."""
        return min([self._sample_due, *(monitor.due for monitor in self.monitors.values())])

    def advance(self, now: float) -> None:
        """Fire the timers that are due."""
        while self.next_due <= now:
            self._now = self.next_due
            if self._now == self._sample_due:
                self._sample()
            else:
                self._fire(*min(self.monitors.items(), key=lambda item: item[1].due))
        self._now = now

    def set(self, bit: Bit, level: bool) -> None:
        """Change a level. Monitors see that at the next sample."""
        if self.levels[bit] == level:
            return
        self.levels[bit] = level
        polls = math.floor((self._now - self._polls_from) / self.poll_s) + 1
        self._sample_due = min(self._sample_due, self._polls_from + polls * self.poll_s)
        if bit in self._wires:
            self.set(self._wires[bit], level)

    def _sample(self) -> None:
        """Report changed inputs, and drop the timers whose outputs a client has changed."""
        self._sample_due = math.inf
        for number, monitor in list(self.monitors.items()):
            if monitor.type == "ping" or monitor.level == self.levels[monitor.bit]:
                continue
            monitor.level = not monitor.level
            letter, edge = ("H", "+") if monitor.level else ("L", "-")
            if monitor.edges not in ("*", edge):
                continue
            if monitor.is_timer:
                self._delete(number, f"DROP {letter}: saw external change in loop")
            elif monitor.type == "edges":
                monitor.send(f"!{number} {letter}")
            else:
                monitor.count += 1
                if math.isinf(monitor.due):
                    self._fire(number, monitor)

    def disconnect(self, client: Client) -> None:
        """Forget a client. Its timers keep running."""
        for number, monitor in list(self.monitors.items()):
            if monitor.client is client:
                monitor.client = None
                if not monitor.is_timer:
                    del self.monitors[number]

    def execute(self, client: Client, line: str) -> None:
        """Carry out a command and send its reply."""
        verb, rest = _COMMAND.findall(line)[0]
        handlers = {"m": self._monitor_command, "d": self._poll_command, "D": self._debug_command}
        handler = self._bit_command if verb in ("i", "I", "s", "c") else handlers.get(verb[:1])
        try:
            if handler is None:
                raise _Refused(f"Unknown character: '{verb}'." if verb else "Empty line.")
            reply = handler(client, verb, rest.split())
        except _Refused as error:
            reply = f"?{error}"
        except (ValueError, IndexError):
            reply = f"?'{verb}' has wrong parameters."
        for row in reply.split("\n"):
            client(row)

    def _bit_command(self, client: Client, verb: str, words: list[str]) -> str:
        bit = self._find(words, INPUT if verb == "i" else OUTPUT)
        if verb in "iI":
            return f"+{self._read(bit):d}"
        level, done = (True, "Set") if verb == "s" else (False, "Cleared")
        if not words[2:] or not float(words[2]):
            self.set(bit, level)
            return f"+{done}."
        times = tuple(_time(word) for word in words[2:4] if float(word))
        if self._read(bit) == level:
            raise _Refused(f"already {done.lower()}")
        self.set(bit, level)
        timer = Monitor("loop" if times[1:] else "once", client, bit, times, self._now + times[0])
        return self._create(timer, f"{done}, monitor started.")

    def _monitor_command(self, client: Client, verb: str, words: list[str]) -> str:
        if verb == "m":
            rows = [f"{number} {self._describe(monitor)}" for number, monitor in reversed(self.monitors.items())]
            return "\n".join(["=Monitors:", *rows, "."])
        if verb in ("m+", "m#") and words[2] in ("+", "-", "*"):
            bit, times = self._find(words, INPUT), (_time(words[3]) if words[3:] else 1.0,)
            if _single(times[0]) < 0.01:
                raise _Refused(f"'{verb}' interval cannot be < 0.01")
            return self._create(Monitor("edges" if verb == "m+" else "count", client, bit, times, edges=words[2]))
        if verb not in ("m-", "m?"):
            raise ValueError(verb)
        number = int(words[0])
        failure = f"'{verb}' error {'deleting' if verb == 'm-' else 'taking'} monitor {number}"
        if number not in self.monitors:
            raise _Refused(f"{failure}: No such file or directory")
        if verb == "m-":
            self._delete(number)
            return f"+Monitor {number} deleted."
        if self.monitors[number].client is not None:
            raise _Refused(f"{failure}: Device or resource busy")
        self.monitors[number].client = client
        return f"+Monitor {number} attached."

    def _poll_command(self, client: Client, verb: str, words: list[str]) -> str:
        if verb == "dc":
            self._sample()
            return "+0.000 sec"
        if not words:
            return f"+{self.poll_s:g} seconds per loop."
        self.poll_s = _time(words[0])
        self._polls_from = self._now
        self._sample_due = self._now + self.poll_s
        return "+Loop timer changed."

    def _debug_command(self, client: Client, verb: str, words: list[str]) -> str:
        if verb == "Dp":
            return "\n".join(["=Reporting bus data", *map(self._describe_card, reversed(self._cards)), "."])
        if verb == "Da":
            every_s = _time(words[0])
            if _single(every_s) < 0.1:
                raise _Refused("Da cannot be < 0.1")
            return self._create(Monitor("ping", client, times=(every_s,), due=self._now + every_s))
        if verb in ("Ds", "Dc"):
            for bit in self.levels:
                if self._cards[bit[0]][0] == INPUT:
                    self.set(bit, verb == "Ds")
        elif verb in ("DS", "DC", "DI"):
            self._stuck_at = None if verb == "DI" else verb == "DS"
        elif verb in ("Dr", "DR"):
            self._noise = Random(0) if verb == "DR" else None
        elif verb != "D-":  # the server hangs up after this one
            raise _Refused(f"Unknown subcommand: '{verb[1:]}'.")
        return "+OK"

    def _find(self, words: list[str], type: str) -> Bit:
        bit = int(words[0]), int(words[1])
        if bit[0] not in self._cards:
            raise _Refused("error: No such device")
        if self._cards[bit[0]][0] != type or bit not in self.levels:
            raise _Refused("error: Invalid argument")
        return bit

    def _read(self, bit: Bit) -> bool:
        level = self.levels[bit] if self._stuck_at is None or self._cards[bit[0]][0] != OUTPUT else self._stuck_at
        return level != (self._noise is not None and self._noise.random() < NOISE)

    def _create(self, monitor: Monitor, text: str = "monitor created") -> str:
        monitor.level = self.levels.get(monitor.bit, False)
        self._last_monitor += 1
        self.monitors[self._last_monitor] = monitor
        return f"!+{self._last_monitor} {text}"

    def _delete(self, number: int, text: str = "Deleted.") -> None:
        self.monitors.pop(number).send(f"!-{number} {text}")

    def _fire(self, number: int, monitor: Monitor) -> None:
        monitor.times = monitor.times[::-1]
        monitor.due = self._now + monitor.times[0]
        if monitor.type == "ping":
            monitor.count += 1
            monitor.send(f"!{number} PING {monitor.count}")
        elif monitor.type == "count":
            monitor.send(f"!{number} {monitor.count}")
            if monitor.count == monitor.reported:
                monitor.due = math.inf
            monitor.reported = monitor.count
        elif monitor.level != self.levels[monitor.bit]:
            self._delete(number, "Already changed!" if monitor.type == "once" else "DROP: saw external change in timer")
        else:
            monitor.level = not monitor.level
            self.set(monitor.bit, monitor.level)
            if monitor.type == "once":
                monitor.send(f"!{number} TRIGGER")
                self._delete(number)

    def _describe(self, monitor: Monitor) -> str:
        is_high, left = self.levels.get(monitor.bit), f"{monitor.due - self._now:.3f}"
        edges = {"*": "", "+": " h", "-": " l"}[monitor.edges]
        name, detail = {
            "ping": ("keepalive", "-"),
            "edges": (f"report change{edges}", "-"),
            "count": (f"count changes{edges}", str(monitor.count)),
            "once": ("timed set" if is_high else "timed clear", left),
            "loop": ("PWM, on" if is_high else "PWM, off", left),
        }[monitor.type]
        return f"{name}: {monitor.bit[0]}:{monitor.bit[1]} {detail}"

    def _describe_card(self, card: int) -> str:
        type, size = self._cards[card]
        if type not in (INPUT, OUTPUT):
            return f"{card}: {type} {size}"
        bits = "".join(f"{'' if n % 5 else ' '}{self._read((card, n + 1)):d}" for n in range(size))
        return f"{card}: {type} {size} {'<=' if type == INPUT else '=>'}{bits}"


def _time(word: str) -> float:
    if not 0.001 <= (time_s := float(word)) < math.inf:
        raise ValueError(word)
    return time_s


def _single(number: float) -> float:
    """Round to single precision, in which the daemon reads times."""
    return float(struct.unpack("f", struct.pack("f", number))[0])
