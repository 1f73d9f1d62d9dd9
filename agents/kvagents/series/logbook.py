"""The logbook: each change of a state or a setting, with its recorded cause and the rule's reason. Pure.

The lines about PATH are the points of the series ``@.logbook.PATH``, each a ``Line`` in JSON. They are therefore
stored, exchanged between hosts and expired like any other points. A line has the time of the write, less any delay, so
all instances agree on it. If they differ in what they knew, :mod:`.union` keeps the line with the cause.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kvagents.framework.past.track import DAY, HOUR, SECOND, micros
from kvagents.series.catalogue import LONGEST_TEXT, Catalogue, recordable
from kvagents.series.logbook_causes import TOGETHER, Output, Report
from kvagents.series.logbook_lines import PAUSES, Line, continues
from kvagents.series.meaning import LINES, About
from kvagents.series.recording import Batch
from kvagents.series.sampling import TimedValue
from kvagents.series.union import MS
from kvnode.client import Change
from kvnode.core.path import Path, PathError
from kvnode.data.lateness import happened_at
from kvnode.model.causes import KVNODE, OBSERVED, UNKNOWN, Attribution, Reason, logged_reason, run_behind
from kvnode.model.device_model.roles import role_of
from kvnode.model.holds import DEVICE, ENDED, Mark, is_automatic
from kvnode.model.outcomes import COMMANDS, record_of
from kvnode.model.points import Point
from kvnode.model.sources import ACTION

LOGBOOK: Final = Path(("@", "logbook"))
RULES: Final = Path(("@", "rules"))
CAUSES: Final = (RULES, COMMANDS)
"""The subtrees that have the causes of values."""
KEEP: Final = 31 * DAY
MOST_PER_HOUR: Final = 120
"""The lines for one value. The last one says that more were left out."""
MOST_STEPS: Final = 120
"""The lines of one travel that count as one."""
MOST_REVISED: Final = 16
"""The lines for one value that may still get another cause."""
MOST_INPUTS: Final = 8
MOST_AWAITING: Final = 200
"""The lines of one rule that may still get their reason."""
_COLOURED: Final = object()
"""The value of the page of a colour temperature while its lamp shows a colour."""
_TRAVEL_PARTS: Final = ("status", "movement", "move", "stop")


@dataclass(slots=True)
class _Written:
    """A line, with its cause. `report` is the reading behind it, if a record may yet give that another cause."""

    path: Path
    time: int
    line: Line
    cause: Attribution
    report: Report | None = None


@dataclass(slots=True)
class _Page:
    """The newest lines about one path, and the number of lines in its hour."""

    value: Any = None
    time: int = 0
    count: int = 0
    steps: int = 0
    """The further lines of the present travel, which `count` leaves out."""
    recent: deque[_Written] = field(default_factory=lambda: deque(maxlen=MOST_REVISED))
    """The last lines that this run has stored, the oldest first."""

    def on_line(self, time: int, line: Line) -> None:
        """Count a line, and give it a time of its own."""
        newest = self.recent[-1] if self.recent else None
        is_step = newest is not None and continues(line, newest.line, time - newest.time)
        self.steps = self.steps + 1 if is_step else 0
        if time // HOUR != self.time // HOUR:
            self.count = 0
        if not 0 < self.steps <= MOST_STEPS:
            self.count += 1
        self.time = self.time + 1 if time // MS == self.time // MS else time


class Logbook:
    """Turns changes into lines. `last` gives the newest point of a series from an earlier run."""

    def __init__(self, catalogue: Catalogue, last: Callable[[Path], TimedValue | None]) -> None:
        self._catalogue: Final = catalogue
        self._last: Final = last
        self._changes: list[Change] = []
        self._pages: Final[dict[Path, _Page]] = {}
        self._commanded: Final[dict[Path, Path]] = {}
        """The point of each command path."""
        self._recorded: Final[dict[Path, set[Path]]] = defaultdict(set)
        """The points of each record below ``@.commands``. Outputs with the same command path share one."""
        self._outputs: Final[dict[Path, Output]] = defaultdict(Output)
        self._coloured: Final[dict[Path, datetime]] = {}
        """The time at which each lamp last reported a colour."""
        self._runs: Final[dict[str, Any]] = {}
        self._awaiting: Final[dict[str, deque[_Written]]] = defaultdict(lambda: deque(maxlen=MOST_AWAITING))
        self._batch: Batch = ({}, [])

    def declared(self, path: Path) -> list[Path]:
        """Note the source of a point. Returns the paths of its commands and its record, which must be followed too."""
        source = self._catalogue.sources.get(path)
        record = None if source is None else record_of(source)
        if source is None or source.set is None or record is None:
            return []
        self._commanded[source.set] = path
        self._recorded[record].add(path)
        return [source.set, record]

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
            elif item.path[:2] == COMMANDS:
                for output in self._recorded.get(item.path, ()):
                    self._noted(output, item)
            elif item.path in self._commanded:
                self._asked(self._commanded[item.path], item)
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

    def _asked(self, path: Path, command: Change) -> None:
        if ENDED in Mark.of(command.author).after:
            return
        point = self._catalogue.points.point(path)
        self._outputs[path].command = command
        is_action = point.source is not None and point.source.accepts == ACTION
        if is_action and self._is_recorded(path) and not self._is_about_travel(point):
            self._add(path, command, Line(recordable(command.value), sort="asked"), _writer_of(command))

    def _noted(self, path: Path, item: Change) -> None:
        """Take the record of an output, and correct the lines that it explains."""
        output = self._outputs[path]
        record = output.on_record(item)
        for written in self._pages[path].recent if path in self._pages else ():
            if written.report is not None:
                cause = output.revised(written.cause, written.report, record)
                if cause != written.cause:
                    self._attribute(written, cause)

    def _changed(self, point: Point, item: Change) -> None:
        page = self._pages.get(point.path)
        if page is not None and page.value == item.value and not point.is_event:
            return
        kind = point.kind_name if point.kind_name in PAUSES else None
        report = None
        if point.source is None:
            cause = _writer_of(item)
        elif point.source.set is None:
            cause = UNKNOWN
        else:
            report = Report.of(item, travels=kind is not None)
            previous = page.recent[-1].report if page is not None and page.recent else None
            cause = self._outputs[point.path].on_report(report, previous)
        if point.kind_name == "colour_temp" and self._stands_for_a_colour(point, item, cause):
            self._pages.setdefault(point.path, _Page()).value = _COLOURED
            return
        line = Line(item.value, sort="asked" if point.is_event else "changed", kind=kind or "")
        if page is not None and page.value is _COLOURED:
            line = replace(line, sort="asked")  # the same white as before the colour is not a repetition
        self._add(point.path, item, line, cause, report if line.is_change else None)

    def _stands_for_a_colour(self, point: Point, item: Change, cause: Attribution) -> bool:
        """Recognise the nearest white, which a lamp reports beside each colour."""
        lamp = point.path.parent
        if lamp in self._coloured and abs(item.time - self._coloured[lamp]) < TOGETHER:
            return True
        colour = None if cause.via is None else self._commanded.get(cause.via)
        if colour is None or colour not in self._pages or not _is_colour(self._pages[colour].value):
            return False
        command = self._outputs[colour].command
        if command is not None and micros(command.time) > self._pages[colour].time:  # back to its last colour
            self._add(colour, item, Line(command.value, sort="asked"), cause)
        return True

    def _add(self, path: Path, item: Change, line: Line, cause: Attribution, report: Report | None = None) -> None:
        is_new = path not in self._pages
        page = self._pages.setdefault(path, _Page())
        page.value = line.value
        not_before = min(page.time, micros(item.time))  # a short delay is not marked, which must not swap two lines
        time = max(micros(happened_at(item.time, item.author)), not_before)
        if is_new and (last := self._last(LOGBOOK / path)) is not None and time <= last.time:
            return  # an earlier run has seen this change
        page.on_line(time, _with_cause(line, cause))
        if page.count > MOST_PER_HOUR:
            return
        if page.count == MOST_PER_HOUR:
            line = replace(line, sort="busy")
        page.recent.append(_Written(path, page.time, line, cause, report))
        self._attribute(page.recent[-1], cause)

    def _attribute(self, written: _Written, cause: Attribution) -> None:
        """Store a line with this cause."""
        written.cause = cause
        written.line = _with_cause(written.line, cause)
        if written.line.by.startswith("rules/"):
            written.line = self._explained(written)
            self._awaiting[written.line.by].append(written)
        self._store(written)

    def _ran(self, rule: str, state: Any) -> None:
        """A rule publishes a run after its commands, so earlier lines may get their reason only now."""
        self._runs[rule] = state.get("runs") if isinstance(state, dict) else None
        for written in self._awaiting.pop(rule, ()):
            if (line := self._explained(written)) != written.line:
                written.line = line
                self._store(written)

    def _explained(self, written: _Written) -> Line:
        cause = written.cause
        time = cause.time or datetime.fromtimestamp(written.time / SECOND, UTC)
        run = run_behind(self._runs.get(written.line.by), time)
        if run is None or not isinstance(run.get("inputs"), dict):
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


def _writer_of(item: Change) -> Attribution:
    return Attribution.of(item.author, item.principal, item.value, item.time)


def _with_cause(line: Line, cause: Attribution) -> Line:
    """Return a line with another cause, and without the reason of the former one."""
    by = _name_of(cause)
    is_implied = logged_reason("", by) is cause.reason
    caused_at = micros(cause.time) if line.kind and cause.time is not None else 0
    return replace(line, by=by, why="", inputs=(), cause="" if is_implied else cause.reason, caused_at=caused_at)


def _name_of(cause: Attribution) -> str:
    """Name a program by its label, and a person by their login."""
    if cause.reason is Reason.DEVICE:
        return DEVICE
    if cause.reason in OBSERVED:
        return ""
    if cause.reason is not Reason.COMMAND and not cause.by:
        return KVNODE
    name = cause.by if cause.program else cause.user or cause.by
    return name[:LONGEST_TEXT]


def _is_colour(value: Any) -> bool:
    is_rgb = isinstance(value, dict) and value.keys() == {"red", "green", "blue"}
    return is_rgb and all(isinstance(channel, int | float) for channel in value.values())
