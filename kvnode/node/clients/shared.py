"""State shared by all client sessions of a node."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Any, Final

from kvnode.core.effects import Change
from kvnode.node.driver import Driver
from kvnode.node.membership import Membership

from .admin import Inspector
from .device_index import DeviceIndex
from .follow import Followers, Sender
from .gate import Gate
from .limits import ClientLimits
from .memory_limit import MemoryLimit
from .recent_events import RecentEvents
from .rows import RowEncoder
from .scan_budget import ScanBudget
from .status_excerpts import ExcerptEncoder
from .streams import EventStream
from .type_guard import TypeGuard
from .watch import WatchIndex


class Shared(ABC):
    """The part of the server that its sessions use."""

    def __init__(self, driver: Driver, limits: ClientLimits, inspector: Inspector, membership: Membership) -> None:
        self.driver: Final = driver
        self.limits: Final = limits
        self.inspector: Final = inspector
        self.membership: Final = membership
        self.encoder: Final = RowEncoder(driver.replica, driver.wall_ms, is_stale=driver.is_stale)
        self.key_encoder: Final = RowEncoder(driver.replica, driver.wall_ms, values=False, is_stale=driver.is_stale)
        self.memory: Final = MemoryLimit(driver.replica.state, limits.memory_bytes) if limits.memory_bytes else None
        self.scans: Final = ScanBudget(driver)
        self.watches: Final = WatchIndex()
        self.followers: Final = Followers()
        self.events: Final[dict[EventStream, None]] = {}
        self.recent: Final = RecentEvents()
        self.senders: Final[dict[int, Sender]] = {}
        """The local senders of undelivered events, by sequence number."""
        self.types: Final = TypeGuard(driver.replica.state)
        self.devices: Final = DeviceIndex(driver.replica.tree)
        self.fenced: frozenset[str] = frozenset()
        """The agents that are active on another host."""
        self.keeps_back: Callable[[Sequence[Change], int], bool] = lambda changes, mono: False
        """Gets each batch with its time of arrival. Returns True if it has taken it, because this host has hung."""

    def encoder_for(self, gate: Gate) -> RowEncoder:
        """Return the encoder of the rows that the user of `gate` gets."""
        return self.encoder if gate.rights.operator else ExcerptEncoder(self.driver, self.encoder, gate)

    @abstractmethod
    def status(self) -> dict[str, Any]:
        """Return the node's status, including client statistics."""
