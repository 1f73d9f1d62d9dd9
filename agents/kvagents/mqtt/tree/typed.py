"""The typed topics below ``kv/``: the kinds of their values, their quality, and where their commands go.

For each point and group, the retained topic ``$kv/PATH`` has its quality and the outcome of its last command, as JSON.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from operator import itemgetter
from typing import Any, Final

from msgspec.structs import replace

from kvagents.framework.planning.profiles import MAIN, place_of
from kvagents.framework.toolbox.checks import CHANNELS
from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvagents.mqtt.session import Message
from kvagents.mqtt.tree.authors import WILL
from kvagents.mqtt.tree.groups import GroupTopics
from kvagents.mqtt.tree.paths import topic_of
from kvagents.mqtt.tree.payloads import payload_of, type_of, typed_value
from kvagents.mqtt.tree.retained import RetainedIndex
from kvagents.mqtt.tree.stops import StopRequest, is_stop_word, stop_request
from kvnode.building.access.child_guard import RULE_STATES
from kvnode.client import Change, Del, Put, Refused
from kvnode.client.points import disabled_refusal, group_writes
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.data.text.scalars import plain_scalar
from kvnode.model.dependents import Dependents
from kvnode.model.groups import STOP
from kvnode.model.literals import Domain, as_written
from kvnode.model.outcomes import COMMANDS, unmarked
from kvnode.model.points import Points
from kvnode.model.quality import LONGEST_VERDICT
from kvnode.model.sources import Quality

_SHOWN: Final = frozenset({Quality.FRESH, Quality.UNKNOWN})
"""A new subscriber gets only values of these qualities."""
_LONGEST_MODE: Final = 32
_ONE_ACTION: Final = timedelta(milliseconds=250)
"""Home Assistant sets the parts of a device with one message each, within this time."""


class TypedValues:
    """Tracks the meaning of each path. `type_of_kind` returns a kind's type, or None if it is unknown."""

    def __init__(self, type_of_kind: Callable[[str], str | None], wall: Callable[[], datetime]) -> None:
        self._type_of_kind: Final = type_of_kind
        self.wall: Final = wall
        self._points: Final = Points()
        self._dependents: Final = Dependents(self._points)
        self._types: Final[dict[Path, str]] = {}
        self._written: Final[dict[Path, Change]] = {}
        self._commanded: Final[dict[Path, Path]] = {}
        """The point for each command path."""
        self._parts: Final[dict[Path, set[Path]]] = {}
        """The points of each device that take commands, and act on the same thing."""
        self._qualities: Final[dict[Path, Quality]] = {}
        self._due: Final[set[Path]] = set()
        self._judged_at = self._valid_until = datetime.min.replace(tzinfo=UTC)
        self.statuses: Final = RetainedIndex()
        """The messages below ``$kv/``."""
        self.groups: Final = GroupTopics(self._points, self._written)
        self.rule_states: Final[dict[Path, Any]] = {}
        """The states of the active rules, which a child may not overrule."""

    @property
    def points(self) -> Points:
        """The descriptions of the values."""
        return self._points

    def note(self, change: Change) -> None:
        """Apply a change below ``@``."""
        path, points = change.path, self._points
        self._due.update(self._dependents.take(path, change.value, self.wall()))
        if path[:2] == SOURCES:
            point = Path(path[2:])
            source = points.sources.get(point)
            if source is not None and source.set is not None:
                self._commanded[source.set] = point
                device, _ = self._place(point)
                self._parts.setdefault(device, set()).add(point)
        elif path[:2] == COMMANDS:
            self._touch(Path(path[4:]))
        elif path[:2] == RULE_STATES:
            self.rule_states.pop(path, None)
            if isinstance(change.value, dict) and change.value.get("active"):
                self.rule_states[path] = change.value

    def _touch(self, command_path: Path) -> None:
        if command_path in self._commanded:
            point = self._commanded[command_path]
            device, _ = self._place(point)
            self._due.update([point], self._parts.get(device, ()))

    def _place(self, point: Path) -> tuple[Path, str]:
        source = self._points.sources.get(point)
        return (point, MAIN) if source is None else place_of(point, source.kind, source.device)

    def _type(self, path: Path) -> str | None:
        if path not in self._points.sources and path not in self._points.abouts:
            return None
        kind = self._points.point(path).kind_name
        return None if kind is None else self._type_of_kind(kind)

    def is_event(self, path: Path) -> bool:
        """Return True if the path stores no value, as for a button, and a message for it is not a command."""
        if self._type(path) != "event" or path in self.groups:
            return False
        return self._points.point(path).command in (None, path)

    def is_foreign(self, path: Path) -> bool:
        """Return True if the path is a point, or holds a value that was not published through a broker."""
        if path in self.groups:
            return True
        written = self._written.get(path)
        if written is None:
            return path in self._points.sources
        return path in self._points.sources or unmarked(written.author).partition("/")[0] not in (EXACT, WILL)

    def repeats_a_write(self, path: Path, author: str) -> bool:
        """Return True if an event is the twin of a write, which subscribers have received already."""
        return path in self._points.sources and self._points.point(path).repeats_a_write(author)

    def writes(self, path: Path, payload: bytes) -> list[Put]:
        """Return the writes for a message: a value, the command for a device, or one for each member of a group.

        Raises ValueError.
        """
        if (stop := self._stop_request(path, payload)) is not None:
            if stop.button is None:
                raise ValueError(f"{stop.target} cannot stop")
            return self.writes(stop.button, b"true")
        path = self.addressee(path)
        group = self._points.group(path)
        if group is not None:
            value = self._parsed(group.paths[0] if group.points else path, payload)
            try:
                commands = group_writes(self._points, path, value) or {}
            except Refused as error:
                raise ValueError(error.message) from None
            return list(commands.values())
        point = self._commanded_point(path, payload)
        source = self._points.sources.get(point)
        if source is None or source.set is None:
            return [Put(point, self.value(point, payload))]
        if self._points.is_disabled(point):
            raise ValueError(disabled_refusal(point, source).message)
        return [Put(source.set, as_written(self._points.point(point), self._parsed(point, payload)))]

    def is_ignored(self, path: Path, payload: bytes) -> bool:
        """Return True for a message that is accepted without effect: a stop for slats that cannot stop."""
        stop = self._stop_request(path, payload)
        return stop is not None and stop.is_ignored

    def _stop_request(self, path: Path, payload: bytes) -> StopRequest | None:
        if not is_stop_word(payload):
            return None
        addressee = self.addressee(path)
        point = self._commanded.get(addressee) or self._points.commanded(addressee, STOP)
        return stop_request(self._points, point)

    def is_command(self, path: Path, writes: Sequence[Put | Del]) -> bool:
        """Return True if the writes for a message at `path` go to a device."""
        return path in self._commanded or any(write.path != path for write in writes)

    def addressee(self, path: Path) -> Path:
        """Return the device or group above a last level ``set``, unless the path has a meaning of its own."""
        points = self._points
        if path[-1] != "set" or len(path) == 1 or points.is_point(path):
            return path
        if self._commanded.get(path) in points.sources:
            return path
        above = path.parent
        source = points.sources.get(points.commanded(above))
        if source is not None and source.set is not None:
            return above
        is_meant = points.group(above) is not None or points.misdirected(above) is not None
        return above if is_meant else path

    def check_will(self, path: Path) -> None:
        """Raise ValueError for a group: it may have gained members since the rights to the will were checked."""
        if self._points.group(self.addressee(path)) is not None:
            raise ValueError(f"{path} is a group, which a will cannot command")

    def _commanded_point(self, path: Path, payload: bytes) -> Path:
        """Return the point that a message is meant for. Raises ValueError if that is missing or ambiguous."""
        mode_path = self._points.deciding_mode(path)
        mode = self._written[mode_path].value if mode_path in self._written else None
        word = plain_scalar(payload[:_LONGEST_MODE].decode(errors="replace").strip())
        point = self._points.commanded(path, word, mode)
        if (mistake := self._points.misdirected(point, mode)) is not None:
            raise ValueError(mistake)
        return point

    def _parsed(self, path: Path, payload: bytes) -> Any:
        """Read a payload as the type of a point, or else as ``kv set`` reads ``closed``. Raises ValueError."""
        type_ = self._type(path)
        try:
            return typed_value(payload, type_ or self._types.get(path))
        except ValueError as error:
            if type_ in ("boolean", "number"):
                with suppress(ValueError):
                    return Domain.of(self._points.point(path)).fit(payload.decode())
            raise error from None

    def value(self, path: Path, payload: bytes) -> Any:
        """Interpret a payload for this path. A command has the type of its point if it can. Raises ValueError."""
        if path in self._commanded and self._commanded[path] in self._points.sources:
            return self._command(path, payload)
        value = self._parsed(path, payload)
        is_helper = path in self._points.abouts and path not in self._points.sources
        return as_written(self._points.point(path), value) if is_helper else value

    def _command(self, command_path: Path, payload: bytes) -> Any:
        point = self._points.point(self._commanded[command_path])
        try:
            value = self._parsed(command_path if point.kind is None else point.path, payload)
        except ValueError:  # a device may take more than its kind says
            value = self._parsed(command_path, payload)
        return as_written(point, value)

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
            self._written[path] = replace(change, value=_if_small(change.value), others=(), own=None)
        self.groups.touch(path)
        if path in self._qualities and (change.deleted or change.expired or self._qualities[path] is not Quality.FRESH):
            self._due.add(path)
        self._touch(path)
        source = self._points.corrected_origin(path)
        if source is not None and source.stale_after_s is not None and not change.deleted:
            age = max((self.wall() - change.time).total_seconds(), 0.0)
            expires = now + source.stale_after_s - age
        return Message(topic, payload_of(change.value), 1, True, b"", expires)

    def is_withheld(self, path: Path) -> bool:
        """Return True if a new subscriber must not get this value: it cannot be trusted, or it is an old press."""
        if path in self.groups:
            _, verdict = self.groups.read(path, self.wall())
            return verdict.quality not in _SHOWN
        if not self._points.is_rated(path):
            return False
        verdict = self._points.judge(path, self._written.get(path), self.wall())
        return verdict.quality not in _SHOWN or self._points.point(path).is_event

    def judge_all(self) -> None:
        """Have the next :meth:`news` look at all points, if time alone may have changed a quality."""
        now = self.wall()
        points = self._points
        if (points.sources or points.computed) and not self._judged_at <= now < self._valid_until:
            self._due.update(points.sources, points.computed)
            self._valid_until = now + LONGEST_VERDICT
        self._judged_at = now

    def news(self) -> tuple[list[tuple[Message, bool]], list[Message]]:
        """Return the changed messages below ``$kv/``, and the values of the groups that may have changed.

        Each changed message has a flag, which is True if its value was withheld until now.
        """
        for path in self._due:
            self.groups.touch(path)
        groups = self.groups.pop_due()
        due = self._due | groups
        if not due:
            return [], []
        self._due.clear()
        now = self.wall()
        statuses = []
        for path, topic in _with_topics(due):
            before = self._qualities.pop(path, None)
            message = Message(f"${topic}", self._status(path, now), 1, True)
            if self.statuses.update(message):
                is_back = before in (Quality.LOST, Quality.FAULT) and not self.is_withheld(path)
                statuses.append((message, is_back))
        values = [Message(topic, self._payload_of_group(path, now), 1, True) for path, topic in _with_topics(groups)]
        return statuses, values

    def _payload_of_group(self, path: Path, now: datetime) -> bytes:
        """Return the value of a group. Once it is gone, that is the value stored at its path, if any."""
        reading = self._written.get(path)
        if path in self.groups:
            reading, _ = self.groups.read(path, now)
        return b"" if reading is None or reading.value is None else payload_of(reading.value)

    def _status(self, path: Path, now: datetime) -> bytes:
        if path in self.groups:
            _, verdict = self.groups.read(path, now)
            self._qualities[path] = verdict.quality
            return json.dumps(verdict.row() | self.groups.status(path, now), ensure_ascii=False).encode()
        source = self._points.origin(path)
        if source is None:
            return b""
        verdict = self._points.judge(path, self._written.get(path), now)
        self._qualities[path] = verdict.quality
        self._valid_until = min(self._valid_until, self._points.next_change(path, self._written.get(path), now))
        return json.dumps(verdict.row() | self._outcome(path, now), ensure_ascii=False).encode()

    def _outcome(self, path: Path, now: datetime) -> dict[str, Any]:
        """Return the outcome of a point's last command. The main part of a device also answers for its other parts."""
        device, name = self._place(path)
        parts = self._parts.get(device, ()) if name == MAIN else (path,)
        results = []
        for part in parts:
            source = self._points.sources.get(part)
            command = None if source is None or source.set is None else self._written.get(source.set)
            if command is not None and (result := self._points.result(part, command, now)) is not None:
                results.append((command.time, result))
        if not results:
            return {}
        results.sort(key=itemgetter(0), reverse=True)
        newest_time, newest = results[0]
        together = [result for time, result in results if newest_time - time <= _ONE_ACTION]
        return next((result for result in together if not result.is_carried_out), newest).row()


def _if_small(value: Any) -> Any:
    """Return a value that a group or a thermostat may depend on. Any other is kept only as a payload."""
    if isinstance(value, str):
        return value if len(value) <= _LONGEST_MODE else None
    if isinstance(value, dict) and value.keys() == set(CHANNELS):
        return value if all(isinstance(share, int) for share in value.values()) else None
    return value if isinstance(value, int | float) else None


def _with_topics(paths: Iterable[Path]) -> Iterator[tuple[Path, str]]:
    for path in paths:
        topic = topic_of(path) if path else None
        if topic is not None and topic.startswith(TYPED):
            yield path, topic
