"""The cost of a topology when idle, per update, per join and after a partition. Real replicas, virtual time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import msgspec

from kvnode.core.change import Change
from kvnode.core.path import Path

from .mesh import Counted, Mesh, Node
from .shapes import Shape, full

VALUE: Final = msgspec.msgpack.encode("x" * 100)
SETTLE_MS: Final = 3_000
"""After this time a cluster in which all know the same has nothing left to say about it."""
MOST_MS: Final = 120_000
"""All that is waited for comes within this time."""
REST_MS: Final = 120_000
"""This includes one round of full reports, which are the rarest messages at rest."""
QUIET_MS: Final = 60_000
"""The start of that time has no full reports. Nor have the updates, from whose cost its traffic is subtracted."""
MISSED: Final = 200
"""Updates on each side of a cut; twice as many are there when a node joins."""


@dataclass(slots=True)
class Row:
    """Results for one shape and size. Bytes and CPU are sums over all nodes; time is virtual, with 1 ms links."""

    shape: str
    nodes: int
    links: int
    rest_bytes_per_node_s: float
    update_bytes: float
    update_bytes_values: float
    update_cpu_us_per_node: float
    busy_update_bytes: float
    busy_update_cpu_us_per_node: float
    join_bytes: int


@dataclass(slots=True)
class Healed:
    """The last node was cut off from all, both sides wrote, the links came back all at once."""

    shape: str
    nodes: int
    degree: int
    heal_bytes_per_update: float
    heal_bytes_values_per_update: float
    heal_ms: int
    digest_bytes: float


def heal(shape_name: str, shape: Shape, nodes: int) -> Healed:
    """The cost of healing a cut, for one shape and size."""
    mesh, _ = _started(shape, nodes)
    lost = mesh.nodes[-1]
    peers = mesh.isolate(lost)
    for number in range(MISSED):
        _both_write(mesh, number)
    mesh.run_for(SETTLE_MS)
    before = mesh.counted.copy()
    for peer in peers:
        mesh.link(lost, peer)
    took = _until_agreed(mesh)
    mesh.run_for(SETTLE_MS)
    spent = mesh.counted.since(before)
    return Healed(
        shape=shape_name,
        nodes=nodes,
        degree=len(peers),
        heal_bytes_per_update=spent.all_bytes / (2 * MISSED),
        heal_bytes_values_per_update=spent.bytes["Versions"] / (2 * MISSED),
        heal_ms=took,
        digest_bytes=spent.bytes["Digest"] / max(spent.frames["Digest"], 1),
    )


def measure(shape_name: str, shape: Shape, nodes: int, *, updates: int = 6, busy: int = 50) -> Row:
    """All of it, for one shape and one number of nodes."""
    mesh, began = _started(shape, nodes)
    quiet = _over(mesh, QUIET_MS)
    rest_bytes = quiet.all_bytes + _over(mesh, REST_MS - QUIET_MS).all_bytes
    alone = _updates(mesh, updates, gap_ms=1_000)
    rested = quiet.all_bytes / QUIET_MS * (updates * 1_000 + SETTLE_MS)
    crowd = _updates(mesh, busy, gap_ms=10)
    crowd_rested = quiet.all_bytes / QUIET_MS * (busy * 10 + SETTLE_MS)
    for number in range(MISSED):
        _both_write(mesh, number)
    mesh.run_for(SETTLE_MS)
    join = _join(mesh, shape)
    return Row(
        shape=shape_name,
        nodes=nodes,
        links=began,
        rest_bytes_per_node_s=rest_bytes / nodes / (REST_MS / 1_000),
        update_bytes=(alone.all_bytes - rested) / updates,
        update_bytes_values=alone.bytes["Versions"] / updates,
        update_cpu_us_per_node=alone.cpu_ns / 1e3 / updates / nodes,
        busy_update_bytes=(crowd.all_bytes - crowd_rested) / busy,
        busy_update_cpu_us_per_node=crowd.cpu_ns / 1e3 / busy / nodes,
        join_bytes=join.all_bytes,
    )


def confirmed(nodes: int) -> Iterator[dict[str, float]]:
    """Count the traffic of a write with ``peer:1`` in a full mesh, at several rates. Traffic at rest is included."""
    mesh, _ = _started(full, nodes)
    for gap_ms, count in ((100, 10), (10, 50), (1, 200)):
        before = mesh.counted.copy()
        for number in range(count):
            write(mesh.nodes[0], f"k{number}", prompt=True)
            mesh.run_for(gap_ms)
        mesh.run_for(2 * mesh.limits.ack_delay_ms)
        spent = mesh.counted.since(before)
        yield {
            "nodes": nodes,
            "writes_per_s": 1_000 // gap_ms,
            "messages_per_write": spent.frames.total() / count,
            "bytes_per_write": spent.all_bytes / count,
        }


def _started(shape: Shape, nodes: int) -> tuple[Mesh, int]:
    """A cluster at rest, and the number of its links."""
    mesh = Mesh()
    for number in range(nodes):
        mesh.add(f"n{number:04}")
    mesh.run_for(10)
    edges = shape(nodes)
    for a, b in edges:
        mesh.link(mesh.nodes[b], mesh.nodes[a])
    _until_agreed(mesh)
    mesh.run_for(SETTLE_MS)
    return mesh, len(edges)


def _until_agreed(mesh: Mesh) -> int:
    """Wait until all nodes agree, and return the virtual milliseconds."""
    began = mesh.time
    mesh.run_for(1)
    if not mesh.run_until(mesh.agree, MOST_MS):
        raise RuntimeError(f"{len(mesh.nodes)} nodes do not agree within {MOST_MS} ms")
    return mesh.time - began


def _over(mesh: Mesh, ms: int) -> Counted:
    before = mesh.counted.copy()
    mesh.run_for(ms)
    return mesh.counted.since(before)


def _updates(mesh: Mesh, count: int, *, gap_ms: int) -> Counted:
    """Write on each node in turn, and return the cost."""
    before = mesh.counted.copy()
    for number in range(count):
        write(mesh.nodes[number * 7 % len(mesh.nodes)], f"k{number}")
        began = mesh.time
        mesh.run_for(1)
        mesh.run_until(mesh.agree, gap_ms - 1)
        mesh.run_for(began + gap_ms - mesh.time)
    _until_agreed(mesh)
    mesh.run_for(SETTLE_MS)
    return mesh.counted.since(before)


def write(node: Node, key: str, *, prompt: bool = False) -> None:
    """One write of 100 bytes."""
    node.write([Change(Path(("bench", node.name, key)), VALUE)], prompt=prompt)


def _both_write(mesh: Mesh, number: int) -> None:
    for node in (mesh.nodes[-1], mesh.nodes[0]):
        write(node, f"h{number}")
    mesh.run_for(5)


def _join(mesh: Mesh, shape: Shape) -> Counted:
    """One more node, linked as the shape has it, until all know the same, its record included."""
    count = len(mesh.nodes)
    degree = Counter(node for edge in shape(count + 1) for node in edge)[count]
    before = mesh.counted.copy()
    new = mesh.add(f"n{count:04}")
    mesh.run_for(1)
    for number in range(degree):
        mesh.link(new, mesh.nodes[number * max(count // degree, 1)])
    _until_agreed(mesh)
    mesh.run_for(SETTLE_MS)
    return mesh.counted.since(before)
