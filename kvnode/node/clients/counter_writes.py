"""Applies writes to a counter as to one value; :mod:`.totals` does the same for reads."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from kvnode.core.change import Change
from kvnode.core.effects import Refused
from kvnode.core.entry import Siblings
from kvnode.core.ticks import Dot
from kvnode.data.counters import counter_of_run_share
from kvnode.node.errors import RefusedError

from .totals import TotalsTree, is_total, number_in


class Expansion(NamedTuple):
    """The changes to store for a batch: one for each that was `requested`, and others before and after these."""

    before: list[Change]
    requested: list[Change]
    after: list[Change]


def as_read(totals: TotalsTree, change: Change) -> Change:
    """Return a change as readers will see it: an addition is a write of the new total at the counter's path."""
    counter = counter_of_run_share(change.path)
    if counter is None or (amount := number_in(change.value)) is None:
        return change
    return Change(counter, totals.total_with(change.path, amount), change.author)


def refuse_stray(totals: TotalsTree, changes: Sequence[Change], node: str) -> None:
    """Raise RefusedError for a single write that would change a total by putting a new number below its counter.

    A batch may load or move a counter with whatever it had, and a mistaken counter must not stop a device's readings.
    """
    change = changes[0]
    if len(changes) > 1 or change.lazy or not totals.would_join_total(change.key):
        return
    if change.path[-1] != node and number_in(change.value) is not None:
        counter = change.path.parent
        why = f"{counter} is a counter, and a number directly below it would add to its total; choose a path beside it"
        raise RefusedError(Refused("unsuitable", change.path, why))


def expand(totals: TotalsTree, changes: Sequence[Change]) -> Expansion:
    """Make each write at a counter's path delete its shares, unless the batch names one. Raises RefusedError."""
    expansion = Expansion([], [], [])
    literal = {counter_of_run_share(change.path) for change in changes}
    named = {change.key for change in changes}
    for change in changes:
        entry = totals.total_or_stored(change.key)
        if change.path in literal or not totals.is_counter(change.key):
            expansion.requested.append(change)
            continue
        if not is_total(entry):  # another value covers the total, which must not appear in its place
            expansion.requested.append(change)
            if change.value is None or number_in(change.value) is not None:
                expansion.after.extend(_share_deletes(totals, change, named))
            continue
        _check_condition(change, entry)
        if totals.state.history.keep_of(change.path).versions:  # an undo must bring back the total
            total = bytes(entry[0].details.value)
            expansion.before.append(Change(change.path, total, change.author, principal=change.principal))
        expect = _expected(change, totals.stored_at(change.key))
        expansion.requested.append(replace(change, expect=expect, if_changed=False, lazy=False))
        expansion.after.extend(_share_deletes(totals, change, named))
    return expansion


def _check_condition(change: Change, entry: Siblings) -> None:
    """Refuse a failed comparison, and a value that builds on the total: a share that returns would count twice."""
    if change.expect is None:
        return
    dots = frozenset(version.dot for version in entry)
    if change.expect != dots:
        why = "the counter is no longer as it was read" if change.expect else "there is a counter already"
        raise RefusedError(Refused("cas_failed", change.path, why, dots))
    if change.value is not None:
        why = f"{change.path} is a counter; add to it, as with kv add, or replace it without a condition"
        raise RefusedError(Refused("unsuitable", change.path, why))


def _share_deletes(totals: TotalsTree, change: Change, named: set[bytes]) -> list[Change]:
    deletes = []
    for term in totals.terms_below(change.key):
        if term.path.key in named:
            continue
        if totals.is_share(term.path.key):
            expect = _expected(change, term.versions)
            deletes.append(Change(term.path, None, change.author, expect, principal=change.principal))
        elif change.value is not None:
            why = f"the counter {change.path} includes other numbers directly below it; move or delete them first"
            raise RefusedError(Refused("unsuitable", change.path, why))
    return deletes


def _expected(change: Change, versions: Siblings) -> frozenset[Dot] | None:
    return None if change.expect is None else frozenset(version.dot for version in versions)
