"""Decides what an apply does with each entry in which the files and the tree differ. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from enum import Enum, auto
from typing import Any, NamedTuple

from kvagents.framework.running import registry
from kvagents.framework.running.survey import by_agent
from kvagents.framework.toolbox.adoption import is_by_its_agent
from kvhouse.files.model import House
from kvhouse.planning.changes import CHANGE, DELETE, DRIFT, FOREIGN, Change, compare
from kvhouse.planning.merging import merged, united
from kvhouse.planning.tree import Tree
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.applied import digest, without_state
from kvnode.model.trial import hand_overs_in


class Fate(Enum):
    """The outcome of an apply for one entry."""

    APPLIED = auto()
    """The files decide."""
    KEPT = auto()
    """It was edited only in the tree, and that edit stays."""
    FOREIGN = auto()
    """It was made in the tree, and stays."""
    MAINTAINED = auto()
    """A program maintains it. It stays, and no plan lists it."""


class Resolution(NamedTuple):
    """The `entries` of the files, merged with edits in the tree, and the `changes` that a plan lists."""

    entries: dict[Path, Any]
    changes: list[Change]
    fates: dict[Path, Fate]

    def paths(self, *fates: Fate) -> list[Path]:
        """Return the entries with one of these fates."""
        return [path for path, fate in self.fates.items() if fate in fates]


def resolve(house: House, tree: Tree, *, force: bool) -> Resolution:
    """Merge a house with the tree and the last apply. With `force`, the files win."""
    differences = _differences(house, tree)
    renewed = _renewed(tree)
    fates = _fates_of_foreign(tree, differences)
    for path in _lasting_edits(house, tree, differences, renewed, force=force):
        fates[path] = Fate.MAINTAINED if path in renewed else Fate.KEPT
    contested = [path for sign, path in differences if sign == DRIFT and path not in fates and path not in renewed]
    joined = _joined(house, tree, contested, force=force)
    changes = []
    for sign, path in differences:
        if fates.setdefault(path, Fate.APPLIED) is not Fate.MAINTAINED:
            is_settled = sign == DRIFT and (path in renewed or path in joined)
            changes.append(Change(CHANGE if is_settled else sign, path))
    for path in _orphans(changes, fates):
        fates[path] = Fate.APPLIED
        changes.append(Change(DELETE, path))
    return Resolution(house.entries | joined, changes, fates)


def _fates_of_foreign(tree: Tree, differences: Iterable[Change]) -> dict[Path, Fate]:
    foreign = {path: tree.rows[path].value for sign, path in differences if sign == FOREIGN}
    by_people = decided(foreign).keys() - hand_overs_in(foreign).keys()
    return {path: Fate.FOREIGN if path in by_people else Fate.MAINTAINED for path in foreign}


def _lasting_edits(
    house: House, tree: Tree, differences: Sequence[Change], renewed: set[Path], *, force: bool
) -> set[Path]:
    """Return the entries of the files whose version in the tree stays."""
    edited = _only_in_tree(house, tree, differences)
    return (edited & renewed if force else edited) | _added_to_zones(house, tree, differences)


def _orphans(changes: Iterable[Change], fates: Mapping[Path, Fate]) -> list[Path]:
    """Return the maintained entries whose parent is deleted, such as the points of a removed device."""
    removed = {path for sign, path in changes if sign == DELETE and len(path) > 3}
    orphans = (path for path, fate in fates.items() if fate is Fate.MAINTAINED and path.parent in removed)
    return sorted(orphans, key=lambda path: path.key)


def decided(entries: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return entries as people have decided them, without those that agents maintain. Pure."""
    configured = {path: without_state(path, value) for path, value in entries.items()}
    for root, own in by_agent(configured).items():
        with suppress(registry.RegistryError):
            decisions = registry.load(str(root[1]), to_plan=True).decisions(root, own)
            configured = {path: value for path, value in configured.items() if path not in own} | dict(decisions)
    return configured


def _differences(house: House, tree: Tree) -> list[Change]:
    versions = {
        path: [sibling.value for sibling in row.siblings if not sibling.deleted] if row.others else [row.value]
        for path, row in tree.rows.items()
    }
    return compare(house.entries, versions, tree.records)


def _joined(house: House, tree: Tree, contested: Iterable[Path], *, force: bool) -> dict[Path, Any]:
    """Merge the entries that were edited in both places, as far as that is possible.

    The files and the page may each begin an annotation, and each describes only a part of a device. So even with
    `force`, an annotation keeps the attributes of which the files say nothing.
    """
    joined = {}
    for path in contested:
        row = tree.rows.get(path)
        if row is None or row.conflict or len(tree.records) > 1:
            continue
        is_annotation = path.is_below(ABOUT)
        in_tree = without_state(path, row.value)
        in_files = house.entries.get(path, {} if is_annotation else None)
        applied = tree.records[0].get(path) if tree.records else None
        if not (isinstance(in_tree, dict) and isinstance(in_files, dict)):
            continue
        if not is_annotation and (force or applied is None):
            continue
        entry = merged(path, in_files, in_tree, applied or digest(path, {}))
        if entry is None and is_annotation and in_files:
            entry = united(path, in_files, in_tree)
        if force and path in house.entries:
            entry = (in_tree if entry is None else entry) | in_files
        if entry:
            joined[path] = entry
    return joined


def _only_in_tree(house: House, tree: Tree, differences: Iterable[Change]) -> set[Path]:
    """Return the entries that have changed in the tree, while the files are as they were last applied."""
    drifted = (path for sign, path in differences if sign == DRIFT and path in house.entries and tree.records)
    in_files = {path: digest(path, house.entries[path]) for path in drifted}
    return {path for path in in_files if all(record.get(path) == in_files[path] for record in tree.records)}


def _added_to_zones(house: House, tree: Tree, differences: Iterable[Change]) -> set[Path]:
    """Return the agents' own entries that were filled in elsewhere, while the files only imply their time zone."""
    implied = house.entries.keys() - house.origins.keys()
    edited = (path for sign, path in differences if sign == DRIFT and path in implied and path in tree.rows)
    return {
        path for path in edited if isinstance(tree.rows[path].value, dict) and tree.rows[path].value.keys() - {"zone"}
    }


def _renewed(tree: Tree) -> set[Path]:
    """Return the entries that their agent has written last, as when a device announces other settings."""
    return {path for path, row in tree.rows.items() if len(path) > 3 and is_by_its_agent(row)}


def edited_in_tree(house: House, tree: Tree) -> set[Path]:
    """Return the entries of the files that people have edited or deleted elsewhere. Pure."""
    differences = _differences(house, tree)
    return (_only_in_tree(house, tree, differences) | _added_to_zones(house, tree, differences)) - _renewed(tree)
