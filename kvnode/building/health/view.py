"""Reads the state of the house from a node's tree: its host's health report, open errors, and qualities."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

import anyio.lowlevel

from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.path import Path
from kvnode.core.policy import NEWEST, Reading, read
from kvnode.core.ticks import name_of
from kvnode.data.errors import ERRORS, Acknowledgement, ErrorRecord, acknowledgement_of
from kvnode.data.subtrees import SOURCES
from kvnode.model.health import HEALTH, HostHealth
from kvnode.model.points import Points
from kvnode.model.sources import MISSED, STATUS, Quality
from kvnode.node.driver import Driver
from kvnode.node.status import software_of

ENTRIES_AT_ONCE: Final = 200
"""The node's other work gets a turn after this many entries."""


@dataclass(frozen=True, slots=True)
class _Written:
    """A version of a value, as the judge of qualities needs it."""

    time: datetime
    author: str
    until: datetime | None
    expired: bool


class HouseView:
    """Reads the replica of `driver`."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver
        self._started: Final = driver.now().mono

    def health(self) -> dict[str, Any] | None:
        """Return this host's report with the list of its `problems`, or None if ``kv up`` does not run the host."""
        name, now = self._driver.replica.name, self._driver.now()
        report = HostHealth.from_value(self._value(HEALTH / (name,)))
        if report is None:
            return None
        problems = report.problems()
        if min(now.wall / 1000 - report.seen, (now.mono - self._started) / 1000) > MISSED * report.every:
            problems = [f"nothing watches the programs of {name}: kv up, or the service kvhouse-{name}, is not running"]
            if not report.programs and report.backup is not None:
                problems = [f"nothing backs {name} up: its container backup is not running"]
        value: dict[str, Any] = report.value() | {"problems": problems}
        if "node" in value["programs"]:  # systemd does not know the node's release
            value["programs"]["node"]["version"] = software_of(self._driver.replica.features) or ""
        return value

    async def open_errors(self) -> list[ErrorRecord]:
        """Return the errors that ``kv errors`` lists: those that are neither resolved nor acknowledged."""
        records = []
        for place in self._paths(ERRORS):
            record = ErrorRecord.from_value(self._value(place))
            if record is not None and record.is_open:
                known = Acknowledgement.from_value(self._value(acknowledgement_of(place)))
                if known is None or not known.covers(record):
                    records.append(record)
            await anyio.lowlevel.checkpoint()
        return records

    async def qualities(self, absent: Mapping[bytes, frozenset[str]]) -> Counter[Quality]:
        """Count the points of each quality. `absent` has the statuses that read as lost, as in ``RowEncoder``."""
        points, counts = Points(), Counter[Quality]()
        for path in self._paths(STATUS):
            if (status := self._read(path)) is not None:
                is_lost = isinstance(status.value, dict) and name_of(status.winner.inc) in absent.get(path.key, ())
                points.take(path, status.value | {"state": "lost"} if is_lost else status.value)
        for number, place in enumerate(self._paths(SOURCES)):
            points.take(place, self._value(place))
            path = Path(place[len(SOURCES) :])
            if path in points.sources:
                now = _time(self._driver.now().wall)
                counts[points.judge(path, self._written(path, now), now).quality] += 1
            if number % ENTRIES_AT_ONCE == 0:
                await anyio.lowlevel.checkpoint()
        return counts

    def _paths(self, top: Path) -> Iterator[Path]:
        """Return the paths as they are now, so that the tree may change while the caller goes through them."""
        return map(Path.from_key, [key for key, _ in self._driver.replica.tree.scan(top)])

    def _read(self, path: Path) -> Reading | None:
        try:
            return read(self._driver.replica.tree.get(path.key), NEWEST, self._driver.now().wall, unpack)
        except ValueCodecError:
            return None

    def _value(self, path: Path) -> Any:
        reading = self._read(path)
        return None if reading is None else reading.value

    def _written(self, path: Path, now: datetime) -> _Written | None:
        reading = self._read(path)
        if reading is None:
            return None
        version = reading.winner
        until = None if version.extra.until is None else _time(version.extra.until)
        return _Written(
            _time(version.details.time_ms), version.details.author, until, until is not None and until < now
        )


def _time(wall_ms: int) -> datetime:
    return datetime.fromtimestamp(wall_ms / 1000, UTC)
