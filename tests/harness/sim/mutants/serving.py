"""Bugs in how a node serves its clients, and in what a client remembers."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import structs

from kvnode.client.resume import WatchState
from kvnode.codec.client import ranges_of
from kvnode.codec.client_messages import Marker, Ranges
from kvnode.core.change import Change
from kvnode.core.effects import Refused, Wrote
from kvnode.core.moments import Moments
from kvnode.core.ticks import Known, Ticks
from kvnode.core.validation import refusal
from kvnode.node import acks
from kvnode.node.acks import AckLevel
from kvnode.node.clients.passes import Pass
from kvnode.node.clients.streams import Emit
from kvnode.node.clients.watch import WatchStream
from kvnode.node.driver import Driver
from kvnode.node.errors import RefusedError

from .hunting import bug, dense, races

_produce_pass = WatchStream._produce_pass
_propose = Driver.propose
_request = WatchState.request


@bug("watch-marker-too-early", WatchStream, "_produce_pass")
def produce_marker_first(self: WatchStream, current_pass: Pass, emit: Emit) -> None:
    """The marker is sent before the rest of the snapshot."""
    if not vars(current_pass).setdefault("marked", False):
        vars(current_pass)["marked"] = True
        emit(Marker(self.id, ranges_of(current_pass.known), True))
    _produce_pass(self, current_pass, emit)


@bug("snapshot-from-a-moving-tree", Moments, "preserve", dense("slow", (8, 10), (140, 180)))
def preserve_nothing(self: Moments, key: bytes) -> None:
    """A pass reads each entry as it is when it gets there."""


@bug("resume-off-by-one", WatchState, "request", dense("slow", (8, 10), (140, 180)))
def request_without_the_last(self: WatchState) -> tuple[Ranges | None, bool]:
    """A client that reconnects reports all it has seen but the last change of each run."""
    context, mirrored = _request(self)
    if context is None:
        return None, False
    seen = {inc: Ticks(tuple(bounds)) for inc, bounds in context.items()}
    return ranges_of(Known({inc: ticks - Ticks.of(ticks.highest) for inc, ticks in seen.items()})), mirrored


@bug("compare-and-set-outside-the-owner", Driver, "propose", races(5))
async def propose_checked_by_the_caller(
    self: Driver, changes: Sequence[Change], ack: AckLevel = acks.DISK, timeout_s: float = 5.0
) -> list[Wrote]:
    """A compare-and-set is checked in the calling task, before the driver's turn."""
    for change in changes:
        refused = refusal(self.replica.state, change, self._clock())
        if isinstance(refused, Refused):
            raise RefusedError(refused)
    return await _propose(self, [structs.replace(change, expect=None) for change in changes], ack, timeout_s)
