"""Carries a unit through a calculation in a parsed expression. Pure.

Sums, constant factors, rounding, ``min``, ``max`` and the like keep the unit of their *terms*. So a calculation is
brought into another unit by converting each term, and ``round(freezer)`` then rounds in that unit. A bare number has
the unit of the values beside it.

°C and °F differ in their zero, so a term converts in one of two ways: a reading of 10 °C is 50 °F, and a difference of
10 °C is 18 °F. A reading has the *weight* 1, a difference has 0, and weights follow the arithmetic: ``a - b`` has 0,
and ``(a + b) / 2`` has 1. A thermometer's weight is known, but that of a number is not. Both are tried, and a choice
is valid if all that is compared has one weight, 0 or 1. In ``a - b > 4 °F``, that makes 4 °F a difference.

Several choices may be valid. They give the same result if the terms in doubt have one unit, as in
``a - 70 °F > 4 °F``. Otherwise the calculation is refused, as ``a - 2 °F > 18`` is.
"""

from __future__ import annotations

import ast
import math
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, product
from typing import Final, TypeGuard

from kvnode.model.literals import Domain, Misfit, quantity
from kvnode.model.units import DEGREES, conversion, scale_between

QUANTITY: Final = "u"
"""The prefix of a text that stands for a number with a unit, which Python cannot parse."""
READING: Final = 1
DIFFERENCE: Final = 0
MAX_TERMS_IN_DOUBT: Final = 8
_ROUNDINGS: Final = ("round", "int", "floor", "ceil")
_FACTOR_TOLERANCE: Final = 0.009
"""People write 0.56 for 5/9, and 1.6 for the kilometres of a mile."""
_EXACT_DIGITS: Final = 9

Weights = Mapping[ast.expr, int]


class Unclear(Misfit):
    """A calculation whose unit cannot be told. It can still be evaluated as it is written."""


def is_quantity(node: ast.AST) -> TypeGuard[ast.Constant]:
    """Return True for a number with a unit that has not been converted yet."""
    return isinstance(node, ast.Constant) and node.kind == QUANTITY


def literal_of(node: ast.AST) -> tuple[float | None, str | None]:
    """Return the number and the unit of a literal, as far as it has them."""
    if is_quantity(node):
        return quantity(str(node.value)) or (None, None)
    return _constant(node), None


def _constant(node: ast.AST) -> float | None:
    """Return the value of a bare number, such as ``-2`` or ``9 / 5``."""
    match node:
        case ast.Constant(int(number) | float(number)) if abs(number) < 2**63:
            return number
        case ast.UnaryOp(ast.USub(), operand) if (magnitude := _constant(operand)) is not None:
            return -magnitude
        case ast.BinOp(left, ast.Div(), right) if (divisor := _constant(right)) and (dividend := _constant(left)):
            return dividend / divisor
    return None


def _scaling(node: ast.AST) -> tuple[ast.expr, float] | None:
    """Split a product with a constant into the other operand and the factor."""
    match node:
        case ast.BinOp(left, ast.Mult(), right) if factor := _constant(right):
            return left, factor
        case ast.BinOp(left, ast.Mult(), right) if factor := _constant(left):
            return right, factor
        case ast.BinOp(left, ast.Div() | ast.FloorDiv(), right) if divisor := _constant(right):
            return left, 1 / divisor
    return None


def operands_of(node: ast.AST) -> list[ast.expr]:
    """Return the operands that must have one unit. Except in a comparison, the result has it too."""
    match node:
        case ast.Compare(left, _, [ast.Tuple(others) | ast.List(others)]) | ast.Compare(left, _, others):
            return [left, *others]
        case ast.BinOp(left, ast.Add() | ast.Sub(), right) | ast.IfExp(_, left, right):
            return [left, right]
        case ast.UnaryOp(ast.USub() | ast.UAdd(), operand):
            return [operand]
        case ast.Call(ast.Name("min" | "max" | "clamp" | "abs" | "float"), arguments):
            return arguments
        case ast.Call(ast.Name(function), arguments) if function in _ROUNDINGS:
            return arguments[:1]
        case ast.BoolOp(ast.Or(), [ast.Name() as name, fallback]) if literal_of(fallback)[0] is not None:
            return [name, fallback]
    scaling = _scaling(node)
    return [] if scaling is None else [scaling[0]]


def _parts(node: ast.AST) -> Iterator[ast.AST]:
    """Yield a node and all that it is computed from, without conditions."""
    match node:
        case ast.Compare() | ast.UnaryOp(ast.Not()) | ast.Call(ast.Name("known" | "holds" | "bool")):
            return
        case ast.Call(_, arguments):
            children: Sequence[ast.AST] = arguments
        case _:
            children = operands_of(node) or list(ast.iter_child_nodes(node))
    yield node
    for child in children:
        yield from _parts(child)


class Calculation:
    """The `sides` of a comparison, or one result, seen as amounts of the quantity that `unit` measures."""

    def __init__(self, sides: Sequence[ast.expr], domains: Mapping[str, Domain], unit: str) -> None:
        self._sides: Final = sides
        self._domains: Final = domains
        self._unit: Final = unit
        self._parts: Final = [part for side in sides for part in _parts(side)]
        self.terms: Final = [term for side in sides for term in self._terms(side)]
        self.factors: Final = [scaling[1] for scaling in map(_scaling, self._parts) if scaling is not None]
        names = [part for part in self._parts if isinstance(part, ast.Name)]
        self.stored_unit: Final = next(filter(None, map(self._own_unit, names)), None)
        """The unit of its values, and so of its bare numbers. None if no value measures this quantity."""

    def _own_unit(self, node: ast.AST) -> str | None:
        """Return the unit of a name or a literal, if it measures this quantity."""
        _, unit = literal_of(node)
        if isinstance(node, ast.Name) and node.id in self._domains:
            unit = self._domains[node.id].unit
        return unit if scale_between(unit, self._unit) else None

    def _has_unit(self, node: ast.AST) -> bool:
        return any(map(self._own_unit, _parts(node)))

    def _terms(self, node: ast.expr) -> Iterator[ast.expr]:
        operands = operands_of(node)
        if operands and self._has_unit(node):
            for operand in operands:
                yield from self._terms(operand)
        else:
            yield node

    def _unit_of(self, term: ast.expr) -> str:
        return self._own_unit(term) or self.stored_unit or self._unit

    @property
    def rounds(self) -> bool:
        """True if it rounds, so that the unit in which it is done matters."""
        return any(isinstance(part, ast.Call) and ast.unparse(part.func) in _ROUNDINGS for part in self._parts)

    @property
    def is_linear(self) -> bool:
        """False if a value loses its unit on the way, as in ``a / b`` or ``sqrt(a)``."""
        return all(self._own_unit(term) or not self._has_unit(term) for term in self.terms)

    @property
    def keeps_scale(self) -> bool:
        """True if it has no factors, or only those of an average."""
        weights = {term: READING if self._has_unit(term) else DIFFERENCE for term in self.terms}
        return not self.factors or self._common_weight(self._sides, weights) == READING

    @property
    def adds_bare_number(self) -> bool:
        """True for a sum such as ``freezer + 18``, which may be meant as the distance from -18."""
        sums = [part for part in self._parts if isinstance(part, ast.BinOp) and self._has_unit(part)]
        return any(not self._has_unit(operand) for part in sums for operand in operands_of(part))

    def converts_itself(self, unit: str | None) -> bool:
        """Return True if it has the factor that leads to `unit`, as ``temp * 9 / 5 + 32`` has for °F."""
        scale = scale_between(self.stored_unit, unit)
        if scale is None or scale == 1:
            return False
        factors = [*self.factors, *map(math.prod, combinations(self.factors, 2))]
        return any(math.isclose(abs(factor), scale, rel_tol=_FACTOR_TOLERANCE) for factor in factors)

    def converted_terms(self, unit: str, result: Domain | None = None) -> dict[ast.AST, ast.expr]:
        """Return the replacements that bring it into `unit`. A comparison has no `result`. Raises :class:`Unclear`."""
        weights: Weights = dict.fromkeys(self.terms, DIFFERENCE)
        if unit in DEGREES and any(self._unit_of(term) != unit for term in self.terms):
            weights = self._weights(result)
        return {term: _converted(term, self._unit_of(term), unit, weights[term]) for term in self.terms}

    def _weights(self, result: Domain | None) -> Weights:
        """Decide which terms are readings, and which are differences."""
        choices = list(self._valid_choices())
        has_arithmetic = any(isinstance(part, ast.BinOp) for part in self._parts)
        is_plain_limit = not has_arithmetic and any(map(is_quantity, self.terms))
        if is_plain_limit or (result is not None and result.kind is not None):
            choices = [(weights, total) for weights, total in choices if total == READING] or choices
        if not choices:
            raise Unclear("expected a temperature or a difference of two, such as (a + b) / 2 or a - b")
        in_doubt = [term for term in self.terms if len({weights[term] for weights, _ in choices}) > 1]
        units: set[str | None] = set(map(self._unit_of, in_doubt))
        if result is not None and len({total for _, total in choices}) > 1:
            units.add(result.unit)
        if len(units) > 1:
            raise Unclear(_doubt(in_doubt[0]))
        return choices[0][0]

    def _valid_choices(self) -> Iterator[tuple[Weights, float]]:
        """Yield the possible weights of the terms, each with the weight of the whole."""
        options = [self._possible_weights(term) for term in self.terms]
        if math.prod(map(len, options)) > 2**MAX_TERMS_IN_DOUBT:  # a long list of readings is still clear
            options = [possible[:1] for possible in options]
            if any(isinstance(part, ast.BinOp) for part in self._parts):
                raise Unclear(f"expected at most {MAX_TERMS_IN_DOUBT} numbers; move a part into a rule with compute")
        for chosen in product(*options):
            weights = dict(zip(self.terms, chosen, strict=True))
            total = self._common_weight(self._sides, weights)
            if total in (READING, DIFFERENCE):
                yield weights, total

    def _possible_weights(self, term: ast.expr) -> tuple[int, ...]:
        if isinstance(term, ast.Name) and self._own_unit(term):
            domain = self._domains[term.id]
            if domain.is_difference:
                return (DIFFERENCE,)
            if domain.kind is not None:
                return (READING,)
        return READING, DIFFERENCE

    def _common_weight(self, nodes: Sequence[ast.expr], weights: Weights) -> float:
        """Return the weight that all these nodes have, or NaN."""
        distinct = {self._weight(node, weights) for node in nodes}
        rounded = {round(weight, _EXACT_DIGITS) for weight in distinct}
        return rounded.pop() if len(rounded) == 1 else math.nan

    def _weight(self, node: ast.expr, weights: Weights) -> float:
        if node in weights:
            return weights[node]
        if (scaling := _scaling(node)) is not None:
            operand, factor = scaling
            return factor * self._weight(operand, weights)
        match node:
            case ast.BinOp(left, ast.Add(), right):
                return self._weight(left, weights) + self._weight(right, weights)
            case ast.BinOp(left, ast.Sub(), right):
                return self._weight(left, weights) - self._weight(right, weights)
            case ast.UnaryOp(ast.USub(), operand):
                return -self._weight(operand, weights)
            case ast.Call(ast.Name("abs"), [operand]) if self._weight(operand, weights) != DIFFERENCE:
                return math.nan
        return self._common_weight(operands_of(node), weights)


def _doubt(term: ast.expr) -> str:
    if literal_of(term)[0] is not None:
        advice = "write all numbers with the same unit, as in temp - 2 °F"
    elif isinstance(term, ast.Name):
        advice = "give it kind: temperature, or multiply a difference in °C by 1.8 for °F"
    else:
        advice = "compute it as a value with kind: temperature"
    return f"{text_of(term)} may be a temperature or a difference; {advice}"


def text_of(node: ast.AST) -> str:
    """Spell a part of an expression for a message."""
    text = ast.unparse(node)
    for literal in filter(is_quantity, ast.walk(node)):
        text = text.replace(ast.unparse(literal), str(literal.value))
    return text


def _converted(term: ast.expr, old: str, new: str, weight: int) -> ast.expr:
    number, written_unit = literal_of(term)
    convert = conversion(old, new, is_difference=weight == DIFFERENCE)
    if number is not None and written_unit in (None, old):
        number = convert(number) if convert else number
        return ast.Constant(int(number) if convert and float(number).is_integer() else number)
    if convert is None or isinstance(term, ast.Constant):
        return term
    formula = ast.BinOp(term, ast.Mult(), ast.Constant(scale_between(old, new)))
    if offset := convert(0):
        formula = ast.BinOp(formula, ast.Add(), ast.Constant(offset))
    return ast.Call(ast.Name("round", ast.Load()), [formula, ast.Constant(_EXACT_DIGITS)], [])
