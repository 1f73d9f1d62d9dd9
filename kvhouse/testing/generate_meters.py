"""Random houses whose counters read zero, restart and are replaced. Pure: a seed determines the text.

A lifetime total that reads 0 for a while is the mirror image of a session counter that starts again from 0. The rule
that reads a counter either switches on above a limit, or off.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from .scenario import CHECK_DEFAULTS

_KINDS: Final = ("energy", "energy", "water", "gas")
_STEPS: Final = (0.5, 2, 7.5, 12)
"""A float of Modbus holds their sums exactly."""
_LIMIT: Final = 20


def generate(seed: int) -> str:
    """Return a house with a meter, a sum of it, a rule that reads it, and a number of open windows."""
    return "\n".join(_Author(random.Random(f"meters {seed}")).lines()) + "\n"


class _Author:
    def __init__(self, rng: random.Random) -> None:
        self._rng: Final = rng
        self._bus: Final = rng.choice(("mqtt", "modbus"))
        self._total: float = rng.choice((4, 4, 900, 12_000))
        """The last reading that was not zero."""

    def lines(self) -> Iterator[str]:
        """Yield the steps."""
        yield from self._build()
        yield "run 130 s"
        events = (self._count, self._count, self._sleep, self._sleep, self._reset, self._replace, self._air)
        for _ in range(6):
            yield from self._rng.choice(events)()
        yield CHECK_DEFAULTS

    def _build(self) -> Iterator[str]:
        rng = self._rng
        hosts = rng.choice((["attic"], ["attic", "cellar"]))
        above, below = rng.sample(("true", "false"), 2)
        yield f"hosts {' '.join(hosts)}"
        yield f"device bus {self._bus} on attic"
        yield f"sensor home.meter on bus {{kind: {rng.choice(_KINDS)}}}"
        yield "sensor home.windows on bus {kind: count}"
        yield "relay home.charger on bus"
        yield "run 6 s"
        yield f"turn home.meter {self._total}"
        yield f"turn home.charger {below}"
        yield "run 9 s"
        yield "add up home.meter over 120 s as home.used"
        yield f"version limit sets home.charger to {above} while home.meter > {_LIMIT}, then {below}"
        yield f"agent rules house on {hosts[-1]}"

    def _count(self) -> Iterator[str]:
        for _ in range(self._rng.randint(1, 3)):
            yield from self._report(self._total + self._rng.choice(_STEPS))

    def _sleep(self) -> Iterator[str]:
        """Read zero, and then go on from the old total."""
        yield from self._zero()
        yield from self._report(self._total + self._rng.choice((0, *_STEPS)))

    def _reset(self) -> Iterator[str]:
        """Read zero, and count from there."""
        yield from self._zero()
        yield from self._start_low()

    def _replace(self) -> Iterator[str]:
        """Count from a low value, without a zero."""
        yield from self._start_low()

    def _start_low(self) -> Iterator[str]:
        yield from self._report(min(self._rng.choice((0.5, 3)), self._total / 4))
        yield from self._count()

    def _air(self) -> Iterator[str]:
        for count in (self._rng.choice((1, 3, 150)), 0):
            yield f"turn home.windows {count}"
            yield "run 20 s"

    def _zero(self) -> Iterator[str]:
        rng = self._rng
        yield "turn home.meter 0"
        yield f"run {rng.choice((10, 20, 80))} s"
        program = rng.choice(("", "", "rules/house", f"{self._bus}/bus"))
        if program:
            yield f"{rng.choice(('stop', 'kill'))} {program}"
            yield f"start {program}"
            yield "run 40 s"

    def _report(self, total: float) -> Iterator[str]:
        self._total = total
        yield f"turn home.meter {total}"
        yield "run 12 s"
