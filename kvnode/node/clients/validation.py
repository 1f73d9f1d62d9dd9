"""Validates client requests, and turns errors into replies."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from kvnode.codec import client_messages as p
from kvnode.codec.client import WireError, known_of
from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.change import Change
from kvnode.core.path import Path, PathError, Pattern, checked_key, pattern
from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot, Incarnation, Known, durable_twin, is_volatile, name_of
from kvnode.node.acks import AckLevel, parse_ack
from kvnode.node.errors import AckTimeout, NodeError, RefusedError, StoreUnavailable

from .rows import Scope, View

_new_path: Final = tuple.__new__
"""Builds a Path from elements whose key has been checked, at half the cost of the constructor."""


class RequestError(NodeError):
    """A request that is answered with Fail."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


def obtainable(context: Known, replica: Replica) -> Known:
    """Return the part of a context that this node can still learn. A past run's volatile ticks may be lost (R7)."""
    state = replica.state

    def is_over(inc: Incarnation) -> bool:
        former = name_of(inc) == state.name and durable_twin(inc) != state.inc
        return is_volatile(inc) and (former or state.is_closed(inc))

    return Known({inc: ticks for inc, ticks in context.map.items() if not is_over(inc)})


def is_lost(context: Known, replica: Replica) -> bool:
    """Return whether a context has writes that this node lost in a crash, and no other member could supply (R12)."""
    name = replica.name
    if replica.members() != {name} or replica.state.view is not None:
        return False
    return any(name_of(inc) == name and replica.known[inc] for inc in lacking(context, replica.known).map)


def lacking(wanted: Known, known: Known) -> Known:
    """Return the part of `wanted` that is not in `known`."""
    missing = {inc: ticks - known[inc] for inc, ticks in wanted.map.items()}
    return Known({inc: ticks for inc, ticks in missing.items() if ticks})


def behind(knows: bool, wait_s: float) -> str:
    """Explain to the user why a resumed watch is reset.

    `knows` means that the node knows the context but is itself in doubt (R5).
    """
    if knows:
        return f"the node has yet to catch up with its peers after its store was in doubt (waited {wait_s:g} s)"
    return f"the node lacks changes that this watch has already seen (waited {wait_s:g} s): values may have reverted"


def failure(id: int, err: NodeError) -> p.Fail:
    """Build the reply for a node error."""
    fields: dict[str, Any] = {}
    if isinstance(err, RefusedError):
        fields = {"path": str(err.path), "dots": sorted(err.dots)}
    elif isinstance(err, AckTimeout):
        fields = {"dots": list(err.dots), "stamps": [w.stamp for w in err.wrote], "level": err.level}
        fields["missing"] = list(err.missing)
    elif isinstance(err, StoreUnavailable):
        fields = {"dots": list(err.dots)}
    return p.Fail(id, err.code, str(err), fields)


def checked_path(elements: p.Elements) -> Path:
    """Validate a path from the wire. Raises RequestError."""
    try:
        checked_key(elements)
    except PathError as err:
        raise RequestError("bad_path", str(err)) from None
    return _new_path(Path, elements)


def checked_scope(request: p.Tree | p.Watch | p.Events, view: View | None = None) -> Scope:
    """Validate and return the scope of a stream. Raises RequestError."""
    fits: Pattern | None = None
    if request.pattern is not None:
        try:
            fits = pattern(request.pattern)
        except PathError as err:
            raise RequestError("bad_path", str(err)) from None
    return Scope(checked_path(request.path), fits, request.depth, view)


def checked_patterns(texts: Sequence[str]) -> list[Pattern]:
    """Validate patterns from the wire. Raises RequestError."""
    try:
        return [Pattern(text) for text in texts]
    except PathError as err:
        raise RequestError("bad_path", str(err)) from None


def checked_known(ranges: p.Ranges) -> Known:
    """Validate a set of ticks from the wire. Raises RequestError."""
    try:
        return known_of(ranges)
    except WireError as err:
        raise RequestError("bad_request", str(err)) from None


def checked_level(text: str) -> AckLevel:
    """Validate an ack level from the wire. Raises RequestError."""
    try:
        return parse_ack(text)
    except ValueError as err:
        raise RequestError("bad_request", str(err)) from None


def check_value(value: bytes) -> None:
    """Raise RequestError if these bytes are not a valid value."""
    try:
        unpack(value)
    except ValueCodecError as err:
        raise RequestError("bad_value", str(err)) from None


def checked_changes(
    ops: Sequence[p.Op], author: str, principal: str | None = None, *, lazy: bool = False
) -> list[Change]:
    """Validate the writes of a batch. `principal` is the authenticated writer. Deletes are never `lazy`.

    Raises RequestError.
    """
    changes: list[Change] = []
    try:
        for op in ops:
            value = op.value
            if value is not None:
                unpack(value)
            expect = None if op.expect is None else frozenset([Dot(*dot) for dot in op.expect])
            key = checked_key(op.path)
            path = _new_path(Path, op.path)
            is_lazy = lazy and value is not None
            changes.append(
                Change(path, value, author, expect, op.expiry, principal, op.ttl_ms, op.if_changed, key, is_lazy)
            )
    except ValueCodecError as err:
        raise RequestError("bad_value", str(err)) from None
    except PathError as err:
        raise RequestError("bad_path", str(err)) from None
    return changes
