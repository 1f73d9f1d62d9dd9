"""Finds conditions that can never be true, such as ``hour > 22 and hour < 6``. Pure.

A test that compares one name with constants changes its result only at those constants. So it is enough to try each
constant, and a value in each gap between them. Tests with arithmetic, functions or several names are not judged.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.expression import MAX_INT, Expression, ExpressionError

NEVER_TRUE: Final = "never_true"
_PLAIN_NODES: Final = (
    *(ast.Compare, ast.cmpop, ast.BoolOp, ast.boolop, ast.UnaryOp, ast.Not, ast.USub),
    *(ast.Name, ast.Load, ast.Constant, ast.Tuple, ast.List),
)


class _Scale(NamedTuple):
    """The values of a built-in name. On a scale that wraps, people write a range across its end."""

    low: float
    high: float
    is_whole: bool = False
    wraps: bool = True


_SCALES: Final = {
    "hour": _Scale(0, 23.999),
    "day_of_month": _Scale(1, 31, is_whole=True),
    "month_of_year": _Scale(1, 12, is_whole=True),
    "sun": _Scale(-90, 90, wraps=False),
    "azimuth": _Scale(0, 360),
}


def never_true(expression: Expression, built_in: frozenset[str]) -> Iterator[str]:
    """Describe the parts of an expression that no value can satisfy. `built_in` has its names that are not inputs."""
    for node in ast.walk(expression.tree):
        if not isinstance(node, ast.Compare) and not _is_and(node):
            continue
        for name, tests in _tests_by_name(node).items():
            scale = _SCALES.get(name) if name in built_in else None
            if mistake := _mistake(name, tests, scale):
                yield mistake


def _is_and(node: ast.AST) -> bool:
    return isinstance(node, ast.BoolOp) and isinstance(node.op, ast.And)


def _conjuncts(node: ast.AST) -> Iterator[ast.expr]:
    if _is_and(node):
        for child in ast.iter_child_nodes(node):
            yield from _conjuncts(child)
    elif isinstance(node, ast.expr):
        yield node


def _tests_by_name(node: ast.AST) -> dict[str, list[ast.expr]]:
    """Return the tests that must all hold, as far as each compares one name with constants."""
    tests = defaultdict(list)
    for test in _conjuncts(node):
        parts = list(ast.walk(test))
        names = {part.id for part in parts if isinstance(part, ast.Name)}
        if len(names) == 1 and all(map(_is_plain, parts)):
            tests[names.pop()].append(test)
    return tests


def _is_plain(node: ast.AST) -> bool:
    if isinstance(node, ast.Compare) and isinstance(node.ops[-1], (ast.In, ast.NotIn)):
        return isinstance(node.comparators[-1], (ast.Tuple, ast.List))  # otherwise it searches a text
    return isinstance(node, _PLAIN_NODES)


def _mistake(name: str, tests: list[ast.expr], scale: _Scale | None) -> str | None:
    constants = tuple(part.value for test in tests for part in ast.walk(test) if isinstance(part, ast.Constant))
    if scale is None and len(tests) == 1 and len(constants) < 2:
        return None
    text = ast.unparse(tests[0] if len(tests) == 1 else ast.BoolOp(ast.And(), tests))
    if scale is None:
        return None if _can_hold(text, name, constants, None) else f"{text} is never true"
    extent = f"{name} is a number from {scale.low} to {scale.high}"
    if words := [constant for constant in constants if isinstance(constant, str)]:
        return f"{extent}, so it is never the text {words[0]!r}"
    if _can_hold(text, name, constants, scale):
        return None
    if scale.wraps and len(constants) > 1:
        return f"{text} is never true: {extent}; for a range across its end, join the two limits with or"
    return f"{text} is never true: {extent}"


@lru_cache(1024)
def _can_hold(text: str, name: str, constants: tuple[Any, ...], scale: _Scale | None) -> bool:
    try:
        test = Expression(text, [name])
    except ExpressionError:  # spelled out, it exceeds a limit
        return True
    for value in _samples(constants, scale):
        try:
            if test(value):
                return True
        except ExpressionError:
            continue
    return False


def _samples(constants: Sequence[Any], scale: _Scale | None) -> list[Any]:
    if scale is not None and scale.is_whole:
        return list(range(int(scale.low), int(scale.high) + 1))
    numbers = [constant for constant in constants if isinstance(constant, (int, float)) and abs(constant) < MAX_INT]
    edges = sorted({0, *numbers, *(-number for number in numbers)})  # a minus is not a part of its constant
    samples = [*edges, edges[0] - 1, edges[-1] + 1, *((low + high) / 2 for low, high in pairwise(edges))]
    if scale is None:
        return [*samples, *constants, "any other text"]
    return [scale.low, scale.high, *(sample for sample in samples if scale.low <= sample <= scale.high)]
