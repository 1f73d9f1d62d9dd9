"""Merges an entry that was edited both in the files and in the tree, attribute by attribute. Pure.

The record of the last apply has only a hash of each entry, and that is enough. If no attribute was changed on both
sides, the applied entry has each attribute as one of the two sides still has it. So the combinations are tried, and the
one with that hash shows which side has changed what::

    applied   {type: plug}
    files     {type: light}
    tree      {type: plug, name: Lamp}
    merged    {type: light, name: Lamp}
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from itertools import combinations
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.model.applied import digest

MAX_DIFFERENCES: Final = 10
"""Entries that differ in more attributes are not merged. Each one doubles the work."""


def merged(path: Path, in_files: Mapping[str, Any], in_tree: Mapping[str, Any], applied: str) -> dict[str, Any] | None:
    """Return the entry with the edits of both sides, or None if both have changed one attribute, even alike."""
    differing = [key for key in {**in_files, **in_tree} if _differs(path, key, in_files, in_tree)]
    if len(differing) > MAX_DIFFERENCES:
        return None
    for count in range(len(differing) + 1):
        for edited_in_files in combinations(differing, count):
            if digest(path, _mixed(in_files, in_tree, edited_in_files)) == applied:
                return _mixed(in_tree, in_files, edited_in_files)
    return None


def united(path: Path, in_files: Mapping[str, Any], in_tree: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the attributes of both sides, or None if they disagree on one. This needs no applied entry."""
    if any(_differs(path, key, in_files, in_tree) for key in in_files.keys() & in_tree.keys()):
        return None
    return {**in_tree, **in_files}


def _differs(path: Path, key: str, left: Mapping[str, Any], right: Mapping[str, Any]) -> bool:
    if key not in left or key not in right:
        return True
    return digest(path, left[key]) != digest(path, right[key])


def _mixed(base: Mapping[str, Any], other: Mapping[str, Any], keys: Collection[str]) -> dict[str, Any]:
    """Return `base` with these keys as `other` has or lacks them."""
    kept = {key: value for key, value in base.items() if key not in keys}
    return kept | {key: other[key] for key in keys if key in other}
