"""The fault plan, generated in advance from a seed: rounds of faults, each followed by healing. Pure."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, Literal

from .network import Cut, between, one_way, partition

ROUND_S: Final = 9.0
"""The approximate duration of a round's faults."""
HEALING_S: Final = 3.0
"""The time budgeted for healing after each round."""
STOP_SHARE: Final = 0.6
"""The share of rounds in which a node hangs for a while."""

What = Literal["kill", "start", "stop", "cont", "block"]


@dataclass(frozen=True, slots=True)
class FaultStep:
    """A node fault or a new set of blocked directions, `at_s` seconds into its round."""

    at_s: float
    what: What
    node: str = ""
    cuts: frozenset[Cut] = frozenset()


@dataclass(frozen=True, slots=True)
class Round:
    """Faults in time order. By `length_s` all nodes are running again, and the network is then healed."""

    shape: str
    length_s: float
    steps: tuple[FaultStep, ...]


def make_plan(
    rng: random.Random, nodes: Sequence[str], *, kills: int, seconds: float, round_s: float = ROUND_S
) -> list[Round]:
    """Plan rounds of about `round_s` each, with a total of about `seconds` and exactly `kills` kills."""
    count = max(1, round(seconds / (round_s + HEALING_S)))
    length_s = max(seconds / count - HEALING_S, 1.0)
    shapes = list(_SHAPES) * (count // len(_SHAPES) + 1)
    rng.shuffle(shapes)
    shares = [kills * (at + 1) // count - kills * at // count for at in range(count)]
    return [_round(rng, nodes, shape, share, length_s) for shape, share in zip(shapes, shares, strict=False)]


def _round(rng: random.Random, nodes: Sequence[str], shape: str, kills: int, length_s: float) -> Round:
    steps = [*_cuts(rng, nodes, shape, length_s), *_kills(rng, nodes, kills, length_s)]
    spared = [node for node in nodes if all(step.node != node for step in steps)]
    if spared and rng.random() < STOP_SHARE:
        node, begin = rng.choice(spared), rng.uniform(0, length_s / 2)
        steps += [FaultStep(begin, "stop", node), FaultStep(rng.uniform(begin, length_s), "cont", node)]
    return Round(shape, length_s, tuple(sorted(steps, key=lambda step: step.at_s)))


def _kills(rng: random.Random, nodes: Sequence[str], kills: int, length_s: float) -> list[FaultStep]:
    """Plan kills, one or occasionally two at a time. Each node restarts before the next kill."""
    steps: list[FaultStep] = []
    part_s = length_s / max(kills, 1)
    at = 0
    while at < kills:
        together = 2 if at + 1 < kills and len(nodes) > 2 and rng.random() < 0.3 else 1
        begin = at * part_s + rng.uniform(0.1, 0.4) * part_s
        for node in rng.sample(nodes, together):
            steps.append(FaultStep(begin, "kill", node))
            steps.append(FaultStep(begin + rng.uniform(0.05, 0.5) * part_s, "start", node))
        at += together
    return steps


# -- shapes of cuts ------------------------------------------------------------------------------------------


def _cuts(rng: random.Random, nodes: Sequence[str], shape: str, length_s: float) -> list[FaultStep]:
    order = rng.sample(nodes, len(nodes))
    if shape == "swizzle":
        return _swizzle(rng, order, length_s)
    cuts = _SHAPES[shape](order)
    return [FaultStep(rng.uniform(0, length_s / 4), "block", cuts=cuts)] if cuts else []


def _swizzle(rng: random.Random, nodes: Sequence[str], length_s: float) -> list[FaultStep]:
    """Nodes are cut off one by one and come back in another order (after FoundationDB's swizzle-clogging)."""
    out = nodes[: max(len(nodes) // 2, 1)]
    moments = sorted(rng.uniform(0, length_s) for _ in range(2 * len(out)))
    gone: list[str] = []
    steps: list[FaultStep] = []
    for moment, (node, leaves) in zip(
        moments, [(n, True) for n in out] + [(n, False) for n in rng.sample(out, len(out))], strict=True
    ):
        gone = [*gone, node] if leaves else [other for other in gone if other != node]
        cuts = partition([n for n in nodes if n not in gone], *[[n] for n in gone])
        steps.append(FaultStep(moment, "block", cuts=cuts))
    return steps


def _halves(nodes: Sequence[str]) -> frozenset[Cut]:
    middle = len(nodes) // 2
    return partition(nodes[:middle], nodes[middle:])


def _bridge(nodes: Sequence[str]) -> frozenset[Cut]:
    """Return the cuts that leave two sides connected only through the middle node."""
    middle = len(nodes) // 2
    return between(nodes[:middle], nodes[middle + 1 :])


_SHAPES: Final[dict[str, Callable[[Sequence[str]], frozenset[Cut]]]] = {
    "none": lambda nodes: frozenset(),
    "halves": _halves,
    "alone": lambda nodes: between(nodes[:1], nodes[1:]),
    "one way": lambda nodes: one_way(nodes[0], nodes[1]),
    "deaf": lambda nodes: frozenset((other, nodes[0]) for other in nodes[1:]),
    "bridge": _bridge,
    "one link": lambda nodes: between(nodes[:1], nodes[1:2]),
    "swizzle": lambda nodes: frozenset(),
}
"""For each shape, a function from shuffled nodes to cuts. The swizzle has its own steps."""
