"""Tries what the inputs in doubt may have been at a late change; see ``hindsight``. Pure."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from itertools import product
from typing import Any, Final

from kvagents.rules.model.fact import (
    IN_DOUBT,
    Fact,
    Unknown,
)

MOST_GUESSES: Final = 256
"""A condition has no result if its inputs in doubt have more combinations than this."""


def opposite(fact: Fact) -> Fact:
    """Return the other value of a switch. A choice may have had any."""
    return replace(fact, value=not fact.value) if isinstance(fact.value, bool) else IN_DOUBT


def is_decided(
    result: Any,
    result_of: Callable[[Mapping[str, Fact], datetime], Any],
    guesses: Mapping[str, list[Fact]],
    times: list[datetime],
) -> bool:
    """Return True if an expression has this result whatever its inputs in doubt were. A number's size may differ.

    Three-valued logic settles ``leak or ...`` at once. Only trying each combination settles ``leak + ... > 0``.
    """

    def agrees(facts: Mapping[str, Fact]) -> bool:
        with suppress(Unknown):
            others = [result_of(facts, time) for time in times]
            return all(other == result if isinstance(result, str) else bool(other) == bool(result) for other in others)
        return False

    if agrees({name: facts[0] if len(facts) == 1 else IN_DOUBT for name, facts in guesses.items()}):
        return True
    if math.prod(map(len, guesses.values())) > MOST_GUESSES:
        return False
    return all(agrees(dict(zip(guesses, facts, strict=True))) for facts in product(*guesses.values()))
