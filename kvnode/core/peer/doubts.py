"""A partial replica's doubts about versions that may be late (R8). ``partial_replica`` has the protocol."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from kvnode.core.ticks import Dot


@dataclass(slots=True)
class Doubts:
    """The versions and paths that only a reply on this link can clear."""

    doubted: set[Dot] = field(default_factory=set)
    """Versions from this peer that a partial replica holds back until a reply confirms them.

    Invariant: empty if the peer is partial too.
    """
    unsure: dict[bytes, bool] = field(default_factory=dict)
    """Keys at which another peer's verdict dropped a version from this partial replica.

    An older version may still be in flight on this link. The value is true if this peer has been queried since.
    """

    def hold_back(self, dot: Dot, most: int) -> bool:
        """Hold a version back, unless `most` are held already. Return True if it must not be applied."""
        if len(self.doubted) >= most:
            return False
        self.doubted.add(dot)
        return True

    def end_walk(self) -> None:
        """Forget the versions held back. Each has been queried, and has arrived by now if it is current."""
        self.doubted.clear()

    def dropped(self, key: bytes, most: int) -> bool:
        """Note that another peer's verdict has dropped a version. Return False if `most` keys are in doubt already."""
        if len(self.unsure) >= most:
            return False
        self.unsure[key] = False
        return True

    def queried(self, keys: Iterable[bytes]) -> None:
        """Note that a query about these keys is being sent."""
        for key in self.unsure.keys() & keys:
            self.unsure[key] = True

    def answered(self, key: bytes) -> None:
        """Clear a key, unless the reply is to a query from before the drop."""
        if self.unsure.get(key):
            del self.unsure[key]
