"""Points: the one way to read what a value is, whether to trust it, and where its commands go. Pure.

:class:`Points` is an index. A program follows the tree in any way it likes, and passes the entries to it::

    points = Points()
    for change in changes:                       # at and below the paths in SUBTREES
        points.take(change.path, change.value)
    points.point(path).unit                      # "°C"
    points.judge(path, reading, now)             # Verdict(Quality.LOST, "no answer from 28.67452301EF00", ...)
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final, TypeVar

from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.errors import ERRORS, ErrorRecord
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.data.text.spelling import did_you_mean

from .about import About
from .device_model.functions import whole_of
from .device_model.lookup import DeviceLookup
from .device_model.model import Device
from .device_model.thermostats import RANGE, SETPOINT
from .groups import Group, group_of
from .kinds import DeviceType
from .outcomes import COMMANDS, Command, Last, Result, record_of, result_of
from .point import Limits, describe
from .point import Point as Point
from .quality import AgentStatus, Verdict, Version, down_of, judge, next_change
from .sources import SILENT_S, STATUS, Computed, Source, Withdrawn, agent_path, number_in, state_of

K = TypeVar("K")
V = TypeVar("V")

TYPES: Final = Path(("@", "types"))
SUBTREES: Final = (SOURCES, ABOUT, STATUS, ERRORS)
"""The entries that meaning and quality depend on. Limits also depend on ``@.types``, outcomes on ``@.commands``."""

_PARTS_WITH_HELPERS: Final = ("brightness", "colour_temp", "position", "tilt", "stop")
"""A helper at such a part of a group is set along with the members. At any other, it is a value of its own."""
_PARTS_OF_GROUPS: Final = (*_PARTS_WITH_HELPERS, "colour", "move", "speed", "mode", SETPOINT, *RANGE)
_NO_ABOUT: Final = About()
_LIGHT_EFFECTS: Final = ("effect", "fade")


class Points:
    """An index of the entries that describe points."""

    def __init__(self) -> None:
        self.sources: Final[dict[Path, Source]] = {}
        self.computed: Final[dict[Path, Computed]] = {}
        self.abouts: Final[dict[Path, About]] = {}
        self.statuses: Final[dict[str, AgentStatus]] = {}
        """By the agent's name, ``KIND/NAME``."""
        self.revision = 0
        """Grows whenever the description of a point changes."""
        self._lookup: Final = DeviceLookup(self)
        self._withdrawn: Final[dict[Path, Withdrawn]] = {}
        self._errors: Final[dict[str, dict[Path, ErrorRecord]]] = {}
        self._completed: Final[dict[str, AgentStatus]] = {}
        """A cache of the statuses whose ``down`` was derived from error records; see :meth:`status`."""
        self._types: Final[dict[Path, tuple[Pattern, Limits]]] = {}
        self._last: Final[dict[Path, Last]] = {}

    def take(self, path: Path, value: Any) -> Path | None:
        """Index an entry; anything but a map counts as deleted. If it describes a single point, return that path."""
        if path[:1] != ("@",):
            return None
        top, rest = path[:2], Path(path[2:])
        if top == SOURCES:
            _set_or_drop(self.sources, rest, Source.from_value(value))
            _set_or_drop(self.computed, rest, Computed.from_value(value))
            _set_or_drop(self._withdrawn, rest, Withdrawn.from_value(value))
            return self._described(rest)
        if top == ABOUT:
            _set_or_drop(self.abouts, rest, About.from_value(value) if isinstance(value, Mapping) else None)
            return self._described(rest)
        if path.is_below(STATUS):
            agent = _agent_name(rest[1:])
            _set_or_drop(self.statuses, agent, AgentStatus.from_value(value))
            self._completed.pop(agent, None)
        elif top == ERRORS:
            agent, record = _agent_name(rest[:2]), ErrorRecord.from_value(value)
            _set_or_drop(self._errors.setdefault(agent, {}), path, record if record and record.is_open else None)
            self._completed.pop(agent, None)
        elif top == TYPES:
            _set_or_drop(self._types, path, _pattern_and_limits(value))
            self.revision += 1
        elif top == COMMANDS:
            _set_or_drop(self._last, path, Last.from_record(value))
        return None

    def _described(self, path: Path) -> Path:
        self.revision += 1
        self._lookup.note(path)
        return path

    def copy_point(self, path: Path, other: Points) -> None:
        """Take the declaration of a point, and the status of its agent, from another index."""
        source = other.sources.get(path)
        _set_or_drop(self.sources, path, source)
        if source is not None:
            _set_or_drop(self.statuses, source.agent, other.status(source.agent))

    def is_renewal(self, path: Path, value: Any, now: datetime) -> bool:
        """Return True if an entry is only the heartbeat of a running agent. Call it before :meth:`take`."""
        old = self.statuses.get(_agent_name(path[len(STATUS) :])) if path.is_below(STATUS) else None
        if old is None or not isinstance(value, dict) or {**old.entry, "seen": None} != {**value, "seen": None}:
            return False
        return state_of(old.entry, now) == state_of(value, now) == "running"

    def point(self, path: Path) -> Point:
        """Describe the value at `path`."""
        return describe(path, self.sources.get(path), self.abouts.get(path, _NO_ABOUT), self.limits(path))

    def group(self, path: Path) -> Group | None:
        """Return the group at a path, or its part such as ``brightness``, unless an agent provides it.

        Members that are disabled do not count.
        """
        is_part = bool(path) and path[-1] in _PARTS_OF_GROUPS and not self._is_group(path)
        top = path.parent if is_part else path
        if not self._is_group(top):
            return None
        if is_part and path[-1] not in _PARTS_WITH_HELPERS and self.is_point(path):
            return None
        singles = []
        seen = [top]
        for member in seen:  # the list grows meanwhile
            if self._is_group(member):
                seen += [inner for inner in dict.fromkeys(self.abouts[member].members) if inner not in seen]
            elif is_part:
                singles.append(self.main_of(whole_of(self.point(member)) / path[-1:]))
            else:
                singles.append(self.main_of(member))
        group = group_of([self.point(single) for single in dict.fromkeys(singles) if not self.is_disabled(single)])
        if is_part and path[-1] == "move" and group.left_out:  # up and down must not leave a blind behind
            return Group(None, (), tuple(singles))
        return group._replace(helper=self.point(path)) if self.is_point(path) else group

    def groups(self, parts: Collection[str] = _PARTS_OF_GROUPS) -> dict[Path, Group]:
        """Return all groups that no bus has and their `parts`, as far as they can be set."""
        groups = {}
        for top in filter(self._is_group, self.abouts):
            for path in (top, *(top / (part,) for part in parts)):
                group = self.group(path)
                if group is not None and group.points:
                    groups[path] = group
        return groups

    def _is_group(self, path: Path) -> bool:
        return bool(self.abouts.get(path, _NO_ABOUT).members) and not self._lookup.is_provided(path)

    def limits(self, path: Path) -> list[Limits]:
        """Return the limits of the types that apply to `path`."""
        return [limits for pattern, limits in self._types.values() if pattern.matches(path)]

    def is_point(self, path: Path) -> bool:
        """Return True if an agent provides the value at `path`, or an annotation describes it."""
        return path in self.sources or self.abouts.get(path, _NO_ABOUT).describes_a_value

    def owner(self, path: Path) -> Device | None:
        """Return the device that the point at `path` is a part of, with the parts beside and below that point."""
        return self._lookup.owner(path) if self.is_point(path) else None

    def main_of(self, path: Path) -> Path:
        """Return the point that `path` stands for: itself, a device's main part, or the part that it names."""
        part = self._lookup.part_at(path)
        return path if part is None else part.path

    def commanded(self, path: Path, value: Any = None, mode: object = None) -> Path:
        """Return the point that a command for `path` is meant for; see :meth:`main_of`.

        A thermostat takes a number as its setpoint, and any other `value` as its mode. Between two setpoints, its
        present `mode` decides. If nothing does, the result is `path`, and :meth:`misdirected` says why.
        """
        return self._lookup.commanded(path, value, mode)

    def deciding_mode(self, path: Path) -> Path | None:
        """Return the point with the `mode` that :meth:`commanded` needs for `path`, if it needs one."""
        thermostat = self._lookup.thermostat_at(path)
        if thermostat is None or not thermostat.has_range:
            return None
        mode = thermostat.part("mode")
        return None if mode is None else mode.path

    def misdirected(self, path: Path, mode: object = None) -> str | None:
        """Describe the mistake if a command for `path` is meant for a device, but would only be written."""
        if not path or path in self.sources or not self._lookup.may_have_device(path):
            return None
        rivals = self._lookup.candidates(path, 0, mode)
        if len(rivals) > 1:
            return f"{path} could mean several parts: name {' or '.join(str(part.path) for part in rivals)}"
        if parts := self._lookup.declared_parts(path):
            settable = [str(part.path) for part in parts if part.point.command is not None]
            return f"{path} is a device: set one of {', '.join(settable)}" if settable else f"{path} takes no commands"
        device = None if self.is_point(path) else self._lookup.device_above(path)
        if device is None or not may_be_part(path, [device.type]):
            return None
        present = [part.name for part in device.parts if part.name in device.type.parts]
        return f"{path.parent} has no {path[-1]}{did_you_mean(str(path[-1]), present)}"

    def is_declared(self, path: Path) -> bool:
        """Return True if an agent provides the value at `path`, or has withdrawn it."""
        return path in self.sources or path in self._withdrawn

    def is_disabled(self, path: Path) -> bool:
        """Return True if the agent of a point reports that its entry is disabled."""
        source = self.sources.get(path)
        status = None if source is None else self.statuses.get(source.agent)
        return source is not None and status is not None and status.disables(source)

    def origin(self, path: Path) -> Source | None:
        """Return the declaration that the quality of a value depends on: that of its point, or of its rule."""
        return self.sources.get(path) or self.computed.get(path)

    def corrected_origin(self, path: Path) -> Source | None:
        """Like :meth:`origin`, with the age limit that applies after the owner's corrections."""
        source = self.origin(path)
        return None if source is None else source.corrected_by(self.abouts.get(path, _NO_ABOUT))

    def is_rated(self, path: Path) -> bool:
        """Return True if the quality of a value depends on an agent, and not only on its lease."""
        return self.is_declared(path) or path in self.computed

    def judge(self, path: Path, written: Version | None, now: datetime) -> Verdict:
        """Rate the value at `path`. `written` is None if there is none."""
        source = self.corrected_origin(path)
        if source is None:
            return judge(self._withdrawn.get(path), written, None, now)
        return judge(source, written, self.status(source.agent), now)

    def next_change(self, path: Path, written: Version | None, now: datetime) -> datetime:
        """Return the time after which :meth:`judge` may rate the value differently, although no entry has changed."""
        source = self.corrected_origin(path)
        return next_change(source, written, None if source is None else self.statuses.get(source.agent), now)

    def result(self, path: Path, command: Command, now: datetime) -> Result | None:
        """Return the result of a command for the point at `path`, or None if it takes no commands."""
        source = self.sources.get(path)
        if source is None or (record := record_of(source)) is None:
            return None
        return result_of(source, command, self._last.get(record), self.judge(path, None, now))

    def last(self, path: Path) -> Last | None:
        """Return the last result that the agent of a point has recorded."""
        source = self.sources.get(path)
        record = None if source is None else record_of(source)
        return None if record is None else self._last.get(record)

    def status(self, agent: str) -> AgentStatus | None:
        """Return an agent's status. For an agent of release 0.2, ``down`` is derived from its error records."""
        status = self.statuses.get(agent)
        if status is None or status.down is not None or not self._errors.get(agent):
            return status
        if agent not in self._completed:
            self._completed[agent] = replace(status, down=down_of(self._errors[agent].values()))
        return self._completed[agent]

    def errors(self) -> Iterator[tuple[Path, ErrorRecord]]:
        """Yield the open error records, with their paths."""
        for records in self._errors.values():
            yield from records.items()

    def needs(self, path: Path) -> Iterator[tuple[Path, bool]]:
        """Yield the entries that the quality of `path` depends on, each with True if its subtree counts too.

        This is for programs that follow single points. Indexing these entries may reveal further ones.
        """
        yield SOURCES / path, False
        if (source := self.origin(path)) is not None:
            if source.stale_after_s == SILENT_S:
                yield ABOUT / path, False
            agent = agent_path(source.agent)
            yield STATUS / agent, False
            if (status := self.statuses.get(source.agent)) is not None and status.down is None:
                yield ERRORS / agent, True


def may_be_part(path: Path, types: Iterable[DeviceType]) -> bool:
    """Return True if a path ends in the name of a part of such a device, or in a misspelling of one."""
    word = str(path[-1])
    names = [name for type in types for name in (*type.parts, *(_LIGHT_EFFECTS if type.name == "light" else ()))]
    return bool(did_you_mean(word, [name for name in names if abs(len(name) - len(word)) <= 1]))


def _agent_name(elements: Iterable[object]) -> str:
    return "/".join(map(str, elements))


def _pattern_and_limits(value: Any) -> tuple[Pattern, Limits] | None:
    if not isinstance(value, dict) or not isinstance(value.get("pattern"), str):
        return None
    try:
        return Pattern(value["pattern"]), (number_in(value, "min"), number_in(value, "max"))
    except PathError:
        return None


def _set_or_drop(known: dict[K, V], key: K, value: V | None) -> None:
    if value is None:
        known.pop(key, None)
    else:
        known[key] = value
