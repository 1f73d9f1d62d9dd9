"""Runs a plan: performs its steps, heals all faults, waits for convergence and checks the laws."""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from kvnode.core import coverage

from . import laws
from .generate import Config, generate
from .healing import heal
from .plan import Plan
from .steps import perform
from .timeline import MAX_BROKEN, Broken, Stopped
from .world import World

_GRACE_MS: Final = 2_000
_LOOK_MS: Final = 500
_REST_FACTOR: Final = 40
"""The cluster must converge within this many check intervals."""


@dataclass(frozen=True, slots=True)
class SimReport:
    """The result of a run.

    `trace` is empty unless requested, and `virtual_ms` is the end time. `marks` counts the rare branches taken, `steps`
    the steps by kind, and `happened` the actual effects of faults.
    """

    plan: Plan
    trace_hash: str
    events: int
    virtual_ms: int
    writes: int
    broken: tuple[Broken, ...]
    marks: dict[str, int]
    sent: dict[str, int]
    steps: dict[str, int]
    happened: dict[str, int]
    trace: tuple[str, ...] = ()

    @property
    def ok(self) -> bool:
        """True if all laws held."""
        return not self.broken

    @property
    def replay(self) -> str:
        """The command that repeats this run."""
        return f"python -m tests.harness.sim --seed {self.plan.seed}"


def run(seed: int, config: Config | None = None, *, keep_trace: bool = False) -> SimReport:
    """Run one seed."""
    return run_plan(generate(seed, config), keep_trace=keep_trace)


def run_plan(plan: Plan, *, keep_trace: bool = False, most_broken: int = MAX_BROKEN) -> SimReport:
    """Run a plan, stopping early after `most_broken` violations."""
    with _marks() as hit:
        world = World(plan, keep_trace=keep_trace, most_broken=most_broken)
        try:
            _live(world)
        except Stopped:
            pass
        except Exception:
            text = traceback.format_exc(limit=-6)
            world.brokens.append(Broken("no-crash", world.now, text))
    return SimReport(
        plan,
        world.trace_hash,
        world.events,
        world.now,
        len(world.ledger.writes),
        tuple(world.brokens),
        dict(sorted(hit.items())),
        dict(sorted(world.watch.sent_kinds.items())),
        dict(sorted(world.performed.items())),
        dict(sorted((+world.happened).items())),
        tuple(world.trace or ()),
    )


@contextmanager
def _marks() -> Iterator[Counter[str]]:
    hit: Counter[str] = Counter()

    def count(name: str) -> None:
        hit[name] += 1

    coverage.set_hook(count)
    try:
        yield hit
    finally:
        coverage.set_hook(None)


def _live(world: World) -> None:
    for host in list(world.hosts.values()):
        world.start(host)
    world.look_for_members()
    for step in world.plan.steps:
        world.at(step.at, perform, world, step)
    last = max((s.at for s in world.plan.steps), default=0)
    world.run_until(last + _GRACE_MS)
    world.run_until(world.frozen_until + _GRACE_MS)
    heal(world)
    come_to_rest(world)
    laws.check(world)


def come_to_rest(world: World) -> None:
    """Run until the cluster has converged and sends only heartbeats, or until the time limit."""
    interval = max(world.limits.check_ms, world.limits.beat_ms) + 1_000
    limit = world.now + _REST_FACTOR * interval
    while world.now < limit:
        world.run_until(world.now + _LOOK_MS)
        if laws.unsettled(world):
            _unretire(world)
            continue
        before = _sent(world)
        world.run_until(world.now + interval)
        if _is_rest(before, _sent(world)) and not laws.unsettled(world):
            return
    if not laws.unsettled(world):
        world.broken("quiet", f"the cluster never comes to rest: {world.watch.sent_kinds}")


def _sent(world: World) -> Counter[str]:
    """Count the messages sent so far by type, and the transactions."""
    return Counter(world.watch.sent_kinds) + Counter(persists=world.watch.persists)


def _is_rest(before: Counter[str], now: Counter[str]) -> bool:
    """Return whether the only activity was heartbeats, and queries about paths in conflict with a delete."""
    return all(now[k] == before[k] for k in ("persists", "Digest", "PrintAsk", "Versions"))


def _unretire(world: World) -> None:
    """Restart a node whose retirement was lost in a crash. In practice, an operator would retire it again."""
    for host in world.hosts.values():
        if not host.retired or host.label != host.name or host.process is not None:
            continue
        if world.now > 0 and any(host.name in p.replica.members() for p in world.processes()):
            host.retired = False
            world.start(host)
