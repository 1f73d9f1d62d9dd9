"""Every message between peers, as a frozen typed value. `kvnode.codec.peer` turns them into bytes and back.

Known ranges travel as ``{incarnation: bounds}`` with the flat half-open bounds of :class:`~.ticks.Ticks`. Tags
below 64 belong to peers; a client's messages have higher ones.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from .entry import Siblings, Version
from .ticks import Dot, Incarnation

Ranges = Mapping[Incarnation, tuple[int, ...]]

Process = tuple[str, int]
"""A process: the node's name and the session id."""

PROTOCOL_MIN = 1
PROTOCOL_MAX = 1

MORE_LINKS = "more-links"
"""Feature of a hello: the sender understands :class:`MoreLinks`."""
LOST_LINKS = "lost-links"
"""Feature of a hello: the sender understands `lost` in :class:`MoreLinks`."""
LEAF = "leaf"
"""Feature of a hello: the sender is a partial replica that sends :class:`AckAsk` for the acknowledgements it needs."""
METERED = "metered"
"""Feature of a hello: the sender pays for its traffic, so both ends keep the idle link quiet."""


class PeerMessage(msgspec.Struct, frozen=True, array_like=True):
    """Base of all peer messages."""


class Hello(PeerMessage, frozen=True, array_like=True, tag=1):
    """The first message on every link, in both directions.

    `session` is random per process. `marks` lists the closed incarnations whose closing record is durable at the sender
    (R3). `view` holds the patterns of a partial replica, or None for a full one (R8). `known_hash` is the hash of all
    of `known`. `links`, the processes this node is linked to, is left empty: the first :class:`Ack` reports them a
    moment later, and a full list in every hello of a mesh costs more than it could save until then.
    """

    protocol_min: int
    protocol_max: int
    cluster: str
    name: str
    session: int
    inc: Incarnation | None
    marks: tuple[Incarnation, ...]
    features: tuple[str, ...]
    view: tuple[str, ...] | None
    known_hash: int
    links: tuple[Process, ...]


class Digest(PeerMessage, frozen=True, array_like=True, tag=2):
    """A summary of `known`: the recently changed incarnations in full, plus a hash of all others.

    It replaces all of the receiver's estimates (R9) and starts a new difference session towards the sender. `lost`
    means that the sender could not resolve the receiver's digest and wants one that lists the differences. `hold` means
    that the sender is catching up from another peer, so the session should wait until it sends another digest or
    stalls.
    """

    recent: Ranges
    rest_hash: int
    lost: bool = False
    hold: bool = False


class DigestAsk(PeerMessage, frozen=True, array_like=True, tag=3):
    """A request for all bucket hashes, or for the named buckets in full. Sent if a digest's hash does not match."""

    buckets: tuple[int, ...] | None = None


class DigestBuckets(PeerMessage, frozen=True, array_like=True, tag=4):
    """The hash of each bucket of incarnations."""

    hashes: tuple[int, ...]


class DigestParts(PeerMessage, frozen=True, array_like=True, tag=5):
    """The named buckets in full."""

    buckets: tuple[int, ...]
    known: Ranges


class Versions(PeerMessage, frozen=True, array_like=True, tag=6):
    """Versions that the receiver lacks, sent live or in a session.

    `prompt` means that a writer is waiting for one of them to be acknowledged; this is assumed if the sender omits the
    field. `more` means that the versions in the next such message were written or offered together with these, and take
    effect with them.
    """

    versions: tuple[Version, ...]
    prompt: bool = True
    more: bool = False


class End(PeerMessage, frozen=True, array_like=True, tag=7):
    """The end of a difference session (R4).

    It carries the known ranges that the receiver lacked, frozen at the start of the session and excluding the dots then
    live. A partial replica instead gets all ticks that the session covers, and adopts them after the comparison (R8).

    `epoch` counts the digests that the sender had received on this link. `settle` marks the session that follows a
    digest; once both directions have completed theirs, each side sends a :class:`Check`.
    """

    ranges: Ranges
    epoch: int
    settle: bool


class AckState(msgspec.Struct, frozen=True, array_like=True):
    """The durable state of a member's process. Reports are merged by union and never retract anything.

    `beat` increases while the process runs, and `age_ms` is the age of that heartbeat as estimated by the relaying
    nodes. `marks` and `links` are complete, as in :class:`Hello`, or None if unchanged since the last report on this
    link. `born_ms`, the age of the first heartbeat, is sent with the first report about a process on a link. With
    `as_digest`, unlisted incarnations are held as stated in the sender's own digest on this link, so the first report
    costs only the difference.
    """

    name: str
    session: int
    beat: int
    known: Ranges
    marks: tuple[Incarnation, ...] | None
    links: tuple[Process, ...] | None
    as_digest: bool = False
    age_ms: int = 0
    born_ms: int | None = None


class Ack(PeerMessage, frozen=True, array_like=True, tag=8):
    """Acknowledgements: the sender's own, and relayed ones of third parties."""

    states: tuple[AckState, ...]


KeyRange = tuple[bytes, bytes]
"""Keys from the first up to, not including, the second."""
RangePrint = tuple[bytes, bytes, int]
"""A range with its fingerprint."""
Leaf = tuple[bytes, bytes, tuple[tuple[bytes, int], ...]]
"""A range with its keys that hold a value, and the fingerprint of each."""


class PrintAsk(PeerMessage, frozen=True, array_like=True, tag=9):
    """A request for the fingerprints inside these key ranges (range-based set reconciliation, Meyer 2022)."""

    ranges: tuple[KeyRange, ...]


class PrintTell(PeerMessage, frozen=True, array_like=True, tag=10):
    """A reply with the fingerprint of each subrange or, for small ranges, of each path. `asked` echoes the query."""

    asked: tuple[KeyRange, ...]
    parts: tuple[RangePrint, ...]
    leaves: tuple[Leaf, ...]


class PathAsk(PeerMessage, frozen=True, array_like=True, tag=11):
    """A query about differing paths, listing the dots that the requester holds at each key.

    With `verdict`, the requester only wants to know which dots are gone, so the bodies of equal dots need not be
    compared.
    """

    paths: tuple[tuple[bytes, tuple[Dot, ...]], ...]
    verdict: bool = False


class PathTell(PeerMessage, frozen=True, array_like=True, tag=12):
    """The reply to a path query.

    For each key, it holds the siblings that the requester did not list, and the listed dots that the responder knows
    but does not hold. Very large siblings are sent ahead in :class:`Versions`.
    """

    paths: tuple[tuple[bytes, Siblings, tuple[Dot, ...]], ...]


class Event(PeerMessage, frozen=True, array_like=True, tag=13):
    """An unversioned, unstored message on a path; deduplicated by (session, seq), in order per sender.

    `direct` means that it is meant for the receiver alone, which need not relay it.
    """

    name: str
    session: int
    seq: int
    path: tuple[str | int, ...]
    value: bytes
    author: str = ""
    principal: str | None = None
    direct: bool = False


class Check(PeerMessage, frozen=True, array_like=True, tag=14):
    """The hash of *known* and the tree's fingerprint, for comparison.

    Sent with `settle` after the sessions in both directions (R5), and otherwise periodically.
    """

    known_hash: int
    fingerprint: int
    settle: bool


class MoreLinks(PeerMessage, frozen=True, array_like=True, tag=15):
    """The processes that the sender has linked to since its last report on this link, and those that it has `lost`.

    Sent to peers with the feature :data:`MORE_LINKS`, or :data:`LOST_LINKS` after a loss. Others receive the full list.
    """

    links: tuple[Process, ...]
    lost: tuple[Process, ...] = ()


class AckAsk(PeerMessage, frozen=True, array_like=True, tag=16):
    """A request for the members' acknowledgements up to these ticks, for a writer waiting on a partial replica."""

    ticks: Mapping[Incarnation, int]


class Receipt(PeerMessage, frozen=True, array_like=True, tag=18):
    """The ticks that the sender knows of these incarnations, on disk or not. Sent after receiving lazy writes."""

    known: Ranges


class Ping(PeerMessage, frozen=True, array_like=True, tag=20):
    """Liveness probe of a link, answered by :class:`Pong` with the same number."""

    number: int


class Pong(PeerMessage, frozen=True, array_like=True, tag=21):
    """Answer to :class:`Ping`; `wall_ms` is the answering machine's wall clock, in milliseconds since 1970 UTC."""

    number: int
    wall_ms: int | None = None


class PingReq(PeerMessage, frozen=True, array_like=True, tag=22):
    """Asks the receiver whether it hears from the node `name` (indirect probe of SWIM)."""

    number: int
    name: str


class TrustNews(PeerMessage, frozen=True, array_like=True, tag=24):
    """An update about the cluster's trust set, opaque to the replica."""

    data: bytes


class PingAck(PeerMessage, frozen=True, array_like=True, tag=23):
    """Answer to :class:`PingReq`: milliseconds since the named node was heard directly, None if it is not linked."""

    number: int
    name: str
    heard_ms: int | None
