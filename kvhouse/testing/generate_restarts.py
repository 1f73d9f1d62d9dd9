"""Random houses whose agents restart, and whose other entries are edited. Pure: a seed determines the text.

An output is on or off, with `fail_safe` true, false or not at all. It has that value from a command, a hold, its wall
switch, or a rule that keeps it on or off.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from .scenario import CHECK_DEFAULTS, RULES

_OUTPUTS: Final = ("home.heater", "home.pump", "home.fan")
_WORDS: Final = ("true", "false")
_AGENT_EDITS: Final = {
    "mqtt": "{discovery_prefix: prefixNUMBER}",
    "modbus": "{timeout: NUMBER}",
    "knx": "{command_age: 6NUMBER}",
    "gpio": "{command_age: 6NUMBER}",
}
"""For each bus, a change of the agent's own entry that has no bearing on what an output should be."""


def generate(seed: int) -> str:
    """Return a house with three outputs, and three restarts or edits."""
    return "\n".join(_Author(random.Random(f"restarts {seed}")).lines()) + "\n"


class _Author:
    def __init__(self, rng: random.Random) -> None:
        self._rng: Final = rng
        self._hosts: Final = rng.choice((["attic"], ["attic", "cellar"]))
        self._bus: Final = rng.choice(("mqtt", "mqtt", "modbus", "knx", "gpio"))
        self._agent: Final = f"{self._bus}/bus"
        authors = ["set", "set", "hold", "rule"]
        if self._bus != "gpio":
            authors.append("turn")
        self._authors: Final = {output: rng.choice(authors) for output in _OUTPUTS}
        """The step by which each output gets its values."""

    def lines(self) -> Iterator[str]:
        """Yield the steps."""
        rng = self._rng
        yield from self._build()
        for number in range(2, 5):
            for output in _OUTPUTS:
                if number == 2 or rng.random() < 0.5:  # the others keep what the last restart has put back
                    yield self._switch(output)
            yield "run 10 s"
            if rng.random() < 0.35:
                yield f"unrelated {self._edit(number)}"
                yield "run 30 s"
            else:
                yield from self._restart()
                yield "recover"
        yield CHECK_DEFAULTS

    def _build(self) -> Iterator[str]:
        rng = self._rng
        yield f"hosts {' '.join(self._hosts)}"
        yield f"device bus {self._bus} on attic"
        yield "contact home.window on bus"
        for output in _OUTPUTS:
            fail_safe = rng.choice(("true", "true", "false", "false", ""))
            yield f"relay {output} on bus" + (f" {{fail_safe: {fail_safe}}}" if fail_safe else "")
            if self._authors[output] == "rule":
                value, otherwise = rng.sample(_WORDS, 2)
                term = rng.choice(("", "not ")) + f"{output}_contact"
                yield f"contact {output}_contact on bus"
                yield f"rule {output} becomes {value} while {term}, else {otherwise}"
        yield f"entry {RULES}.note {{compute: {{home.airing: home.window}}}}"
        yield f"agent rules house on {self._hosts[-1]}"
        yield "run 16 s"

    def _switch(self, output: str) -> str:
        value = self._rng.choice(_WORDS)
        author = self._authors[output]
        if author == "rule":
            return f"turn {output}_contact {value}"
        if author == "hold":
            return f"hold {output} {value} for 1 h"
        return f"{author} {output} {value}"

    def _edit(self, number: int) -> str:
        agent = f"agent.{self._bus}.bus"
        edits = (
            f"change {agent} {_AGENT_EDITS[self._bus]}",
            f"change {agent} {_AGENT_EDITS[self._bus]}",
            f"change {agent}.home_window {{stale_after: NUMBER000}}",
            f"change {agent}.home_heater {{command_age: 7NUMBER}}",
            "contact home.doorNUMBER on bus",
            f"entry {RULES}.noteNUMBER {{compute: {{home.shutNUMBER: not home.window}}}}",
            "rename all rules",
        )
        edit = self._rng.choice(edits[:-1] if number < 4 else edits)
        return edit.replace("NUMBER", str(number))

    def _restart(self) -> Iterator[str]:
        rng = self._rng
        stop = rng.choice((f"stop {self._agent}",) * 3 + ("shut down attic", "stop rules/house"))
        away_s = rng.choice((0, 0, 5, 20, 40, 90, 200))
        yield stop
        commanded = [output for output in _OUTPUTS if self._authors[output] == "set"]
        if commanded and 5 <= away_s <= 20 and stop.startswith("stop") and rng.random() < 0.6:
            yield "run 2 s"
            yield f"meanwhile set {rng.choice(commanded)} {rng.choice(_WORDS)}"
        if away_s:
            yield f"run {away_s} s"
