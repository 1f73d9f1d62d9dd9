"""The accounts as rows for ``kv ems report``. Pure."""

from __future__ import annotations

import csv
import io
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, tzinfo
from typing import Any, Final, NamedTuple

from kvagents.energy.ems.accounts import Key, as_map
from kvagents.framework.control import finite
from kvnode.data.text.csv_text import inert

Row = dict[str, Any]
Entries = Mapping[tuple[Any, ...], Mapping[str, Any]]
AMOUNTS: Final = ("kwh", "solar_percent", "cost", "currency", "unpriced_kwh")


class AccountTable(NamedTuple):
    """Where a table's entries are, its columns, and how they become rows. The first column is a date."""

    below: Key
    columns: tuple[str, ...]
    rows: Callable[[Entries, tzinfo | None], Iterator[Row]]


def _amounts(account: Mapping[str, Any], currency: object) -> Row:
    energy, solar, cost, unpriced = (
        finite(account.get(name)) or 0.0 for name in ("energy", "solar", "cost", "unpriced")
    )
    return {
        "kwh": round(energy, 3),
        "solar_percent": round(100 * solar / energy) if energy else None,
        "cost": None if energy and unpriced >= energy else round(cost, 2) + 0.0,
        "currency": currency,
        "unpriced_kwh": round(unpriced, 3) or None,
    }


def _times(record: Mapping[str, Any], zone: tzinfo | None) -> Row:
    times = {name: record.get(name) for name in ("start", "end")}
    return {
        name: time.astimezone(zone).isoformat(" ", "seconds") if isinstance(time, datetime) else ""
        for name, time in times.items()
    }


def _periods(entries: Entries, zone: tzinfo | None) -> Iterator[Row]:
    for key, entry in entries.items():
        for name, account in sorted(as_map(entry.get("accounts")).items()):
            yield {"period": str(key[0]), "account": name, **_amounts(as_map(account), entry.get("currency"))}


def _sessions(entries: Entries, zone: tzinfo | None) -> Iterator[Row]:
    for key, entry in entries.items():
        yield {**_times(entry, zone), "car": str(key[0]), **_amounts(entry, entry.get("currency"))}


def _episodes(entries: Entries, zone: tzinfo | None) -> Iterator[Row]:
    for entry in entries.values():
        yield {**_times(entry, zone), "limit_w": entry.get("limit"), "peak_w": entry.get("peak")}


TABLES: Final = {
    "months": AccountTable(("accounts", "month"), ("period", "account", *AMOUNTS), _periods),
    "days": AccountTable(("accounts", "day"), ("period", "account", *AMOUNTS), _periods),
    "sessions": AccountTable(("sessions",), ("start", "end", "car", *AMOUNTS), _sessions),
    "dimming": AccountTable(("dimming",), ("start", "end", "limit_w", "peak_w"), _episodes),
}


def cell(value: object) -> str:
    """A value as text; unknown is empty."""
    return "" if value is None else str(value)


def csv_text(columns: Sequence[str], rows: Sequence[Row]) -> str:
    """The rows as CSV. Text that a spreadsheet would take for a formula gets a leading quote."""
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(columns)
    for row in rows:
        values = (row[column] for column in columns)
        writer.writerow(inert(one) if isinstance(one, str) else one for one in values)
    return text.getvalue()
