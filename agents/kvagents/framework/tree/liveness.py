"""Tracks which of an agent's readings are live, and which are only remembered. Pure.

A reading is *live* once its device has reported since the last outage: a boot, a long absence of the agent, or a loss
of the device. Until then it is *remembered*. It is still fresh, and good enough for a lamp, but not for a door.

For example, a gate's contact sleeps, and its broker has retained "open". The host reboots, and meanwhile a person shuts
the gate. The agent shows "open" again, and lists the contact under ``remembered`` in its status until it next reports.

Events are ordered by a count of the losses, because the clock may be wrong after a boot.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Final

from kvagents.framework.tree.declarations import Declarations, is_below_any
from kvnode.client import Reading
from kvnode.core.path import Path
from kvnode.model.hosts import run_of
from kvnode.model.quality import AgentStatus, Remembered, Verdict, can_be_remembered, covering
from kvnode.model.sources import Quality

LONGEST_RESTART: Final = timedelta(seconds=75)
"""A status is renewed each minute. If the last one is older than this, the agent has been away for too long."""
_NEVER: Final = 0
_AT_START: Final = 1
"""The number of the outage before this run."""


class Liveness:
    """The readings of the agent that is configured at `root`, by the entries that configure them.

    `routes` is the live map of the entries that are lost together with another one, such as a bridge.
    """

    def __init__(self, root: Path, routes: Mapping[Path, Path]) -> None:
        self._root: Final = root
        self.losses = _AT_START
        """Grows with each loss. A report counts for the losses up to this number."""
        self._is_starting = True
        """Until the bindings have opened their feeds, any entry may turn out to have one."""
        self._claim: Reading | None = None
        """A write that this host's node has taken since it started."""
        self.booted_at: datetime | None = None
        """When this run began, if its node has started anew since the last one."""
        self._lost: dict[Any, int] = {}
        """The number of the last loss at or below each entry."""
        self._heard: dict[Path, int] = {}
        self._fed: Final[set[Path]] = set()
        self._routes: Final = routes
        self._since: dict[Path, datetime] = {}
        """When the outage of each entry in the last status has ended."""
        self._to_review: dict[Path, None] = {}
        """The entries at and below which `_since` may be outdated."""
        self._reviewed_revision: int | None = None
        """The revision of the declarations in the last status, or None if all entries need a review."""
        self._lost_rows: set[Path] = set()
        """The entries that the last status calls lost."""

    @property
    def listed(self) -> int:
        """The number of entries that are listed as remembered."""
        return len(self._since)

    def begin(self, claim: Reading | None, status: Reading | None, now: datetime, *, has_taken_over: bool) -> None:
        """Start a run that has just written its `claim`. It goes on from the last `status`, unless time has passed."""
        self._claim = claim
        self._heard = {}
        self._since = {}
        self._lost = {}
        self._reviewed_revision = None
        self._is_starting = True
        self.losses += 1
        has_booted = status is not None and not has_taken_over and not self._is_since_boot(status)
        self.booted_at = now if has_booted else None
        earlier = None if status is None else AgentStatus.from_value(status.value)
        if status is None or earlier is None or not (has_taken_over or self._is_restart(status, now)):
            self._lost[self._root] = _AT_START
            return
        for entry in earlier.remembered:
            self.lost(entry)
        for entry, verdict in (earlier.down or {}).items():
            if verdict.quality is Quality.LOST:
                self.lost(entry)

    def _is_restart(self, status: Reading, now: datetime) -> bool:
        return self._is_since_boot(status) and timedelta() <= now - status.time < LONGEST_RESTART

    def _is_since_boot(self, write: Reading) -> bool:
        return self._claim is None or run_of(write.dot) == run_of(self._claim.dot)

    def predates_boot(self, write: Reading) -> bool:
        """Return True if this host has just booted, and a write is from its node's earlier life."""
        if self.booted_at is None or self._claim is None:
            return False
        return write.node == self._claim.node and not self._is_since_boot(write)

    def end_start(self) -> bool:
        """Note that the bindings have had time to open their feeds. Return True if the status is now outdated."""
        self._is_starting = False
        self._reviewed_revision = None
        return not self._fed.issuperset(self._since)

    def feeds(self, entry: Path) -> None:
        """Note that the device of an entry reports its state."""
        self._fed.add(entry)
        self.review(entry)

    def review(self, entry: Path) -> None:
        """Have the next status check whether the readings at and below an entry are remembered."""
        self._to_review[entry] = None

    def lost(self, entry: Path) -> None:
        """Note that the devices at and below an entry may change unseen."""
        self.losses += 1
        self._lost[entry] = self.losses
        self.review(entry)

    def heard(self, entry: Path, losses: int) -> bool:
        """Note a report that came when :attr:`losses` had this value. Return True if the status is now outdated."""
        self._heard[entry] = losses
        if self.is_remembered(entry):  # it was lost again meanwhile
            self.review(entry)
            return False
        return self._since.pop(entry, None) is not None

    def is_remembered(self, entry: Path) -> bool:
        """Return True if the device of an entry has not reported since its last outage."""
        return self._last_loss(entry) > self._heard.get(entry, _NEVER)

    def was_lost(self, entry: Path, losses: int) -> bool:
        """Return True if the device of an entry has been lost since :attr:`losses` had this value."""
        return losses != self.losses and self._last_loss(entry) > losses

    def predates_outage(self, entry: Path, message: Reading) -> bool:
        """Return True for a retained message that says nothing about the time since the last outage of its device."""
        if not self.is_remembered(entry):
            return False
        return self._last_loss(entry) > _AT_START or not self._is_since_boot(message)

    def _last_loss(self, entry: Path) -> int:
        places = [entry[:size] for size in range(len(self._root), len(entry) + 1)]
        if entry in self._routes:
            places.append(self._routes[entry])
        return max((self._lost.get(place, _NEVER) for place in places), default=_NEVER)

    def shift(self, step: timedelta) -> None:
        """Follow a step of the clock."""
        self.booted_at = self.booted_at and self.booted_at + step
        self._since = {entry: since + step for entry, since in self._since.items()}

    def keep_below(self, bindings: Container[Path], connections: Container[Path]) -> None:
        """Forget the entries that belong to no binding or connection."""
        self._reviewed_revision = None
        for entry in {*self._fed, *self._heard, *self._lost}:
            if entry != self._root and entry not in connections and not is_below_any(entry, bindings):
                self._fed.discard(entry)
                self._heard.pop(entry, None)
                self._lost.pop(entry, None)

    def rows(self, points: Declarations, down: Mapping[Path, Verdict], now: datetime) -> list[Remembered]:
        """Return the rows of the status. An entry that is lost needs none, since its outage has not ended."""

        def entries_below(top: tuple[object, ...]) -> Iterator[Path]:
            for source in points.below(top):
                if can_be_remembered(source) and not _is_lost(down, source.config):
                    yield source.config

        earlier = dict(self._since)
        for top in self._take_reviews(points, down):
            for source in points.below(top):
                self._since.pop(source.config, None)
            for entry in entries_below(top):
                is_read = self._is_starting or entry in self._fed
                if is_read and self.is_remembered(entry):
                    self._since[entry] = earlier.get(entry, now)
        return _shortened(self._since, self._root, entries_below)

    def _take_reviews(self, points: Declarations, down: Mapping[Path, Verdict]) -> list[Path]:
        """Return the entries that need a review. After a change of the points, start from scratch."""
        noted = self._to_review
        self._to_review = {}
        lost_before = self._lost_rows
        self._lost_rows = {entry for entry, verdict in down.items() if verdict.quality is Quality.LOST}
        if self._reviewed_revision != points.revision:
            self._reviewed_revision = points.revision
            self._since = {}
            return [Path()]
        routed = [entry for entry, through in self._routes.items() if through in noted]
        return [*noted, *routed, *sorted(lost_before ^ self._lost_rows, key=lambda entry: entry.key)]


def _is_lost(down: Mapping[Path, Verdict], entry: Path) -> bool:
    cause = covering(down, entry)
    return cause is not None and cause.quality is Quality.LOST


def _shortened(
    since: Mapping[Path, datetime], root: Path, entries_below: Callable[[tuple[object, ...]], Iterable[Path]]
) -> list[Remembered]:
    """Return one row for each topmost entry below which all readings have been remembered since the same time."""

    @cache
    def topmost(place: tuple[Any, ...], time: datetime) -> Path | None:
        if len(place) < len(root):
            return None
        top = topmost(place[:-1], time)
        if top is None and all(since.get(entry) == time for entry in entries_below(place)):
            return Path(place)
        return top

    rows = {}
    for entry, time in since.items():
        top = topmost(entry, time)
        if top is None:
            rows[entry] = Remembered(entry, time, is_alone=True)
        elif top not in rows:
            rows[top] = Remembered(top, time)
    topmost.cache_clear()  # it refers to itself, so only the garbage collector would free it
    return list(rows.values())
