"""Random houses with rules that compete, doors that people hold, and blackouts. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from .generate_mechanisms import WithMechanisms, garage_contacts

_ROOM: Final = (("home.window", 8, 9), ("home.setback", 17, 18), ("home.guest", 23, 24))
"""The input of each rule for the heating, with the values of its ``do`` and ``else``."""


def generate(seed: int) -> str:
    """Return a house in which several rules set the heating, beside a heater or a door."""
    return "\n".join(_WithRivals(random.Random(f"rivals {seed}"), garage_contacts(seed)).lines()) + "\n"


class _WithRivals(WithMechanisms):
    def _parts(self) -> list[str]:
        other = self._rng.choice((self._held_garage, self._held_gate, self._warm_room, self._rival_lamp))
        return [*self._heating(), *other()]

    def _rank(self) -> str:
        return self._rng.choice(("", "", ", rank 1"))

    def _heating(self) -> Iterator[str]:
        rng = self._rng
        device = rng.choice([name for name, kind in self._devices.items() if kind != "gpio"])
        yield self._wire("setpoint", "home.goal", device=device)
        rules = rng.sample(_ROOM, rng.choice((2, 3)))
        for source, value, otherwise in rules:
            yield self._contact(source)
            end = rng.choice((", else restore", ", else restore", f", else {otherwise}", ""))
            yield f"rule home.goal is set to {value} while {source}{end}{self._rank()}"
        self._deeds.extend(["try set home.goal 21 on @", "try hold home.goal 25 for 60 s on @"])
        turns = [source for _ in range(2) for source, _, _ in rng.sample(rules, len(rules))]
        self._openings.append([line for source in turns for line in (f"turn {source}", "run 9 s")])

    def _rival_lamp(self) -> Iterator[str]:
        yield from (self._contact("home.dark"), self._contact("home.motion"), self._relay("home.lamp"))
        yield f"rule home.lamp is set to false while home.dark{self._rank()}"
        yield f"rule home.lamp is set to true while home.motion, else false{self._rank()}"

    def _warm_room(self) -> Iterator[str]:
        yield from (self._contact("home.cold"), self._relay("home.heater"), "rule home.heater follows home.cold")
        for reason in ("turn home.cold", "try hold home.heater true for 240 s on @"):
            self._openings.append([reason, "run 9 s", *self._blackout(), "recover", "run 9 s"])

    def _held_garage(self) -> Iterator[str]:
        yield from self._garage()
        yield self._contact("home.car")
        yield f"rule {self._garage_path} is set to 100 while home.car{self._rank()}"
        self._hold_while_a_car_passes(self._garage_path, "0")

    def _held_gate(self) -> Iterator[str]:
        yield from self._gate()
        self._hold_while_a_car_passes("home.gate", "false")

    def _hold_while_a_car_passes(self, door: str, closed: str) -> None:
        hold = f"try hold {door} {closed} for 60 s on @"
        self._deeds.extend([hold, f"try release {door} on @"])
        for turns in (1, 2):
            self._openings.append([hold, *["run 9 s", "turn home.car"] * turns, "run 60 s"])

    def _blackout(self) -> list[str]:
        places = [*self._hosts, *(name for name, kind in self._devices.items() if kind != "gpio")]
        lines = [*(f"power off {place}" for place in places), f"run {self._rng.choice((5, 40))} s"]
        for place in self._rng.sample(places, len(places)):
            lines += [f"power on {place}", f"run {self._rng.choice((1, 9))} s"]
        return lines

    def _fault(self) -> list[str]:
        return self._blackout() if self._rng.random() < 0.25 else super()._fault()
