"""The inputs and effects of a replica, as data.

Effects must be carried out in order (compare etcd-io/raft's ``Ready``). A :class:`Persist` may complete after the sends
that follow it: no tick is ever reused, so a crash in between is harmless. Nothing is *acknowledged* until
:meth:`Replica.persisted` has been called with its token. :class:`Notify` comes last.

Per-change objects are structs, which are three times faster to create than dataclasses. They never form reference
cycles, so the garbage collector need not track them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from .path import Path
from .ticks import Dot, Incarnation, Ticks

if TYPE_CHECKING:
    from .entry import Siblings
    from .history import Past
    from .messages import Event, PeerMessage


class Now(NamedTuple):
    """The current time in milliseconds: `mono` for intervals, and `wall` (since 1970 UTC) for stamps.

    `doubt` is how far `wall` may be ahead, because it has just been stepped. When it changes, call
    :meth:`~.replica.Replica.follow_clock` before any other input.
    """

    mono: int
    wall: int
    doubt: int = 0

    @property
    def trusted(self) -> int:
        """The latest wall time that can be relied on to have passed. Anything irreversible goes by this."""
        return self.wall - self.doubt

    def step_since(self, earlier: Now) -> int:
        """Return how far the wall clock was set forward since an earlier reading."""
        return (self.wall - earlier.wall) - (self.mono - earlier.mono)

    def is_reset_since(self, earlier: Now) -> bool:
        """Return whether deadlines that were derived from an earlier reading of the wall clock are out of date."""
        return self.doubt != earlier.doubt or abs(self.step_since(earlier)) > 1_000


LinkId = int
"""Identifies a connection to a peer. The driver chooses it, and never reuses it within a process."""


# -- in ------------------------------------------------------------------------------------------------------


class Wrote(msgspec.Struct, frozen=True, gc=False):
    """A successful write and its dot. If `unchanged`, the dot is that of an earlier write of the same value."""

    dot: Dot
    stamp: int
    unchanged: bool = False


@dataclass(frozen=True, slots=True)
class Refused:
    """A rejected change. No part of its batch was applied.

    `code` is stable: ``bad_value``, ``cas_failed``, ``too_large``, ``reserved``, ``not_found`` or ``still_linked``.
    """

    code: str
    path: Path
    detail: str
    dots: frozenset[Dot] = frozenset()


@dataclass(frozen=True, slots=True)
class Loaded:
    """A store's contents when it was opened. `doubts` has one line per reason it may be incomplete (rule R6)."""

    rows: Iterable[tuple[bytes, bytes]] = ()
    known: Mapping[Incarnation, Ticks] = field(default_factory=dict)
    meta: Mapping[str, bytes] = field(default_factory=dict)
    doubts: tuple[str, ...] = ()
    quarantine: Mapping[int, bytes] = field(default_factory=dict)


# -- out -----------------------------------------------------------------------------------------------------


class Persist(msgspec.Struct, frozen=True, gc=False):
    """A request to store data, in one transaction with everything before it.

    It carries records by path key, replacement known ticks by incarnation, and quarantined versions by number; in each,
    None removes the item. It also carries small identity values and history rows. Confirm with ``persisted(token)``; a
    token implies all lower tokens. `dense` means that it holds gathered lazy writes, which are worth compressing.
    `catching_up` means that it holds versions from the first session of a link, so that many more may follow.
    """

    token: int
    rows: Mapping[bytes, bytes | None]
    known: Mapping[Incarnation, Ticks | None]
    meta: Mapping[str, bytes] = msgspec.field(default_factory=dict)
    quarantine: Mapping[int, bytes | None] = msgspec.field(default_factory=dict)
    past: Sequence[Past] = ()
    dense: bool = False
    catching_up: bool = False


class Send(msgspec.Struct, frozen=True, gc=False):
    """A request to send a message on a link, in order.

    `seq` numbers the messages from 0, per link and direction, and is sent with them. The receiver ignores duplicates,
    and a gap voids the session (R4).
    """

    link: LinkId
    seq: int
    message: PeerMessage


class Close(msgspec.Struct, frozen=True, gc=False):
    """A request to close a link, voiding its session.

    `why` is a human-readable reason. `fatal` means that redialling will not help.
    """

    link: LinkId
    why: str
    fatal: bool = False


class Notify(msgspec.Struct, frozen=True, gc=False):
    """A notice that a path's siblings changed. An empty tuple means that the entry is gone."""

    key: bytes
    siblings: Siblings


class Deliver(msgspec.Struct, frozen=True, gc=False):
    """An event (unstored message) arrived or was sent here."""

    event: Event


class Acked(msgspec.Struct, frozen=True, gc=False):
    """A notice that a member's durable knowledge grew, so writers waiting for an ack level should check again."""


class Report(msgspec.Struct, frozen=True, gc=False):
    """A report for the operator. `kind` is a stable code, `subject` names what is affected, `resolved` clears it."""

    kind: str
    subject: str
    text: str
    resolved: bool = False


Effect = Persist | Send | Close | Notify | Deliver | Acked | Report
