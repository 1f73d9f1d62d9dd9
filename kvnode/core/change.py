"""A requested write, before a replica turns it into a version."""

from __future__ import annotations

import msgspec

from .path import Path
from .ticks import Dot


class Change(msgspec.Struct, frozen=True, gc=False):
    """A write requested by a client.

    `value` is one encoded MessagePack object, or None to delete. `expect` makes the write a compare-and-set: it holds
    the dots of the live values that the client read (empty for "no value"), or None to write unconditionally. `expiry`
    is in milliseconds since 1970 UTC. `ttl_ms` makes the value a lease held by the writing node. `if_changed` skips the
    write if this is already the only value. `key` is the path's key, computed if omitted. A `lazy` value may
    wait for the disk (R12).
    """

    path: Path
    value: bytes | None
    author: str = ""
    expect: frozenset[Dot] | None = None
    expiry: int | None = None
    principal: str | None = None
    ttl_ms: int | None = None
    if_changed: bool = False
    key: bytes = b""
    lazy: bool = False
