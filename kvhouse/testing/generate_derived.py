"""Random houses with groups, doors of contacts and computed values. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator

from .generate import Author


def generate(seed: int) -> str:
    """Return a house like those of :func:`.generate.generate`, with two values that follow from others."""
    return "\n".join(WithDerivedValues(random.Random(f"derived {seed}")).lines()) + "\n"


class WithDerivedValues(Author):
    """Writes one such house. The inputs of a value are on different devices, so that one can be lost alone."""

    _OPENS = 0.8

    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self._devices["bus"] = "mqtt"
        self._devices["box"] = rng.choice(("mqtt", "modbus", "knx"))

    def _build(self) -> Iterator[str]:
        yield from super()._build()
        if "home.near_temp" in self._wired:
            verb, wait_s = self._rng.choice((("stop", 60), ("stop", 60), ("kill", 270)))
            losses = [f"{verb} {program}" for program in self._programs if program.startswith("rules/")]
            self._mishaps.append(["recover", *losses, "turn home.near_temp 40", f"run {wait_s} s"])

    def _parts(self) -> list[str]:
        parts = [self._lamps, self._warmest, self._garage]
        if self._devices["box"] == "mqtt":
            parts.append(self._blinds)
        lines = [line for part in self._rng.sample(parts, 2) for line in part()]
        return [*lines, self._contact("home.motion"), self._relay("home.lamp"), "rule home.lamp follows home.motion"]

    def _lose_an_input(self, *before: str) -> None:
        loss = self._rng.choice(("power off box", f"stop {self._agents['box']}"))
        self._openings.append([*before, "run 25 s", loss, "run 70 s", "recover"])

    def _lamps(self) -> Iterator[str]:
        yield self._wire("relay", "home.den.near", "{kind: light}", "bus")
        yield self._wire("relay", "home.den.far", "{kind: light}", "box")
        yield self._wire("group", "home.den.all", device="bus")
        yield "derive home.den.all from home.den.near home.den.far"
        self._deeds.extend(["turn home.den.near ?", "turn home.den.far ?", "turn home.den.all ?"])
        self._lose_an_input("turn home.den.far true")

    def _blinds(self) -> Iterator[str]:
        yield self._wire("blind", "home.near_blind", device="bus")
        yield self._wire("blind", "home.far_blind", device="box")
        yield self._wire("blind", "home.blinds", device="bus")
        yield "derive home.blinds from home.near_blind home.far_blind"
        self._deeds.extend(["turn home.near_blind #", "turn home.far_blind #"])
        self._lose_an_input("turn home.far_blind 0")

    def _warmest(self) -> Iterator[str]:
        yield self._wire("sensor", "home.near_temp", device="bus")
        yield self._wire("sensor", "home.far_temp", device="box")
        yield "derive home.warmest from home.near_temp home.far_temp"
        self._deeds.extend(["turn home.near_temp #", "turn home.far_temp #"])
        self._lose_an_input("turn home.far_temp 30")

    def _garage(self) -> Iterator[str]:
        yield self._wire("door", "home.garage.position", f"{{contacts: {self._rng.choice((1, 2))}}}", "bus")
        self._deeds.extend(["turn home.garage.position 0", "turn home.garage.position 100"])
