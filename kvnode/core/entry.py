"""Versions, and the sibling set of a path: merging, superseding, and the record an entry is stored as.

A version travels as an *envelope* (incarnation, tick, vector, signature) around a *body*. The body is a MessagePack
array that the writer encodes and every node stores and relays verbatim, including unknown fields. The vector is outside
the body because each node may strip it once the version is stable (R1).

The sibling set of a path is a set of versions none of which covers another: the optimised OR-set merge of
Almeida et al. (dotted version vectors, 2010-2014), which is commutative, associative and idempotent.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from sys import intern
from typing import Annotated, Any, Final, NamedTuple

import msgspec

from .change import Change
from .hlc import MAX_STAMP, wall_ms
from .msgpack_depth import CONTAINERS, is_too_deep
from .path import Path, checked_key, path_key
from .ticks import MAX_TICK, Dot, Incarnation

VALUE: Final = 0
TOMBSTONE: Final = 1

MAX_DEPTH: Final = 64
"""Maximum nesting depth of a value, low enough that no decoder runs out of stack."""

NO_VECTOR: Final[Mapping[Incarnation, int]] = {}


_Milliseconds = Annotated[int, msgspec.Meta(ge=0, lt=MAX_TICK)]


class Lease(msgspec.Struct, array_like=True, frozen=True):
    """A lease on a value, which must be renewed.

    It runs out `ttl_ms` after the version's stamp, and the value then reads as stale. Only the node `holder` deletes
    it, or any node if the holder is no longer a member. Merging and forgetting ignore leases, so only the holder's
    clock can end a value.
    """

    holder: str
    ttl_ms: _Milliseconds


class Body(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """The part of a version that its writer encodes.

    `value` is one MessagePack object and `stamp` a hybrid clock reading (see hlc.py). `author` is free text naming the
    writing agent or user; `principal` is the authenticated one (None if there is none). `expiry` is in milliseconds
    since 1970 UTC, or None. `written_ms` is the writer's clock time if `stamp` does not reflect it: a write's stamp
    exceeds those it replaces, even if they came from a clock that was far ahead. `lazy` marks a reading,
    which every node may store late (R12).
    """

    path: Annotated[tuple[str | int, ...], msgspec.Meta(min_length=1)]
    stamp: Annotated[int, msgspec.Meta(ge=0, le=MAX_STAMP)]
    kind: int
    value: msgspec.Raw
    author: str = ""
    principal: str | None = None
    expiry: _Milliseconds | None = None
    lease: Lease | None = None
    written_ms: _Milliseconds | None = None
    lazy: bool = False

    @property
    def time_ms(self) -> int:
        """The time of the write on the writer's clock, in milliseconds since 1970 UTC."""
        return wall_ms(self.stamp) if self.written_ms is None else self.written_ms


_empty_hash: Final = blake2b(digest_size=8)
_encode = msgspec.msgpack.Encoder().encode
_encode_into = msgspec.msgpack.Encoder().encode_into
_decode_body = msgspec.msgpack.Decoder(Body).decode
NIL: Final = msgspec.Raw(b"\xc0")
_KNOWN_FIELDS: Final = 0x90 + len(Body.__struct_fields__)
"""The first byte of a body that has exactly the fields known to this release."""


def _exact(body: object) -> bytes:
    """Encode a body with no spare capacity. The encoder over-allocates by half, and bodies are long-lived."""
    out = bytearray()
    _encode_into(body, out)
    return bytes(out)


class Extra(msgspec.Struct, frozen=True, gc=False):
    """The optional fields of a version. Versions without any share :data:`PLAIN`, or :data:`LAZY` if they are lazy.

    `vector` holds the highest tick at this path, per incarnation, that this version supersedes; its own dot is
    not repeated there. It may hold an earlier tick of its own incarnation only implicitly: an incarnation's
    writes at one path follow one another, so a dot covers all earlier ticks of its incarnation there.

    `until` is the end of the lease in milliseconds since 1970 UTC, or None if there is no lease.
    """

    vector: Mapping[Incarnation, int]
    sig: bytes
    kind: int
    expiry: int | None
    until: int | None
    lazy: bool = False


PLAIN: Final = Extra(NO_VECTOR, b"", VALUE, None, None)
LAZY: Final = Extra(NO_VECTOR, b"", VALUE, None, None, lazy=True)


def extra_of(
    vector: Mapping[Incarnation, int], sig: bytes, kind: int, expiry: int | None, until: int | None, lazy: bool = False
) -> Extra:
    """Return the Extra for these fields, or a shared one for a plain value."""
    if vector or sig or kind != VALUE or expiry is not None or until is not None:
        return Extra(vector or NO_VECTOR, sig, kind, expiry, until, lazy)
    return LAZY if lazy else PLAIN


class Version(msgspec.Struct, eq=False, gc=False):
    """An immutable version of one path. Versions are equal if their dots and bodies are.

    `key` is the path's key, and `extra` holds the optional fields. The tree holds one instance per key, so this is a
    small struct that the garbage collector need not track.
    """

    inc: Incarnation
    tick: int
    key: bytes
    body: bytes
    stamp: int
    extra: Extra

    @classmethod
    def make(
        cls, dot: Dot, vector: Mapping[Incarnation, int], body: Body, sig: bytes = b"", key: bytes | None = None
    ) -> Version:
        """Create a version for a local write. Pass the path's `key` if it is available."""
        inc, tick = dot
        if key is None:
            key = path_key(body.path)
        encoded = _exact(body)
        extra = extra_of(vector, sig, body.kind, body.expiry, _until(body), body.lazy)
        return cls(inc, tick, key, encoded, body.stamp, extra)

    @classmethod
    def written(
        cls,
        dot: Dot,
        vector: Mapping[Incarnation, int],
        key: bytes,
        change: Change,
        stamp: int,
        lease: Lease | None,
        written_ms: int | None = None,
    ) -> Version:
        """Create the version for a change.

        `lease` is None for a delete. `written_ms` is None unless the stamp misrepresents the time.
        """
        value, expiry = change.value, change.expiry
        kind, raw = (TOMBSTONE, NIL) if value is None else (VALUE, msgspec.Raw(value))
        fields = (change.path, stamp, kind, raw, change.author, change.principal, expiry, lease)
        if change.lazy:
            body = _exact((*fields, written_ms, True))
        else:
            body = _exact(fields if written_ms is None else (*fields, written_ms))
        until = None
        if lease is not None:
            until = (wall_ms(stamp) if written_ms is None else written_ms) + lease.ttl_ms
        return cls(dot.inc, dot.tick, key, body, stamp, extra_of(vector, b"", kind, expiry, until, change.lazy))

    @classmethod
    def received(
        cls, inc: Incarnation, tick: int, vector: Mapping[Incarnation, int], body: bytes, sig: bytes
    ) -> Version:
        """Create a version from external input, validating its body. Raises ValueError (including msgspec errors)."""
        head = _decode_body(body)
        may_nest = body[0] > _KNOWN_FIELDS or memoryview(head.value)[0] in CONTAINERS
        if may_nest and is_too_deep(body, MAX_DEPTH + 1):
            raise ValueError(f"a value nested deeper than {MAX_DEPTH}")
        if not 0 < tick <= MAX_TICK or (vector and not 0 < min(vector.values()) <= max(vector.values()) <= MAX_TICK):
            raise ValueError(f"{inc}:{tick} has a number out of bounds")
        is_lasting_value = head.kind == VALUE and head.expiry is None and head.lease is None
        if vector or sig or not is_lasting_value:
            extra = extra_of(vector, sig, head.kind, head.expiry, _until(head), head.lazy)
        else:
            extra = LAZY if head.lazy else PLAIN
        return cls(inc, tick, checked_key(head.path), body, head.stamp, extra)

    @property
    def dot(self) -> Dot:
        """The identifier of this change."""
        return Dot(self.inc, self.tick)

    @property
    def details(self) -> Body:
        """The decoded body."""
        return _decode_body(self.body)

    @property
    def vector(self) -> Mapping[Incarnation, int]:
        """The tick vector. See :class:`Extra` for this and the following properties."""
        return self.extra.vector

    @property
    def sig(self) -> bytes:
        """The signature, or empty bytes if unsigned."""
        return self.extra.sig

    @property
    def kind(self) -> int:
        """VALUE, TOMBSTONE, or a kind added by a later release."""
        return self.extra.kind

    @property
    def expiry(self) -> int | None:
        """The expiry time, in milliseconds since 1970 UTC."""
        return self.extra.expiry

    @property
    def until(self) -> int | None:
        """The end of the lease, in milliseconds since 1970 UTC."""
        return self.extra.until

    @property
    def is_tombstone(self) -> bool:
        """True if this version is a delete."""
        return self.extra.kind != VALUE

    @property
    def is_lazy(self) -> bool:
        """True if this version may wait for the disk (R12)."""
        return self.extra.lazy

    def is_gone(self, now_ms: int) -> bool:
        """Return whether this version reads as deleted: it is a tombstone or has expired."""
        extra = self.extra
        return extra is not PLAIN and (extra.kind != VALUE or (extra.expiry is not None and extra.expiry <= now_ms))

    def is_stale(self, now_ms: int) -> bool:
        """Return whether the lease has run out."""
        until = self.extra.until
        return until is not None and until <= now_ms

    def covers(self, other: Version) -> bool:
        """Return whether this version equals or supersedes another version of the same path."""
        if other.inc == self.inc:
            return other.tick <= self.tick
        return other.tick <= self.extra.vector.get(other.inc, 0)

    def replaces(self, other: Version) -> bool:
        """Return whether this version supersedes another version of the same path and is not covered by it."""
        if other.inc == self.inc:
            return other.tick < self.tick
        return other.tick <= self.extra.vector.get(other.inc, 0) and self.tick > other.extra.vector.get(self.inc, 0)

    def stripped(self) -> Version:
        """Return this version without its vector, for use once it is stable."""
        extra = self.extra
        return msgspec.structs.replace(
            self, extra=extra_of(NO_VECTOR, extra.sig, extra.kind, extra.expiry, extra.until, extra.lazy)
        )

    @property
    def order(self) -> tuple[int, str, int]:
        """Sort key of policy ``newest``: stamp, then dot."""
        return (self.stamp, self.inc, self.tick)

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, Version) and self.inc == other.inc and self.tick == other.tick and self.body == other.body
        )

    def __hash__(self) -> int:
        return hash((self.inc, self.tick))

    def __repr__(self) -> str:
        what = "del" if self.is_tombstone else "val"
        return f"<{what} {Path(self.details.path)} {self.inc}:{self.tick} over {dict(self.vector)}>"


def _until(body: Body) -> int | None:
    return None if body.lease is None else body.time_ms + body.lease.ttl_ms


Siblings = tuple[Version, ...]
"""The versions of one path, in order of their dots. Never empty in the tree."""


Run = tuple[Incarnation, int, int]
"""An incarnation, and the first and last of a sequence of consecutive ticks."""


def written_plainly(first: Dot, stamps: range, keys: Sequence[bytes], changes: Sequence[Change]) -> list[Version]:
    """Like :meth:`Version.written` for values with no vector, expiry or lease, under consecutive ticks."""
    inc = first.inc
    ticks = range(first.tick, first.tick + len(keys))
    versions = []
    out = bytearray()
    for tick, stamp, key, change in zip(ticks, stamps, keys, changes, strict=True):
        assert change.value is not None
        fields = (change.path, stamp, VALUE, msgspec.Raw(change.value), change.author, change.principal, None, None)
        if change.lazy:
            _encode_into((*fields, None, True), out)
            versions.append(Version(inc, tick, key, bytes(out), stamp, LAZY))
        else:
            _encode_into(fields, out)
            versions.append(Version(inc, tick, key, bytes(out), stamp, PLAIN))
    return versions


class Merged(NamedTuple):
    """The result of a merge: the new siblings and the versions removed."""

    siblings: Siblings
    removed: Siblings
    added: bool


def merge(siblings: Siblings, new: Version) -> Merged:
    """Merge a version whose dot was not known before into the siblings of its path."""
    if not siblings:
        return Merged((new,), (), True)
    if len(siblings) == 1:
        old = siblings[0]
        if old.covers(new):
            return Merged(siblings, (), False)
        if new.covers(old):
            return Merged((new,), siblings, True)
    if any(old.covers(new) for old in siblings):
        return Merged(siblings, (), False)
    kept = [old for old in siblings if not new.covers(old)]
    removed = tuple(old for old in siblings if new.covers(old))
    return Merged(ordered([*kept, new]), removed, True)


def ordered(versions: Iterable[Version]) -> Siblings:
    """Return the siblings in canonical order."""
    return tuple(sorted(versions, key=lambda v: (v.inc, v.tick)))


def vector_over(siblings: Sequence[Version], own: Incarnation) -> dict[Incarnation, int]:
    """Return the vector of a write over `siblings`: their dots and all that they supersede, excluding `own`."""
    vector: dict[Incarnation, int] = {}
    if len(siblings) == 1 and siblings[0].inc == own and not siblings[0].vector:
        return vector
    for version in siblings:
        for inc, tick in version.vector.items():
            if tick > vector.get(inc, 0):
                vector[inc] = tick
        if version.tick > vector.get(version.inc, 0):
            vector[version.inc] = version.tick
    vector.pop(own, None)
    return vector


def fingerprint(version: Version) -> int:
    """Return a 64-bit hash of dot and body, the data on which fingerprints (R5) and the dump agree."""
    state = _empty_hash.copy()  # three times faster than creating a new hash
    state.update(b"%b:%d:%b" % (version.inc.encode(), version.tick, version.body))
    return int.from_bytes(state.digest(), "big")


# -- the stored record ---------------------------------------------------------------------------------------

_Record = list[tuple[str, int, dict[str, int], bytes, bytes]]
_decode_record = msgspec.msgpack.Decoder(_Record).decode


def encode_record(siblings: Siblings) -> bytes:
    """Encode the siblings of a path as one stored record."""
    return _encode([(v.inc, v.tick, v.vector, v.body, v.sig) for v in siblings])


def encode_one(version: Version) -> bytes:
    """Encode a single version as a stored record."""
    extra = version.extra
    return _encode([(version.inc, version.tick, extra.vector, version.body, extra.sig)])


def decode_record(record: bytes) -> Siblings:
    """Decode a stored record. Raises ValueError if it is malformed."""
    received, found = Version.received, _decode_record(record)
    if len(found) == 1:  # nearly all
        ((inc, tick, vector, body, sig),) = found
        return (received(intern(inc), tick, vector, body, sig),)
    return tuple([received(intern(inc), tick, vector, body, sig) for inc, tick, vector, body, sig in found])


def body_of(
    path: tuple[str | int, ...],
    stamp: int,
    value: bytes | None,
    author: str = "",
    principal: str | None = None,
    expiry: int | None = None,
    lease: Lease | None = None,
) -> Body:
    """Build the body of a write. `value` is one encoded MessagePack object, or None for a delete."""
    if value is None:
        return Body(path, stamp, TOMBSTONE, NIL, author, principal, expiry)
    return Body(path, stamp, VALUE, msgspec.Raw(value), author, principal, expiry, lease)


def plain(value: bytes) -> Any:
    """Decode a system tree value, which has no extension types. Return None if it is not plain MessagePack."""
    try:
        return msgspec.msgpack.decode(value)
    except (msgspec.DecodeError, ValueError):
        return None
