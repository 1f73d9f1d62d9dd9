"""Random houses with doors, blinds, groups and pulse relays on MQTT. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator

from .generate import Author

_HABITS = ("loses", "lags", "stutters", "jams")


def generate(seed: int) -> str:
    """Return a house like those of :func:`.generate.generate`, with two such things on its first device."""
    return "\n".join(WithMechanisms(random.Random(f"mechanisms {seed}"), garage_contacts(seed)).lines()) + "\n"


def garage_contacts(seed: int) -> int:
    """Return the number of contacts of a garage door that is only a relay, or 0 for one with a motor of its own."""
    return random.Random(f"garage {seed}").choice((0, 0, 1, 2))


class WithMechanisms(Author):
    """Writes one such house. If it has a garage door, that has this number of `contacts`."""

    _OPENS = 0.8

    def __init__(self, rng: random.Random, contacts: int = 0) -> None:
        super().__init__(rng)
        self._contacts = contacts
        self._garage_path = "home.garage.position" if contacts else "home.garage"
        self._devices["bus"] = "mqtt"

    def _parts(self) -> list[str]:
        parts = (self._garage, self._gate, self._blind, self._group, self._night_light)
        return [line for part in self._rng.sample(parts, 2) for line in part()]

    def _garage(self) -> Iterator[str]:
        garage = self._garage_path
        yield self._contact("home.night")
        yield self._wire("door", garage, f"{{contacts: {self._contacts}}}" if self._contacts else "", "bus")
        yield f"rule {garage} closes while home.night"
        self._deeds.extend([f"try set {garage} 0 on @", f"try set {garage} 100 on @"])
        self._openings.append(["bus jams", "turn home.night", "run 160 s"])
        opened = ["recover", f"try set {garage} 100 on @", "run 30 s", "bus jams"]
        self._mishaps.append([*opened, "turn home.night", "run 30 s", f"restart {self._agents['bus']}", "run 30 s"])

    def _gate(self) -> Iterator[str]:
        yield self._contact("home.car")
        yield self._wire("pulse", "home.gate", device="bus")
        yield "rule home.gate pulses while home.car"
        self._deeds.append("try set home.gate true on @")
        cause = self._rng.choice(("turn home.car", "try set home.gate true on @"))
        self._openings.append(["bus stutters", cause, "run 30 s", "mend"])

    def _blind(self) -> Iterator[str]:
        yield self._contact("home.sun")
        yield self._wire("blind", "home.blind", device="bus")
        yield self._wire("tilt", "home.blind.tilt", device="bus")
        yield "rule home.blind lowers while home.sun"
        self._deeds.extend(["try set home.blind # on @", "try hold home.blind # for 60 s on @"])
        self._openings.append(["try hold home.blind 50 for 60 s on @", "run 20 s", "turn home.sun", "run 30 s"])
        self._openings.append(["turn home.sun", "run 30 s"])

    def _group(self) -> Iterator[str]:
        yield self._contact("home.dusk")
        yield self._wire("relay", "home.den.left", "{kind: light}", "bus")
        yield self._wire("relay", "home.den.right", "{kind: light}", "bus")
        yield self._wire("group", "home.den.all", device="bus")
        yield "entry @.about.home.den.all {members: [home.den.left, home.den.right]}"
        yield "rule home.den.all switches while home.dusk"
        hold = "try hold home.den.left ? for 60 s on @"
        self._deeds.extend([hold, "try set home.den.all ? on @", "turn home.den.right ?"])
        self._openings.append([hold, "run 9 s", "turn home.dusk", "run 20 s", "turn home.dusk", "run 20 s"])

    def _night_light(self) -> Iterator[str]:
        yield self._contact("home.motion")
        yield self._wire("relay", "home.lamp", "{kind: light}", "bus")
        yield self._wire("setpoint", "home.lamp.brightness", "{kind: brightness}", "bus")
        yield "rule home.lamp glows while home.motion"
        self._deeds.append("turn home.lamp ?")
        self._openings.append(["turn home.motion", "run 9 s", "turn home.motion", "run 9 s"])
        self._openings.append(["turn home.lamp true", "run 9 s", *["turn home.motion", "run 9 s"] * 2])

    def _fault(self) -> list[str]:
        return self._rng.choice(([f"bus {self._rng.choice(_HABITS)}"], super()._fault(), super()._fault()))
