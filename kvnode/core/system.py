"""Interprets the system tree below ``@``: members, closed incarnations, policies and volatile patterns.

Siblings of such an entry are concurrent statements, and all of them count: a node that one side of a partition
retired and the other one renewed is a member.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, TypeVar

from .entry import Siblings, Version, plain
from .history import NOTHING, Keep
from .path import Path, PathError, Pattern, key_range_end, path_key, pattern
from .policy import NEWEST, Policy, R, Rules
from .ticks import Incarnation, is_incarnation
from .tree import Tree

SYSTEM: Final = "@"
SYSTEM_KEY: Final = path_key((SYSTEM,))
_AFTER_SYSTEM: Final = key_range_end(SYSTEM_KEY)
NODES: Final = path_key((SYSTEM, "nodes"))
PARTIAL: Final = path_key((SYSTEM, "partial"))
POLICY: Final = path_key((SYSTEM, "policy"))
HISTORY: Final = path_key((SYSTEM, "history"))
TYPES: Final = path_key((SYSTEM, "types"))
VOLATILE: Final = path_key((SYSTEM, "volatile"))

T = TypeVar("T")
Complain = Callable[[str, str], None]
"""A callback that receives the pattern of an invalid entry, and the error."""


def member(key: bytes) -> str | None:
    """Return the name whose entry below ``@.nodes`` has this key, or None for any other key."""
    path = Path.from_key(key)
    name = path[2] if len(path) == 3 and key.startswith(NODES) else None
    return name if isinstance(name, str) else None


def owns(siblings: Siblings) -> bool:
    """Return whether an entry below ``@.nodes`` makes its name a member."""
    return any(not v.is_tombstone for v in siblings)


def flagged(tree: Tree, name: str, flag: str) -> bool:
    """Return whether a member's record has a flag, such as ``metered`` or ``nat``."""
    return any(record.get(flag) is True for record in maps_in(tree.at((SYSTEM, "nodes", name))))


def closed(siblings: Siblings) -> frozenset[Incarnation]:
    """Return the incarnations that a node's record closes (R3)."""
    return frozenset(i for row in maps_in(siblings) for i in closed_by(row))


def closed_by(record: Mapping[str, object]) -> list[Incarnation]:
    """Return the incarnations that a node's record closes."""
    listed = record.get("closes")
    return [i for i in listed if isinstance(i, str) and is_incarnation(i)] if isinstance(listed, list) else []


class Faults:
    """Faulty entries of one kind: each is reported, and reported as resolved once it is corrected or deleted."""

    def __init__(self, kind: str, report: Callable[..., None]) -> None:
        self._kind: Final = kind
        self._report: Final = report
        self._standing: frozenset[str] = frozenset()

    def of(self, read: Callable[[Tree, Complain], T], tree: Tree) -> T:
        """Return the result of `read` on the tree. Its complaints become the current faults."""
        found: dict[str, str] = {}
        result = read(tree, found.__setitem__)
        for where in sorted(self._standing.difference(found)):
            self._report(self._kind, where, f"the entry for {where} is no longer invalid", resolved=True)
        for where, why in found.items():
            self._report(self._kind, where, why)
        self._standing = frozenset(found)
        return result


def rules(tree: Tree, complain: Complain) -> Rules[Policy]:
    """Read the policies below ``@.policy``. Call `complain` with the pattern and error of each invalid one."""
    return Rules(NEWEST, _read_rules(tree, POLICY, _policy, complain))


def keeps(tree: Tree, complain: Complain) -> Rules[Keep]:
    """Read the retention rules below ``@.history``. Call `complain` with the pattern and error of each invalid one."""
    return Rules(NOTHING, _read_rules(tree, HISTORY, Keep.parse, complain))


def _policy(row: Mapping[str, object]) -> Policy:
    text = row.get("policy")
    if not isinstance(text, str):
        raise ValueError("the policy is missing")
    return Policy.parse(text)


def _read_rules(
    tree: Tree, prefix: bytes, parse: Callable[[Mapping[str, object]], R], complain: Complain
) -> Iterator[tuple[Pattern, R]]:
    """Read the pattern and rule from each map below `prefix`."""
    for row in _maps(tree, prefix):
        where = _pattern(row.get("pattern"))
        if where is None:
            continue
        try:
            yield where, parse(row)
        except ValueError as err:
            complain(where.text, str(err))


def volatile_patterns(tree: Tree) -> tuple[Pattern, ...]:
    """Return the patterns that ``@.volatile`` keeps in memory only (R7)."""
    return tuple(p for row in _maps(tree, VOLATILE) if (p := _pattern(row.get("pattern"))))


def _maps(tree: Tree, prefix: bytes) -> Iterator[dict[str, object]]:
    """Read the map values of all live versions below a system prefix."""
    for _, siblings in tree.scan_range(prefix, key_range_end(prefix)):
        yield from maps_in(siblings)


def maps_in(siblings: Iterable[Version]) -> Iterator[dict[str, object]]:
    """Yield the values of these versions that are maps."""
    for version in siblings:
        value = None if version.is_tombstone else plain(bytes(version.details.value))
        if isinstance(value, dict):
            yield value


def _pattern(text: object) -> Pattern | None:
    if not isinstance(text, str):
        return None
    try:
        return pattern(text)
    except PathError:
        return None


def any_in_system(keys: Sequence[bytes]) -> bool:
    """Return whether one of these keys is in the system tree. Few keys sort before it, so the lowest mostly decides."""
    return min(keys, default=_AFTER_SYSTEM) < _AFTER_SYSTEM and any(key.startswith(SYSTEM_KEY) for key in keys)
