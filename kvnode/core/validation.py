"""Validates writes. A change that this node accepted but its peers refused would never replicate."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from . import coverage
from .change import Change
from .effects import Now, Refused
from .entry import MAX_DEPTH
from .msgpack_depth import CONTAINERS, is_too_deep
from .policy import live
from .state import State
from .ticks import MAX_TICK
from .view import holds_only

MAX_TTL_MS: Final = 100 * 366 * 86_400_000
"""The longest lease, in milliseconds: a hundred years."""
_decode: Final = msgspec.msgpack.Decoder().decode
_KEPT: Final = (("@", "nodes"), ("@", "partial"))


def refusal_of_any(state: State, changes: Sequence[Change], now: Now) -> Refused | None:
    """Return the reason to refuse one of these changes, or None if all are valid.

    A plain write outside the system tree needs few checks if it has the same author as the previous one.
    """
    most, full = state.limits.max_value_bytes, state.view is None
    author, principal = state.fit_writer
    for change in changes:
        if change.author != author or change.principal != principal or not full or not _is_plain(change, most):
            refused = refusal(state, change, now)
            if refused is not None:
                return refused
            author, principal = state.fit_writer = change.author, change.principal
    return None


def _is_plain(change: Change, most: int) -> bool:
    """Return whether a change by an already accepted author passes the quick checks."""
    value, path = change.value, change.path
    if change.expect is not None or change.ttl_ms is not None or change.expiry is not None or not path:
        return False
    return path[0] != "@" and (value is None or (len(value) <= most and unfit_value(value) is None))


def refusal(state: State, change: Change, now: Now, *, event: bool = False) -> Refused | None:
    """Return the reason to refuse this change, or None if it is valid."""
    path, limits = change.path, state.limits
    if change.value is not None and len(change.value) > limits.max_value_bytes:
        size = f"{len(change.value)} bytes, more than limits.max_value_bytes, {limits.max_value_bytes}"
        return Refused("too_large", path, f"the value has {size}; split it over several paths")
    if why := _unfit(change, limits.max_author_bytes):
        return Refused("bad_value", path, why)
    if not path:
        return Refused("reserved", path, "the root holds no value; write to a path below it")
    if path[0] == "@" and path[:2] in _KEPT:
        return Refused("reserved", path, "the node records are kept by the nodes; use 'kv node retire' to remove one")
    is_answer = event and path[:2] == ("@", "answer")  # agents send these, but need not hear all the others
    if state.view is not None and not (is_answer or state.in_view(path)):
        return Refused("reserved", path, holds_only(state.view))
    if change.expect is None:
        return None
    have = frozenset(v.dot for v in live(state.tree.at(path), now.wall))
    if have == change.expect:
        return None
    coverage.hit("cas-refused")
    why = "the entry is no longer as it was read" if change.expect else "there is a value already"
    return Refused("cas_failed", path, why, have)


def _unfit(change: Change, max_author_bytes: int) -> str | None:
    """Return the problem with the value, author, expiry or time to live, or None if all are valid."""
    if change.ttl_ms is not None and not (0 < change.ttl_ms <= MAX_TTL_MS and change.value is not None):
        return f"a time to live is from 1 to {MAX_TTL_MS} ms, and not for a delete; {change.ttl_ms} is not valid"
    if change.expiry is not None and not 0 <= change.expiry < MAX_TICK:
        return f"{change.expiry} is not a valid expiry time in milliseconds"
    why = unfit_value(change.value) if change.value is not None else None
    for author in (change.author, change.principal):
        if author and not why:
            why = _unfit_author(author, max_author_bytes)
    return why


def _unfit_author(author: str, most: int) -> str | None:
    try:
        size = len(author) if author.isascii() else len(author.encode())
    except UnicodeEncodeError:
        return f"the author {author!r} is not valid Unicode text"
    return f"the author has {size} bytes; at most {most} fit" if size > most else None


def unfit_value(value: bytes) -> str | None:
    """Return why this cannot be stored as a value, or None if it can."""
    try:
        if value and value[0] in CONTAINERS and is_too_deep(value, MAX_DEPTH):
            return f"the value is nested deeper than {MAX_DEPTH}"
        _decode(value)
    except (ValueError, RecursionError) as err:
        return f"the value is not one MessagePack object: {err}"
    return None
