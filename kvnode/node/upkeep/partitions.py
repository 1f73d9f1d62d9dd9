"""Partition reports: each side writes one when a partition heals.

A member is away if this node could reach it before, and now cannot by any route. When it returns and both sides
have caught up, the first node by name on this side records who was away and for how long, how much each side
wrote, and which paths are now in conflict, with their values. Each node's last :data:`KEPT` reports are kept
below ``@.status.partition.NAME``.

Only an outage that lasted for :data:`LEAST_MS` counts, so a link that flaps is not a partition; one that heals
for a moment and breaks again goes on. A node that was simply off, and wrote nothing, is not a partition either.
An outage already under way when this process started is reported by the other side.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Final

import anyio

from kvnode.codec.values import ValueCodecError, pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Now
from kvnode.core.path import Path
from kvnode.core.policy import read
from kvnode.core.replica import Replica
from kvnode.core.ticks import Known, is_volatile, name_of
from kvnode.node import acks
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError

LEAST_MS: Final = 60_000
"""The shortest outage that is reported."""
GATHER_MS: Final = 5_000
"""Members that return within this time of one another share one report."""
HEAL_MOST_MS: Final = 120_000
"""If the two sides have not caught up within this time, the report is marked incomplete."""
KEPT: Final = 20
"""The number of reports kept per node."""
MOST_PATHS: Final = 100
"""The maximum number of conflicts that a report lists. The rest are only counted."""
POLL_S: Final = 1.0
WHERE: Final = ("@", "status", "partition")
AUTHOR: Final = "partition"

_log: Final = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _Before:
    """The state when a member went away: the time, known ticks, conflicts and remaining members."""

    at: Now
    known: Known
    conflicts: frozenset[bytes]
    here: frozenset[str]
    session: int | None


@dataclass(slots=True)
class _Away:
    """A member that is away. `back` is when it returned, and `owed` what it then had to catch up on."""

    before: _Before
    back: int | None = None
    owed: Known = field(default_factory=Known)


class Partitions:
    """A pure state machine that tracks reachability. Call :meth:`look` periodically."""

    def __init__(self, replica: Replica, *, least_ms: int = LEAST_MS, gather_ms: int = GATHER_MS) -> None:
        self._replica: Final = replica
        self._least_ms: Final = least_ms
        self._gather_ms: Final = gather_ms
        self._away: dict[str, _Away] = {}
        self._seen: frozenset[str] = frozenset()

    @property
    def is_healing(self) -> bool:
        """True if a member is back, and its report depends on the time that passes."""
        return any(away.back is not None for away in self._away.values())

    def look(self, now: Now) -> dict[str, Any] | None:
        """Record which members are reachable. Return the report of a fully healed partition if this node writes it."""
        replica = self._replica
        members = replica.members() - {replica.name}
        here = replica.reachable() & members
        self._seen = (self._seen | here) & members
        for name in [name for name in self._away if name not in members]:
            del self._away[name]
        self._note_lost(self._seen - here - self._away.keys(), here, now)
        for name, away in list(self._away.items()):
            if name not in here:
                away.back = None
            elif away.back is None:
                self._note_back(name, away, now)
        back = {name: away for name, away in self._away.items() if away.back is not None}
        if not back or not self._is_over(back, now):
            return None
        for name in back:
            del self._away[name]
        return self._report(back, now)

    def _note_lost(self, lost: Iterable[str], here: frozenset[str], now: Now) -> None:
        known: Known | None = None
        for name in lost:
            known = known or self._replica.known.copy()
            held = self._replica.acks.processes.current(name)
            session = None if held is None else held.session
            conflicts = frozenset(self._replica.state.conflicts)
            self._away[name] = _Away(_Before(now, known, conflicts, here | {self._replica.name}, session))

    def _note_back(self, name: str, away: _Away, now: Now) -> None:
        if now.mono - away.before.at.mono < self._least_ms:
            del self._away[name]
            return
        away.back = now.mono
        away.owed = Known({inc: t for inc, t in self._replica.known.map.items() if not is_volatile(inc)})

    def _is_over(self, back: dict[str, _Away], now: Now) -> bool:
        last = max(away.back or 0 for away in back.values())
        if now.mono - last < self._gather_ms:
            return False
        return now.mono - last >= HEAL_MOST_MS or all(self._has_caught_up(name, away) for name, away in back.items())

    def _has_caught_up(self, name: str, away: _Away) -> bool:
        """Return whether the member has what this side held on its return, and this node has what the member holds."""
        held = self._replica.acks.processes.current(name)
        return held is not None and away.owed <= held.known and held.known <= self._replica.known

    # -- the report ------------------------------------------------------------------------------------------

    def _report(self, back: dict[str, _Away], now: Now) -> dict[str, Any] | None:
        first = min((away.before for away in back.values()), key=lambda before: before.at.mono)
        here = first.here - back.keys()
        wrote_here, wrote_there = self._written(first.known, here), self._written(first.known, back.keys())
        if self._replica.name != min(here) or not (wrote_there or self._lived_on(back)):
            return None
        conflicts = sorted(set(self._replica.state.conflicts) - first.conflicts)
        return {
            "from": first.at.wall,
            "seconds": (now.mono - first.at.mono) // 1000,
            "here": sorted(here),
            "there": sorted(back),
            "wrote_here": wrote_here,
            "wrote_there": wrote_there,
            "complete": all(self._has_caught_up(name, away) for name, away in back.items()),
            "conflicts": len(conflicts),
            "paths": [self._decided(key, now) for key in conflicts[:MOST_PATHS]],
        }

    def _lived_on(self, back: dict[str, _Away]) -> bool:
        """Return whether any returning member is still the same process that went away."""
        held = {name: self._replica.acks.processes.current(name) for name in back}
        return any(h is not None and h.session == back[name].before.session for name, h in held.items())

    def _written(self, before: Known, names: Iterable[str]) -> dict[str, int]:
        """Count each node's changes since `before`, excluding the record that a node writes at every start."""
        out: dict[str, int] = {}
        for inc, ticks in self._replica.known.map.items():
            if name_of(inc) in names and not is_volatile(inc):
                count = len(ticks - before[inc]) - (inc not in before.map)
                out[name_of(inc)] = out.get(name_of(inc), 0) + count
        return {name: count for name, count in sorted(out.items()) if count > 0}

    def _decided(self, key: bytes, now: Now) -> dict[str, Any]:
        """Describe the current reading of a conflicted path and the policy that chose it."""
        siblings = self._replica.tree.get(key)
        path = Path.from_key(key)
        policy = self._replica.policy_of(path)
        try:
            reading = read(siblings, policy, now.wall, unpack)
        except (ValueCodecError, TypeError, RecursionError):  # with an undecodable value, the newest version wins
            reading = None
        return {
            "path": str(path),
            "policy": str(policy),
            "shows": str(max(siblings, key=lambda v: v.order).dot if reading is None else reading.winner.dot),
            "versions": [{"dot": str(v.dot), "deleted": v.is_tombstone} for v in siblings],
        }


async def keep_partitions(
    driver: Driver,
    clock: Callable[[], Now],
    *,
    least_ms: int = LEAST_MS,
    gather_ms: int = GATHER_MS,
    poll_s: float = POLL_S,
) -> None:
    """Write the reports to the tree until cancelled, looking `poll_s` seconds after any news from peers."""
    partitions = Partitions(driver.replica, least_ms=least_ms, gather_ms=gather_ms)
    news = anyio.Event()
    news.set()
    driver.peer_news.add(lambda _: news.set())
    while True:
        if not partitions.is_healing:
            await news.wait()
        await anyio.sleep(poll_s)
        news = anyio.Event()
        report = partitions.look(clock())
        if report is None:
            continue
        _log.warning(
            "partition healed",
            extra={"away": ", ".join(report["there"]), "seconds": report["seconds"], "conflicts": report["conflicts"]},
        )
        try:
            await driver.propose(changes_of(driver.replica, report), acks.MEMORY)
        except NodeError as err:
            _log.warning("partition not reported", extra={"why": str(err)})


def changes_of(replica: Replica, report: dict[str, Any]) -> list[Change]:
    """Return the changes that write this node's report and remove its excess ones."""
    base = Path((*WHERE, replica.name))
    where = Path((*base, report["from"]))
    listed = [
        Path.from_key(key) for key, siblings in replica.tree.scan(base) if any(not v.is_tombstone for v in siblings)
    ]
    old = sorted({path for path in listed if path != where}, key=lambda path: path.key)
    surplus = old[: max(len(old) - KEPT + 1, 0)]
    return [Change(where, pack(report), AUTHOR), *(Change(path, None, AUTHOR) for path in surplus)]
