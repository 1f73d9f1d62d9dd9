"""Expressions in a configuration, such as ``(value - 32) / 1.8`` or ``'open' if value > 0.5 else 'shut'``. Pure.

simpleeval evaluates them, but its limits are not tight enough, so this module adds its own. An expression is parsed
once, and may contain only the node types listed below, none of which loops. Arithmetic takes only numbers, and results
must fit in 64 bits. Each node thus takes constant time, and there are at most :data:`MAX_NODES` of them.

A name may contain dots. One without a value is *unknown*: ``true or unknown`` is true, ``false and unknown`` is false,
and anything else that needs it has no result. ``known(x)`` is true if ``x`` has a result, and ``holds(x)`` if that
result is true; both are false for an unknown. The texts ``off``, ``no`` and ``false`` count as false.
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
from kvagents.framework.planning.calculations import QUANTITY
from kvagents.framework.planning.comparisons import fit_literals
from kvagents.framework.planning.expression_units import UnitConversion, results_of
from kvnode.model.literals import ANYTHING, Domain, Misfit, is_true, word_of

MAX_CHARS: Final = 1024
MAX_NODES: Final = 100
MAX_INT: Final = 2**63

_WORD: Final = re.compile(
    r"""
    '(?:\\.|[^'\\])*' | "(?:\\.|[^"\\])*"
    | (?P<operator> && | \|\| | !(?!=) | \b(?:AND|OR|NOT)\b )
    | (?<![\w.]) (?!0[xob]) (?P<number> \d+(?:\.\d+)? ) \s* (?P<unit>
        %(?=\s*(?:$|[),<>=!&|]|(?:and|or|if|else)\b))
        | (?!(?i:and|or|not|if|else|in|is)\b|[eE][-+]?\d) [°µA-Za-z]+[²³]?(?:/[a-z]+[²³]?)? (?!\w)
    )
    | (?<![\w.]) (?P<name> [^\W\d]\w*(?:\.\w+)* )
    """,
    re.VERBOSE,
)
"""A text in quotes, another spelling of an operator, a number with a unit, or a name."""
_SPELLINGS: Final = {"&&": "and", "||": "or", "!": "not", "AND": "and", "OR": "or", "NOT": "not"}
_ADVICE: Final = {
    r"\{\{": "write it without {{ }}",
    r"(?<![<>=!])=(?!=)|\bis\b": "compare with ==, !=, <= or >=",
    r"\d:\d\d": "hour is a number, such as 22.5; or use during",
    r"\d,\d": "write a decimal point, as in 21.5",
    r"[,&|]": "join conditions with and, or",
    r"\^": "write ** for a power",
}
"""Advice for an invalid expression, by what it has outside quotes."""
_DOT: Final = "\N{MIDDLE DOT}"
"""Stands for a dot while a name is parsed, because Python allows it in names."""
_NODES: Final = (
    *(ast.Expr, ast.Constant, ast.Name, ast.Load, ast.BinOp, ast.UnaryOp, ast.BoolOp, ast.Compare, ast.IfExp, ast.Call),
    *(ast.Add, ast.Sub, ast.Mult, ast.Div, ast.FloorDiv, ast.Mod, ast.Pow, ast.USub, ast.UAdd, ast.Not),
    *(ast.And, ast.Or, ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.In, ast.NotIn),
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
    """Limit a number. Unlike in a controller, `low` wins if the limits cross: a rule may compute either."""
    return max(low, min(high, value))


def _equal(one: Any, other: Any) -> bool:
    """Compare, with a word such as ``on`` equal to the boolean that it means."""
    has_boolean = isinstance(one, bool) or isinstance(other, bool)
    return bool(one == other) or (has_boolean and word_of(one) is word_of(other))


def _is_in(value: Any, among: Any) -> bool:
    if isinstance(among, tuple):
        return any(_equal(value, one) for one in among)
    if not isinstance(value, str) or not isinstance(among, str):
        raise TypeError("in takes a list such as ('eco', 'away'), or two texts")
    return value in among


def _next(value: Any, *options: Any) -> Any:
    """Return the option after `value`. The first one follows the last, and any other value."""
    if not options:
        raise TypeError("next needs a choice with options")
    return options[(options.index(value) + 1) % len(options)] if value in options else options[0]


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
    ast.Not: lambda value: not is_true(value),
    ast.Eq: _equal,
    ast.NotEq: lambda one, other: not _equal(one, other),
    ast.In: _is_in,
    ast.NotIn: lambda value, among: not _is_in(value, among),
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
    "next": _next,
    "holds": is_true,
    "known": lambda value: True,
}
"""The functions that an expression may call; ``clamp(value, low, high)`` limits a number."""
_TOLERANT: Final = ("holds", "known")


class Expression:
    """A parsed expression in the variable ``value``, or in the given `names`. Raises :class:`ExpressionError`.

    Its literals are fitted to the `domains` of its names. `misfits` describes those that do not fit. If calls have been
    replaced with names, `source` is parsed in place of the `text` that a person wrote. The result is converted to
    the unit of `result`.
    """

    def __init__(
        self,
        text: str,
        names: Collection[str] = ("value",),
        domains: Mapping[str, Domain] | None = None,
        source: str | None = None,
        *,
        result: Domain = ANYTHING,
    ) -> None:
        self.text: Final = text
        self.names: Final = tuple(names)
        tree = _parse(source or text, self.names)
        try:
            misfits = fit_literals(tree, domains or {})
            self.units: Final = UnitConversion(tree, domains or {}, result)
        except Misfit as error:
            raise ExpressionError(f"{text!r}: {error}") from None
        self.misfits: Final = [*misfits, *self.units.misfits]
        self._node: Final = self.units.tree
        _check(self._node, text, self.names)
        self._evaluator: Final = SimpleEval(operators=_OPERATORS, functions=FUNCTIONS, names={})
        self._evaluator.nodes[ast.BoolOp] = self._and_or
        self._evaluator.nodes[ast.IfExp] = self._if_else
        self._evaluator.nodes[ast.Tuple] = self._evaluator.nodes[ast.List] = self._list
        self._plain_call: Final = self._evaluator.nodes[ast.Call]
        self._evaluator.nodes[ast.Call] = self._call

    def _part(self, node: ast.AST) -> Any:
        return self._evaluator.eval(self.text, previously_parsed=node)

    def _if_else(self, node: ast.IfExp) -> Any:
        return self._part(node.body if is_true(self._part(node.test)) else node.orelse)

    def _list(self, node: ast.Tuple | ast.List) -> tuple[Any, ...]:
        return tuple(map(self._part, node.elts))

    @property
    def tree(self) -> ast.AST:
        """The parsed expression, which must not be changed."""
        return self._node

    @property
    def literals(self) -> list[Any]:
        """The constants that it can yield as they are: ``'a'`` and ``'b'`` in ``'a' if x else 'b'``."""
        return [node.value for node in results_of(self._node) if isinstance(node, ast.Constant)]

    @cached_property
    def meaning(self) -> str:
        """The expression as it was read."""
        return ast.unparse(self._node)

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
                result = self._part(operand)
            except NameNotDefined as error:
                unknown = error
                continue
            if is_true(result) is isinstance(node.op, ast.Or):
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
        if not isinstance(other, Expression):
            return False
        return (other.text, other.names, other.meaning) == (self.text, self.names, self.meaning)

    def __hash__(self) -> int:
        return hash((self.text, self.names))

    def __repr__(self) -> str:
        return f"Expression({self.text!r})"


def names_in(text: str) -> set[str]:
    """Return the words of an expression that may be names, rather than functions."""
    words = (found for found in _WORD.finditer(text) if found["name"])
    return {found["name"] for found in words if not text[found.end() :].lstrip().startswith("(")}


def with_names(text: str, new_name: Callable[[str], str]) -> str:
    """Replace each name in the text of an expression."""
    return _WORD.sub(lambda found: new_name(found["name"]) if found["name"] else found[0], text)


def written_tree(text: str) -> ast.expr:
    """Parse an expression without converting its literals and units. Raises :class:`ExpressionError`."""
    return _parse(text, names_in(text))


def _as_python(names: Collection[str], found: re.Match[str]) -> str:
    if found["operator"]:
        return f" {_SPELLINGS[found['operator']]} "
    if found["unit"]:
        return f"{QUANTITY}'{found['number']} {found['unit']}'"
    return found["name"].replace(".", _DOT) if found["name"] in names else found[0]


def _parse(text: str, names: Collection[str]) -> ast.expr:
    """Parse the expression, within the limits of its size."""
    if len(text) > MAX_CHARS:
        raise ExpressionError(f"the expression is longer than {MAX_CHARS} characters")
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("error")  # reject what Python only warns about, such as 1if
            node = ast.parse(_WORD.sub(partial(_as_python, names), text).strip(), mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        raise _invalid(text, "check its operators, quotes and parentheses") from None
    nodes = list(ast.walk(node))
    if len(nodes) > MAX_NODES:
        raise ExpressionError(f"the expression has more than {MAX_NODES} parts")
    for part in nodes:
        if isinstance(part, ast.Name):
            part.id = part.id.replace(_DOT, ".")
    return node


def _invalid(text: str, otherwise: str) -> ExpressionError:
    unquoted = _WORD.sub(lambda found: "" if found[0][0] in "'\"" or found["operator"] else found[0], text)
    advice = next((advice for sign, advice in _ADVICE.items() if re.search(sign, unquoted)), otherwise)
    return ExpressionError(f"{text!r} is not a valid expression: {advice}")


def _check(root: ast.AST, text: str, names: Collection[str]) -> None:
    """Reject disallowed syntax. A function may only be called, and a list may only follow ``in``."""
    nodes = list(ast.walk(root))
    placed = {node.func for node in nodes if isinstance(node, ast.Call)}
    for node in nodes:
        if isinstance(node, ast.Compare) and isinstance(node.ops[-1], (ast.In, ast.NotIn)):
            last = node.comparators[-1]
            if isinstance(last, (ast.Tuple, ast.List)):
                placed.add(last)
        if node not in placed:
            _check_part(node, text, names)


def _check_part(node: ast.AST, text: str, names: Collection[str]) -> None:
    if not isinstance(node, _NODES):
        raise _invalid(text, "use only the names, operators and functions that the reference of rules lists")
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
