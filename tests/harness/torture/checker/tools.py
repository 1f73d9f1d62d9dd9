"""The promises of counters, updates, locks, state files, readers and ``--current`` (docs/explanation/promises.md)."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from tests.harness.torture.history import (
    COUNTERS,
    MAPS,
    MIRRORED,
    TOOLS,
    Added,
    BecameCurrent,
    Copied,
    Counted,
    Held,
    Record,
    Resumed,
    Retired,
    Shown,
    Stored,
    Updated,
)

from .laws import Violation

SHARES_PER_NODE: Final = 3
_PASSING: Final = frozenset(
    {"unavailable", "timeout", "stopping", "overloaded", "contended", "ack_timeout", "store_unavailable"}
)
"""The errors that a fault or the load explains."""
_TIMES_COUNTED: Final = {"ok": {1}, "fail": {0}, "info": {0, 1}}


def tools_keep_their_promises(records: Sequence[Record], dumps: Mapping[str, str]) -> Iterator[Violation]:
    """Check all tools. That the dumps are equal is another law, so one of them is enough."""
    final = values_in(next(iter(dumps.values())))
    yield from _counters_are_readable(records)
    yield from _additions_count_once(records)
    yield from _counters_stay_small(final, len(dumps))
    yield from _updates_are_kept(records, final)
    yield from _locks_exclude(records)
    yield from _state_file_goes_forward(records, final)
    yield from _readers_go_forward(records, final)
    yield from _current_is_true(records)


def values_in(dump: str) -> dict[str, list[Any]]:
    """Return the concurrent values at each of the tools' paths in a dump."""
    rows = map(json.loads, dump.splitlines())
    versions = {row["path"]: row["versions"] for row in rows if row["path"].startswith(f"{TOOLS}.")}
    return {path: [version["value"] for version in concurrent] for path, concurrent in versions.items()}


def _counters_are_readable(records: Sequence[Record]) -> Iterator[Violation]:
    refused: dict[str, Counted | Added] = {}
    for record in records:
        if not isinstance(record, (Counted, Added)) or not record.code:
            continue
        is_final = isinstance(record, Counted) and record.final
        if is_final or record.code not in _PASSING:
            refused.setdefault(record.path, record)
    for path, first in refused.items():
        yield Violation("counter", path, f"{first.node} refuses it: {first.code}")


def _additions_count_once(records: Sequence[Record]) -> Iterator[Violation]:
    """Each addition has a hexadecimal digit of the total to itself, which shows how often it has counted."""
    additions: dict[str, dict[int, Added]] = defaultdict(dict)
    for record in records:
        if isinstance(record, Added):
            additions[record.path][record.digit] = record
    for read in records:
        if not isinstance(read, Counted) or not read.final or read.code:
            continue
        digits = dict(enumerate(int(digit, 16) for digit in reversed(read.total)))
        for digit, addition in additions[read.path].items():
            times = digits.pop(digit, 0)
            if times not in _TIMES_COUNTED[addition.outcome]:
                text = f"addition {digit} ({addition.outcome} on {addition.node}) counts {times} times on {read.node}"
                yield Violation("counter", read.path, text)
                break
        else:
            if any(digits.values()):
                yield Violation("counter", read.path, f"{read.node} counts an addition that nobody made")


def _counters_stay_small(final: Mapping[str, list[Any]], nodes: int) -> Iterator[Violation]:
    sizes: dict[str, int] = defaultdict(int)
    for path, values in final.items():
        if path.startswith(f"{COUNTERS}."):
            sizes[path.rpartition(".")[0]] += len(values)
    for path, size in sizes.items():
        if size > SHARES_PER_NODE * nodes:
            yield Violation("counter", path, f"it has {size} entries for {nodes} nodes")


def _updates_are_kept(records: Sequence[Record], final: Mapping[str, list[Any]]) -> Iterator[Violation]:
    keys = {path: set().union(*maps) for path, maps in final.items() if path.startswith(f"{MAPS}.")}
    for update in records:
        if isinstance(update, Updated):
            times = int(update.key in keys.get(update.path, ()))
            if times not in _TIMES_COUNTED[update.outcome]:
                state = "is there" if times else "is missing"
                yield Violation("update", update.path, f"{update.key} ({update.outcome} on {update.node}) {state}")


def _locks_exclude(records: Sequence[Record]) -> Iterator[Violation]:
    """Check the holders on each node. A lease from another node may end a lock before its holder knows."""
    holders: dict[tuple[str, str], list[Held]] = defaultdict(list)
    for record in records:
        if isinstance(record, Held):
            holders[record.node, record.path].append(record)
    for (node, path), held in holders.items():
        for earlier, later in pairwise(sorted(held, key=lambda holder: holder.start)):
            if later.start < earlier.at and not later.is_shared:
                yield Violation("lock", path, f"{earlier.token} and {later.token} were held at once on {node}")
            elif later.start >= earlier.at and later.token <= earlier.token:
                yield Violation("lock", path, f"token {later.token} came after {earlier.token} on {node}")


def _state_file_goes_forward(records: Sequence[Record], final: Mapping[str, list[Any]]) -> Iterator[Violation]:
    """The numbers at a mirrored path only grow, and it is not written again after its delete."""
    retired: set[str] = set()
    copy: dict[str, int] = {}
    highest: dict[str, int] = {}
    for run in records:
        if isinstance(run, Retired):
            retired.add(run.path)
        if not isinstance(run, Resumed):
            continue
        if run.code == "behind" and run.is_file_changed and not run.changes:
            yield Violation("state file", run.node, "a watch that failed has changed its file")
        for path, value in run.changes:
            text = _step_back(value, highest.get(path, 0), is_in_copy=path in copy, is_retired=path in retired)
            if text and not run.allows_older:
                yield Violation("state file", path, f"{run.node} reports {text}")
            if value is None:
                copy.pop(path, None)
            else:
                copy[path] = highest[path] = value
        if run.allows_older:
            highest = dict(copy)
        if run.final and not run.code:
            yield from _copy_is_complete("state file", copy, final)


def _readers_go_forward(records: Sequence[Record], final: Mapping[str, list[Any]]) -> Iterator[Violation]:
    """A running reader never goes back behind an acknowledged write that it has shown. A kill may lose the others."""
    stored = {(record.path, record.value) for record in records if isinstance(record, Stored)}
    retired: set[str] = set()
    copies: dict[str, dict[str, int]] = defaultdict(dict)
    highest: dict[tuple[str, str], int] = {}
    for record in records:
        match record:
            case Retired(path=path):
                retired.add(path)
            case Copied(reader=reader):
                yield from _copy_is_complete(reader, copies[reader], final)
            case Shown(reader=reader, path=path, value=value):
                copy = copies[reader]
                # A delete at a node that lacks the value is concurrent with it, and loses.
                is_gone = path not in copy and (path, None) in stored and not final.get(path)
                floor = highest.get((reader, path), 0)
                if floor and (text := _step_back(value, floor, is_in_copy=not is_gone, is_retired=path in retired)):
                    yield Violation(reader, path, f"it shows {text}")
                if value is None:
                    copy.pop(path, None)
                    continue
                if record.is_message and copy.get(path) == value:
                    yield Violation(reader, path, f"it repeats {value}")
                copy[path] = value
                if (path, value) in stored:
                    highest[reader, path] = value


def _step_back(value: int | None, highest: int, *, is_in_copy: bool, is_retired: bool) -> str:
    if value is None:
        return "" if is_retired else "a delete that nobody made"
    if value < highest:
        return f"{value} after {highest}"
    return f"{value} again after its delete" if value == highest and not is_in_copy else ""


def _copy_is_complete(law: str, copy: Mapping[str, int], final: Mapping[str, list[Any]]) -> Iterator[Violation]:
    stored = {path: values for path, values in final.items() if path.startswith(f"{MIRRORED}.") and values}
    for path in sorted(copy.keys() | stored.keys()):
        if copy.get(path) not in stored.get(path, ()):
            yield Violation(law, path, f"the copy ends with {copy.get(path)}, the nodes {stored.get(path)}")


def _current_is_true(records: Sequence[Record]) -> Iterator[Violation]:
    for record in records:
        if not isinstance(record, BecameCurrent):
            continue
        if record.is_cut and not record.is_alone:
            yield Violation("current", record.node, "it is cut off, and does not say that it is alone")
        elif not record.is_cut and not record.has_probe:
            yield Violation("current", record.node, "it lacks a write that a peer in reach had before its start")
