"""Regular expressions that run on a budget.

:mod:`re` backtracks and cannot be interrupted, so ``(a+)+$`` would stop a node. Here it only matches single characters
and anchors. Each part of an expression maps the set of positions where it may start to the set where it may end.
"""

from __future__ import annotations

import re
import warnings
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from .budget import Budget

MAX_NESTING: Final = 16
_ATOM_STEPS: Final = 30
_WIDE_RANGE_STEPS: Final = 5_000
"""Compiling a range visits each of its characters, up to 65,536."""
_WIDE_RANGE: Final = re.compile(r"-(?:\\[uUN]|\\?[^\x00-\xff])")
_TOKEN: Final = re.compile(
    r"\[\^?\]?(?:\\.|[^\]\\])*+\]?|\\(?:x..|u....|.)|\(\?:?|(?:[*+?]|\{[0-9]{1,9}(?:,[0-9]{0,9})?\})\??|.", re.DOTALL
)
_COUNTS: Final = {"*": (0, None), "+": (1, None), "?": (0, 1)}

_Part = Callable[[str, set[int], Budget], set[int]]


class Regex:
    """An expression without backreferences, lookaround or flags. Raises ValueError and OverBudget."""

    def __init__(self, text: str, budget: Budget) -> None:
        budget.spend(len(text))
        tokens = deque(_TOKEN.findall(text))
        try:
            self._whole: Final = _parse(tokens, 0, budget)
            if tokens:
                raise ValueError("a ( is missing")
        except (ValueError, re.error) as error:
            raise ValueError(f"regular expression {text!r}: {getattr(error, 'msg', error)}") from None

    def search(self, text: str, budget: Budget) -> bool:
        """Return True if the expression matches anywhere in `text`. Raises OverBudget."""
        budget.spend(len(text) // 8)
        return bool(self._whole(text, set(range(len(text) + 1)), budget))


def _parse(tokens: deque[str], depth: int, budget: Budget) -> _Part:
    """Consume alternatives up to a closing parenthesis or the end."""
    if depth > MAX_NESTING:
        raise ValueError(f"groups nest deeper than {MAX_NESTING} levels")
    branches: list[list[_Part]] = [[]]
    while tokens and tokens[0] != ")":
        token = tokens.popleft()
        if token == "|":
            branches.append([])
            continue
        if token in ("(", "(?:"):
            part = _parse(tokens, depth + 1, budget)
            if not tokens:
                raise ValueError("a ) is missing")
            tokens.popleft()
        else:
            part = partial(_atom, _compile_atom(token, budget))
        if tokens and (counts := _counts(tokens[0])):
            tokens.popleft()
            part = partial(_repeat, part, *counts)
        branches[-1].append(part)
    return partial(_either, branches)


def _compile_atom(token: str, budget: Budget) -> re.Pattern[str]:
    if token == "(?" or re.fullmatch(r"\\[1-9k]", token):
        raise ValueError("lookaround, flags, named groups and backreferences are not supported")
    budget.spend(_ATOM_STEPS + _WIDE_RANGE_STEPS * len(_WIDE_RANGE.findall(token)))
    with warnings.catch_warnings(action="ignore", category=FutureWarning):  # "possible nested set"
        return re.compile(r"\Z" if token == "$" else token, re.ASCII)  # as in JavaScript, which JSON Schema follows


def _counts(token: str) -> tuple[int, int | None] | None:
    """Return the minimum and maximum repetitions, if `token` is a quantifier."""
    if token[0] != "{" or token == "{":
        return _COUNTS.get(token[0])
    numbers = token.strip("{}?").split(",")
    least, most = int(numbers[0]), int(numbers[-1]) if numbers[-1] else None
    if most is not None and most < least:
        raise ValueError(f"the numbers in {token} are out of order")
    return least, most


def _atom(atom: re.Pattern[str], text: str, starts: set[int], budget: Budget) -> set[int]:
    budget.spend((1 + len(starts) // 2) * (1 + len(atom.pattern) // 256))
    return {found.end() for start in starts if (found := atom.match(text, start))}


def _either(branches: list[list[_Part]], text: str, starts: set[int], budget: Budget) -> set[int]:
    ends: set[int] = set()
    for branch in branches:
        budget.spend(1 + len(starts) // 8)
        reached = starts
        for part in branch:
            if not (reached := part(text, reached, budget)):
                break
        ends |= reached
    return ends


def _repeat(part: _Part, least: int, most: int | None, text: str, starts: set[int], budget: Budget) -> set[int]:
    budget.spend(1 + len(starts) // 8)
    count = 0
    while starts and count < least:
        starts, count = part(text, starts, budget), count + 1
    ends = set(starts)
    while starts and count != most:
        starts, count = part(text, starts, budget) - ends, count + 1
        ends |= starts
    return ends
