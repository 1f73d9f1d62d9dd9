"""Random houses whose rules are deleted, disabled or broken. Pure: a seed determines the text.

Each rule has its mirror image: keep-off for keep-on, cooling for heating, and a limit for a boost. Each also runs with
a contact that is normally closed in place of one that is normally open.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final, NamedTuple

from .scenario import CHECK_ENDINGS, RULES


class _Sort(NamedTuple):
    """An output, and the two values between which its rule switches. The mirror image swaps them."""

    wire: str
    values: tuple[str, str]


_SORTS: Final = (
    _Sort("relay OUT on bus", ("true", "false")),
    _Sort("relay OUT on bus", ("true", "false")),
    _Sort("relay OUT on bus {fail_safe: false}", ("true", "false")),
    _Sort("relay OUT on bus {fail_safe: true}", ("true", "false")),
    _Sort("setpoint OUT on bus {unit: A}", ("16", "6")),
    _Sort("setpoint OUT on bus {unit: °C}", ("21", "12")),
)
_FORMS: Final = (
    "while: CAUSE, do: {out: FIRST}, else: {out: SECOND}",
    "while: CAUSE, do: {out: FIRST}, else: {restore: out}",
    "while: CAUSE, do: {out: FIRST}, else: [2 s, {out: SECOND}]",
    "while: CAUSE, do: {out: FIRST}",
    "when: contact, do: {if: CAUSE, then: {out: FIRST}, else: {out: SECOND}}",
    "level: safety, while: CAUSE, do: {out: FIRST}",
    "level: safety, while: CAUSE, do: {out: FIRST}, else: {out: SECOND}",
)
_EDITS: Final = ("delete RULE", "change RULE {enabled: false}", "change RULE {if: contact <}")
_ROOMS: Final = ("well", "bath")


class _Rule(NamedTuple):
    """A rule that sets its output to `first` while its cause lasts, and then perhaps to `second`."""

    wire: str
    form: str
    first: str
    second: str

    def is_unfinished(self, *, is_active: bool) -> bool:
        """Return True if it has a value to take back: any while it is active, or else "on"."""
        is_safety = "safety" in self.form
        if is_active and self.form.startswith("when"):
            return self.first == "true"
        if is_active:
            return is_safety or "else" in self.form or self.first == "true"
        return "SECOND" in self.form and self.second == "true" and not is_safety


def generate(seed: int) -> str:
    """Return a house with two rules. Each is ended, while it is active or after it has been."""
    return "\n".join(_lines(random.Random(f"endings {seed}"))) + "\n"


def _lines(rng: random.Random) -> Iterator[str]:
    hosts = rng.choice((["attic"], ["attic", "cellar"]))
    yield f"hosts {' '.join(hosts)}"
    yield f"device bus {rng.choice(('mqtt', 'modbus'))} on attic"
    is_normally_closed = {room: rng.random() < 0.5 for room in _ROOMS}

    def turn(room: str, *, is_cause: bool) -> list[str]:
        return [f"turn home.{room}.contact {str(is_cause != is_normally_closed[room]).lower()}", "run 9 s"]

    rules = {room: _random_rule(rng) for room in _ROOMS}
    for room, rule in rules.items():
        yield from _build(room, rule, "not contact" if is_normally_closed[room] else "contact")
        yield from turn(room, is_cause=False)
    yield f"agent rules house on {hosts[-1]}"
    yield "run 16 s"
    for room, rule in rules.items():
        yield from turn(room, is_cause=True)
        is_active = rng.random() < 0.65
        yield from turn(room, is_cause=is_active)
        loss = f"home.{room}.out loses its rule" + " unfinished" * rule.is_unfinished(is_active=is_active)
        edit = [loss, rng.choice(_EDITS).replace("RULE", f"{RULES}.{room}")]
        down = rng.choice(("", "", "stop", "kill"))
        yield from [f"{down} rules/house", *edit, "start rules/house"] if down else edit
        yield "run 20 s"
        yield from turn(room, is_cause=rng.random() < 0.5)
    yield rng.choice(("restart rules/house", "stop rules/house"))
    yield "run 100 s"
    yield CHECK_ENDINGS


def _random_rule(rng: random.Random) -> _Rule:
    wire, values = rng.choice(_SORTS)
    return _Rule(wire, rng.choice(_FORMS), *rng.sample(values, 2))


def _build(room: str, rule: _Rule, cause: str) -> Iterator[str]:
    text = rule.form.replace("CAUSE", cause).replace("FIRST", rule.first).replace("SECOND", rule.second)
    yield f"contact home.{room}.contact on bus"
    yield rule.wire.replace("OUT", f"home.{room}.out")
    yield "run 6 s"
    yield f"turn home.{room}.out {rule.second}"
    yield f"entry {RULES}.{room} {{in: home.{room}, {text}}}"
