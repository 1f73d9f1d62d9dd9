"""State shared by all client sessions of a node."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any, Final

from kvnode.node.application import Application
from kvnode.node.driver import Driver
from kvnode.node.membership import Caller, Membership
from kvnode.security.rights import Rights

from .admin import Inspector
from .follow import Followers, Sender
from .gate import Gate
from .limits import ClientLimits
from .lock_tokens import LockTokens
from .login_uses import LoginUses
from .memory_limit import MemoryLimit
from .outside_view import UnmetNeeds
from .recent_events import KeptReports, RecentEvents
from .resuming import ReadersAhead
from .rows import RowEncoder
from .scan_budget import ScanBudget
from .snapshots import KeptSnapshots
from .streams import EventStream
from .totals import TotalsTree
from .watch import WatchIndex

SNAPSHOT_SHARE: Final = 8
"""Snapshots may hold one part in this many of a node's memory limit."""


class Shared(ABC):
    """The part of the server that its sessions use."""

    def __init__(
        self,
        driver: Driver,
        application: Application,
        *,
        limits: ClientLimits,
        inspector: Inspector,
        membership: Membership,
    ) -> None:
        self.driver: Final = driver
        self.access: Final = application.access
        self.write_check: Final = application.writes
        self.limits: Final = limits
        self.inspector: Final = inspector
        self.membership: Final = membership
        self.encoder: Final = RowEncoder(driver.replica, driver.wall_ms, is_stale=driver.is_stale)
        self.key_encoder: Final = RowEncoder(driver.replica, driver.wall_ms, values=False, is_stale=driver.is_stale)
        self.memory: Final = MemoryLimit(driver.replica.state, limits.memory_bytes) if limits.memory_bytes else None
        self.scans: Final = ScanBudget(driver)
        self.snapshots: Final = KeptSnapshots()
        if limits.memory_bytes:
            moments = driver.replica.tree.moments
            moments.most_bytes = min(moments.most_bytes, limits.memory_bytes // SNAPSHOT_SHARE)
        self.watches: Final = WatchIndex()
        self.followers: Final = Followers()
        self.totals: Final = TotalsTree(driver.replica.state, driver.wall_ms)
        self.share_watches: Final = WatchIndex()
        self.share_followers: Final = Followers()
        """These two hold the streams of the clients that get counters as they are stored."""
        self.lock_tokens: Final = LockTokens(driver.replica, driver.wall_ms)
        self.login_uses: Final = LoginUses(driver)
        self.events: Final[dict[EventStream, None]] = {}
        self.readers_ahead: Final = ReadersAhead()
        self.recent: Final = RecentEvents()
        self.kept: Final = KeptReports(driver.now().mono)
        self.unmet_needs: Final = UnmetNeeds(driver)
        self.senders: Final[dict[int, Sender]] = {}
        """The local senders of undelivered events, by sequence number."""

    def encoder_for(self, gate: Gate) -> RowEncoder:
        """Return the encoder of the rows that the user of `gate` gets."""
        return self.encoder if gate.rights.operator else self.access.encoder_for(lambda: gate.rights, self.encoder)

    def signed(self, caller: Caller, rights: Rights, author: str) -> str:
        """Return the author to record for a caller with these rights that claims to be `author`."""
        identity = self.membership.identity
        if identity is None or caller.user is None or caller.node:
            return author
        return self.access.signed(author, caller.user, rights, identity.trust)

    @abstractmethod
    def status(self) -> dict[str, Any]:
        """Return the node's status, including client statistics."""
