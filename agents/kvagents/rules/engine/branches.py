"""Chooses among the cases of an ``if`` inside a run. Pure.

The steps of a run are a flat list. A branch is followed by the steps of all its cases, and each case has its `size`.
So ``[{if: dark, then: [A, B], else: [C]}, D]`` becomes ``branch, A, B, C, D``, with the sizes 2 and 1.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.reasons import Because
from kvagents.rules.parsing.rule import Rule, Step


def certain_steps(
    rule: Rule, steps: Sequence[Step], given: Mapping[str, Any], facts: Facts, now: datetime
) -> Iterator[Step]:
    """Yield the steps that a new run is sure to take. Only a branch at its very start is decided by now."""
    rest = list(steps)
    with suppress(Unknown):
        while rest and rest[0].cases and not rest[0].wait_s:
            _, rest = choose_case(rule, rest[0], rest[1:], given, facts, now)
        while rest:
            yield rest[0]
            rest = rest[1 + sum(case.size for case in rest[0].cases) :]


def choose_case(
    rule: Rule, branch: Step, following: Sequence[Step], given: Mapping[str, Any], facts: Facts, now: datetime
) -> tuple[str, list[Step]]:
    """Return the first case that holds, and the following steps without those of other cases. Raises Unknown."""
    after = following[sum(case.size for case in branch.cases) :]
    start = 0
    for case in branch.cases:
        if case.condition is None or facts.holds(rule, case.condition, now, given):
            text = Because.ELSE.text() if case.condition is None else Because.IF.text(case.condition.text)
            return text, [*following[start : start + case.size], *after]
        start += case.size
    return Because.NO_CASE.text(), list(after)
