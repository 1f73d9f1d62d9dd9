"""A network whose connectivity a test can change at any moment.

The only primitive is :meth:`Network.block`. It takes the full set of blocked directions, so a partition appears,
changes or heals in one step. Helper functions build such sets for common shapes. Blocked traffic is dropped silently,
as with a pulled cable, so the two ends must detect the failure themselves.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import permutations
from typing import Protocol

Cut = tuple[str, str]
"""A blocked direction: nothing that the first host sends reaches the second."""


class NetworkError(Exception):
    """The network could not be created or changed. The message is one line."""


@dataclass(frozen=True, slots=True)
class Place:
    """The settings for running a node on a host.

    `listen` is its address, and `peers` those of the other hosts. `wrapper` is the command prefix that runs a process
    there, and `args` holds further options for ``kv node run``.
    """

    listen: str
    peers: tuple[str, ...]
    wrapper: tuple[str, ...] = ()
    args: tuple[str, ...] = ()


class Network(Protocol):
    """A set of hosts whose links can be blocked in each direction."""

    @property
    def kind(self) -> str:
        """The implementation: ``namespaces`` or ``proxies``."""

    @property
    def hosts(self) -> Sequence[str]:
        """All hosts."""

    def place(self, host: str) -> Place:
        """Return the settings for running a node on `host`."""

    def block(self, cuts: Collection[Cut]) -> None:
        """Block exactly these directions. An empty collection heals the network.

        The change applies to everything sent after the call returns. Raises NetworkError.
        """


# -- shapes --------------------------------------------------------------------------------------------------


def one_way(source: str, sink: str) -> frozenset[Cut]:
    """Return the cut that blocks traffic from `source` to `sink` only."""
    return frozenset({(source, sink)})


def between(some: Iterable[str], others: Iterable[str]) -> frozenset[Cut]:
    """Return the cuts that separate two sets of hosts in both directions."""
    theirs = tuple(others)
    return frozenset(pair for a in some for b in theirs for pair in ((a, b), (b, a)))


def partition(*groups: Collection[str]) -> frozenset[Cut]:
    """Return the cuts that separate the groups. A host in two groups bridges them."""
    hosts = {host for group in groups for host in group}
    together = {pair for group in groups for pair in permutations(group, 2)}
    return frozenset(set(permutations(hosts, 2)) - together)
