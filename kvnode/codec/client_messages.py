"""Messages between a client and a node, as frozen typed values. See :mod:`.client` for their encoding. Pure.

A client opens a connection with :class:`ClientHello`; the node answers :class:`ServerHello` or :class:`Fail` with
id 0, which concerns the whole connection. From then on the client sends requests, each with an id of its own
choice that is unique on the connection, and the node answers with messages of the same id, in any order between
ids. A call ends with :class:`Got`, :class:`Wrote`, :class:`Done` or :class:`Fail`. A stream (Tree, Watch, Events,
Dump, Backup) sends its rows as far as the client's credits go and ends with Done or Fail, or goes on until
:class:`Cancel`.

Credits: a message with rows costs one credit per row and one per KiB (:func:`.client.cost_of`). The node sends while
any credit remains, so it may overdraw by one message. :class:`Grant` adds credits. Begin, Marker and the final message
are free.

Client messages have tags of 64 and above; peer messages have lower ones. Fields are only ever appended, with a default
that an older side can safely assume. The node refuses unknown tags with ``too_old``, and the client ignores them. The
node's hello states which requests it supports, so the client can locally reject those that an older node would not
understand.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kvnode.codec.framing import MAX_PAYLOAD_BYTES
from kvnode.core.entry import Body
from kvnode.core.ticks import Dot

PROTOCOL_MIN: Final = 1
PROTOCOL_MAX: Final = 1
REQUESTS_OF_0_1: Final = 80
"""The highest request tag of release 0.1, whose hello does not state it."""
LATE: Final = " [late "
"""In an author, it begins the time for which an event or a write was held up."""
TOTALS: Final = "totals"
"""A client's feature: it wants each counter as one entry."""
TOKENS: Final = "tokens"
"""A client's feature: it reads its lease back after taking a lock, so the node may raise the token."""

Elements = tuple[str | int, ...]
Ranges = Mapping[str, tuple[int, ...]]
"""Known ticks per incarnation, as the flat half-open bounds of :class:`~kvnode.core.ticks.Ticks`."""


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base of all messages. They never form reference cycles, so the garbage collector need not track them."""


# -- the opening ---------------------------------------------------------------------------------------------


class Auth(msgspec.Struct, frozen=True, array_like=True):
    """Login credentials. A node ignores them unless its cluster is secured."""

    mechanism: str
    data: bytes


class ClientHello(Message, frozen=True, array_like=True, tag=64):
    """A client's first message.

    `client` names its software, and `author` is the default author of its writes. `view` would restrict it to a set of
    patterns. `features` lists its capabilities beyond the protocol version.
    """

    protocol_min: int
    protocol_max: int
    client: str = ""
    author: str = ""
    auth: Auth | None = None
    view: tuple[str, ...] | None = None
    features: tuple[str, ...] = ()


class ServerHello(Message, frozen=True, array_like=True, tag=65):
    """The node's answer to a client's hello.

    It states the protocol version to use, the node's identity (`session` is random per process), and the identity and
    restrictions it applies to the client. `requests` is the highest supported request tag, and `features` lists further
    capabilities (:data:`.client.FEATURES`). `behind` is the number of changes that its peers have yet to send, or None
    if it is catching up and gives no number.
    """

    protocol: int
    name: str
    session: int
    software: str = ""
    principal: str | None = None
    view: tuple[str, ...] | None = None
    features: tuple[str, ...] = ()
    max_payload: int = MAX_PAYLOAD_BYTES
    requests: int = REQUESTS_OF_0_1
    behind: int | None = 0


# -- requests ------------------------------------------------------------------------------------------------


class Get(Message, frozen=True, array_like=True, tag=66):
    """Read one entry, by the key of its path. Answer: Got."""

    id: int
    key: bytes


class Op(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One write in a batch.

    `value` is one encoded value, or None to delete. `expect` holds the live dots that were read (empty for "no value"),
    or None to write unconditionally. `expiry` is in milliseconds since 1970 UTC. `ttl_ms` makes the value a lease held
    by the node. `if_changed` skips the write if this is already the only value. A `checked` value is refused at the
    path of a device, and must fit a helper.
    """

    path: Elements
    value: bytes | None
    expect: tuple[Dot, ...] | None = None
    expiry: int | None = None
    ttl_ms: int | None = None
    if_changed: bool = False
    checked: bool = False


class Batch(Message, frozen=True, array_like=True, tag=67):
    """Apply these writes atomically. `ack` is an ack level in its text form. Answer: Wrote.

    `lazy` turns the level ``memory`` into ``lazy``, in a way that older nodes ignore. With `quiet`, the answer to a
    success waits up to a second to be sent with others, which saves waking the client. The node refuses a batch that
    arrives more than `deadline_ms` after its hello.
    """

    id: int
    ops: tuple[Op, ...]
    ack: str
    timeout_ms: int
    author: str | None = None
    lazy: bool = False
    quiet: bool = False
    deadline_ms: int | None = None


class Tree(Message, frozen=True, array_like=True, tag=68):
    """Read the entries at or below `path` in path order, starting after the key `after`. Answer: Rows, Done.

    Entries must match `pattern` (as a whole path) and `depth`. `conflicts` selects only conflicts, and `keys` omits the
    values. With `branches`, each path at `depth` that has values below it gets a row with the flag BRANCH. `shares`
    reads a counter as it is stored, and is refused unless the answer has all of it.

    The rows show one moment. If more than `limit` are there, Done has the name of a `snapshot` for the next request.
    """

    id: int
    path: Elements
    pattern: str | None
    depth: int | None
    credits: int
    after: bytes | None = None
    conflicts: bool = False
    keys: bool = False
    branches: bool = False
    shares: bool = False
    limit: int | None = None
    snapshot: str | None = None


class Watch(Message, frozen=True, array_like=True, tag=69):
    """Read and follow a subtree. Answer: Begin, Rows, Marker, then Rows and Markers.

    `context` describes what the client has already seen, on any node; the node waits up to `wait_ms` to catch up with
    it. If `mirrored`, the client holds all of those readings and needs only newer changes. `keys` omits the values.
    With `batch_ms`, the node holds changes back for up to that time, and sends them together. With `strict`, a user
    who is not an operator gets contexts that also cover forgotten deletes. A client that understands
    :class:`Standing` sets `had_peers` to the last `has_peers` that it has got, or to False. With `has_read`, the
    client has had entries of this stream before, and the node refuses it if the user has lost the right to all of them.
    """

    id: int
    path: Elements
    pattern: str | None
    depth: int | None
    latest: bool
    credits: int
    context: Ranges | None = None
    mirrored: bool = False
    wait_ms: int = 10_000
    keys: bool = False
    batch_ms: int = 0
    strict: bool = False
    had_peers: bool | None = None
    has_read: bool = False


class SendEvent(Message, frozen=True, array_like=True, tag=70):
    """Send an unstored message to listeners on all nodes. Answer: Done; with `quiet`, only a failure.

    `served` has the tags of the follow streams to which the sender has handed the event itself.
    `deadline_ms` is as in :class:`Batch`. `sent_ms` is on the same clock, and lets the node mark the event as late.
    """

    id: int
    path: Elements
    value: bytes
    author: str | None = None
    quiet: bool = False
    served: tuple[int, ...] = ()
    deadline_ms: int | None = None
    sent_ms: int | None = None


class Events(Message, frozen=True, array_like=True, tag=71):
    """Listen to events. Answer: EventRows, until cancelled. Those of the last `back_ms` come first, if still held.

    Without `back_ms`, the late events of the last `away_ms` do, which is the time since the stream's connection broke.
    `has_read` is as in :class:`Watch`.
    """

    id: int
    path: Elements
    pattern: str | None
    depth: int | None
    credits: int
    back_ms: int = 0
    away_ms: int | None = None
    has_read: bool = False


class Status(Message, frozen=True, array_like=True, tag=72):
    """Read the node's status. Answer: Done with a map."""

    id: int


class GcExplain(Message, frozen=True, array_like=True, tag=73):
    """Explain why a tombstone at this path has not been forgotten yet. Answer: Done with lines of text."""

    id: int
    path: Elements


class Retire(Message, frozen=True, array_like=True, tag=74):
    """Remove a member permanently. Answer: Done."""

    id: int
    name: str


class Dump(Message, frozen=True, array_like=True, tag=75):
    """Read all records, as stored, in path order. Answer: DumpRows, then Done with the known ticks."""

    id: int
    path: Elements
    credits: int
    after: bytes | None = None


class Load(Message, frozen=True, array_like=True, tag=76):
    """Import stored records (see Dump), preserving their dots. Answer: Done with the number of new versions."""

    id: int
    records: tuple[bytes, ...]


class Grant(Message, frozen=True, array_like=True, tag=77):
    """More credits for a stream. No answer."""

    id: int
    credits: int


class Cancel(Message, frozen=True, array_like=True, tag=78):
    """Cancel a call or stream. No answer, but one already in flight may still arrive."""

    id: int


class Resync(Message, frozen=True, array_like=True, tag=79):
    """Resend a whole watch after a fingerprint mismatch. No answer other than the stream's."""

    id: int


class Ping(Message, frozen=True, array_like=True, tag=80):
    """Check that the connection is alive. Answer: Pong."""

    id: int


class Backup(Message, frozen=True, array_like=True, tag=81):
    """Copy the node's store as one consistent file, including all writes acknowledged as on disk by then.

    Answer: Chunks, then Done with the number of bytes.
    """

    id: int
    credits: int


class Compact(Message, frozen=True, array_like=True, tag=82):
    """Reclaim the store's unused disk space. Answer: Done with the bytes on disk before and after."""

    id: int


Request = (
    Get
    | Batch
    | Tree
    | Watch
    | SendEvent
    | Events
    | Status
    | GcExplain
    | Retire
    | Dump
    | Load
    | Grant
    | Cancel
    | Resync
    | Ping
    | Backup
    | Compact
)

# -- answers -------------------------------------------------------------------------------------------------


class Sib(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One sibling: its dot, and the body as its writer encoded it."""

    inc: str
    tick: int
    body: Body


CONFLICT: Final = 1
"""Row flag: the entry has concurrent versions."""
CUT: Final = 2
"""Row flag: the row was too large, so only the winner includes its value."""
STALE: Final = 4
"""Row flag: the node has not caught up since its store was in doubt (R5), or the status is an absent agent's."""
KEYS: Final = 8
"""Row flag: values are omitted, as requested."""
EXPIRED: Final = 16
"""Row flag: the winner's lease has run out, and its holder has neither renewed nor deleted it."""
UNRECORDED: Final = 32
"""Row flag for past changes: the path's previous state is not recorded."""
BRANCH: Final = 64
"""Row flag: the row has no siblings, and `live` is the number of values below its `path`."""
COUNTER: Final = 128
"""Row flag: the entry is a counter. It has a sibling for each share, and each holds the total."""


class Row(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The reading of an entry.

    The first `live` siblings hold a value, starting with the winner; the others are tombstones or have expired. `value`
    overrides the winner's value, either with a merge of several or with an absent agent's ``lost`` status. `path` is
    set if there are no siblings.
    """

    siblings: tuple[Sib, ...]
    live: int
    flags: int = 0
    value: bytes | None = None
    path: Elements | None = None


class Got(Message, frozen=True, array_like=True, tag=96):
    """The entry; None if it has no value."""

    id: int
    row: Row | None


class Wrote(Message, frozen=True, array_like=True, tag=97):
    """The dot and stamp of each write in the batch.

    `unchanged` lists the indexes of skipped writes. Their dots are those of the earlier writes of the same value.
    """

    id: int
    writes: tuple[tuple[str, int, int], ...]
    unchanged: tuple[int, ...] = ()
    is_reading: bool = False
    """Unused. Release 1.0.0 reads this place, so a new field must come after it."""


class Done(Message, frozen=True, array_like=True, tag=98):
    """The successful end of a call or stream."""

    id: int
    value: Any = None


class Fail(Message, frozen=True, array_like=True, tag=99):
    """The failure of a call, a stream or (id 0) the connection. `code` is stable; `message` is one readable line."""

    id: int
    code: str
    message: str
    fields: dict[str, Any] = {}


MORE: Final = 1
"""Flag of Rows: the stream's next rows belong to the same write."""


class Rows(Message, frozen=True, array_like=True, tag=100):
    """Rows of a stream, in order. Those of a follow stream, or of a watch with `latest`, have flags."""

    id: int
    rows: tuple[Row, ...]
    flags: int = 0


class EventRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An event, numbered `seq` by its sender: process `session` of `node`."""

    path: Elements
    value: bytes
    author: str
    node: str
    session: int
    seq: int
    principal: str | None = None
    age_ms: int = 0


class EventRows(Message, frozen=True, array_like=True, tag=101):
    """Events, in order; `lost` counts those that were dropped before them because the client was slow."""

    id: int
    events: tuple[EventRow, ...]
    lost: int = 0


FULL: Final = 0
"""A watch pass with all entries. Any other entry that the client holds is gone."""
DELTA: Final = 1
"""A watch pass with the changes since the client's context. Its marker carries a fingerprint."""
GAP: Final = 2
"""Like FULL, but earlier changes were dropped because the client was slow, as the reason explains."""
RESET: Final = 3
"""Like FULL, but the node lacks changes that the client has seen, so readings may go backwards."""


class Begin(Message, frozen=True, array_like=True, tag=102):
    """The start of a pass over the watched subtree, in path order. A Marker ends it."""

    id: int
    kind: int
    reason: str = ""


class Marker(Message, frozen=True, array_like=True, tag=103):
    """The end of a pass, or a refreshed context.

    The context covers everything sent on this watch. With `whole` it replaces the client's context; otherwise it
    extends it. `fingerprint` covers all readings in the watched subtree. `complete` is the number of a
    :class:`.follow_messages.Follow`: the entries for that request's patterns, and for earlier ones, have been sent.
    """

    id: int
    context: Ranges
    whole: bool
    fingerprint: int | None = None
    complete: int = 0


class DumpRows(Message, frozen=True, array_like=True, tag=104):
    """Records: key and stored form."""

    id: int
    rows: tuple[tuple[bytes, bytes], ...]


class Pong(Message, frozen=True, array_like=True, tag=105):
    """The connection is alive. `clock_ms` is the time since the node's hello."""

    id: int
    clock_ms: int | None = None


class Chunk(Message, frozen=True, array_like=True, tag=106):
    """The next bytes of a file."""

    id: int
    data: bytes


class Lag(msgspec.Struct, frozen=True, array_like=True):
    """Describes a node that is behind a reader.

    `shared` is the part of the reader's context that the node knows. `new_after` has a tick for each of the node's
    running incarnations: the reader cannot have seen later writes replaced.
    """

    shared: Ranges
    new_after: dict[str, int]


class Standing(Message, frozen=True, array_like=True, tag=116):
    """Says whether the node has other members, and whether it is behind the reader. `lag` holds from the next Begin."""

    id: int
    has_peers: bool
    lag: Lag | None = None


Answer = (
    ServerHello | Got | Wrote | Done | Fail | Rows | EventRows | Begin | Marker | DumpRows | Pong | Chunk | Standing
)
