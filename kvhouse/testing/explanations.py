"""Collects what ``kv why`` and the logbook say about the outputs of a house, by the words that a person reads."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from kvnode.cli.commands.why import past_answer
from kvnode.cli.commands.why_agents import logbook_of
from kvnode.cli.commands.why_answer import answer
from kvnode.cli.commands.why_cause import cause_in
from kvnode.client import PointState, Reading
from kvnode.client.points import as_reported
from kvnode.core.path import ROOT, Path
from kvnode.model.holds import HOLDS, Decision
from kvnode.model.outcomes import Outcome, record_of
from kvnode.model.points import Points

from .house import House
from .journal import OVERRULED, Told

MOST_LINES: Final = 5_000
_WORDINGS: Final = {
    "fail-safe at a stop": "fail-safe value .* its agent stopped",
    "fail-safe without a node": "fail-safe value .* lost its node",
    "fail-safe without a writer": "fail-safe value .* lost its writer",
    "fail-safe in a trial": "fail-safe value .* a trial",
    "end of a hold": "hold ended",
    "restore": "was restored",
    "safety rule": "safety (rule|hold)",
    "hold": "holds it|with a hold",
    "outage": "power cut",
    "device": "at the device",
    "members": "follows its members",
    "limit": "its limit",
    "rule": r"the rule \S+ (set|asked for) it",
    "controller": r"/\S+ set it",
    "person": "(set|asked for) it",
}
"""The causes, each with the words that name it. The first match counts, and without any, the cause is unknown."""


def told_by_why(house: House, points: Points, readings: Mapping[Path, Reading], now: datetime) -> Iterator[Told]:
    """Yield the answer of ``kv why`` for each fresh output, with the manual change and the overruled command."""
    for text in house.channels:
        state = _state_of(Path.parse(text), points, readings, now)
        if state is None or state.reading is None or not state.verdict.is_fresh:
            continue
        version = state.reading.siblings[0]
        cause = cause_in(state, version)
        yield _told(house.age_s, "kv why", text, version.value, answer(version, cause, now, UTC))
        if cause.decision.get("level") == "choice" and cause.decision["value"] is not None:
            yield Told(house.age_s, "kv why", text, cause.decision["value"], "choice", cause.decision["who"])
        if cause.command is not None and cause.result is not None and cause.result.outcome is Outcome.OVERRULED:
            yield Told(house.age_s, "kv why", text, cause.command.value, OVERRULED)


async def told_by_logbook(house: House) -> list[Told]:
    """Return the lines of the logbook, as ``kv why --at`` words them. Raises KvError."""
    start = house.now - timedelta(seconds=house.age_s)
    async with house.client() as kv:
        lines = await logbook_of(kv, ROOT, house.now, MOST_LINES, below=True)
    told = []
    for line in lines:
        time = (datetime.fromisoformat(line["time"]) - start).total_seconds()
        told.append(_told(time, "the logbook", line["path"], line["value"], past_answer(line, UTC)))
    return told


def _state_of(path: Path, points: Points, readings: Mapping[Path, Reading], now: datetime) -> PointState | None:
    """Join the entries of an output, as ``Client.point`` does. Return None for any other path."""
    source = points.sources.get(path)
    place = None if source is None else record_of(source)
    if source is None or source.set is None or place is None:
        return None
    reading = readings.get(path)
    command = readings.get(source.set)
    decision = Decision.from_record(readings[place].value) if place in readings else None
    safety = None
    if decision is not None and decision.safety is not None:
        safety = readings.get(HOLDS / (decision.via or source.set) / (decision.safety,))
    result = None if command is None else as_reported(points.result(path, command, now), command, reading)
    return PointState(points.point(path), reading, points.judge(path, reading, now), command, result, decision, safety)


def _told(time: float, reader: str, path: str, value: Any, sentence: str) -> Told:
    clause = sentence.partition(";")[0]
    cause = next((name for name, words in _WORDINGS.items() if re.search(words, clause)), "unknown")
    rule = re.search(r"rule house\.(\w+)", clause)
    return Told(time, reader, path, value, cause, "" if rule is None else rule[1])
