"""The message that each host sends to all others. Its field names are part of the wire format. Pure."""

from __future__ import annotations

from typing import Final

import msgspec

from kvnode.core.ticks import Dot

from .fitness import Fitness

HEARTBEAT_S: Final = 1.0


class Heartbeat(msgspec.Struct, frozen=True):
    """A host's report to all others."""

    leads: bool = False
    since_ms: int = 0
    """When it began to lead, or else when it started, by its wall clock. This only breaks ties."""
    reach: int = 0
    """The number of witnesses that it reaches."""
    offers: frozenset[str] = frozenset()
    """The agents that it runs, or could run at once."""
    runs: frozenset[str] = frozenset()
    apart: frozenset[str] = frozenset()
    """For a lead, the rivals that are silent or lead too. This makes its heartbeats differ from those before a cut."""
    fitness: Fitness | None = None
    """Release 0.4 reports none, and compares none."""


class Progress(msgspec.Struct, frozen=True):
    """The fields that differ in every message. They are kept separate so that heartbeats can be compared."""

    last_write: Dot | None = None
    sent_ms: int | None = None
    asks: tuple[str, ...] = ()
    """The hosts from which the sender wants a heartbeat; see ``remote_hosts``."""


decode_heartbeat: Final = msgspec.msgpack.Decoder(Heartbeat).decode
decode_progress: Final = msgspec.msgpack.Decoder(Progress).decode


def encode_heartbeat(heartbeat: Heartbeat, progress: Progress) -> bytes:
    """Encode both as one map."""
    return msgspec.msgpack.encode(msgspec.structs.asdict(heartbeat) | msgspec.structs.asdict(progress))
