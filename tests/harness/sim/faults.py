"""Fault generators. Each returns the steps for one fault of its kind.

The list comes from Jepsen and FoundationDB, plus the faults typical of small machines in houses: SD cards that are
copied, restored or replaced, clocks that start in 1970, and nodes that return after a year in a drawer.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from .draw import Draw
from .plan import SimStep, connected

_DAY_MS: Final = 86_400_000
_LIVENESS_MS: Final = 60_000
"""A pause long enough for peers to drop their links."""


def _edges(kind: str, longest: int) -> Callable[[Draw], list[SimStep]]:
    return lambda d: [SimStep(d.at(), kind, (*d.edge(), d.duration(longest)))]


def _hosts(kind: str, longest: int) -> Callable[[Draw], list[SimStep]]:
    return lambda d: [SimStep(d.at(), kind, (d.name(), d.duration(longest)))]


# -- the network -----------------------------------------------------------------------------------------------


def _shatter(draw: Draw) -> list[SimStep]:
    """Up to five partitions, each of which edits one path."""
    rng, at, path = draw.rng, draw.at(), draw.path()
    names = rng.sample(draw.names, len(draw.names))
    count = min(rng.choice((3, 5)), len(names))
    groups = [sorted(names[i::count]) for i in range(count)]
    duration = draw.duration(9_000) + 200
    edits = [SimStep(at + rng.randint(1, duration), "write", (rng.choice(group), path, "disk")) for group in groups]
    return [SimStep(at, "shatter", (duration, *map(",".join, groups))), *edits]


def _web(draw: Draw) -> list[SimStep]:
    """Make connectivity non-transitive: cut random edges, but keep the graph connected."""
    at, left, steps = draw.at(), list(draw.edges), []
    for edge in draw.rng.sample(draw.edges, len(draw.edges)):
        rest = [e for e in left if e != edge]
        if connected(draw.names, rest):
            left = rest
            steps.append(SimStep(at, "cut", (*edge, draw.duration(12_000))))
    return steps


def _swizzle(draw: Draw) -> list[SimStep]:
    """Links are clogged one by one, and unclogged in another order (FoundationDB's swizzle-clogging)."""
    rng, at = draw.rng, draw.at()
    chosen = rng.sample(draw.edges, rng.randint(1, min(len(draw.edges), 8)))
    gap, last = rng.choice((20, 200, 900)), 0
    ends = rng.sample(range(len(chosen)), len(chosen))
    steps = []
    for i, edge in enumerate(chosen):
        last = (len(chosen) + ends[i] + 1) * gap
        steps.append(SimStep(at + i * gap, "clog", (*edge, last - i * gap)))
    return steps


def _backlog(draw: Draw) -> list[SimStep]:
    """Isolate a host during many writes, let it catch up slowly, and disturb its links while it does."""
    rng, at = draw.rng, draw.rng.randint(100, max(draw.span // 2, 101))
    name = draw.name()
    writer = rng.choice([n for n in draw.full if n != name] or draw.full)
    writes = [
        SimStep(at + 100 + 10 * i, "batch", (writer, "memory", f"q.b{i % 7}", f"q.c{i}", f"q.b{i}")) for i in range(12)
    ]
    slow = SimStep(at + 1_000, "sluggish", (name, rng.choice((50, 400, 1_500)), 18_000))
    again = [
        SimStep(at + rng.randint(3_000, 12_000), rng.choice(("reset", "twin")), (n, name)) for n in draw.near(name)
    ]
    return [SimStep(at, "split", (1_000, name)), *writes, slow, *again[:2]]


def _flood(draw: Draw) -> list[SimStep]:
    """Send many events to a slow reader."""
    rng, at, name = draw.rng, draw.at(), draw.name()
    sender = rng.choice(draw.near(name))
    slow = SimStep(at, "sluggish", (name, rng.choice((50, 400)), 4_000))
    return [slow, *(SimStep(at + 5 + 3 * i, "event", (sender, draw.path())) for i in range(rng.choice((5, 30))))]


# -- hosts -----------------------------------------------------------------------------------------------------


def _recrash(draw: Draw) -> list[SimStep]:
    """Crash one host repeatedly, creating many incarnations."""
    at, name = draw.at(), draw.name()
    return [SimStep(at + i * draw.rng.randint(100, 1500), "crash", (name, 50)) for i in range(draw.rng.randint(2, 6))]


def _holes(draw: Draw) -> list[SimStep]:
    """Create unfillable holes: a host writes with a slow disk and links of different speeds, then crashes."""
    rng, at, name = draw.rng, draw.at(), draw.name()
    near = draw.near(name)
    slow = [SimStep(at, "slow", (name, n, 5000, 2000)) for n in near if rng.random() < 0.6]
    writes = [SimStep(at + 20 + 7 * i, "write", (name, draw.path(), "disk")) for i in range(rng.randint(2, 5))]
    cut = [SimStep(at + rng.randint(20, 60), "reset", (name, rng.choice(near)))]
    crash = SimStep(at + rng.randint(60, 900), "crash", (name, draw.duration(2_000)))
    return [SimStep(at, "disk", (name, 9000, 3000)), *slow, *writes, *cut, crash]


def _tear(draw: Draw) -> list[SimStep]:
    """Slow a disk down, then cut the power so that a transaction is torn or has bits flipped."""
    rng, at, name = draw.rng, draw.at(), draw.name()
    writes = [SimStep(at + 10 + 9 * i, "write", (name, draw.path(), "disk")) for i in range(rng.randint(0, 4))]
    how = rng.choice(("torn", "flipped"))
    return [
        SimStep(at, "disk", (name, 2_000, 500)),
        *writes,
        SimStep(at + 60, "tear", (name, draw.duration(4_000), how)),
    ]


def _failing(draw: Draw) -> list[SimStep]:
    """Make commits fail for a while (full disk, sync errors or read-only mount), and sometimes crash the host."""
    rng, at, name = draw.rng, draw.at(), draw.name()
    duration = draw.duration(9_000)
    crash = (
        [SimStep(at + rng.randint(1, duration), "crash", (name, draw.duration(2_000)))] if rng.random() < 0.3 else []
    )
    return [SimStep(at, "failing", (name, rng.choice(("full", "io", "readonly")), duration)), *crash]


def _clock(draw: Draw) -> list[SimStep]:
    """A clock steps by anything between seconds and a year, either way."""
    rng = draw.rng
    step = rng.choice((3_000, 50_000, _DAY_MS, 365 * _DAY_MS))
    return [SimStep(draw.at(), "clock", (draw.name(), rng.choice((-1, 1)) * step))]


def _restore(draw: Draw) -> list[SimStep]:
    name = draw.name()
    first, second = sorted((draw.at(), draw.at()))
    return [SimStep(first, "backup", (name,)), SimStep(second, "restore", (name, draw.duration(3_000)))]


def _rewind(draw: Draw) -> list[SimStep]:
    """Roll a virtual machine back to a snapshot, including its memory, and usually write before it reconnects."""
    rng, name, first = draw.rng, draw.name(), draw.at()
    back = first + rng.randint(50, 6_000)
    before, after = (draw.path(), draw.path()) if rng.random() < 0.5 else (draw.paths[0], draw.paths[0])
    return [
        SimStep(first, "snapshot", (name,)),
        SimStep(first + 10, "write", (name, before, "disk")),
        SimStep(back, "rewind", (name,)),
        SimStep(back + rng.choice((0, 1, 2_000)), "write", (name, after, "disk")),
    ]


def _clone(draw: Draw) -> list[SimStep]:
    """Start a second process on a copy of a store. Both then write to the same paths."""
    at, name, duration = draw.at(), draw.name(), draw.duration(8_000)
    twin = SimStep(at, "clone", (name, duration, draw.name(), draw.name()))
    first, last = draw.paths[0], draw.paths[-1]
    where = [(f"{name}+", first), (name, first), (f"{name}+", last), (name, last)]
    return [twin, *(SimStep(at + (i + 1) * duration // 6, "write", (*w, "disk")) for i, w in enumerate(where))]


def _move(draw: Draw) -> list[SimStep]:
    name = draw.name()
    others = [n for n in draw.names if n != name]
    peers = draw.rng.sample(others, min(len(others), 2))
    return [SimStep(draw.at(), "move", (name, draw.duration(3_000), *peers))]


def _retire(draw: Draw) -> list[SimStep]:
    """Retire a node that is down or partitioned. It may return later."""
    name = draw.name()
    by = draw.rng.choice([n for n in draw.full if n != name] or draw.full)
    at = draw.at()
    if by == name:
        return []
    if draw.rng.random() < 0.6:
        down = draw.rng.choice((3_000, 3_000, 10_000_000))
        return [SimStep(at, "crash", (name, down)), SimStep(at + draw.rng.randint(10, 2500), "retire", (by, name))]
    return [
        SimStep(at, "split", (draw.duration(9_000), name)),
        SimStep(at + draw.rng.randint(10, 4000), "retire", (by, name)),
    ]


def _newcomer(draw: Draw) -> list[SimStep]:
    """A host first meets the others over unequal links, while one of them has restarted and overwrites its values."""
    rng, (name, writer) = draw.rng, draw.edge()
    paths = [f"q.n{i}" for i in range(12)]
    return [
        SimStep(0, "split", (2_000, name)),
        SimStep(100, "batch", (writer, "disk", *paths)),
        SimStep(1_200, rng.choice(("stop", "crash")), (writer, 50)),
        *(SimStep(1_200, "cut", (writer, n, draw.duration(9_000))) for n in draw.near(writer) if n != name),
        *(SimStep(2_000, "slow", (name, n, rng.choice((0, 500)), 4_000)) for n in draw.near(name)),
        *(SimStep(1_900 + 100 * i, "write", (writer, path, "disk")) for i, path in enumerate(paths[1:])),
    ]


def _drawer(draw: Draw) -> list[SimStep]:
    """Switch a node off for a year. Meanwhile paths are deleted, and the node may be retired."""
    rng, at, name = draw.rng, draw.at(), draw.name()
    others = [n for n in draw.full if n != name] or draw.full
    steps = [SimStep(at, rng.choice(("crash", "stop")), (name, 12_000)), SimStep(at + 4_000, "year")]
    if rng.random() < 0.6:
        steps.append(SimStep(at + 500, "retire", (rng.choice(others), name)))
    deletes = rng.sample(draw.paths, min(len(draw.paths), 4))
    return steps + [
        SimStep(at + 1_000 + 50 * i, "delete", (rng.choice(others), p, "disk")) for i, p in enumerate(deletes)
    ]


def _upgrade(draw: Draw) -> list[SimStep]:
    """Run a host on an older, newer or incompatible release for a while."""
    at, name = draw.at(), draw.name()
    back = at + draw.rng.randint(500, 8_000)
    return [SimStep(at, "release", (name, draw.rng.choice((-1, 1, 2)), 100)), SimStep(back, "release", (name, 0, 100))]


FAULTS: Final[dict[str, Callable[[Draw], list[SimStep]]]] = {
    "cut": _edges("cut", 12_000),
    "oneway": _edges("oneway", 12_000),
    "split": lambda d: [SimStep(d.at(), "split", (d.duration(12_000), *d.some()))],
    "bridge": lambda d: [SimStep(d.at(), "bridge", (d.duration(12_000), d.name(), *d.some()))],
    "shatter": _shatter,
    "web": _web,
    "noise": lambda d: [
        SimStep(d.at(), "noise", (d.duration(6_000), *(d.rng.choice((0, 2, 10, 50)) for _ in range(3))))
    ],
    "slow": lambda d: [SimStep(d.at(), "slow", (*d.edge(), d.rng.choice((300, 2000, 5000)), d.duration(8_000)))],
    "sluggish": lambda d: [SimStep(d.at(), "sluggish", (d.name(), d.rng.choice((20, 300)), d.duration(8_000)))],
    "clog": _edges("clog", 6_000),
    "swizzle": _swizzle,
    "reset": lambda d: [SimStep(d.at(), "reset", d.edge())],
    "stale": _edges("stale", 4_000),
    "twin": lambda d: [SimStep(d.at(), "twin", d.edge())],
    "backlog": _backlog,
    "flood": _flood,
    "crash": _hosts("crash", 8_000),
    "vanish": _hosts("vanish", 8_000),
    "recrash": _recrash,
    "stop": _hosts("stop", 8_000),
    "tear": _tear,
    "failing": _failing,
    "disk": lambda d: [SimStep(d.at(), "disk", (d.name(), d.rng.choice((500, 2000, 9000)), d.duration(12_000)))],
    "pause": lambda d: [
        SimStep(d.at(), "pause", (d.name(), d.rng.choice((d.duration(9_000), d.duration(9_000), _LIVENESS_MS))))
    ],
    "clock": _clock,
    "epoch": lambda d: [SimStep(d.at(), "epoch", (d.name(), d.duration(2_000), d.duration(6_000)))],
    "restore": _restore,
    "rewind": _rewind,
    "wipe": _hosts("wipe", 3_000),
    "move": _move,
    "clone": _clone,
    "damage": lambda d: [SimStep(d.at(), "damage", (d.name(), d.rng.randint(0, 5), d.duration(1_000)))],
    "doubt": _hosts("doubt", 1_000),
    "retire": _retire,
    "drawer": _drawer,
    "upgrade": _upgrade,
    "holes": _holes,
    "newcomer": _newcomer,
}
"""The generator for each kind of fault."""

WEIGHTS: Final = {
    "crash": 8,
    "noise": 6,
    "split": 6,
    "cut": 6,
    "backlog": 2,
    "clone": 2,
    "retire": 2,
    "drawer": 2,
    "newcomer": 2,
    "twin": 2,
    "wipe": 2,
    "rewind": 2,
    "damage": 2,
    "doubt": 2,
    "clock": 3,
    "epoch": 2,
}
"""Relative probabilities. The default is 4."""
