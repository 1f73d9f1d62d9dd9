"""Encoding and decoding of :mod:`.client_messages`, and the few rules shared by client and node. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from hashlib import blake2b
from typing import Annotated, ClassVar, Final, NamedTuple, get_args

import msgspec

from kvnode.codec.framing import frame
from kvnode.core.ticks import Known, Ticks, is_incarnation

from . import admin_messages as ip
from . import client_messages as p
from . import follow_messages as fm
from . import trust_messages as tm
from .client_messages import PROTOCOL_MAX, PROTOCOL_MIN, Answer, ClientHello, Message, Ranges, Request, ServerHello

FIRST_TAG: Final = 64
"""Tags of clients' messages start here."""


class WireError(ValueError):
    """Received bytes that are not a valid message. `code` is the error code to refuse them with."""

    code: ClassVar[str] = "bad_request"


class TooOld(WireError):
    """A request that was added in a later version."""

    code: ClassVar[str] = "too_old"


class _Tagged(msgspec.Struct, array_like=True):
    tag: Annotated[int, msgspec.Meta(ge=0)]


_tagged: Final = msgspec.msgpack.Decoder(_Tagged)
encode_part: Final = msgspec.msgpack.Encoder().encode
"""Encode part of a message, for embedding as :class:`msgspec.Raw`."""
AnyRequest = Request | ip.InspectRequest | fm.FollowRequest | tm.TrustRequest | ip.Metrics
LAST_REQUEST: Final = max(kind.__struct_config__.tag for kind in get_args(AnyRequest))
"""The highest tag of a request, for the node's hello."""
LEASES: Final = "leases"
HANDOVER: Final = "handover"
FEATURES: Final = (LEASES, HANDOVER)
"""Request fields that are unsafe to ignore, advertised in the node's hello.

An older node skips unknown fields, and would turn a thirty-second lease into a permanent value.
"""
_answers: Final[msgspec.msgpack.Decoder[Answer]] = msgspec.msgpack.Decoder(Answer)
_head: Final = msgspec.msgpack.Decoder(list[msgspec.Raw])


def framed(message: Message) -> bytes:
    """Encode a message as a complete frame. Raises FrameError if it is too large."""
    return frame(encode_part(message))


def first_frame(payload: bytes) -> ClientHello | bytes:
    """Classify a connection's first frame: return a client's hello, or a peer's message unchanged.

    Raises WireError if it is neither.
    """
    tag = _tag(payload)
    if tag is None:
        raise WireError("the first message is neither a client's nor a peer's")
    if tag < FIRST_TAG:
        return payload
    try:
        return msgspec.msgpack.decode(payload, type=ClientHello)
    except (msgspec.MsgspecError, RecursionError) as err:
        raise WireError(f"the first message of a client must be a hello: {err}") from None


def _tag(payload: bytes) -> int | None:
    """Return the integer at the start of an array, in any encoding, or None if the data is not such an array."""
    try:
        return _tagged.decode(payload).tag
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return None


@cache
def _requests() -> msgspec.msgpack.Decoder[AnyRequest]:
    """Build the decoder of requests. That takes milliseconds, and only nodes need it."""
    return msgspec.msgpack.Decoder(AnyRequest)


def decode_request(payload: bytes) -> AnyRequest:
    """Decode a request. Raises WireError, or TooOld if this version does not know the request type."""
    try:
        return _requests().decode(payload)
    except (msgspec.MsgspecError, ValueError, RecursionError) as err:
        tag = _tag(payload)
        if tag is not None and tag > LAST_REQUEST:
            raise TooOld(f"this node is too old for the request {tag}; upgrade it") from None
        raise WireError(f"not a request: {err}") from None


def decode_answer(payload: bytes) -> Answer | None:
    """Decode an answer, or return None if this version does not know its type. Raises WireError."""
    try:
        return _answers.decode(payload)
    except (msgspec.MsgspecError, ValueError, RecursionError) as err:
        tag = _tag(payload)
        if tag is not None and tag not in _ANSWER_TAGS:
            return None
        raise WireError(f"not an answer: {err}") from None


_ANSWER_TAGS: Final = frozenset({65, *range(96, 107), 116})


def id_of(payload: bytes) -> int:
    """Return the id of an undecodable request so that it can be refused, or 0 if there is no readable id."""
    try:
        fields = _head.decode(payload)
        found = msgspec.msgpack.decode(fields[1])
    except (msgspec.MsgspecError, IndexError, RecursionError):
        return 0
    return found if isinstance(found, int) else 0


def choose_protocol(low: int, high: int) -> int | None:
    """Choose the protocol version for a client that supports `low` to `high`. Return None if there is no overlap."""
    best = min(high, PROTOCOL_MAX)
    return best if best >= max(low, PROTOCOL_MIN) else None


class Needs(NamedTuple):
    """A request's requirements: the node must support requests up to this tag, and this feature (if not empty)."""

    tag: int
    feature: str
    what: str
    """A description for the error message if the node is too old."""


NEWER: Final[Mapping[type[Message], str]] = {
    p.Backup: "backups",
    p.Compact: "compacting its store",
    fm.Follow: "following several patterns in one stream",
    fm.Changes: "changes since a time",
    **dict.fromkeys(get_args(tm.TrustRequest), "secured clusters"),
    ip.History: "history",
    ip.Prints: "comparing",
    ip.Held: "comparing",
    ip.Lacks: "comparing",
    ip.Verify: "verifying",
    ip.Aside: "showing its quarantine",
    ip.Restore: "restoring from its quarantine",
    ip.Discard: "emptying its quarantine",
    ip.Diagnose: "diagnosing itself",
    ip.Metrics: "sending its metrics",
}
"""Descriptions of the requests that older releases do not support."""


_NEEDS: Final = {kind: Needs(kind.__struct_config__.tag, "", NEWER.get(kind, "")) for kind in get_args(AnyRequest)}
_NEEDS_LEASES: Final = _NEEDS[p.Batch]._replace(feature=LEASES, what=LEASES)


def needs_of(request: Message) -> Needs:
    """Return the requirements that a node must meet to interpret this request correctly."""
    if isinstance(request, p.Batch) and any(op.ttl_ms is not None for op in request.ops):
        return _NEEDS_LEASES
    return _NEEDS[type(request)]


def is_served(needs: Needs, node: ServerHello) -> bool:
    """Return whether a node's hello meets the requirements."""
    return needs.tag <= node.requests and (not needs.feature or needs.feature in node.features)


def serves_all(node: ServerHello) -> bool:
    """Return whether a node supports all requests, so that none needs checking."""
    return node.requests >= LAST_REQUEST and set(FEATURES) <= set(node.features)


# -- shared rules --------------------------------------------------------------------------------------------


def wire_level(ack: str) -> tuple[str, bool]:
    """Return the fields `ack` and `lazy` of a batch at this ack level."""
    return ("memory", True) if ack == "lazy" else (ack, False)


def cost_of(rows: int, payload_bytes: int) -> int:
    """Return a stream message's cost in credits, from its row count and payload size."""
    return rows + (payload_bytes >> 10)


def ranges_of(known: Known) -> dict[str, tuple[int, ...]]:
    """Convert known ticks to their wire form."""
    return {inc: ticks.bounds for inc, ticks in known.map.items()}


def known_of(ranges: Ranges) -> Known:
    """Convert known ticks from their wire form. Raises WireError."""
    known: dict[str, Ticks] = {}
    for inc, bounds in ranges.items():
        if not is_incarnation(inc):
            raise WireError(f"{inc!r} is not an incarnation")
        try:
            known[inc] = Ticks.checked(bounds)
        except ValueError as err:
            raise WireError(f"ticks of {inc}: {err}") from None
    return Known(known)


def reading_print(key: bytes, dots: Sequence[tuple[str, int]]) -> int:
    """Return a 64-bit hash of an entry's key and live dots, or 0 if it has no live dots.

    A watch's fingerprint is the xor of these hashes.
    """
    if len(dots) == 1:
        text = b"%b\xff%b:%d" % (key, dots[0][0].encode(), dots[0][1])
    elif dots:
        text = key + b"\xff" + ",".join(sorted(f"{inc}:{tick}" for inc, tick in dots)).encode()
    else:
        return 0
    return int.from_bytes(blake2b(text, digest_size=8).digest(), "big")
