"""Maintenance requests: tree comparison, quarantine and diagnosis. For the rest, see :mod:`.client_messages`.

The reply to each request is either Fail or a single Done, whose value is the struct named in the request's docstring. A
request about a subtree names its path and returns nothing outside it, so read permission on a path is enough to compare
it.
"""

from __future__ import annotations

import msgspec

from kvnode.core.messages import KeyRange, Leaf, RangePrint
from kvnode.core.ticks import Dot

from .client_messages import Elements, Message, Ranges


class History(Message, frozen=True, array_like=True, tag=87):
    """Read a path's current entry and its history. Answer: Recalled.

    Returns at most `limit` versions, continuing past the place `before`, and none written before `since_ms`
    (milliseconds since 1970 UTC).
    """

    id: int
    path: Elements
    limit: int
    since_ms: int | None = None
    before: bytes | None = None


class PastRow(msgspec.Struct, frozen=True, array_like=True):
    """An earlier version.

    It has a place in the history, an encoded :class:`.client_messages.Sib`, a tick vector, a delete flag, and the
    change that replaced it.
    """

    place: bytes
    sib: bytes
    vector: dict[str, int]
    deleted: bool
    by: Dot | None


class Recalled(msgspec.Struct, frozen=True, array_like=True):
    """A path's current entry and its history.

    `row` is the current entry as an encoded :class:`.client_messages.Row`, and `vectors` has the tick vector of each of
    its dots. `keeps` is the retention limit (versions, milliseconds). `past` lists earlier versions, newest first;
    `more` means that the list is truncated.
    """

    row: bytes | None
    vectors: dict[str, dict[str, int]]
    policy: str
    keeps: tuple[int, int | None] | None
    past: tuple[PastRow, ...]
    more: bool


class Prints(Message, frozen=True, array_like=True, tag=88):
    """Read the fingerprints of these key ranges within `path`, or of all of it if none are given. Answer: Told.

    With `split`, large ranges are split and small ones listed; otherwise each has one fingerprint. Ranges in `listed`
    are listed regardless of size.
    """

    id: int
    path: Elements
    ranges: tuple[KeyRange, ...] = ()
    listed: tuple[KeyRange, ...] = ()
    split: bool = False


class Told(msgspec.Struct, frozen=True, array_like=True):
    """The answer to Prints. `known` is the hash of the node's known ticks at that moment."""

    known: int
    parts: tuple[RangePrint, ...]
    leaves: tuple[Leaf, ...]


MOST_KEYS = 1_024
"""Maximum number of keys in a request."""


class Held(Message, frozen=True, array_like=True, tag=89):
    """Atomically read the stored records of these keys within `path`, stopping when the answer is full.

    Answer: a list of records, with None for a key without an entry.
    """

    id: int
    path: Elements
    keys: tuple[bytes, ...]


class Lacks(Message, frozen=True, array_like=True, tag=90):
    """Find which of these changes the node lacks, after waiting up to `wait_ms` for them. Answer: Ranges."""

    id: int
    changes: Ranges
    wait_ms: int = 0


class Verify(Message, frozen=True, array_like=True, tag=91):
    """Compare the subtree with all linked peers, or with the named one. Answer: a list of Verified.

    Nodes that differ are allowed `wait_ms` to exchange new changes.
    """

    id: int
    path: Elements
    peer: str | None = None
    wait_ms: int = 0


EQUAL, BEHIND, DIVERGED, UNLINKED, SILENT = "equal", "behind", "diverged", "unlinked", "silent"
"""The results of a comparison.

BEHIND means that one node lacks changes, and DIVERGED that the trees differ although both know the same changes. SILENT
means that a linked peer did not answer.
"""


class Verified(msgspec.Struct, frozen=True):
    """The result of a comparison with one peer.

    `paths` lists as many differing paths as fit in one answer, and `count` is a lower bound on their total. `we_lack`
    and `they_lack` count the changes that only one side knows.
    """

    peer: str
    result: str
    paths: tuple[Elements, ...] = ()
    count: int = 0
    we_lack: int = 0
    they_lack: int = 0


class Aside(Message, frozen=True, array_like=True, tag=92):
    """List quarantined versions: as many after number `after` as fit in an answer, or just number `only`.

    Answer: a list of AsideRow. An empty list marks the end.
    """

    id: int
    after: int = 0
    only: int | None = None


class AsideRow(msgspec.Struct, frozen=True, array_like=True):
    """A quarantined version with the time (milliseconds since 1970 UTC) and reason. `record` is its stored form."""

    number: int
    record: bytes
    why: str
    wall: int


class Restore(Message, frozen=True, array_like=True, tag=93):
    """Write the quarantined value with this number as a new change, and remove it from the quarantine.

    Refused if the path now has a different value, unless `force` is set. Answer: a list with the dot, empty if the path
    already has this value.
    """

    id: int
    number: int
    force: bool
    ack: str
    timeout_ms: int
    author: str | None = None


class Discard(Message, frozen=True, array_like=True, tag=94):
    """Permanently remove these versions from the quarantine, or all if None. Answer: the number removed."""

    id: int
    numbers: tuple[int, ...] | None


class Diagnose(Message, frozen=True, array_like=True, tag=95):
    """Examine the node and its machine. Answer: a map with "findings".

    `bundle` adds further data; see :mod:`kvnode.cli.commands.doctor_bundle`.
    """

    id: int
    bundle: bool = False


class Metrics(Message, frozen=True, array_like=True, tag=115):
    """Read the metrics of the node and its house. Answer: a text in Prometheus format."""

    id: int


InspectRequest = History | Prints | Held | Lacks | Verify | Aside | Restore | Discard | Diagnose
