"""A network of local processes, with a proxy for each ordered pair of hosts.

It needs no privileges and runs everywhere. A proxy carries the connections that one host dials to another, and can
freeze each direction separately, so a cut affects both proxies of a pair. Unlike on a real network, dialling an
isolated host yields a silent connection, and data is delayed instead of lost. Nodes must not learn each other's
addresses, or they would bypass the proxies.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from itertools import permutations
from typing import Final

from anyio.from_thread import BlockingPortal, start_blocking_portal

from kvnode.cli.processes.proxy import Proxy, proxy
from kvnode.testing.processes import free_port

from .network import Cut, Place


class ProxyNetwork:
    """See :class:`~.network.Network`; made by :func:`proxies`."""

    kind = "proxies"

    def __init__(self, ports: Mapping[str, int], ways: Mapping[Cut, Proxy], portal: BlockingPortal) -> None:
        self.hosts: Final = tuple(ports)
        self._ports: Final = ports
        self._ways: Final = ways
        self._portal: Final = portal

    def place(self, host: str) -> Place:
        """See :class:`~.network.Network`."""
        peers = tuple(self._ways[host, other].address for other in self.hosts if other != host)
        return Place(f"127.0.0.1:{self._ports[host]}", peers, args=("--no-discover",))

    def block(self, cuts: Collection[Cut]) -> None:
        """See :class:`~.network.Network`."""
        self._portal.call(self._block, frozenset(cuts))

    def _block(self, cuts: frozenset[Cut]) -> None:
        for (source, sink), way in self._ways.items():
            way.freeze(there=(source, sink) in cuts, back=(sink, source) in cuts)


@contextmanager
def proxies(hosts: Sequence[str]) -> Iterator[ProxyNetwork]:
    """Yield a network of proxies that run in a separate thread."""
    ports = {host: free_port() for host in hosts}
    with start_blocking_portal() as portal:
        stack = ExitStack()
        try:
            ways = {
                (source, sink): stack.enter_context(portal.wrap_async_context_manager(proxy(ports[sink])))
                for source, sink in permutations(hosts, 2)
            }
            yield ProxyNetwork(ports, ways, portal)
        finally:
            stack.close()  # keep the test's exception from the proxies, which would each wrap it in a group
