"""Converts the quantities in a parsed expression, and its result, and finds units that do not match. Pure.

``power > 2 kW`` becomes ``power > 2000``. :mod:`.calculations` explains how temperatures are converted.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import combinations
from typing import Final

from kvagents.framework.planning.calculations import (
    QUANTITY,
    Calculation,
    Unclear,
    is_quantity,
    literal_of,
    operands_of,
    text_of,
)
from kvnode.model.kinds import kind, kinds
from kvnode.model.literals import Domain, Misfit
from kvnode.model.units import CELSIUS, DEGREES, scale_between

_CALCULATIONS: Final = (ast.Compare, ast.BinOp, ast.UnaryOp, ast.Call)


def results_of(node: ast.expr) -> list[ast.expr]:
    """Return the parts that an expression can yield: ``a`` and ``b`` in ``a if x else b``."""
    if isinstance(node, ast.IfExp):
        return [*results_of(node.body), *results_of(node.orelse)]
    return [node]


def how_to_convert(value: object, unit: str) -> str:
    """Return the advice for a value that is needed in another unit. A new ``unit`` alone would only relabel it."""
    return f"convert {value} where it is read, with scale or expr, and then give it unit: {unit}"


def _how_to_match(operands: Mapping[str, ast.expr], result: Domain) -> str:
    """Advise converting one of two operands, given by their units: to the unit of the result, or the smaller one."""
    unit, other = operands
    if result.unit == other or (result.unit != unit and (scale_between(other, unit) or 1) < 1):
        unit, other = other, unit
    text = text_of(operands[other])
    if unit in DEGREES:
        return how_to_convert(text, unit)
    term = f"({text})" if isinstance(operands[other], ast.BinOp) else text
    return f"write {term} * {scale_between(other, unit):.15g} in place of {text}"


class UnitConversion:
    """Rewrites the `tree` of an expression whose result goes to `result`. Raises :class:`Misfit` if it cannot run."""

    def __init__(self, tree: ast.expr, domains: Mapping[str, Domain], result: Domain) -> None:
        self.tree = tree
        self._domains: Final = domains
        self.misfits: Final[list[str]] = []
        self.warnings: Final[list[str]] = []
        self.converts_result = False
        self.is_temperature = False
        """True if the result is certain to be in the degrees of `result`, whatever text follows it."""
        units = {domain.unit for domain in domains.values()} - {None}
        needs_check = result.unit is not None or len(units) > 1
        if not needs_check and not any(map(is_quantity, ast.walk(tree))):
            return
        self._join_signs()
        self.is_temperature = result.unit in DEGREES and all(map(self._is_temperature, results_of(self.tree)))
        for node in list(ast.walk(self.tree)):
            self.misfits.extend(self._mixed_units(node, result))
        for node in list(ast.walk(self.tree)):
            if isinstance(node, ast.Compare):
                self._convert_comparison(node)
        for node in results_of(self.tree):
            if not is_quantity(node):  # that stays a text, which its own point converts
                self._convert_result(node, result)
        self._convert_other_quantities()

    def _replace(self, replacements: Mapping[ast.AST, ast.expr]) -> None:
        self.tree = _Replacer(replacements).visit(self.tree)

    def _join_signs(self) -> None:
        """Make the minus a part of its quantity: -4 °F is not the opposite of 4 °F."""
        for node in list(ast.walk(self.tree)):
            match node:
                case ast.UnaryOp(ast.USub(), operand) if is_quantity(operand):
                    self._replace({node: ast.Constant(f"-{operand.value!s}", QUANTITY)})

    def _is_temperature(self, node: ast.expr) -> bool:
        if isinstance(node, ast.Constant):
            return literal_of(node)[0] is None
        calculation = Calculation([node], self._domains, CELSIUS)
        if calculation.stored_unit is None or calculation.adds_bare_number:
            return False
        return calculation.is_linear and calculation.keeps_scale

    def _mixed_units(self, node: ast.AST, result: Domain) -> Iterator[str]:
        if isinstance(node, ast.IfExp) and result.unit and results_of(node)[0] in results_of(self.tree):
            return  # each result is converted on its own
        operands = operands_of(node)
        if len(operands) < 2:
            return
        measured = [(operand, unit) for operand in operands if (unit := self._unit_of(operand))]
        for (left, left_unit), (right, right_unit) in combinations(measured, 2):
            scale = scale_between(left_unit, right_unit)
            mismatch = f"{text_of(left)} is in {left_unit}, but {text_of(right)} is in {right_unit}"
            are_names = isinstance(left, ast.Name) and isinstance(right, ast.Name)
            if scale not in (None, 1):
                yield f"{mismatch}: {_how_to_match({left_unit: left, right_unit: right}, result)}"
            elif scale is None and are_names and isinstance(node, (ast.Compare, ast.BinOp)):
                yield mismatch

    def _unit_of(self, node: ast.expr) -> str | None:
        """Return the unit of a calculation, unless a factor may have changed it."""
        for name in _names_in(node):
            if name in self._domains and (unit := self._domains[name].unit):
                calculation = Calculation([node], self._domains, unit)
                if calculation.is_linear and calculation.keeps_scale and calculation.stored_unit:
                    return calculation.stored_unit
        return None

    def _of_degrees(self, sides: Sequence[ast.expr]) -> Calculation:
        """Read a calculation with degrees in it. If none of its values is declared yet, they are thermometers."""
        calculation = Calculation(sides, self._domains, CELSIUS)
        if calculation.stored_unit is not None:
            return calculation
        thermometer = Domain(kind("temperature"), CELSIUS)
        assumed = {name: thermometer for side in sides for name in _names_in(side)}
        return Calculation(sides, {**assumed, **self._domains}, CELSIUS)

    def _convert_comparison(self, node: ast.Compare) -> None:
        for side in operands_of(node):
            number, unit = literal_of(side)
            if unit is not None and Calculation(operands_of(node), self._domains, unit).converts_itself(unit):
                self._replace({side: ast.Constant(number)})
        sides = operands_of(node)
        literals = self._degrees_in(sides)
        if not literals:
            return
        calculation = self._of_degrees(sides)
        if calculation.stored_unit is None:
            return
        unit = str(literal_of(literals[0])[1]) if calculation.rounds else calculation.stored_unit
        try:
            self._replace(calculation.converted_terms(unit))
        except Unclear as error:
            complaint = f"cannot convert {text_of(literals[0])}: {error}"
            if not set(literals) <= set(sides) or len(set(_names_in(node))) > 1:
                raise Misfit(complaint) from None
            self.misfits.append(complaint)  # a stored rule goes on, and takes its limit for a reading
            stored = Domain(unit=calculation.stored_unit)
            self._replace({literal: ast.Constant(stored.fit(text_of(literal))) for literal in literals})

    def _degrees_in(self, sides: Sequence[ast.expr]) -> list[ast.expr]:
        terms = Calculation(sides, self._domains, CELSIUS).terms
        return [term for term in terms if literal_of(term)[1] in DEGREES]

    def _convert_result(self, node: ast.expr, result: Domain) -> None:
        literals = self._degrees_in([node])
        if literals:
            calculation = self._of_degrees([node])
            if result.unit not in DEGREES and calculation.keeps_scale:
                result = Domain(unit=calculation.stored_unit)
        elif result.unit is not None:
            calculation = Calculation([node], self._domains, result.unit)
        else:
            return
        scale = scale_between(calculation.stored_unit, result.unit)
        if result.unit is None or scale is None or calculation.converts_itself(result.unit):
            return
        if scale == 1 and not literals:
            return
        if result.unit not in DEGREES and not (calculation.is_linear and calculation.keeps_scale):
            if calculation.is_linear:
                advice = f"if it is still in {calculation.stored_unit}, multiply it by {scale:g}"
                self.warnings.append(f"{text_of(node)} is taken to be in {result.unit}; {advice}")
            return
        try:
            self._replace(calculation.converted_terms(result.unit, result))
            self.converts_result = True
        except Unclear as error:
            complaint = f"cannot convert {text_of(node)} to {result.unit}: {error}"
            if literals:
                raise Misfit(complaint) from None
            self.misfits.append(complaint)

    def _convert_other_quantities(self) -> None:
        parents = {child: node for node in ast.walk(self.tree) for child in ast.iter_child_nodes(node)}
        for literal in filter(is_quantity, ast.walk(self.tree)):
            around = list(_calculations_around(literal, parents))
            names = [name for calculation in around for name in _names_in(calculation)]
            number = self._in_nearest_unit(str(literal.value), names)
            literal.kind = None
            if around:
                literal.value = number

    def _in_nearest_unit(self, text: str, names: Sequence[str]) -> float:
        """Convert a quantity to the unit of the first of these names that measures the same."""
        declared = [self._domains[name] for name in names if name in self._domains]
        candidates = list(declared)
        if len(declared) < len(names) or not names:  # a point that is not declared yet will have its kind's unit
            candidates += [Domain(usual, usual.unit) for usual in kinds().values()]
        for domain in candidates:
            with suppress(Misfit):
                number: float = domain.fit(text)
                is_shifted = domain.fit(f"0 {text.partition(' ')[2]}") != 0
                if domain.unit and not (is_shifted and names):
                    return number
        units = " and ".join(dict.fromkeys(domain.unit or "no unit" for domain in declared))
        target = f" to {units}" if units else ""
        raise Misfit(f"cannot convert {text}{target}: write a bare number in the value's own unit, as in temp > 21")


class _Replacer(ast.NodeTransformer):
    def __init__(self, replacements: Mapping[ast.AST, ast.expr]) -> None:
        self._replacements: Final = replacements

    def generic_visit(self, node: ast.AST) -> ast.AST:
        return self._replacements.get(node) or super().generic_visit(node)


def _names_in(node: ast.AST) -> list[str]:
    called = {part.func for part in ast.walk(node) if isinstance(part, ast.Call)}
    return [part.id for part in ast.walk(node) if isinstance(part, ast.Name) and part not in called]


def _calculations_around(node: ast.AST, parents: Mapping[ast.AST, ast.AST]) -> Iterator[ast.AST]:
    """Yield the calculations that a node is a part of, from the inside out."""
    while (parent := parents.get(node)) is not None:
        if isinstance(parent, _CALCULATIONS):
            yield parent
        elif node not in operands_of(parent) and not isinstance(parent, (ast.Tuple, ast.List)):
            return
        node = parent
