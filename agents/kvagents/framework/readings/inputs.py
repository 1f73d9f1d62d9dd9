"""A consistent snapshot of named values with their ages and qualities, used as a controller's inputs."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from types import TracebackType
from typing import Any, Final, NamedTuple, Self

from kvagents.framework.control import Image, Sample
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.liveness import Liveness
from kvagents.framework.tree.point_index import PointIndex
from kvagents.framework.tree.reporter import Reporter
from kvnode.client import Change, EventItem, Uptodate
from kvnode.core.path import Path
from kvnode.data.clock import STEP_S, SYSTEM
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.points import Point
from kvnode.model.quality import CARRIED_OVER, FRESH, LONGEST_VERDICT, Verdict, covering
from kvnode.model.sources import STATUS, Quality, Source, agent_path
from kvnode.model.units import conversion

_PAST_S: Final = 0.01
"""A quality changes just after its deadline."""


@dataclass(frozen=True, slots=True)
class Known:
    """A current value and its age by the writer's clock. Both are None if there is no value."""

    value: Any
    age_s: float | None
    freshness: Quality
    change: Change | None = field(default=None, compare=False)
    """The write that set the value, with its time and author."""
    source: Source | None = field(default=None, compare=False)
    reason: str = field(default="", compare=False)
    """Why it is not fresh."""
    is_explained: bool = field(default=False, compare=False)
    """True if its lack needs no error from those who use it: its agent has one, or its device is new."""
    since: datetime | None = field(default=None, compare=False)
    """Since when it has not been fresh, if that is known."""
    remembered_since: datetime | None = field(default=None, compare=False)
    """If its device has not reported since an outage, when that has ended."""

    @property
    def is_fresh(self) -> bool:
        """True if the value is fresh enough to act on. That includes one that a takeover has carried over."""
        return self.freshness is Quality.FRESH or (self.freshness is Quality.UNKNOWN and self.reason == CARRIED_OVER)


class _Arrival(NamedTuple):
    steady: float
    stepped: float


class _Redated(NamedTuple):
    time: datetime
    author: str
    expired: bool
    until: datetime | None


class _Judged(NamedTuple):
    """A verdict on a value that was `written` then. It holds from `since` to `until`, unless an entry changes."""

    verdict: Verdict
    written: datetime | None
    since: datetime
    until: datetime
    stepped: float
    """The steps of the clock until then."""


class Inputs:
    """Follows the named `paths` and judges their values.

    Use it as ``async with link.inputs({"grid": path}) as inputs: ... inputs.now()["grid"].value``.

    A batch of writes becomes visible all at once. `index` is that of the agent, which all its inputs share.
    """

    def __init__(
        self,
        follower: Follower,
        paths: Mapping[str, Path],
        *,
        config: Path,
        wall: Callable[[], datetime],
        reporter: Reporter | None = None,
        index: PointIndex | None = None,
    ) -> None:
        self._reporter: Final = reporter
        self._paths: Final = dict(paths)
        self._wall: Final = wall
        self._changed: Final = Wakeup()
        self._follower: Final = follower
        self._config: Final = config
        self._index: Final = index or PointIndex(follower, config=config, wall=wall)
        self._unsubscribers: Final[dict[Path, Callable[[], None]]] = {}
        self._loading: Final[set[Path]] = set()
        self._progress: Final = Wakeup()
        self._first_writes: Final[dict[Path, Change]] = {}
        """The values from the first snapshots that have not been replaced since."""
        self._held: Final[dict[Path, Change]] = {}
        self._arrived: Final[dict[Path, _Arrival]] = {}
        self._judged: Final[dict[Path, _Judged]] = {}
        self._taken: Final[dict[str, _Judged]] = {}
        self.on_event: Callable[[EventItem], None] | None = None
        """Gets the events at the inputs, also those that are only good as readings. Set it before entering."""

    async def __aenter__(self) -> Self:
        """Start following, and wait for the initial snapshot."""
        for path in self._paths.values():
            self._follow(path)
        try:
            await self.loaded()
        except BaseException:
            self._close()
            raise
        self._changed.clear()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop following."""
        self._close()

    def _close(self) -> None:
        for path, unsubscribe in self._unsubscribers.items():
            unsubscribe()
            self._index.unwatch(path, self._on_news)
        self._unsubscribers.clear()

    def add(self, name: str, path: Path) -> None:
        """Follow another input."""
        self._follow(path)
        self._paths[name] = path

    async def loaded(self) -> None:
        """Wait for the snapshots of the inputs that were added."""
        while self._loading:
            self._progress.clear()
            await self._progress.wait()
        await self._index.loaded(self._unsubscribers)

    def point(self, name: str) -> Point:
        """Describe an input: its kind, its unit, and where its commands go."""
        return self._index.points.point(self._paths[name])

    def now(self) -> dict[str, Known]:
        """Return all inputs, by name."""
        now, stepped = self._wall(), SYSTEM.stepped()
        return {name: self._known(path, now, stepped) for name, path in self._paths.items()}

    def known(self, name: str) -> Known:
        """Return one input."""
        return self._known(self._paths[name], self._wall(), SYSTEM.stepped())

    def take_news(self) -> dict[str, Known]:
        """Like :meth:`now`, but leave out the inputs that have only grown older since the last call."""
        now = self._wall()
        stepped = SYSTEM.stepped()
        news = {}
        for name, path in self._paths.items():
            judged = self._judge(path, now, stepped)
            if self._taken.get(name) is not judged:
                self._taken[name] = judged
                news[name] = self._known(path, now, stepped)
        return news

    def image(
        self, max_age_s: Mapping[str, float] | None = None, units: Mapping[str, str | None] | None = None
    ) -> Image:
        """Return all inputs as a process image.

        A value is at least as old as the time since it arrived, so a writer whose clock is ahead cannot keep it fresh.
        An input named in `units` is converted to that unit. If it measures something else, it is not fresh.
        """
        now, samples = SYSTEM.steady(), {}
        for name, known in self.now().items():
            if known.age_s is not None:
                age_s = max(known.age_s, now - self._arrived[self._paths[name]].steady)
                fault = "" if known.is_fresh else f"{known.freshness} ({known.reason})"
                sample = Sample(known.value, age_s, known.is_fresh, fault)
                wanted = units.get(name) if units else None
                samples[name] = sample if wanted is None else _in_unit(sample, self.point(name).unit, wanted)
        return Image(samples, max_age_s)

    async def changed(self) -> None:
        """Wait until an input, or what its agent says about it, has changed since the last call returned."""
        await self._changed.wait()
        self._changed.clear()

    async def changed_or_aged(self, most_s: float = math.inf) -> None:
        """Like :meth:`changed`, but also return when a quality may have changed with time, and after `most_s`."""
        ages_in_s = (self.next_change() - self._wall()).total_seconds() + _PAST_S
        await SYSTEM.wait(self._changed, max(min(ages_in_s, most_s), 0.0))
        self._changed.clear()

    @property
    def has_changed(self) -> bool:
        """True if :meth:`changed` would return at once."""
        return self._changed.is_set()

    def next_change(self) -> datetime:
        """Return the time before which no quality changes, unless an entry does or the clock is stepped."""
        now, stepped = self._wall(), SYSTEM.stepped()
        times = (self._judge(path, now, stepped).until for path in self._paths.values())
        return min(times, default=now + LONGEST_VERDICT)

    def wake(self) -> None:
        """Make :meth:`changed` return."""
        self._changed.set()

    def _known(self, path: Path, now: datetime, stepped: float) -> Known:
        verdict, written, *_ = self._judge(path, now, stepped)
        held = self._held.get(path)
        source = self._index.points.sources.get(path)
        is_explained = not verdict.is_fresh and source is not None and self._is_explained(source, verdict, now)
        if held is None or written is None or verdict.quality is Quality.MISSING:
            return Known(None, None, verdict.quality, None, source, verdict.reason, is_explained)
        return Known(
            value=held.value,
            age_s=(now - written).total_seconds(),
            freshness=verdict.quality,
            change=held,
            source=source,
            reason=verdict.reason,
            is_explained=is_explained,
            since=verdict.since,
            remembered_since=verdict.remembered_since,
        )

    def _is_explained(self, source: Source, verdict: Verdict, now: datetime) -> bool:
        """Return True if its running agent has an error for the device, or waits for the first reading."""
        status = self._index.points.status(source.agent)
        if status is None or status.absence(source.agent, now) is not None:
            return False
        cause = covering(status.down or {}, source.config)
        if cause is not None and cause.quality in (Quality.LOST, Quality.MISSING):
            return True
        if verdict.quality is Quality.STALE:
            return source.device is not None and source.stale_after_s is not None
        return verdict.quality is Quality.MISSING and (source.device is not None or source.event)

    def _judge(self, path: Path, now: datetime, stepped: float) -> _Judged:
        """Judge a value, unless the last verdict still holds."""
        points = self._index.points
        held = self._held.get(path)
        last = self._judged.get(path)
        if last is None or last.stepped != stepped or not last.since <= now < last.until:
            written = held and self._dated(held, now, stepped)
            verdict, until = points.judge(path, written, now), points.next_change(path, written, now)
            own = None if self._reporter is None or written is None else self._of_own_result(path, self._reporter)
            verdict = own or verdict
            if self._reporter is not None and self._reporter.liveness.booted_at is not None:
                verdict = self._after_boot(path, verdict, self._reporter.liveness)
            last = _Judged(verdict, None if written is None else written.time, now, until, stepped)
            if own is None or own.is_fresh:  # a brief trouble may end before any status has shown it
                self._judged[path] = last
        return last

    def _of_own_result(self, path: Path, reporter: Reporter) -> Verdict | None:
        """Rate a value that this agent computes. Its status may still be that of the run before, so it is not asked."""
        computed = self._index.points.computed.get(path)
        if computed is None or computed.agent != reporter.book.subsystem:
            return None
        cause = reporter.cause_at(computed.config)
        return FRESH if cause is None or cause.quality is Quality.UNKNOWN else cause

    def _after_boot(self, path: Path, verdict: Verdict, liveness: Liveness) -> Verdict:
        """Call a value remembered if its agent or its writer has not been heard since this host has booted."""
        source = self._index.points.sources.get(path)
        if source is None:
            write = self._first_writes.get(path)
        else:
            write = self._index.first_statuses.get(STATUS / agent_path(source.agent))
        if write is None or not liveness.predates_boot(write):
            return verdict
        return verdict.remembered(liveness.booted_at)

    def _dated(self, held: Change, now: datetime, stepped: float) -> Change | _Redated:
        """Correct the time of a value that arrived before a step of the clock.

        Its writer's clock agreed either with our old time or with the new one. The smaller possible age is right.
        """
        arrival = self._arrived[held.path]
        step_s = stepped - arrival.stepped
        if not step_s:
            return held
        here_s, age_s = SYSTEM.steady() - arrival.steady, (now - held.time).total_seconds()
        age_s = min((age for age in (age_s, age_s - step_s) if age > here_s - STEP_S), default=here_s)
        return _Redated(now - timedelta(seconds=max(age_s, here_s)), held.author, held.expired, held.until)

    def _follow(self, path: Path) -> None:
        if path not in self._unsubscribers:
            self._index.watch(path, self._on_news)
            self._loading.add(path)
            on_item = partial(self._on_item, path)
            is_reading = self.on_event is not None
            unsubscribe = self._follower.subscribe(path, on_item, config=self._config, is_reading=is_reading)
            self._unsubscribers[path] = unsubscribe

    def _on_news(self, path: Path) -> None:
        self._judged.pop(path, None)
        self._changed.set()

    def _on_item(self, path: Path, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._take(item)
        elif isinstance(item, Uptodate):
            self._loading.discard(path)
            self._progress.set()
        elif isinstance(item, EventItem) and self.on_event is not None:
            self.on_event(item)
        self._on_news(path)

    def _take(self, item: Change) -> None:
        if item.path in self._loading:
            self._first_writes[item.path] = item
        elif self._first_writes.get(item.path, item).dot != item.dot:
            del self._first_writes[item.path]
        if item.deleted:
            self._held.pop(item.path, None)
            self._arrived.pop(item.path, None)
        else:
            held = self._held.get(item.path)
            if held is None or held.stamp != item.stamp:  # a reconnect delivers the same version again
                self._arrived[item.path] = _Arrival(SYSTEM.steady(), SYSTEM.stepped())
            self._held[item.path] = item


def _in_unit(sample: Sample, unit: str | None, wanted: str) -> Sample:
    """Convert a sample. One without a unit is taken as it is."""
    if not unit or unit == wanted:
        return sample
    convert = conversion(unit, wanted)
    if convert is None:
        return Sample(None, sample.age_s, False, f"in {unit}, not in {wanted}")
    return sample._replace(value=convert(sample.value))
