"""The logbook: each change of a state or a setting, with the command behind it and the rule's reason. Pure.

The lines about PATH are the points of the series ``@.logbook.PATH``, each a :class:`Line` in JSON. They are therefore
stored, exchanged between hosts and expired like any other points. A line carries the time of the write, so all
instances agree on it. If they differ in what they knew, :mod:`.union` keeps the line with the cause.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kvagents.framework.past.track import DAY, HOUR, micros
from kvagents.series.catalogue import LONGEST_TEXT, Catalogue, recordable
from kvagents.series.meaning import LINES, About
from kvagents.series.recording import Batch
from kvagents.series.sampling import TimedValue
from kvagents.series.union import MS
from kvnode.client import Change
from kvnode.core.path import Path, PathError
from kvnode.model.device_model.roles import role_of
from kvnode.model.holds import DEVICE, ENDED, HOLDS, Intent, Mark, SafetyHold, is_automatic
from kvnode.model.outcomes import unmarked
from kvnode.model.points import Point
from kvnode.model.sources import ACTION

LOGBOOK: Final = Path(("@", "logbook"))
RULES: Final = Path(("@", "rules"))
CAUSES: Final = (RULES, HOLDS)
"""The subtrees that the logbook follows beside values and commands."""
KEEP: Final = 31 * DAY
MOST_PER_HOUR: Final = 120
"""The lines for one value. The last one says that more were left out."""
MOST_INPUTS: Final = 8
MOST_AWAITING: Final = 200
"""The lines of one rule that may still get their reason."""
RETRIED: Final = timedelta(minutes=15)
"""A command explains a change to its value for this long, since it may have been retried."""
PROMPT: Final = timedelta(seconds=10)
"""A command explains any change of its device for this long, as when dimming switches a lamp on."""
TRAVEL: Final = timedelta(seconds=90)
"""The same for a blind."""
FURTHER: Final = "further"
_REPORTS: Final = {"cover": timedelta(seconds=30), "percent": timedelta(seconds=30), "brightness": timedelta(seconds=5)}
"""The kinds of values that travel, each with the longest time between two reports on its way."""
DIMMING: Final = timedelta(seconds=2)
"""Commands for a brightness that follow one another within this time are one movement."""
TOGETHER: Final = timedelta(seconds=1)
"""Two values of a device that change within this time come from one report."""
_COLOURED: Final = object()
"""The value of the page of a colour temperature while its lamp shows a colour."""
_TRAVEL_PARTS: Final = ("status", "movement", "move", "stop")
SKEW: Final = timedelta(milliseconds=50)


class Line(msgspec.Struct, frozen=True, array_like=True):
    """A value and its cause. `by` is empty if the cause is unknown. `inputs` are the paths and values that a rule read.

    `sort` is ``changed``, ``asked`` for an action such as a door opener's, or ``busy`` at the limit of an hour.
    A line of the sort ``further`` continues the travel of the line before it, and readers show only the last.
    """

    value: Any
    by: str = ""
    why: str = ""
    inputs: tuple[tuple[str, Any], ...] = ()
    sort: str = "changed"


@dataclass(slots=True)
class _Command:
    """A request to a point. `is_open` until that point changes."""

    point: Path
    value: Any
    author: str
    by: str
    time: datetime
    is_open: bool = True


@dataclass(slots=True)
class _Written:
    """A line, and the time of the command behind it."""

    path: Path
    time: int
    line: Line
    commanded: datetime


@dataclass(slots=True)
class _Page:
    """The newest line about one path, and the number of lines in its hour."""

    value: Any = None
    time: int = 0
    count: int = 0
    by: str = ""
    command: _Command | None = None


class Logbook:
    """Turns changes into lines. `last` gives the newest point of a series from an earlier run."""

    def __init__(self, catalogue: Catalogue, last: Callable[[Path], TimedValue | None]) -> None:
        self._catalogue: Final = catalogue
        self._last: Final = last
        self._changes: list[Change] = []
        self._pages: Final[dict[Path, _Page]] = {}
        self._commanded: Final[dict[Path, Path]] = {}
        """The point of each command path."""
        self._commands: Final[dict[Path, _Command]] = {}
        """The last command to each point, and to each device."""
        self._coloured: Final[dict[Path, datetime]] = {}
        """The time at which each lamp last reported a colour."""
        self._runs: Final[dict[str, list[Any]]] = {}
        self._awaiting: Final[dict[str, deque[_Written]]] = defaultdict(lambda: deque(maxlen=MOST_AWAITING))
        self._batch: Batch = ({}, [])

    def declared(self, path: Path) -> Path | None:
        """Note the source of a point. Returns the path of its commands, which must be followed too."""
        source = self._catalogue.sources.get(path)
        if source is None or source.set is None:
            return None
        self._commanded[source.set] = path
        return source.set

    def take(self, item: Change) -> None:
        """Note a change of the tree."""
        if not item.deleted and (item.path[:1] != ("@",) or item.path[:2] in CAUSES):
            self._changes.append(item)

    def batch(self) -> Batch:
        """Return the lines that are new, or that have got their reason, since the last call."""
        changes, self._changes = self._changes, []
        self._coloured.update((item.path.parent, item.time) for item in changes if _is_colour(item.value))
        for item in sorted(changes, key=lambda item: item.stamp):
            if item.path[:2] == RULES:
                self._ran(f"rules/{Path(item.path[2:])}", item.value)
            elif item.path[:2] == HOLDS:
                if (hold := SafetyHold.from_entry(item.path, item.value)) and hold.src in self._commanded:
                    self._asked(_Command(self._commanded[hold.src], hold.value, "", hold.holder, item.time), item)
            elif item.path in self._commanded:
                self._asked(_Command(self._commanded[item.path], item.value, item.author, _by(item), item.time), item)
            elif not self._is_measurement(item):
                point = self._catalogue.points.point(item.path)
                if self._is_logged(point, item):
                    self._changed(point, item)
        found, self._batch = self._batch, ({}, [])
        return found

    def _is_recorded(self, path: Path) -> bool:
        rule = self._catalogue.rule_of(path)
        return rule is not None and rule.record is not False

    def _is_measurement(self, item: Change) -> bool:
        """Return True for a sensor's number, which has a plot instead."""
        source = self._catalogue.sources.get(item.path)
        return source is not None and source.set is None and not isinstance(item.value, (bool, str))

    def _is_logged(self, point: Point, item: Change) -> bool:
        """The intermediate results of programs interest nobody."""
        is_state = isinstance(item.value, (bool, str)) and not point.is_release(item.value)
        if point.is_event and self._has_own_key(point, item.value):
            return False
        if point.source is not None:
            is_everyday = role_of(point, self._catalogue.points.abouts).is_everyday
            is_wanted = (is_state or point.source.set is not None) and is_everyday
        else:
            is_wanted = not is_automatic(item.author) or point.kind is not None
            is_wanted &= is_state or (point.kind is not None and point.kind.name in ("setpoint", "brightness", "cover"))
        can_be_kept = recordable(item.value) is not None or _is_colour(item.value)
        return is_wanted and can_be_kept and self._is_recorded(point.path) and not self._is_about_travel(point)

    def _has_own_key(self, point: Point, gesture: Any) -> bool:
        """Return True if a remote also reports a gesture as a press, as ``action_on`` beside ``action``."""
        if not isinstance(gesture, str) or not gesture.isidentifier():
            return False
        return point.path.parent / (f"{point.path[-1]}_{gesture}",) in self._catalogue.sources

    def _is_about_travel(self, point: Point) -> bool:
        """Return True for the direction and the buttons of a blind that reports its position, which says it all."""
        if point.source is None or point.path[-1] not in _TRAVEL_PARTS:
            return False
        points = self._catalogue.points
        position = points.main_of(point.path.parent)
        return position in self._pages and points.point(position).kind_name == "cover"

    def _asked(self, command: _Command, item: Change) -> None:
        if ENDED in Mark.of(command.author).after:
            return
        point = self._catalogue.points.point(command.point)
        self._commands[point.path] = self._commands[_device_of(point)] = command
        for member in self._members_of(point):
            self._commands[_device_of(self._catalogue.points.point(member))] = command
        is_action = point.source is not None and point.source.accepts == ACTION
        if is_action and self._is_recorded(point.path) and not self._is_about_travel(point):
            self._add(point.path, item, Line(recordable(item.value), command.by, sort="asked"), command.time)

    def _members_of(self, group: Point) -> tuple[Path, ...]:
        declared = None if group.source is None else group.source.device
        about = self._catalogue.points.abouts.get(_device_of(group), group.about)
        return group.about.members or about.members or (() if declared is None else declared.members)

    def _changed(self, point: Point, item: Change) -> None:
        page = self._pages.get(point.path)
        if page is not None and page.value == item.value and not point.is_event:
            return
        if point.kind_name == "colour_temp" and self._stands_for_a_colour(point, item):
            self._pages.setdefault(point.path, _Page()).value = _COLOURED
            return
        line, commanded = Line(item.value, sort="asked" if point.is_event else "changed"), item.time
        if page is not None and page.value is _COLOURED:
            line = replace(line, sort="asked")  # the same white as before the colour is not a repetition
        command = self._command_behind(point, item)
        if point.source is None:
            line = replace(line, by=_by(item))
        elif command is not None:
            line, commanded = replace(line, by=command.by), command.time
        elif point.source.set is not None and page is not None:
            line = replace(line, by=DEVICE)
        if page is not None and _continues(page, point, item, line.by, command):
            line = replace(line, sort=FURTHER)
        self._add(point.path, item, line, commanded)
        self._pages[point.path].by = line.by
        self._pages[point.path].command = command

    def _stands_for_a_colour(self, point: Point, item: Change) -> bool:
        """Recognise the nearest white, which a lamp reports beside each colour."""
        lamp = point.path.parent
        if lamp in self._coloured and abs(item.time - self._coloured[lamp]) < TOGETHER:
            return True
        latest = self._commands.get(_device_of(point))
        if latest is None or not _is_colour(latest.value) or item.time - latest.time > PROMPT:
            return False
        if (
            latest.is_open and latest.point.parent == lamp and latest.point in self._pages
        ):  # back from white to its last colour
            latest.is_open = False
            self._add(latest.point, item, Line(latest.value, latest.by, sort="asked"), latest.time)
        return True

    def _command_behind(self, point: Point, item: Change) -> _Command | None:
        if point.source is None or point.source.set is None:
            return None
        own, latest = self._commands.get(point.path), self._commands.get(_device_of(point))
        if own is not None and own.is_open:
            own.is_open = False
            stands = Mark.of(own.author).intent is Intent.WISH  # it may have waited for the end of a hold
            if own.value == item.value and (stands or item.time - own.time < RETRIED):
                return own
        if latest is None or item.time - latest.time > (TRAVEL if point.kind_name == "cover" else PROMPT):
            return None
        is_opposite = latest.point == point.path and isinstance(item.value, bool) and latest.value != item.value
        return None if is_opposite and Mark.of(latest.author).intent is not Intent.RELEASE else latest

    def _add(self, path: Path, item: Change, line: Line, commanded: datetime) -> None:
        time, is_new = micros(item.time), path not in self._pages
        page = self._pages.setdefault(path, _Page())
        page.value = line.value
        if is_new and (last := self._last(LOGBOOK / path)) is not None and time <= last.time:
            return  # an earlier run has seen this change
        page.count = page.count + 1 if time // HOUR == page.time // HOUR else 1
        page.time = page.time + 1 if time // MS == page.time // MS else time
        if page.count > MOST_PER_HOUR:
            return
        written = _Written(
            path, page.time, replace(line, sort="busy") if page.count == MOST_PER_HOUR else line, commanded
        )
        if line.by.startswith("rules/"):
            written.line = self._explained(written)
            self._awaiting[line.by].append(written)
        self._store(written)

    def _ran(self, rule: str, state: Any) -> None:
        """A rule publishes a run after its commands, so earlier lines may get their reason only now."""
        runs = state.get("runs") if isinstance(state, dict) else None
        self._runs[rule] = [run for run in runs if _is_run(run)] if isinstance(runs, list) else []
        for written in self._awaiting.pop(rule, ()):
            if (line := self._explained(written)) != written.line:
                written.line = line
                self._store(written)

    def _explained(self, written: _Written) -> Line:
        runs = self._runs.get(written.line.by, ())
        run = next((run for run in runs if run["time"] <= written.commanded + SKEW), None)
        if run is None:
            return written.line
        inputs = [(str(one.get("of")), one.get("value")) for one in run["inputs"].values() if isinstance(one, dict)]
        kept = [(of[:LONGEST_TEXT], recordable(value)) for of, value in inputs if not self._is_private(of)]
        return replace(written.line, why=str(run.get("why", ""))[:LONGEST_TEXT], inputs=tuple(kept[:MOST_INPUTS]))

    def _is_private(self, of: str) -> bool:
        path = path_in(of)
        rule = None if path is None else self._catalogue.rule_of(path)
        return rule is not None and rule.record is False

    def _store(self, written: _Written) -> None:
        named, points = self._batch
        named[LOGBOOK / written.path] = About(LINES)
        points.append((LOGBOOK / written.path, written.time, msgspec.json.encode(written.line).decode()))


def path_in(of: str) -> Path | None:
    """Return the path of a rule's input, or None for a group such as ``any home.people.+``."""
    try:
        return None if " " in of else Path.parse(of)
    except PathError:
        return None


def _by(item: Change) -> str:
    """Name a program by its label, and a person by their login."""
    return (unmarked(item.author) if is_automatic(item.author) else item.principal or unmarked(item.author))[
        :LONGEST_TEXT
    ]


def _continues(page: _Page, point: Point, item: Change, by: str, command: _Command | None) -> bool:
    """Return True if a blind or a dimmer is still on the way that its last line has begun."""
    longest = _REPORTS.get(point.kind_name or "")
    pause = timedelta(microseconds=micros(item.time) - page.time)
    if longest is None or pause > longest or by != page.by:
        return False
    is_same_command = command is page.command and point.source is not None
    return is_same_command or (point.kind_name == "brightness" and pause < DIMMING)


def _is_colour(value: Any) -> bool:
    is_rgb = isinstance(value, dict) and value.keys() == {"red", "green", "blue"}
    return is_rgb and all(isinstance(channel, int | float) for channel in value.values())


def _device_of(point: Point) -> Path:
    return point.path if point.source is None or point.source.device is None else point.source.device.path


def _is_run(run: Any) -> bool:
    is_whole = isinstance(run, dict) and isinstance(run.get("time"), datetime) and isinstance(run.get("inputs"), dict)
    return is_whole and run.get("did") != "skipped"
