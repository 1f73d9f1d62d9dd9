"""Random houses whose switches change while the rules cannot see them. Pure: a seed determines the text.

A door opens and shuts, and an alarm is armed or disarmed, in any order. Meanwhile the rules are stopped or killed, or
the door's host is cut off or has no node. Each contact is normally open or normally closed, and each rule switches its
output on, or off.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from .scenario import CHECK_DEFAULTS

DOOR: Final = "home.door"
ARMED: Final = "home.armed"
_RULES: Final = (
    "while DOOR and ARMED",
    "while DOOR and ARMED",
    "when DOOR and ARMED",
    "while DOOR and ARMED, else REST",
    "while DOOR and ARMED, safety",
    "while DOOR or ARMED",
    "while DOOR or ARMED, else REST",
    "while DOOR",
    "while DOOR, safety",
)
_STORIES: Final = (
    (DOOR, DOOR, ARMED),
    (DOOR, DOOR, ARMED),
    (ARMED, DOOR, DOOR),
    (ARMED, DOOR, DOOR, ARMED),
    (DOOR, DOOR),
    (DOOR, DOOR, ARMED, ARMED),
    (DOOR, ARMED, DOOR, ARMED),
    (DOOR, ARMED, DOOR),
)
"""The switches that change in a gap, in their order."""


def generate(seed: int) -> str:
    """Return a house with two rules on the same two switches, and two gaps."""
    return "\n".join(_Author(random.Random(f"gaps {seed}")).lines()) + "\n"


class _Author:
    def __init__(self, rng: random.Random) -> None:
        self._rng: Final = rng
        self._hosts: Final = rng.choice((["attic"], ["attic", "cellar"]))
        """The door is on the first, and the rules and their outputs are on the last."""
        self._bus: Final = rng.choice(("mqtt", "gpio", "knx", "modbus"))
        self._keypad: Final = rng.choice(("", "", "bus", "box"))
        """The device whose contact arms the alarm. Without one, people set a value."""
        self._is_inverted: Final = {path: rng.random() < 0.5 for path in (DOOR, ARMED)}
        self._is_active: Final = {DOOR: False, ARMED: False}
        self._rests: Final = {output: rng.random() < 0.5 for output in ("home.siren", "home.valve")}

    def lines(self) -> Iterator[str]:
        """Yield the steps."""
        rng = self._rng
        yield from self._build()
        for _ in range(2):
            yield from self._turn(DOOR, is_active=False)
            yield from self._turn(ARMED, is_active=rng.random() < 0.4)
            yield "run 9 s"
            for output, rest in self._rests.items():
                yield f"set {output} {_word(rest)} on {self._hosts[-1]}"
            yield "run 9 s"
            yield self._fault()
            yield "run 2 s"
            for path in rng.choice(_STORIES):
                yield from self._turn(path, is_active=not self._is_active[path])
            yield f"run {rng.choice((1, 1, 20))} s"
            yield "recover"
        yield CHECK_DEFAULTS

    def _build(self) -> Iterator[str]:
        yield f"hosts {' '.join(self._hosts)}"
        yield f"device bus {self._bus} on attic"
        yield f"device box gpio on {self._hosts[-1]}"
        yield f"contact {DOOR} on bus"
        yield f"contact {ARMED} on {self._keypad}" if self._keypad else f"entry {ARMED} false"
        for output in self._rests:
            yield f"relay {output} on box"
        yield "run 6 s"
        for path in (DOOR, ARMED):
            yield from self._turn(path, is_active=False)
        for output, rest in self._rests.items():
            text = self._rng.choice(_RULES).replace("REST", _word(rest))
            text = text.replace("DOOR", self._term(DOOR)).replace("ARMED", self._term(ARMED))
            yield f"rule {output} becomes {_word(not rest)} {text}"
        yield f"agent rules house on {self._hosts[-1]}"
        yield "run 16 s"

    def _term(self, path: str) -> str:
        return f"not {path}" if self._is_inverted[path] else path

    def _turn(self, path: str, *, is_active: bool) -> Iterator[str]:
        self._is_active[path] = is_active
        value = _word(is_active != self._is_inverted[path])
        if path == ARMED and not self._keypad:
            yield f"set {path} {value} on {self._hosts[-1]}"
        else:
            yield f"turn {path} {value}"
        yield "run 5 s"  # longer than a poll, so that the order can be known

    def _fault(self) -> str:
        faults = ["stop rules/house", "kill rules/house"]
        if len(self._hosts) > 1:
            faults += ["cut attic from cellar", "cut attic from cellar loudly"]
        needs_node = self._bus == "mqtt" or (len(self._hosts) == 1 and not self._keypad)
        if not needs_node:
            faults.append("stop node@attic")
        return self._rng.choice(faults)


def _word(value: bool) -> str:
    return str(value).lower()
