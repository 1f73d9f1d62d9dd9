"""Reads from the rules agents' statuses which values follow a week or a timer, and which only rules need. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path, PathError
from kvnode.model.device_model import Device, Devices
from kvnode.model.effects import OPENINGS
from kvnode.model.quality import AgentStatus
from kvnode.model.sources import STATUS, state_of

RULES_STATUS: Final = STATUS / "rules"


class Reader(NamedTuple):
    """A rule that reads a week in a `zone`, and `sets` some values to it."""

    zone: str
    sets: list[str]
    paused: Any
    status: Mapping[str, Any]

    def is_running(self, now: datetime) -> bool:
        """Return True unless the rule is paused, or its agent is away."""
        is_paused = isinstance(self.paused, datetime) and self.paused > now
        return not is_paused and state_of(self.status, now) == "running"


class Outline:
    """The lists of all rules agents."""

    def __init__(self, statuses: Mapping[str, AgentStatus]) -> None:
        entries = [status.entry for agent, status in statuses.items() if agent.startswith("rules/")]
        self.scratch: Final = {path for entry in entries for path in _items(entry, "scratch", str)}
        self._readers: Final[dict[str, list[Reader]]] = {}
        self._weeks: Final[dict[str, str]] = {}
        self._timers: Final[dict[str, list[datetime]]] = {}
        self.openers: Final[dict[str, list[Any]]] = {}
        """The values that make a rule open an entrance, by path."""
        for entry in entries:
            for line in _items(entry, OPENINGS, dict):
                self.openers.setdefault(str(line.get("path")), []).append(line.get("on"))
            for line in _items(entry, "timers", dict):
                if isinstance(line.get("due"), datetime) and entry["state"] == "running":
                    self._timers.setdefault(str(line.get("path")), []).append(line["due"])
            for line in _items(entry, "weeks", dict):
                week = str(line.get("path"))
                reader = Reader(str(line.get("zone")), list(_items(line, "sets", str)), line.get("paused"), entry)
                self._readers.setdefault(week, []).append(reader)
                self._weeks.update(dict.fromkeys(reader.sets, week))

    def readers(self, week: Path) -> list[Reader]:
        """Return the rules that read a week."""
        return self._readers.get(str(week), [])

    def week_behind(self, path: Path) -> str | None:
        """Return the path of the week that a value follows."""
        return self._weeks.get(str(path)) if self._weeks else None

    def timer_of(self, path: Path) -> datetime | None:
        """Return the time at which a waiting rule next sets a value."""
        return min(self._timers.get(str(path), ()), default=None) if self._timers else None

    def differs_in_weeks(self, other: Outline) -> bool:
        """Return True unless the same rules read the same weeks, and their agents have the same status."""
        return self._readers != other._readers

    def changed_timers(self, other: Outline) -> set[Path]:
        """Return the values whose timers are different in another outline."""
        changed = set()
        for text in self._timers.keys() | other._timers.keys():
            if self._timers.get(text) != other._timers.get(text):
                with suppress(PathError):
                    changed.add(Path.parse(text))
        return changed

    def applied_to(self, devices: Devices) -> Devices:
        """Mark the devices that open an entrance, and take unnamed scratch values out of everyday use."""
        if not self.scratch and not self.openers:
            return devices
        return Devices(map(self._applied_to_device, devices.values()))

    def _applied_to_device(self, device: Device) -> Device:
        openers = tuple((part.path, value) for part in device.parts for value in self.openers.get(str(part.path), ()))
        return replace(device, main=None if self._is_scratch(device) else device.main, openers=openers)

    def _is_scratch(self, device: Device) -> bool:
        if len(device.parts) > 1 or str(device.parts[0].path) not in self.scratch:
            return False
        point = device.parts[0].point
        return point.source is None and not (point.about.name or point.about.area or point.about.role)


def _items(entry: Mapping[str, Any], key: str, sort: type) -> Iterator[Any]:
    listed = entry.get(key)
    if isinstance(listed, list):
        yield from (item for item in listed if isinstance(item, sort))
