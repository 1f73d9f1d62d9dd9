"""Relays with filtered replicas: a full mesh of relays, which are the members, and leaves that hold one site each.

With n nodes there are about sqrt(n) relays with sqrt(n) leaves each. A leaf is linked to its relay, sees its own
site and what is shared, and writes to its site.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

from kvnode.core.change import Change
from kvnode.core.path import Path, pattern

from .measure import QUIET_MS, SETTLE_MS, VALUE
from .mesh import Mesh, Node
from .shapes import full

UPDATES: Final = 6


@dataclass(slots=True)
class Row:
    """Bytes and CPU of an update are those of all nodes together but where it says otherwise; times are virtual."""

    nodes: int
    relays: int
    rest_bytes_per_node_s: float
    update_bytes: float


def measure(nodes: int) -> Row:
    """One size."""
    mesh, relays = Mesh(), math.ceil(math.sqrt(nodes))
    for number in range(relays):
        mesh.add(f"r{number:04}")
    mesh.run_for(10)
    for a, b in full(relays):
        mesh.link(mesh.nodes[b], mesh.nodes[a])
    mesh.run_for(SETTLE_MS)
    for number in range(relays, nodes):
        _leaf(mesh, number % relays, number)
    mesh.run_for(2 * SETTLE_MS)
    leaves = mesh.nodes[relays:]
    before = mesh.counted.copy()
    mesh.run_for(QUIET_MS)
    rest = mesh.counted.since(before)
    before = mesh.counted.copy()
    for number in range(UPDATES):
        _update(mesh, leaves[number * 7 % len(leaves)], relays, number)
    mesh.run_for(SETTLE_MS)
    update = mesh.counted.since(before)
    rested = rest.all_bytes / QUIET_MS * (UPDATES * 1_000 + SETTLE_MS)
    return Row(
        nodes=nodes,
        relays=relays,
        rest_bytes_per_node_s=rest.all_bytes / nodes / (QUIET_MS / 1_000),
        update_bytes=(update.all_bytes - rested) / UPDATES,
    )


def _leaf(mesh: Mesh, site: int, number: int) -> None:
    leaf = mesh.add(f"l{number:04}", [pattern(f"site.s{site}.#"), pattern("shared.#")])
    mesh.link(leaf, mesh.nodes[site])


def _update(mesh: Mesh, leaf: Node, relays: int, number: int) -> None:
    """A leaf writes to its site, and all relays and all leaves of the site get it, within a second."""
    peer = next(iter(leaf.ends.values()))[0]
    site = mesh.nodes.index(peer)
    path = Path(("site", f"s{site}", f"k{number}"))
    concerned = [*mesh.nodes[:relays], *(n for n, _ in peer.ends.values())]
    leaf.write([Change(path, VALUE)])
    began = mesh.time
    mesh.run_until(lambda: all(node.replica.tree.get(path.key) for node in concerned), 999)
    mesh.run_for(began + 1_000 - mesh.time)
