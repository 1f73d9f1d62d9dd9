"""Shrinks the steps of a failing run by delta debugging (Zeller and Hildebrandt, 2002). Pure."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def leave_out(
    steps: list[T], without: Callable[[list[T], range], list[T]], still_fails: Callable[[list[T]], bool], budget: int
) -> list[T]:
    """Leave out first quarters, at last single steps, in `budget` runs. `without` removes those at some positions."""
    size = max(len(steps) // 4, 1)
    while size and budget:
        end = len(steps)
        while end > 0 and budget:
            begin = max(end - size, 0)
            fewer = without(steps, range(begin, end))
            if fewer != steps:
                budget -= 1
                if still_fails(fewer):
                    steps = fewer
            end = begin
        size //= 2
    return steps
