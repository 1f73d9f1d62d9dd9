"""Expressions in a configuration, such as ``(value - 32) / 1.8`` or ``'open' if value > 0.5 else 'shut'``. Pure.

simpleeval evaluates them, but its limits are not tight enough, so this module adds its own. An expression is parsed
once, and may contain only the node types listed below, none of which loops. Arithmetic takes only numbers, and results
must fit in 64 bits. Each node thus takes constant time, and there are at most :data:`MAX_NODES` of them.

A name may contain dots. One without a value is *unknown*: ``true or unknown`` is true, ``false and unknown`` is false,
and anything else that needs it has no result. ``known(x)`` is true if ``x`` has a result, and ``holds(x)`` if that
result is true; both are false for an unknown.
"""

from __future__ import annotations

import ast
import math
import operator
import re
import warnings
from collections.abc import Callable, Collection, Mapping
from functools import cached_property, partial
from typing import Any, Final

from simpleeval import NameNotDefined, SimpleEval

from kvagents.framework.errors import shown

MAX_CHARS: Final = 1024
MAX_NODES: Final = 100
MAX_INT: Final = 2**63

_WORD: Final = re.compile(r"""'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|(?<![\w.])(?P<name>[^\W\d]\w*(?:\.\w+)*)""")
"""A text in quotes, or a name."""
_DOT: Final = "\N{MIDDLE DOT}"
"""Stands for a dot while a name is parsed, because Python allows it in names."""
_NODES: Final = (
    *(ast.Expr, ast.Constant, ast.Name, ast.Load, ast.BinOp, ast.UnaryOp, ast.BoolOp, ast.Compare, ast.IfExp, ast.Call),
    *(ast.Add, ast.Sub, ast.Mult, ast.Div, ast.FloorDiv, ast.Mod, ast.Pow, ast.USub, ast.UAdd, ast.Not),
    *(ast.And, ast.Or, ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE),
)


class ExpressionError(ValueError):
    """The text is not a valid expression, or it has no result for a value; the message is one line."""


class NoValue(ExpressionError):
    """The result depends on a name that has no value."""


def _number(value: Any) -> int | float:
    if not isinstance(value, (int, float)):
        raise TypeError(f"expected a number, not {shown(value)}")
    if isinstance(value, int) and not -MAX_INT <= value < MAX_INT:
        raise OverflowError("the number is too large")
    return value


def _arithmetic(function: Callable[..., Any]) -> Callable[..., Any]:
    """Restrict a function to numbers of at most 64 bits."""

    def bounded(*operands: Any) -> Any:
        return _number(function(*map(_number, operands)))

    return bounded


def _power(base: float, exponent: float) -> float:
    """Exponentiate as floats, which overflow where integers would grow without bound."""
    result = math.pow(base, exponent)
    whole = isinstance(base, int) and isinstance(exponent, int) and exponent >= 0
    return int(result) if whole and abs(result) < 2**53 else result


def _round(value: float, digits: int = 0) -> float:
    """Round as a float; Python would round an integer to -10**9 digits by computing a huge power of 10."""
    rounded = round(float(value), digits)
    return rounded if digits > 0 else int(rounded)


def _clamp(value: float, low: float, high: float) -> float:
    return max(low, min(high, value))


_OPERATORS: Final = {
    ast.Add: _arithmetic(operator.add),
    ast.Sub: _arithmetic(operator.sub),
    ast.Mult: _arithmetic(operator.mul),
    ast.Div: _arithmetic(operator.truediv),
    ast.FloorDiv: _arithmetic(operator.floordiv),
    ast.Mod: _arithmetic(operator.mod),
    ast.Pow: _arithmetic(_power),
    ast.USub: _arithmetic(operator.neg),
    ast.UAdd: _arithmetic(operator.pos),
    ast.Not: operator.not_,
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: _arithmetic(operator.lt),
    ast.LtE: _arithmetic(operator.le),
    ast.Gt: _arithmetic(operator.gt),
    ast.GtE: _arithmetic(operator.ge),
}

FUNCTIONS: Final = {
    **{f.__name__: _arithmetic(f) for f in (abs, bool, float, int, max, min)},
    **{f.__name__: _arithmetic(f) for f in (math.ceil, math.cos, math.exp, math.floor, math.log, math.log10)},
    **{f.__name__: _arithmetic(f) for f in (math.sin, math.sqrt, math.tan)},
    "clamp": _arithmetic(_clamp),
    "round": _arithmetic(_round),
    "holds": bool,
    "known": lambda value: True,
}
"""The functions that an expression may call; ``clamp(value, low, high)`` limits a number."""
_TOLERANT: Final = ("holds", "known")


class Expression:
    """A parsed expression in the variable ``value``, or in the given `names`. Raises :class:`ExpressionError`."""

    def __init__(self, text: str, names: Collection[str] = ("value",)) -> None:
        self.text: Final = text
        self.names: Final = tuple(names)
        self._node: Final = _parse(text, self.names)
        self._evaluator: Final = SimpleEval(operators=_OPERATORS, functions=FUNCTIONS, names={})
        self._evaluator.nodes[ast.BoolOp] = self._and_or
        self._plain_call: Final = self._evaluator.nodes[ast.Call]
        self._evaluator.nodes[ast.Call] = self._call

    def _call(self, node: ast.Call) -> Any:
        try:
            return self._plain_call(node)
        except NameNotDefined:
            if isinstance(node.func, ast.Name) and node.func.id in _TOLERANT:
                return False
            raise

    @cached_property
    def is_tolerant(self) -> bool:
        """True if the expression asks whether something is known."""
        return any(isinstance(part, ast.Name) and part.id in _TOLERANT for part in ast.walk(self._node))

    def _and_or(self, node: ast.BoolOp) -> Any:
        """Evaluate ``and`` or ``or`` in three-valued logic."""
        result, unknown = None, None
        for operand in node.values:
            try:
                result = self._evaluator.eval(self.text, previously_parsed=operand)
            except NameNotDefined as error:
                unknown = error
                continue
            if bool(result) is isinstance(node.op, ast.Or):
                return result
        if unknown is not None:
            raise unknown
        return result

    @cached_property
    def used(self) -> frozenset[str]:
        """The names that the expression uses."""
        return frozenset(part.id for part in ast.walk(self._node) if isinstance(part, ast.Name)) & {*self.names}

    def __call__(self, value: Any) -> Any:
        """Evaluate with this value bound to the first name. Raises :class:`ExpressionError`."""
        return self.of({self.names[0]: value})

    def of(self, values: Mapping[str, Any]) -> Any:
        """Evaluate with these named values. Raises :class:`ExpressionError`."""
        for value in values.values():
            if not isinstance(value, (bool, int, float, str, type(None))):
                what = type(value).__name__
                raise ExpressionError(f"{self.text!r} takes a number, a string or a boolean, not {what}")
        self._evaluator.names = dict(values)
        given = values.get("value") if self.names == ("value",) else dict(values)
        try:
            result = self._evaluator.eval(self.text, previously_parsed=self._node)
        except NameNotDefined as error:
            raise NoValue(f"{self.text!r}: there is no value for {error.name!r}") from None
        except (ArithmeticError, TypeError, ValueError) as error:
            raise ExpressionError(f"{self.text!r} has no result for {shown(given)}: {error}") from None
        if isinstance(result, float) and not math.isfinite(result):
            raise ExpressionError(f"{self.text!r} has no finite result for {shown(given)}")
        return result

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Expression) and (other.text, other.names) == (self.text, self.names)

    def __hash__(self) -> int:
        return hash((self.text, self.names))

    def __repr__(self) -> str:
        return f"Expression({self.text!r})"


def names_in(text: str) -> set[str]:
    """Return the words of an expression that may be names, rather than functions."""
    words = (found for found in _WORD.finditer(text) if found["name"])
    return {found["name"] for found in words if not text[found.end() :].lstrip().startswith("(")}


def _joined(names: Collection[str], found: re.Match[str]) -> str:
    return found["name"].replace(".", _DOT) if found["name"] in names else found[0]


def _parse(text: str, names: Collection[str]) -> ast.AST:
    """Parse the expression, rejecting disallowed syntax."""
    if len(text) > MAX_CHARS:
        raise ExpressionError(f"the expression is longer than {MAX_CHARS} characters")
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("error")  # reject what Python only warns about, such as 1if
            node: ast.AST = ast.parse(_WORD.sub(partial(_joined, names), text.strip()), mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        what = error.msg if isinstance(error, SyntaxError) else str(error)
        raise ExpressionError(f"{text!r} is not a valid expression: {what}") from None
    nodes = list(ast.walk(node))
    if len(nodes) > MAX_NODES:
        raise ExpressionError(f"the expression has more than {MAX_NODES} parts")
    called = {id(part.func) for part in nodes if isinstance(part, ast.Call)}
    for part in nodes:
        if isinstance(part, ast.Name):
            part.id = part.id.replace(_DOT, ".")
    for part in nodes:
        if id(part) not in called:
            _check(part, text, names)
    return node


def _check(node: ast.AST, text: str, names: Collection[str]) -> None:
    if not isinstance(node, _NODES):
        raise ExpressionError(f"{text!r}: {type(node).__name__} is not allowed in an expression")
    if isinstance(node, ast.Call):
        if node.keywords or not isinstance(node.func, ast.Name):
            raise ExpressionError(f"{text!r}: functions take plain arguments only")
        if node.func.id not in FUNCTIONS:
            raise ExpressionError(f"{text!r}: no function {node.func.id!r}; there are {', '.join(sorted(FUNCTIONS))}")
    elif isinstance(node, ast.Name) and node.id not in names:
        known = "the value is called 'value'" if names == ("value",) else f"there are {', '.join(sorted(names))}"
        raise ExpressionError(f"{text!r}: no name {node.id!r}; {known}")
    elif isinstance(node, ast.Constant) and not isinstance(node.value, (bool, int, float, str, type(None))):
        raise ExpressionError(f"{text!r}: {node.value!r} is not allowed in an expression")
