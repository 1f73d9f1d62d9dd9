"""A consistent snapshot of named values and their ages, used as a controller's inputs."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from types import TracebackType
from typing import Any, Final, Self

import anyio

from kvagents.framework.control import Image, Sample
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS, ErrorRecord, Severity
from kvnode.data.sources import SOURCES, STATUS, Freshness, Source, freshness, is_troubled


@dataclass(frozen=True, slots=True)
class Known:
    """A current value and its age by the writer's clock. Both are None if there is no value."""

    value: Any
    age_s: float | None
    freshness: Freshness
    change: Change | None = field(default=None, compare=False)
    """The write that set the value, with its time and author."""
    source: Source | None = field(default=None, compare=False)

    @property
    def is_fresh(self) -> bool:
        """Whether the value is fresh enough to act on."""
        return self.freshness is Freshness.FRESH


class Inputs:
    """Follows the named `paths`, their source records, and the status of their agents.

    Use it as ``async with link.inputs({"grid": path}) as inputs: ... inputs.now()["grid"].value``.

    A batch of writes becomes visible all at once.
    """

    def __init__(
        self, follower: Follower, paths: Mapping[str, Path], *, config: Path, wall: Callable[[], datetime]
    ) -> None:
        self._follower: Final = follower
        self._paths: Final = dict(paths)
        self._config: Final = config
        self._wall: Final = wall
        self._held: Final[dict[Path, Change]] = {}
        self._arrived: Final[dict[Path, float]] = {}
        self._agents: Final[set[str]] = set()
        self._unsubscribers: Final[list[Callable[[], None]]] = []
        self._missing = 0
        self._complete = anyio.Event()
        self._changed = anyio.Event()

    async def __aenter__(self) -> Self:
        """Start following, and wait for the initial snapshot."""
        for path in dict.fromkeys(self._paths.values()):
            self._follow(path)
        if self._missing:
            await self._complete.wait()
        self._changed = anyio.Event()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop following."""
        for end in self._unsubscribers:
            end()

    def add(self, name: str, path: Path) -> None:
        """Follow another input."""
        if path not in self._paths.values():
            self._follow(path)
        self._paths[name] = path

    def now(self) -> dict[str, Known]:
        """Return all inputs, by name."""
        now = self._wall()
        troubles = {path for held in list(self._held) if (path := self._trouble(held)) is not None}
        return {name: self._known(path, now, troubles) for name, path in self._paths.items()}

    def image(self, max_age_s: Mapping[str, float] | None = None) -> Image:
        """Return all inputs as a process image.

        A value is at least as old as the time since it arrived, so a writer whose clock is ahead cannot keep it fresh.
        """
        now = anyio.current_time()
        samples = {
            name: Sample(known.value, max(known.age_s, now - self._arrived[self._paths[name]]), known.is_fresh)
            for name, known in self.now().items()
            if known.age_s is not None
        }
        return Image(samples, max_age_s)

    async def changed(self) -> None:
        """Wait until an input, or the status of its agent, has changed since the last call returned."""
        await self._changed.wait()
        self._changed = anyio.Event()

    def _known(self, path: Path, now: datetime, troubles: set[Path]) -> Known:
        held = self._held.get(path)
        if held is None:
            return Known(None, None, Freshness.MISSING)
        source = self._source(path)
        status = None if source is None else self._value(_status_of(source.agent))
        is_down = source is not None and is_troubled(source.config, troubles)
        found = freshness(held.time, source, status, now, expired=held.expired, connection_is_down=is_down)
        return Known(held.value, (now - held.time).total_seconds(), found, held, source)

    def _source(self, path: Path) -> Source | None:
        return Source.from_value(self._value(SOURCES / path))

    def _value(self, path: Path) -> Any:
        held = self._held.get(path)
        return None if held is None else held.value

    def _trouble(self, place: Path) -> Path | None:
        """Return the subject of an error record, provided that it is valid, open and serious."""
        record = ErrorRecord.from_value(self._held[place].value) if place.is_below(ERRORS) else None
        serious = record is not None and record.is_open and record.severity >= Severity.ERROR
        return record.path if record is not None and serious else None

    # -- following ---------------------------------------------------------------------------------------------

    def _follow(self, path: Path) -> None:
        self._subscribe(path)
        self._subscribe(SOURCES / path)

    def _subscribe(self, path: Path, *, below: bool = False) -> None:
        self._missing += 1
        is_new = True

        def hear(item: WatchItem) -> None:
            nonlocal is_new
            if isinstance(item, Uptodate) and is_new:
                is_new = False
                self._missing -= 1
                if not self._missing:
                    self._complete.set()
            elif isinstance(item, Change):
                self._take(item)
            self._changed.set()

        self._unsubscribers.append(self._follower.subscribe(path, hear, config=self._config, below=below))

    def _take(self, item: Change) -> None:
        if item.deleted:
            self._held.pop(item.path, None)
            self._arrived.pop(item.path, None)
        else:
            held = self._held.get(item.path)
            if held is None or held.stamp != item.stamp:  # a reconnect delivers the same version again
                self._arrived[item.path] = anyio.current_time()
            self._held[item.path] = item
        if item.path.is_below(SOURCES) and (source := Source.from_value(item.value)) is not None:
            self._follow_agent(source.agent)

    def _follow_agent(self, agent: str) -> None:
        if agent not in self._agents:
            self._agents.add(agent)
            status = _status_of(agent)
            self._subscribe(status)
            self._subscribe(ERRORS / status[len(STATUS) :], below=True)


def _status_of(agent: str) -> Path:
    kind, _, name = agent.partition("/")
    return STATUS / (kind, name)
