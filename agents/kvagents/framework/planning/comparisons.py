"""Fits the literals in a parsed expression to the points that they are compared with. Pure.

``dry == 'on'`` becomes ``dry == True``.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Final

from kvagents.framework.planning.calculations import is_quantity
from kvnode.model.literals import WORDS, Domain, Misfit

_ORDERINGS: Final = (ast.Lt, ast.LtE, ast.Gt, ast.GtE)


def fit_literals(root: ast.AST, domains: Mapping[str, Domain]) -> list[str]:
    """Rewrite the tree, and return its mistakes. `domains` has the names of declared points.

    Raises :class:`Misfit` if the expression could have no result at all.
    """
    for node in ast.walk(root):
        _complete(node, domains)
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
                raise Misfit(
                    f"{name} has no options for next to choose from; give it some, such as options: [eco, comfort]"
                )
            node.args += map(ast.Constant, domains[name].options)


def _mistakes(node: ast.AST, domains: Mapping[str, Domain]) -> Iterator[str]:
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
        for name, constant in pairs:
            if isinstance(name, ast.Name) and name.id in domains and isinstance(constant, ast.Constant):
                try:
                    _fit(constant, domains[name.id], is_ordered=isinstance(operator, _ORDERINGS))
                except Misfit as error:
                    yield f"{name.id}: {error}"


def _fit(constant: ast.Constant, domain: Domain, *, is_ordered: bool) -> None:
    value = constant.value
    is_threshold = is_ordered and isinstance(value, (int, float)) and (domain.type != "boolean" or 0 <= value <= 1)
    if not is_threshold and not is_quantity(constant):
        constant.value = domain.fit(value)
