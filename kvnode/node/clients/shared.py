"""State shared by all client sessions of a node."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from kvnode.node.driver import Driver
from kvnode.node.membership import Membership

from .admin import Inspector
from .follow import Followers, Sender
from .limits import ClientLimits
from .recent_events import RecentEvents
from .rows import RowEncoder
from .streams import EventStream
from .type_guard import TypeGuard
from .watch import WatchIndex


class Shared(NamedTuple):
    """State shared by a node's sessions."""

    driver: Driver
    limits: ClientLimits
    encoders: tuple[RowEncoder, RowEncoder]
    """The encoder for full rows, and the one for key-only rows."""
    watches: WatchIndex
    followers: Followers
    events: dict[EventStream, None]
    senders: dict[int, Sender]
    """The local senders of undelivered events, by sequence number."""
    status: Callable[[], dict[str, Any]]
    inspector: Inspector
    membership: Membership
    types: TypeGuard
    recent: RecentEvents
