"""The longest turn of a hub, in a cluster whose members have often been restarted.

Every member is linked to two hubs and to no other, so a hub relays all acknowledgements. The members start together,
as after a power cut. Then they rest, and then each of them writes. Times are CPU times of the core and the codec.
"""

from __future__ import annotations

import gc
from dataclasses import dataclass
from typing import Final

from kvnode.core.effects import Loaded
from kvnode.core.ticks import Ticks, incarnation

from .measure import REST_MS, SETTLE_MS, write
from .mesh import Mesh

COUNTS: Final = (40,)
HUBS: Final = 2
RESTARTS: Final = 25
WRITES_PER_RUN: Final = 1_000


@dataclass(slots=True)
class Row:
    """The longest turn of either hub in each phase."""

    members: int
    restarts: int
    start_turn_ms: float
    rest_turn_ms: float
    write_turn_ms: float


def measure(members: int) -> Row:
    """Measure one size."""
    gc.disable()  # a collection would go through the memory of all nodes, and count for one
    try:
        mesh = cluster(members, RESTARTS)
        start_ms = _longest_turn_ms(mesh, 2 * SETTLE_MS)
        rest_ms = _longest_turn_ms(mesh, REST_MS)
        for node in mesh.nodes:
            write(node, "k")
        write_ms = _longest_turn_ms(mesh, SETTLE_MS)
    finally:
        gc.enable()
    return Row(members, RESTARTS, start_turn_ms=start_ms, rest_turn_ms=rest_ms, write_turn_ms=write_ms)


def cluster(members: int, restarts: int) -> Mesh:
    """Return a cluster whose links are just coming up. The hubs are its first nodes."""
    mesh = Mesh()
    names = [f"n{number:04}" for number in range(members)]
    earlier_runs = [incarnation(name, run) for name in names for run in range(restarts)]
    for name in names:
        mesh.add(name, loaded=Loaded(known={run: Ticks.upto(WRITES_PER_RUN) for run in earlier_runs}))
    mesh.run_for(10)
    for number, hub in enumerate(mesh.nodes[:HUBS]):
        for node in mesh.nodes[number + 1 :]:
            mesh.link(node, hub)
    return mesh


def _longest_turn_ms(mesh: Mesh, duration_ms: int) -> float:
    hubs = mesh.nodes[:HUBS]
    for hub in hubs:
        hub.longest_turn_ns = 0
    mesh.run_for(duration_ms)
    if not mesh.agree():
        raise RuntimeError(f"{len(mesh.nodes)} nodes do not agree within {duration_ms} ms")
    return max(hub.longest_turn_ns for hub in hubs) / 1e6
