"""Extends the rights on a counter's path to its shares."""

from __future__ import annotations

from collections.abc import Sequence

from kvnode.codec.client_messages import Elements, Op
from kvnode.core.path import Path
from kvnode.data.counters import counter_of_run_share
from kvnode.security.rights import READ, WRITE, Rights

from .totals import TotalsTree, number_in
from .validation import checked_path


def may_read(totals: TotalsTree, rights: Rights, path: Elements) -> bool:
    """Return whether the user may read a stored entry."""
    if not _is_place_of_share(totals, path):
        return rights.reads(path)
    return _may_use_share(rights, path, READ)


def may_touch_counter(totals: TotalsTree, ops: Sequence[Op]) -> bool:
    """Return False if none of these writes can be to a share, so that the rights on their own paths decide."""
    return totals.has_counters() or any(map(counter_of_run_share, [op.path for op in ops]))


def may_write(totals: TotalsTree, rights: Rights, op: Op) -> bool:
    """Return whether the user may write a stored entry.

    The first share makes a counter of the numbers at and below its parent, so it takes the right to write those too.
    """
    if not counter_of_run_share(op.path) and not _is_stored_share(totals, op.path):
        return rights.may(op.path, WRITE)
    is_amount = op.value is None or number_in(op.value) is not None
    stays_share = is_amount and _is_place_of_share(totals, op.path)
    if not stays_share and not rights.may(op.path, WRITE):
        return False
    counter = checked_path(op.path).parent
    if not totals.is_counter(counter.key):
        affected = [term.path for term in totals.terms_below(counter.key)]
        if totals.stored_at(counter.key):
            affected.append(counter)
        if not all(rights.may(path, WRITE) and rights.reads(path) for path in affected):
            return False
    return _may_use_share(rights, op.path, WRITE)


def may_sum(totals: TotalsTree, rights: Rights, own_share: Path) -> bool:
    """Return whether the user may read all that counts towards the counter above `own_share`."""
    counter = own_share.parent
    paths = [own_share, *(term.path for term in totals.terms_below(counter.key))]
    if totals.stored_at(counter.key):
        paths.append(counter)
    return all(may_read(totals, rights, path) for path in paths)


def as_counter_op(totals: TotalsTree, op: Op) -> Op:
    """Return a write as the access policy should see it: that of a share sets its counter."""
    if not counter_of_run_share(op.path) and not _is_place_of_share(totals, op.path):
        return op
    share = checked_path(op.path)
    return Op(share.parent, totals.total_with(share, number_in(op.value) or 0))


def _is_place_of_share(totals: TotalsTree, path: Elements) -> bool:
    if counter_of_run_share(path) and not totals.stored_at(checked_path(path).key):
        return True
    return _is_stored_share(totals, path)


def _is_stored_share(totals: TotalsTree, path: Elements) -> bool:
    return totals.has_counters() and totals.is_share(checked_path(path).key)


def _may_use_share(rights: Rights, share: Elements, mode: str) -> bool:
    counter = share[:-1]
    if rights.may(counter, mode):
        return True
    rule = rights.rule_for(share, mode)
    return rule is not None and not any(pattern.matches(counter) for pattern in rule.except_)
