"""Random houses whose hosts are apart for long, and then meet. Pure: a seed determines the text.

They have a leak sensor that speaks once, a lamp that people hold, and a water main that a safety rule shuts.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from .generate import HOSTS
from .scenario import CHECK

_HOLD_S: Final = 240


def generate(seed: int) -> str:
    """Return a house that lives through two separations: splits, power cuts, or a slow return."""
    return "\n".join(_Meetings(random.Random(f"meetings {seed}")).lines()) + "\n"


class _Meetings:
    def __init__(self, rng: random.Random) -> None:
        self._rng: Final = rng
        self._hosts: Final = HOSTS[: rng.choice((2, 2, 2, 3))]
        self._levels: Final = {"home.leak": False, "home.motion": False}

    def lines(self) -> Iterator[str]:
        rng = self._rng
        yield from self._build()
        yield from ("run 9 s", self._flip("home.leak"), self._flip("home.leak"), "run 16 s")
        yield "try set home.main true"  # the hold of that brief leak has ended by now
        for _ in range(2):
            yield from rng.choice((self._split, self._split, self._power_cut, self._slow_return))()
            yield from ("recover", "run 9 s", self._flip("home.motion"), "run 9 s")
        yield CHECK

    def _build(self) -> Iterator[str]:
        first, others = self._hosts[0], " ".join(self._hosts[1:])
        kind = self._rng.choice(("knx", "modbus"))
        yield from (f"hosts {first} {others}", "router", "address")
        yield from (f"device bus {kind} on {first}", f"device radio mqtt on {first}")
        yield from ("alarm home.leak on radio", "relay home.main on bus", "rule home.main is locked while home.leak")
        yield from ("contact home.motion on bus", "relay home.lamp on bus", "rule home.lamp follows home.motion")
        yield from (f"agent rules house on {first} {others}", f"agent {kind} bus on {others}")
        yield f"agent mqtt radio on {others}"

    def _flip(self, path: str) -> str:
        self._levels[path] = not self._levels[path]
        return f"turn {path} {str(self._levels[path]).lower()}"

    def _hold(self, host: str) -> str:
        return f"try hold home.lamp {self._rng.choice(('true', 'false'))} for {_HOLD_S} s on {host}"

    def _live(self, hosts: list[str]) -> Iterator[str]:
        rng = self._rng
        for _ in range(rng.randint(1, 3)):
            deed = rng.choice(("home.leak", "home.leak", "home.motion", "hold"))
            yield self._hold(rng.choice(hosts)) if deed == "hold" else self._flip(deed)
            yield f"run {rng.choice((1, 4, 9))} s"

    def _split(self) -> Iterator[str]:
        rng = self._rng
        side = [rng.choice(self._hosts), *rng.sample(("router", "bus", "radio"), rng.randint(1, 2))]
        yield from (f"split off {' '.join(side)}", "run 20 s")
        yield from self._live(list(self._hosts))
        yield f"run {rng.choice((1, 9, 80))} s"
        if rng.random() < 0.3:
            yield from (f"narrow {rng.choice(self._hosts)} to 2000 bytes/s", "heal", "run 30 s")

    def _power_cut(self) -> Iterator[str]:
        """One host is off while the house goes on. After a power cut, the hosts start in any order."""
        rng = self._rng
        early, *others = rng.sample(self._hosts, len(self._hosts))
        yield from (f"power off {early}", "run 20 s")
        yield from self._live(others)
        yield from (f"power off {host}" for host in others)
        for host in rng.sample(self._hosts, len(self._hosts)):
            yield from (f"power on {host}", f"run {rng.choice((1, 9, 70))} s")

    def _slow_return(self) -> Iterator[str]:
        rng = self._rng
        away, *others = rng.sample(self._hosts, len(self._hosts))
        yield from (f"power off {away}", "run 20 s", f"store {rng.choice((200, 900))} kB on {others[0]}")
        yield from (f"narrow {away} to 10000 bytes/s", f"power on {away}")
        yield from self._live(others)
        yield "run 100 s"
