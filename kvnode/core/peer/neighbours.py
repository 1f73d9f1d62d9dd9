"""A peer's own links, which show what it hears without our help."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from kvnode.core.messages import Process


@dataclass(slots=True)
class Neighbours:
    """The processes to which a peer is linked."""

    listed: tuple[Process, ...] | None = None
    links: frozenset[Process] = frozenset()
    """The peer's own links. `listed` has them as reported, or None before the first report.

    Invariant: the set of `listed`.
    """
    near: frozenset[str] = frozenset()
    """The names in `links` or, before the first report, those that the process was last known to be linked to.

    A wrong guess only delays a change. Acknowledgements and events would be lost, so they do not rely on this.
    """

    def guess(self, processes: Iterable[Process]) -> None:
        """Assume these links until the peer's first report."""
        self.near = frozenset(name for name, _ in processes)

    def linked_to(self, processes: tuple[Process, ...]) -> frozenset[Process]:
        """Set the peer's own links, and return those that it has lost."""
        if processes == self.listed:  # nearly always the same object
            return frozenset()
        had = self.links
        self.links = frozenset(processes)
        self.listed = processes
        self.near = frozenset(name for name, _ in processes)
        return had - self.links
