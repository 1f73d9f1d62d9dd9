"""``kv export``: works out the new text of the files, and the writes after which ``kv plan`` finds nothing. Pure.

Files imply more than they say: each agent gets the house's zone, rules move beside their devices, and a week has a
first value. So the exported files are compiled again, and the tree is brought in line with the result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.use import READS, WRITES
from kvagents.framework.running.survey import Survey
from kvhouse.editing import exporting
from kvhouse.files.compiling import MISSING, compile_house
from kvhouse.files.folder import merge
from kvhouse.files.model import House
from kvhouse.host import agreeing
from kvhouse.planning import applying, differences, roster
from kvhouse.planning.checks import Checked
from kvhouse.planning.tree import Tree
from kvnode.client import ABSENT, Del, Put
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import HELPERS, About
from kvnode.model.applied import PROVIDED, RECORD, digest, record_with, without_state
from kvnode.model.channels import channels_in
from kvnode.model.literals import Domain, Misfit
from kvnode.model.point import describe
from kvnode.model.weeks import WEEK

OF_THE_PAGE: Final = (Path(("web", "energy")), Path(("web", "rooms")))
"""The entries that are exported beside the settings."""


class Running(NamedTuple):
    """A house as it runs: its settings with their survey, its points, and the :func:`values_to_read`."""

    tree: Tree
    survey: Survey
    declared: Collection[Path]
    present: Mapping[Path, Any]


@dataclass
class Export:
    """The `changed` files, the text of a `new` one, and the house that all files then describe."""

    changed: dict[str, str]
    new: str
    house: House
    paths: set[Path]
    """The entries that are exported."""


def values_to_read(tree: Tree, found: Survey) -> set[Path]:
    """Return the paths whose present values an export depends on."""
    return {*_lacking_first_values(tree), *_undeclared(found, (), ())}


def _lacking_first_values(tree: Tree) -> Iterator[Path]:
    """Yield the weeks, whose times change, and the helpers that the page of release 0.5 made without a first value."""
    for entry, about in tree.values.items():
        if entry.is_below(ABOUT) and isinstance(about, dict):
            path = Path(entry[len(ABOUT) :])
            has_state = not describe(path, None, About.from_value(about)).is_event
            is_old_helper = path.is_below(HELPERS) and has_state and "initial" not in about
            if is_old_helper or about.get("kind") == WEEK:
                yield path


def _undeclared(found: Survey, listed: Collection[Path], declared: Collection[Path]) -> list[Path]:
    """Return the values that the files must list for their rules. A command follows from its value."""
    lacking = (*found.unprovided(listed), *found.awaited([*listed, *declared]))
    uses = (use for use, _ in lacking if "set" not in use.pattern.prefix)
    return [use.target for use in uses if isinstance(use.target, Path)]


def plan_export(
    house: House, texts: Mapping[str, str], head: str, running: Running, absent_kinds: Collection[str] = ()
) -> Export:
    """Work out the files. `head` begins the new one. Raises Invalid."""
    tree = running.tree
    first_values = _first_values(tree, running.present)
    values = tree.values | first_values
    recorded = {path for record in tree.records for path in record} if texts else set()
    known = recorded | house.entries.keys()
    lacking = {path: value for path, value in differences.decided(values).items() if path not in known}
    edited = differences.edited_in_tree(house, tree)
    edited |= {path for path in first_values if house.entries.get(path) == tree.rows[path].value}
    edits = {path: without_state(path, values.get(path, ABSENT)) for path in edited}
    paths = {*lacking, *edits}
    for path in edited - house.origins.keys():  # the files only imply its zone
        if (value := edits.pop(path)) is not ABSENT:
            lacking[path] = value
    for path in [path for path in lacking if path.is_below(ABOUT) and Path(path[len(ABOUT) :]) in house.values]:
        edits[path] = lacking.pop(path)
    changed = exporting.written_back(house, texts, edits)
    listed = compile_house(merge({**texts, **changed}), absent_kinds=absent_kinds).values
    deleted_in_files = {Path(path[len(ABOUT) :]) for path in recorded - house.entries.keys() if path.is_below(ABOUT)}
    needed = _undeclared(running.survey, [*listed, *deleted_in_files], running.declared)
    if absent_kinds:  # they may provide any of these values
        needed = []
    plain = {path: {MISSING: True} if _is_gone(path, running) else {} for path in needed}
    new = head + exporting.new_file(lacking, plain, house)
    after = compile_house(merge({**texts, **changed, "the new file": new}), absent_kinds=absent_kinds)
    return Export(changed, new, after, paths)


def exported_texts(applied: Mapping[str, str], running: Running, new_name: str) -> dict[str, str]:
    """Return the applied files after an export. Those in the folder may have further edits. Raises Invalid."""
    export = plan_export(compile_house(merge(applied)), applied, "", running)
    return {**applied, **export.changed, **({new_name: export.new} if export.new else {})}


def _first_values(tree: Tree, present: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return the annotations that need the present value as their first one."""
    annotations = {}
    for path in present.keys() & set(_lacking_first_values(tree)):
        about = tree.rows[ABOUT / path].value
        with suppress(Misfit):  # its rules report that
            value = Domain.for_writing(describe(path, None, About.from_value(about))).fit(present[path])
            if value != about.get("initial"):
                annotations[ABOUT / path] = about | {"initial": value}
    return annotations


def _is_gone(path: Path, running: Running) -> bool:
    """Return True unless an undeclared value is in working order. Listing it as such would close its rules' errors."""
    tree, found, declared, present = running
    if tree.record is None or ABOUT / path in tree.rows or path in declared:
        return False
    if path.is_below(HELPERS) or any(ABOUT / path in record for record in tree.records):
        return True
    is_between_rules = {use.mode for use in found.uses if use.target == path} == {READS, WRITES}
    return not (path in present or is_between_rules or str(path) in tree.record.value.get(PROVIDED, ()))


def export_writes(house: House, export: Export, tree: Tree, found: Survey) -> list[Put | Del]:
    """Return the writes which record that the exported entries now come from the files.

    Edits of the files that have not been applied stay so.
    """
    if tree.record is None or len(tree.records) != 1 or not (export.paths or export.new):
        return []
    hashes = dict(tree.records[0])
    entries = export.house.entries
    implied = {path for path in entries.keys() | house.entries.keys() if entries.get(path) != house.entries.get(path)}
    unapplied = {path for path, value in house.entries.items() if hashes.get(path) != digest(path, value)}
    writes: list[Put | Del] = []
    for path in export.paths | (implied - unapplied):
        row = tree.rows.get(path)
        if path not in entries:
            hashes.pop(path, None)
            writes += [] if row is None else [Del(path, row)]
            continue
        hashes[path] = digest(path, entries[path])
        if row is None or digest(path, row.value) != hashes[path]:
            writes.append(applying.put_over(path, entries[path], row))
    record = tree.record.value | record_with(hashes) | _about_hosts(house, export.house, tree, found)
    if PROVIDED in record and not unapplied:
        record[PROVIDED] = Checked(export.house, found, {}).provided()
    return [*writes, Put(RECORD, record, tree.record)]


def _about_hosts(before: House, after: House, tree: Tree, found: Survey) -> dict[str, Any]:
    """Return the record's agents and options of each host, unless only an apply may change them."""
    assert tree.record is not None
    options = tree.record.value.get("options")
    if tree.placement != roster.placement(before) or options != agreeing.options_by_host(before):
        return {}
    running = [root for root in roster.loose_agents(found, tree, before.agents) if not found.is_tied(root)]
    if any(root not in running for root in found.kinds.keys() - before.agents.keys()):
        return {}
    return {"hosts": roster.placement(after), "options": agreeing.options_by_host(after)}


def secrets_in(export: Export) -> Iterator[str]:
    """Name the secrets that the exported entries need and the files lack, and those that the files now hold."""
    entries = export.house.entries
    methods = {channel.path: channel.method for channel in channels_in(entries)}
    for path in sorted(export.paths & entries.keys(), key=str):
        method = methods.get(path)
        if "{secret:" in str(entries[path]) or method not in (None, "ntfy", "webhook"):
            yield f"not exported: the token or password of {path}; another house needs it in secrets.yaml"
        elif method is not None:
            yield f"the address of {path} works like a password; keep its file private. A token is not exported"
        elif path[:2] == ("agent", "esphome") and len(path) > 3:
            yield f"not exported: the key of {path}, if it has one; another house needs it in secrets.yaml"
