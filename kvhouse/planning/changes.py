"""Compares the files, the tree and the record of the last apply. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path
from kvnode.model.applied import digest

ADD: Final = "+"
CHANGE: Final = "~"
DELETE: Final = "-"
DRIFT: Final = "!"
"""The entry was changed or deleted by other means."""
FOREIGN: Final = "?"
"""The entry is only in the tree. It is neither counted nor deleted."""
LEGEND: Final = {
    DRIFT: "entries marked ! were changed outside the files",
    FOREIGN: "entries marked ? are not in the files, and are left as they are",
}
_VERBS: Final = {ADD: ("to add", "added"), CHANGE: ("to change", "changed"), DELETE: ("to delete", "deleted")}


class Change(NamedTuple):
    """A difference at one entry."""

    sign: str
    path: Path


def summary(signs: Iterable[str], *, is_done: bool = False) -> str:
    """Count changes by their signs, as in "2 to add, 1 to delete" or "2 added, 1 deleted"."""
    counts = Counter(CHANGE if sign == DRIFT else sign for sign in signs)
    parts = []
    for sign, (planned, done) in _VERBS.items():
        if counts[sign]:
            parts.append(f"{counts[sign]} {done if is_done else planned}")
    return ", ".join(parts) or "no changes"


def compare(
    entries: Mapping[Path, Any], tree: Mapping[Path, Sequence[Any]], records: Sequence[Mapping[Path, str]]
) -> list[Change]:
    """Return the differences, in path order.

    `tree` has the concurrent values of each entry, and `records` the concurrent versions of the record. Both are
    several only after writes on the two sides of a cut.
    """
    changes = []
    for path in entries.keys() | tree.keys():
        values = tree.get(path, ())
        if len(values) == 1 and path in entries and repr(values[0]) == repr(entries[path]):
            continue  # the common case, without hashing; == would take 1 for true
        there: set[str | None] = {digest(path, value) for value in values} or {None}
        if values and path in entries and there == {digest(path, entries[path])}:
            continue
        applied = {record.get(path) for record in records} or {None}
        if path not in entries and applied == {None}:
            sign = FOREIGN
        elif not there <= applied:
            sign = DRIFT
        elif path not in entries:
            sign = DELETE
        else:
            sign = CHANGE if path in tree else ADD
        changes.append(Change(sign, path))
    return sorted(changes, key=lambda change: change.path.key)
