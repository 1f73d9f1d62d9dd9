"""Random houses whose rules are edited while they run. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from .scenario import CHECK

ROUND_S: Final = 40
"""The time between two events. A door arrives within it, and a run ends half way between two of them."""
_LIMITS: Final = (20, 40, 60)
_READINGS: Final = (5, 35, 55, 70, 70, 70)


class _Sort(NamedTuple):
    """A rule for outputs of one role, with the choices for each part of its text."""

    role: str
    choices: Mapping[str, Sequence[object]]


_SORTS: Final = {
    "heating": _Sort("relay", {"value": ["true"], "end": ["false"]}),
    "airing": _Sort("setpoint", {"value": [7, 12], "end": ["restore"]}),
    "setback": _Sort("setpoint", {"value": [16, 17], "end": [20, 21]}),
    "watering": _Sort("relay", {"value": ["true"], "end": ["false after 100 s", "false after 180 s"]}),
    "garage": _Sort("door", {"value": [0], "end": [100]}),
}


def generate(seed: int) -> str:
    """Return a house with two rules, which get other names, outputs, values, limits and delays."""
    return "\n".join(_Editor(random.Random(f"edits {seed}")).lines()) + "\n"


class _Editor:
    def __init__(self, rng: random.Random) -> None:
        self._rng: Final = rng
        self._rooms: Final = rng.sample(list(_SORTS), 2)
        self._hosts: Final = rng.choice((["attic"], ["attic", "cellar"]))
        self._texts: Final[dict[str, dict[str, object]]] = {room: {} for room in self._rooms}

    def lines(self) -> Iterator[str]:
        """Yield the steps."""
        yield from self._build()
        for number in range(1, 15):
            yield f"run until {number * ROUND_S} s"
            yield from self._event(self._rng.choice(self._rooms))
        yield CHECK

    def _build(self) -> Iterator[str]:
        bus = "mqtt" if "garage" in self._rooms else self._rng.choice(("mqtt", "modbus"))
        yield f"hosts {' '.join(self._hosts)}"
        yield f"device bus {bus} on attic"
        for room in self._rooms:
            yield f"sensor home.{room}.level on bus"
            for output in self._choices(room)["output"]:
                yield f"{_SORTS[room].role} {output} on bus" + " {unit: °C}" * (_SORTS[room].role == "setpoint")
            yield self._version(room, list(self._choices(room)))
        yield f"agent rules house on {self._hosts[-1]}"

    def _choices(self, room: str) -> dict[str, Sequence[object]]:
        suffix = "_door.position" if room == "garage" else ""
        outputs = [f"home.{room}.{side}{suffix}" for side in ("left", "right")]
        return {"name": [room, f"{room}_new"], "output": outputs, "limit": _LIMITS, **_SORTS[room].choices}

    def _version(self, room: str, parts: list[str]) -> str:
        text = self._texts[room]
        for part in parts:
            choices = self._choices(room)[part]
            others = [choice for choice in choices if choice != text.get(part)]
            text[part] = self._rng.choice(others or choices)
        return "version {name} sets {output} to {value} while home.{} > {limit}, then {end}".format(
            f"{room}.level", **text
        )

    def _event(self, room: str) -> list[str]:
        rng = self._rng
        chance = rng.random()
        if chance < 0.35:
            return [f"turn home.{room}.level {rng.choice(_READINGS)}"]
        if chance < 0.45 and _SORTS[room].role == "relay":
            return [f"turn {self._texts[room]['output']} false"]
        # A rule with a new name, a new output and a new limit would be another rule.
        edit = self._version(room, rng.sample(list(self._choices(room)), rng.randint(1, 2)))
        kill = "kill rules/house"
        stop = kill if "watering" in self._rooms else "stop rules/house"  # the twin judges the pause of a valve
        start = "start rules/house"
        return rng.choice(([edit], [edit], [edit], [edit, kill, start], [kill, edit, start], [stop, edit, start]))
