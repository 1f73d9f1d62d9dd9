"""Tells whether a user may read anything of what a stream covers.

Streams are filtered path by path. One that has lost its last right would report its entries as deleted, and then stay
silent for ever, so the node ends it instead.
"""

from __future__ import annotations

from collections.abc import Collection
from itertools import islice
from typing import Final

from kvnode.core.path import Path, Pattern, Wildcard
from kvnode.core.tree import Tree
from kvnode.security.rights import READ, Rule, is_excepted

from .gate import Gate
from .rows import Scope

MAX_EXAMINED: Final = 10_000
"""The number of entries that are searched for a right that no rule names, such as one on a part of a device."""


def patterns_of(scope: Scope) -> list[Pattern]:
    """Return a pattern that matches at least the paths of a scope."""
    top = Path.from_key(scope.low)
    if scope.levels == len(top):
        return [Pattern.exact(top)]
    return [scope.pattern or Pattern.below(top)]


def sees_any(gate: Gate, patterns: Collection[Pattern], tree: Tree) -> bool:
    """Return True if the user may read a path that matches one of the patterns."""
    view = gate.view
    if view is None:
        return True
    for pattern in patterns:
        if view(pattern.prefix) or any(_reaches(rule, pattern) for rule in gate.rights.rules):
            return True
    keys = (key for pattern in patterns if not pattern.is_exact for key, _ in tree.scan(pattern.prefix))
    return any(view(Path.from_key(key)) for key in islice(keys, MAX_EXAMINED))


def _reaches(rule: Rule, pattern: Pattern) -> bool:
    """Return False if it is certain that a rule names no path of the pattern."""
    if rule.mode != READ:
        return False
    if pattern.is_exact:
        return rule.covers(pattern.prefix, READ)
    if pattern.prefix[:1] == ("@",) and rule.pattern.prefix[:1] != ("@",):
        return False
    if any(_hides_subtree(exception, pattern.prefix) for exception in rule.except_):
        return False
    for granted, wanted in zip(rule.pattern.elements, pattern.elements, strict=False):
        if Wildcard.MANY in (granted, wanted):
            return True
        if granted != wanted and Wildcard.ONE not in (granted, wanted):
            return False
    return True


def _hides_subtree(exception: Pattern, top: Path) -> bool:
    return exception.elements[-1:] != (Wildcard.ONE,) and is_excepted(exception, top)
