"""The plan of a run, as plain data: hosts, edges, and timed steps. `generate.py` draws it from a seed.

A step is a client operation or a fault. Because the schedule is data, a failing one can be shrunk (see shrink.py),
saved as text, edited and replayed. A step that does not apply, such as a restore without a backup, does nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

Arg = str | int
Edges = tuple[tuple[str, str], ...]


class PlanError(ValueError):
    """Text that is not a valid plan."""


@dataclass(frozen=True, slots=True)
class SimStep:
    """An action `at` a virtual time, in milliseconds. See steps.py for the kinds."""

    at: int
    kind: str
    args: tuple[Arg, ...] = ()

    def __str__(self) -> str:
        return f"{self.at:>7} {self.kind} {' '.join(map(str, self.args))}".rstrip()


@dataclass(frozen=True, slots=True)
class HostPlan:
    """A host's initial settings.

    `clock_ms` is its clock offset and `sync_ms` its longest sync. `view` holds the patterns of a partial replica, or
    None for a full one. A host that `announces` an address at startup becomes a member. For `release`, see releases.py.
    """

    name: str
    clock_ms: int = 0
    sync_ms: int = 5
    view: tuple[str, ...] | None = None
    announces: bool = True
    release: int = 0

    def __str__(self) -> str:
        words = [f"host {self.name} clock {self.clock_ms} sync {self.sync_ms}"]
        words += [] if self.announces else ["quiet"]
        words += [f"release {self.release}"] if self.release else []
        words += [f"view {' '.join(self.view)}"] if self.view else []
        return " ".join(words)


@dataclass(frozen=True, slots=True)
class Plan:
    """The complete description of a run.

    `limits` names a preset of the core's limits (see world.py). With `codec`, messages are encoded as bytes. `faults`
    lists the generated kinds, for the report.
    """

    seed: int
    hosts: tuple[HostPlan, ...]
    edges: Edges
    steps: tuple[SimStep, ...]
    limits: str = "tiny"
    codec: bool = True
    faults: tuple[str, ...] = ()

    def with_steps(self, steps: tuple[SimStep, ...]) -> Plan:
        """Return a copy with different steps."""
        return replace(self, steps=steps, faults=())

    def without(self, name: str) -> Plan | None:
        """Return a copy without a host, or None if the rest would not form a connected cluster."""
        hosts = tuple(h for h in self.hosts if h.name != name)
        edges = tuple(e for e in self.edges if name not in e)
        views = {h.name: h.view for h in hosts}
        full = [name for name, view in views.items() if view is None]
        return replace(self, hosts=hosts, edges=edges) if len(full) > 1 and hang_together(views, edges) else None

    def __str__(self) -> str:
        """Return the text form that :func:`parse` reads: hosts and edges, then one step per line."""
        head = f"seed {self.seed} limits {self.limits}" + ("" if self.codec else " no-codec")
        edges = "edges " + " ".join(f"{a}-{b}" for a, b in self.edges)
        return "\n".join([head, *map(str, self.hosts), edges, *map(str, self.steps)])


def connected(names: list[str], edges: Iterable[tuple[str, str]]) -> bool:
    """Return whether the edges among these hosts connect all of them."""
    near: dict[str, set[str]] = {name: set() for name in names}
    for a, b in edges:
        if a in near and b in near:
            near[a].add(b)
            near[b].add(a)
    left = set(names)
    todo = names[:1]
    while todo:
        here = todo.pop()
        if here in left:
            left.discard(here)
            todo += sorted(near[here])
    return not left


def hang_together(views: Mapping[str, tuple[str, ...] | None], edges: Iterable[tuple[str, str]]) -> bool:
    """Return whether the full replicas are connected among themselves, and each partial one adjoins one (R8)."""
    edges = tuple(edges)
    full = {name for name, view in views.items() if view is None}
    near = {a for a, b in edges if b in full} | {b for a, b in edges if a in full}
    return connected(sorted(full), edges) and views.keys() - full <= near


# -- text to plan ----------------------------------------------------------------------------------------------


def parse(text: str) -> Plan:
    """Parse a plan, skipping lines that start with ``#``. Raises PlanError, which names the invalid line."""
    head: list[str] = []
    hosts: list[HostPlan] = []
    edges: list[tuple[str, str]] = []
    steps: list[SimStep] = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.split() if not line.lstrip().startswith("#") else []
        try:
            match words:
                case []:
                    pass
                case ["seed", *_]:
                    head = words
                case ["host", name, *rest]:
                    hosts.append(_host(name, rest))
                case ["edges", *pairs]:
                    edges += [_edge(pair) for pair in pairs]
                case [at, kind, *args]:
                    steps.append(SimStep(int(at), kind, tuple(map(_arg, args))))
                case _:
                    raise PlanError("expected a host, edges or a step")
        except ValueError as error:
            raise PlanError(f"line {number}: {line.strip()}: {error}") from error
    if len(head) < 4 or not hosts:
        raise PlanError("a plan begins with 'seed NUMBER limits PRESET' and has hosts")
    return Plan(int(head[1]), tuple(hosts), tuple(edges), tuple(steps), head[3], "no-codec" not in head)


def _host(name: str, words: list[str]) -> HostPlan:
    host = HostPlan(name)
    while words:
        match words:
            case ["clock", number, *words]:
                host = replace(host, clock_ms=int(number))
            case ["sync", number, *words]:
                host = replace(host, sync_ms=int(number))
            case ["release", number, *words]:
                host = replace(host, release=int(number))
            case ["quiet", *words]:
                host = replace(host, announces=False)
            case ["view", *patterns]:
                return replace(host, view=tuple(patterns))
            case _:
                raise PlanError(f"unknown host option {words[0]!r}")
    return host


def _edge(pair: str) -> tuple[str, str]:
    a, dash, b = pair.partition("-")
    if not dash:
        raise PlanError(f"{pair!r} is not an edge")
    return a, b


def _arg(word: str) -> Arg:
    return int(word) if word.lstrip("-").isdigit() else word
