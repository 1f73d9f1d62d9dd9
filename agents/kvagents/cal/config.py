"""The configuration of the ``cal`` agent. Pure.

An entry with ``match`` turns events into a value. Any other entry is a calendar, unless it has calendars below it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import Any, Final
from zoneinfo import ZoneInfo

from kvagents.framework import (
    AttributeProblem,
    Checker,
    Config,
    Plan,
    Problem,
    attribute_errors,
    plan_bindings,
    read_meaning,
    read_path,
)
from kvagents.framework.planning.time_attributes import read_place, read_seconds
from kvagents.framework.toolbox.origins import Origin
from kvagents.framework.toolbox.steps import AlarmStep, read_steps
from kvnode.client import ABSENT
from kvnode.core.path import Path

HINT: Final = '{"url": "https://dav.lan/", "calendar": "Family", "zone": "Europe/Berlin"}'
DEFAULT_DEST: Final = Path(("home", "cal"))
DEFAULT_DAYS: Final = 14
CALDAV_INTERVAL_S: Final = 60.0
FEED_INTERVAL_S: Final = 3600.0
MIN_INTERVAL_S: Final = 0.1
_RESERVED: Final = ("ack", "alarm", "event", "local", "match", "next", "now", "source")


@dataclass(frozen=True, slots=True)
class Match:
    """`dest` gets `value` while a matching event runs, and then `otherwise` unless that is ABSENT."""

    path: Path
    pattern: str
    dest: Path
    value: Any
    otherwise: Any
    kind: str | None
    unit: str | None

    def matches(self, summaries: Iterable[str]) -> bool:
        """Return whether any summary matches. Case is ignored, and only ``*`` and ``?`` are special."""
        pattern = self.pattern.casefold().replace("[", "[[]")
        return any(fnmatchcase(summary.strip().casefold(), pattern) for summary in summaries)


@dataclass(frozen=True, slots=True)
class Calendar:
    """A calendar: on a CalDAV server if it has `url` and `name`, a feed with only `url`, and otherwise local."""

    dest: Path
    zone: ZoneInfo
    url: str | None = None
    name: str | None = None
    user: str | None = None
    interval_s: float = CALDAV_INTERVAL_S
    days: int = DEFAULT_DAYS
    alarm_s: float | None = None
    steps: tuple[AlarmStep, ...] = ()
    matches: tuple[Match, ...] = ()

    @property
    def is_feed(self) -> bool:
        """True for a read-only subscription."""
        return self.url is not None and self.name is None

    def at(self, *names: str) -> Path:
        """A path below `dest`."""
        return self.dest / names

    def memo_of(self, dest: Path) -> Path:
        """The entry that holds the last outcome of the matches for a path."""
        return self.at("match", str(dest))


def plan(config: Config, checker: Checker) -> Plan[Calendar]:
    """One binding for each calendar."""
    # An entry below a calendar that only misspells `match` must not turn the calendar into a group.
    others = [path for path in config if "match" not in config.own(path)]
    valid = [path for path in others if not list(checker.entry(path, config.value(path)))]
    groups = {above for path in valid if not _has_value(config, path) for above in config.chain(path)[:-1]}

    def read(config: Config, path: Path) -> Calendar | Match | None:
        if "match" in config.own(path):
            return _read_match(config, path)
        if _has_value(config, path):
            raise AttributeProblem("match", "missing: value and else need it")
        own = config.own(path)  # the agent's own entry usually names only the server
        is_bare_root = path == config.root and "calendar" not in own and ".ics" not in str(own.get("url"))
        return None if path in groups or is_bare_root else _read_calendar(config, path)

    entries = plan_bindings(config, checker, read, HINT)
    problems = list(entries.problems)
    calendars: dict[Path, Calendar] = {}
    for path, spec in entries.bindings.items():
        parent = Path(path[:-1])
        if isinstance(spec, Calendar):
            if any(other.dest == spec.dest for other in calendars.values()):
                problems.append(Problem(path, f"another calendar already uses {spec.dest}", "dest"))
            else:
                calendars[path] = spec
        elif parent not in calendars:
            problems.append(Problem(path, "belongs in an entry directly below a working calendar", "match"))
        elif any(spec.dest.is_below(calendars[parent].at(name)) for name in _RESERVED):
            problems.append(Problem(path, f"the calendar itself uses {spec.dest}", "dest"))
        else:
            calendars[parent] = replace(calendars[parent], matches=(*calendars[parent].matches, spec))
    return Plan(calendars, tuple(problems))


def _has_value(config: Config, path: Path) -> bool:
    return bool(config.own(path).keys() & {"value", "else"})


def _dest(config: Config, path: Path) -> Path:
    return read_path(config, path, "dest") or DEFAULT_DEST / path[len(config.root) :]


def _read_match(config: Config, path: Path) -> Match:
    own = config.own(path)
    if misplaced := own.keys() - {"match", "dest", "value", "else", "kind", "unit", "enabled"}:
        raise AttributeProblem(min(misplaced), "belongs in the calendar's entry, not beside match")
    otherwise = own.get("else", ABSENT if "value" in own else False)
    return Match(path, own["match"], _dest(config, path), own.get("value", True), otherwise, *read_meaning(dict(own)))


def _read_calendar(config: Config, path: Path) -> Calendar:
    attributes = config.inherited(path)
    url = attributes.get("url")
    name = None
    if url is not None:
        url = re.sub(r"(?i)^webcals?://", "https://", url.strip())
        with attribute_errors("url"):
            Origin.of(url)
        name = attributes.get("calendar", None if "url" in config.own(path) else str(path[-1]))
    interval_s = read_seconds(attributes, "interval", CALDAV_INTERVAL_S if name else FEED_INTERVAL_S)
    if interval_s < MIN_INTERVAL_S:
        raise AttributeProblem("interval", f"must be at least {MIN_INTERVAL_S} s")
    return Calendar(
        dest=_dest(config, path),
        zone=ZoneInfo(read_place(attributes, needs_zone=True).zone),
        url=url,
        name=name,
        user=attributes.get("user"),
        interval_s=interval_s,
        days=attributes.get("days", DEFAULT_DAYS),
        alarm_s=read_seconds(attributes, "alarm") if "alarm" in attributes else None,
        steps=read_steps(attributes),
    )
