"""Home Assistant's recorder database (SQLite, 2023.4 or later).

States become points. For the time before an entity's first state, its long-term statistics become hours.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import lru_cache
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.past.track import HOUR, Span
from kvagents.series.catalogue import recordable
from kvagents.series.edits import unknown_hour
from kvagents.series.formats import Row
from kvagents.series.tables import NEVER

_WORDS: Final = {"on": True, "off": False, "unknown": None, "unavailable": None, "": None}
_STATES: Final = """SELECT last_updated_ts, state, shared_attrs
    FROM states LEFT JOIN state_attributes USING (attributes_id)
    WHERE metadata_id = ? AND last_updated_ts > 0 ORDER BY last_updated_ts"""
_STATISTICS: Final = """SELECT start_ts, min, mean, max, state, sum FROM statistics
    WHERE metadata_id = ? AND start_ts > 0 ORDER BY start_ts"""


def read(file: FilePath, wanted: Callable[[str], object]) -> Iterator[Row]:
    """Yield the rows of the wanted entities. The database is opened read-only."""
    try:
        with closing(sqlite3.connect(f"{file.resolve().as_uri()}?mode=ro", uri=True)) as db:
            states = dict(db.execute("SELECT entity_id, metadata_id FROM states_meta"))
            metadata = db.execute("SELECT statistic_id, id, unit_of_measurement, has_sum FROM statistics_meta")
            statistics = {name.replace(":", "."): rest for name, *rest in metadata}
            (end,) = db.execute("SELECT max(last_updated_ts) FROM states").fetchone()
            for name in filter(wanted, sorted({*states, *statistics})):
                id, unit, has_sum = statistics.get(name, (None, None, False))
                first = db.execute(f"{_STATES} LIMIT 1", (states.get(name),)).fetchone()
                record = "counter" if has_sum else None
                for hour in _hours(db.execute(_STATISTICS, (id,)), _micros(first[0]) if first else NEVER):
                    yield Row(name, hour.start, hour, unit, record)
                last = 0
                for time, state, attributes in db.execute(_STATES, (states.get(name),)):
                    unit = _unit(attributes) or unit
                    last = max(_micros(time), last + 1)  # states within one millisecond keep their order
                    yield Row(name, last, _value(state or ""), unit, record)
                if first:  # the last state does not hold beyond the end of the database
                    yield Row(name, _micros(end) + 1_000, None, unit, record)
    except sqlite3.Error as error:
        raise ValueError(f"cannot read it as a database of Home Assistant 2023.4 or later: {error}") from None


def _hours(rows: sqlite3.Cursor, until: int) -> Iterator[Span]:
    """``sum`` is a running total that Home Assistant has already corrected for resets."""
    end, before = None, None
    for time, low, mean, high, state, total in rows:
        start = _micros(time)
        if start > until:
            break
        value = next((one for one in (mean, state, total) if one is not None), None)
        if value is None:
            continue
        if end is not None and end < start:
            yield unknown_hour(end)
        gain = 0.0 if total is None or before is None else total - before
        end, before = start + HOUR, before if total is None else total
        yield Span(start, end, value if low is None else low, value, value if high is None else high, value, gain, HOUR)
    if end is not None and end + HOUR <= until:
        yield unknown_hour(end)


def _micros(seconds: float) -> int:
    return round(seconds * 1_000) * 1_000


def _value(state: str) -> Any:
    if state in _WORDS:
        return _WORDS[state]
    try:
        return recordable(state if "_" in state else float(state))
    except ValueError:
        return recordable(state)


@lru_cache(256)
def _unit(attributes: str | None) -> str | None:
    try:
        unit = json.loads(attributes or "{}").get("unit_of_measurement")
    except (ValueError, AttributeError):
        return None
    return unit if isinstance(unit, str) else None
