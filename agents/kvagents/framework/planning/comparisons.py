"""Fits the literals in a parsed expression to the points that they are compared with. Pure.

``dry == 'on'`` becomes ``dry == True``, and ``power > 2 kW`` becomes ``power > 2000``.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import pairwise
from typing import Final

from kvnode.model.kinds import kinds
from kvnode.model.literals import WORDS, Domain, Misfit

QUANTITY: Final = "u"
"""The prefix of a text that stands for a number with a unit, which Python cannot parse."""
_CALCULATIONS: Final = (ast.Compare, ast.BinOp, ast.UnaryOp, ast.Call)
_ORDERINGS: Final = (ast.Lt, ast.LtE, ast.Gt, ast.GtE)


def fit_literals(root: ast.AST, domains: Mapping[str, Domain]) -> list[str]:
    """Rewrite the tree, and return its mistakes. `domains` has the names of declared points.

    Raises :class:`Misfit` if the expression could have no result at all.
    """
    for node in ast.walk(root):
        _complete(node, domains)
    parents = {child: node for node in ast.walk(root) for child in ast.iter_child_nodes(node)}
    for node in ast.walk(root):
        if isinstance(node, ast.Constant) and node.kind == QUANTITY:
            number = _converted(node, parents, domains)
            node.kind = None
            if isinstance(parents.get(node), _CALCULATIONS):  # a result stays a text, which its own point converts
                node.value = number
    return [mistake for node in ast.walk(root) for mistake in _mistakes(node, domains)]


def _complete(node: ast.AST, domains: Mapping[str, Domain]) -> None:
    """Read ``on`` and ``off`` as constants where one is expected, and give ``next`` the options of its argument."""

    def literal(part: ast.expr) -> ast.expr:
        is_word = isinstance(part, ast.Name) and part.id.lower() in WORDS and part.id not in domains
        return ast.Constant(WORDS[ast.unparse(part).lower()]) if is_word else part

    match node:
        case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[ast.Constant() as only]):
            node.comparators = [ast.Tuple([only], ast.Load())]
        case ast.Compare():
            node.comparators = list(map(literal, node.comparators))
        case ast.Tuple() | ast.List():
            node.elts = list(map(literal, node.elts))
        case ast.IfExp():
            node.body, node.orelse = literal(node.body), literal(node.orelse)
        case ast.Call(func=ast.Name("next"), args=[ast.Name(name)]) if name in domains:
            if not domains[name].options:
                raise Misfit(f"{name} has no options for next to choose from")
            node.args += map(ast.Constant, domains[name].options)


def _converted(quantity: ast.Constant, parents: Mapping[ast.AST, ast.AST], domains: Mapping[str, Domain]) -> float:
    """Convert a quantity to the unit of the nearest name that measures the same."""
    is_negated = isinstance(sign := parents.get(quantity), ast.UnaryOp) and isinstance(sign.op, ast.USub)
    text = f"-{quantity.value!s}" if is_negated else str(quantity.value)
    names: list[str] = []
    around = parents.get(quantity)
    while isinstance(around, _CALCULATIONS):
        called = [part.func for part in ast.walk(around) if isinstance(part, ast.Call)]
        names += [part.id for part in ast.walk(around) if isinstance(part, ast.Name) and part not in called]
        around = parents.get(around)
    candidates = [domains[name] for name in names if name in domains]
    if len(candidates) < len(names) or not names:  # a point that is not declared yet will have its kind's unit
        candidates += [Domain(kind, kind.unit) for kind in kinds().values()]
    for domain in candidates:
        with suppress(Misfit):
            number: float = domain.fit(text)
            is_shifted = domain.fit(f"0 {text.partition(' ')[2]}") != 0
            is_plain = len(set(names)) <= 1 and not isinstance(parents.get(quantity), ast.BinOp)
            if domain.unit and (is_plain or not is_shifted):  # a difference in °F converts in another way
                return -number if is_negated else number
    units = " and ".join(dict.fromkeys(domains[name].unit or "no unit" for name in names if name in domains))
    raise Misfit(f"cannot convert {text}" + (f" to {units}" if units else ""))


def _mistakes(node: ast.AST, domains: Mapping[str, Domain]) -> Iterator[str]:
    if isinstance(node, ast.BinOp) and isinstance(node.op, (ast.Add, ast.Sub)):
        yield from _mixed_units(node.left, node.right, domains)
    match node:
        case ast.BoolOp(ast.Or(), [ast.Compare(ast.Name(one), [ast.Eq()]), ast.Constant(str(text)), *_]):
            if one in domains and text in domains[one].options:
                yield f"or {text!r} is always true: write {one} in (..., {text!r})"
    if not isinstance(node, ast.Compare):
        return
    for operator, (left, right) in zip(node.ops, pairwise([node.left, *node.comparators]), strict=True):
        if isinstance(right, (ast.Tuple, ast.List)):
            pairs = [(left, item) for item in right.elts]
        else:
            pairs = [] if isinstance(operator, (ast.In, ast.NotIn)) else [(left, right), (right, left)]
            yield from _mixed_units(left, right, domains)
        for name, constant in pairs:
            if isinstance(name, ast.Name) and name.id in domains and isinstance(constant, ast.Constant):
                try:
                    _fit(constant, domains[name.id], is_ordered=isinstance(operator, _ORDERINGS))
                except Misfit as error:
                    yield f"{name.id}: {error}"


def _fit(constant: ast.Constant, domain: Domain, *, is_ordered: bool) -> None:
    value = constant.value
    is_threshold = is_ordered and isinstance(value, (int, float)) and (domain.type != "boolean" or 0 <= value <= 1)
    if not is_threshold:
        constant.value = domain.fit(value)


def _mixed_units(left: ast.expr, right: ast.expr, domains: Mapping[str, Domain]) -> Iterator[str]:
    if isinstance(left, ast.Name) and isinstance(right, ast.Name) and left.id in domains and right.id in domains:
        one, other = domains[left.id].unit, domains[right.id].unit
        if one and other and one != other:
            yield f"{left.id} is in {one}, but {right.id} is in {other}"
