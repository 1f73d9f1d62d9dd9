"""The typed topics below ``kv/``: the kinds of their values, their quality, and where their commands go.

For each point, the retained topic ``$kv/PATH`` has its quality and the outcome of its last command, as JSON.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final

from msgspec.structs import replace

from kvagents.mqtt.session import Message
from kvagents.mqtt.tree.paths import EXACT, TYPED, topic_of
from kvagents.mqtt.tree.payloads import payload_of, type_of, typed_value
from kvagents.mqtt.tree.retained import RetainedIndex
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.model.literals import Domain
from kvnode.model.outcomes import COMMANDS
from kvnode.model.points import Points
from kvnode.model.quality import LONGEST_VERDICT
from kvnode.model.sources import STATUS, Quality

_SHOWN: Final = frozenset({Quality.FRESH, Quality.UNKNOWN})
"""A new subscriber gets only values of these qualities."""


class TypedValues:
    """Tracks the meaning of each path. `type_of_kind` returns a kind's type, or None if it is unknown."""

    def __init__(self, type_of_kind: Callable[[str], str | None], wall: Callable[[], datetime]) -> None:
        self._type_of_kind: Final = type_of_kind
        self._wall: Final = wall
        self._points: Final = Points()
        self._types: Final[dict[Path, str]] = {}
        self._written: Final[dict[Path, Change]] = {}
        self._commanded: Final[dict[Path, Path]] = {}
        """The point for each command path."""
        self._qualities: Final[dict[Path, Quality]] = {}
        self._due: Final[set[Path]] = set()
        self._judged_at = self._valid_until = datetime.min.replace(tzinfo=UTC)
        self._reports: Final[dict[str, Any]] = {}
        self.statuses: Final = RetainedIndex()
        """The messages below ``$kv/``."""

    @property
    def points(self) -> Points:
        """The descriptions of the values."""
        return self._points

    def note(self, change: Change) -> None:
        """Apply a change below ``@``."""
        path, points = change.path, self._points
        if (point := points.take(path, change.value)) is not None:
            self._due.add(point)
            source = points.sources.get(point)
            if source is not None and source.set is not None:
                self._commanded[source.set] = point
        elif path[:2] == COMMANDS:
            self._touch(Path(path[4:]))
        elif path.is_below(STATUS) or path[:2] == ERRORS:
            self._note_report(path)

    def _note_report(self, path: Path) -> None:
        """Judge an agent's points again, unless its status has only been renewed."""
        agent = "/".join(map(str, path[3:] if path.is_below(STATUS) else path[2:4]))
        status = self._points.status(agent)
        report = status and (status.entry["state"], status.entry.get("since"), status.down)
        if self._reports.get(agent) != report:
            self._reports[agent] = report
            origins = self._points.sources | self._points.computed
            self._due.update(point for point, source in origins.items() if source.agent == agent)

    def _touch(self, command_path: Path) -> None:
        if command_path in self._commanded:
            self._due.add(self._commanded[command_path])

    def _type(self, path: Path) -> str | None:
        if path not in self._points.sources and path not in self._points.abouts:
            return None
        kind = self._points.point(path).kind_name
        return None if kind is None else self._type_of_kind(kind)

    def is_event(self, path: Path) -> bool:
        """Return True if the path stores no value, as for a button."""
        return self._type(path) == "event"

    def is_foreign(self, path: Path) -> bool:
        """Return True if the path is a point, or holds a value that was not published through a broker."""
        written = self._written.get(path)
        if written is None:
            return path in self._points.sources
        return path in self._points.sources or written.author.partition("/")[0] not in (EXACT, "will")

    def repeats_a_write(self, path: Path, author: str) -> bool:
        """Return True if an event is the twin of a write, which subscribers have received already."""
        return path in self._points.sources and self._points.point(path).repeats_a_write(author)

    def command_topic(self, path: Path) -> str | None:
        """Return the topic that takes the commands for a point, or None if the point uses its own topic.

        Raises ValueError for a part that a device lacks.
        """
        point = self._points.commanded(path)
        if (mistake := self._points.misdirected(point)) is not None:
            raise ValueError(mistake)
        source = self._points.sources.get(point)
        return None if source is None or source.set is None or source.set == path else topic_of(source.set)

    def value(self, path: Path, payload: bytes) -> Any:
        """Interpret a payload for this path. A command has the type of its point if it can. Raises ValueError."""
        if path in self._commanded and (type_ := self._type(self._commanded[path])) is not None:
            with suppress(ValueError):
                return typed_value(payload, type_)
        value = typed_value(payload, self._type(path) or self._types.get(path))
        is_helper = path in self._points.abouts and path not in self._points.sources
        if is_helper and type(value) in (int, float):
            Domain.for_writing(self._points.point(path)).within_limits(value)
        return value

    def message(self, topic: str, change: Change, now: float) -> Message:
        """Convert a value to a retained message that expires when the value becomes stale."""
        path, expires = change.path, None
        kind = None if change.deleted else type_of(change.value)
        if kind is None:
            self._types.pop(path, None)
        else:
            self._types[path] = kind
        if change.deleted:
            self._written.pop(path, None)
        else:
            self._written[path] = replace(change, value=None, others=(), own=None)
        if path in self._qualities and (change.deleted or change.expired or self._qualities[path] is not Quality.FRESH):
            self._due.add(path)
        self._touch(path)
        source = self._points.sources.get(path)
        if source is not None and source.stale_after_s is not None and not change.deleted:
            age = max((self._wall() - change.time).total_seconds(), 0.0)
            expires = now + source.stale_after_s - age
        return Message(topic, payload_of(change.value), 1, True, b"", expires)

    def is_withheld(self, path: Path) -> bool:
        """Return True if a new subscriber must not get this value: it cannot be trusted, or it is an old press."""
        if not self._points.is_rated(path):
            return False
        verdict = self._points.judge(path, self._written.get(path), self._wall())
        return verdict.quality not in _SHOWN or self._points.point(path).is_event

    def judge_all(self) -> None:
        """Have the next :meth:`news` look at all points, if time alone may have changed a quality."""
        now = self._wall()
        points = self._points
        if (points.sources or points.computed) and not self._judged_at <= now < self._valid_until:
            self._due.update(points.sources, points.computed)
            self._valid_until = now + LONGEST_VERDICT
        self._judged_at = now

    def news(self) -> Iterator[tuple[Message, bool]]:
        """Yield the messages below ``$kv/`` that have changed, each with True if its value is no longer withheld."""
        if not self._due:
            return
        due, now = list(self._due), self._wall()
        self._due.clear()
        for path, topic in _with_topics(due):
            before, payload = self._qualities.pop(path, None), self._status(path, now)
            old = self.statuses.get(topic)
            if payload == (b"" if old is None else old.payload):
                continue
            message = Message(topic, payload, 1, True)
            if payload:
                self.statuses.put(message)
            else:
                self.statuses.remove(topic)
            yield message, before in (Quality.LOST, Quality.FAULT) and not self.is_withheld(path)

    def _status(self, path: Path, now: datetime) -> bytes:
        source = self._points.origin(path)
        if source is None:
            return b""
        verdict = self._points.judge(path, self._written.get(path), now)
        self._qualities[path] = verdict.quality
        self._valid_until = min(self._valid_until, self._points.next_change(path, self._written.get(path), now))
        command = None if source.set is None else self._written.get(source.set)
        result = None if command is None else self._points.result(path, command, now)
        row = verdict.row() | ({} if result is None else result.row())
        return json.dumps(row, ensure_ascii=False).encode()


def _with_topics(paths: Iterable[Path]) -> Iterator[tuple[Path, str]]:
    for path in paths:
        topic = topic_of(path) if path else None
        if topic is not None and topic.startswith(TYPED):
            yield path, f"${topic}"
