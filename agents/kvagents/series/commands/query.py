"""``kv series query`` and ``kv series list``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import aclosing
from datetime import UTC, datetime
from typing import Any, Final, cast
from zoneinfo import ZoneInfo

import asyncclick as click

from kvagents.framework.cli.console import Console, usage_errors
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.past import By, Past, Span, Spans
from kvagents.framework.past.periods import name_of
from kvagents.framework.past.track import HOUR, SECOND, micros
from kvagents.series.commands.common import check_period, inventories, local, opened, shown
from kvagents.series.formats import iso
from kvagents.series.when import moment
from kvnode.client.house import house_zone
from kvnode.core.path import Path
from kvnode.data.text.times import rfc3339
from kvnode.data.text.typed_times import before

MOST_ROWS: Final = 200_000
USUAL: Final = {"gauge": ("mean", "low", "high"), "counter": ("gain",), "amount": ("gain",), "state": ("share",)}
_FORMS: Final = {"hour": "%Y-%m-%d %H:%M", "day": "%Y-%m-%d %a", "week": "%G-W%V", "month": "%Y-%m", "year": "%Y"}
_INSIDE: Final = {"hour": 0, "week": 84 * HOUR}
_EMPTY: Final = "nothing is recorded in this period"


async def query(
    console: Console,
    *,
    path: Sequence[str],
    since: str,
    until: str,
    by: By | None,
    as_: Sequence[str] | None,
    offset: str | None,
) -> None:
    """Show points on this machine's clock, or statistics by the house's calendar."""
    by = by or ("day" if as_ or offset else None)
    async with opened(console, path) as (past, paths):
        zone = cast("ZoneInfo | None", await house_zone(past.kv)) if by else None
        now = datetime.now(UTC)
        start = moment(since, now, zone)
        end = moment(until, now, zone)
        check_period(start, end)
        if by is None:
            console.show(("TIME", "PATH", "VALUE"), await _points(past, paths, start, end), empty=_EMPTY)
            return
        with usage_errors():
            found = await past.spans(paths, start, end, by, zone=zone)
            earlier = {}
            if offset:
                earlier = await past.spans(paths, before(start, offset, zone), before(end, offset, zone), by, zone=zone)
    records = {spans.record for spans in found.values()}
    names = as_ or [name for record, usual in USUAL.items() if record in records for name in usual]
    rows = []
    for where, spans in found.items():
        then = {_label(_inside(span, by, zone), by): span for span in earlier[where].spans} if offset else {}
        for span in _known(spans):
            time = _inside(span, by, zone)
            values = {name: _statistic(name, span) for name in names}
            if offset:
                other = then.get(_label(before(time, offset, zone).astimezone(zone), by))
                values |= {f"{name}_before": other and _statistic(name, other) for name in names}
            wanted = as_ or USUAL.get(spans.record, names)
            cells = [shown(value, 7) if key.removesuffix("_before") in wanted else "" for key, value in values.items()]
            row = {"start": iso(span.start), "path": str(where), "unit": spans.unit, **values}
            row["period"] = name_of(micros(time), by, zone)
            rows.append(((_label(time, by), str(where), *cells, spans.unit or ""), row))
    headings = [*names, *(f"{name} before" for name in names if offset)]
    console.show(("TIME", "PATH", *map(str.upper, headings), "UNIT"), rows, empty=_EMPTY)


async def _points(past: Past, paths: Sequence[Path], since: datetime, until: datetime) -> Rows:
    rows = []
    async with aclosing(past.changes(paths, since, until)) as changes:
        async for change in changes:
            row = {"time": rfc3339(change.time), "path": str(change.path), "value": change.value}
            rows.append(((local(micros(change.time)), row["path"], shown(change.value)), row))
            if len(rows) > MOST_ROWS:
                raise click.UsageError(f"more than {MOST_ROWS} points; use --by hour, or kv series export")
    return rows


def _inside(span: Span, by: By, zone: ZoneInfo | None) -> datetime:
    """Return a time that names a span. Its first noon holds even if the agent has another zone than this machine."""
    return datetime.fromtimestamp((span.start + _INSIDE.get(by, 12 * HOUR)) / SECOND, UTC).astimezone(zone)


def _label(time: datetime, by: By) -> str:
    return time.strftime(_FORMS[by])


def _known(spans: Spans) -> Sequence[Span]:
    """Trim leading and trailing spans that have no value."""
    known = [at for at, span in enumerate(spans.spans) if span.mean is not None]
    return spans.spans[known[0] : known[-1] + 1] if known else []


def _statistic(name: str, span: Span) -> float | None:
    if span.mean is None:
        return None
    if name == "rate":
        return span.gain * HOUR / span.covered if span.covered else None
    found: float | None = getattr(span, "mean" if name == "share" else name)
    return found


@listing(("PATH", "RECORD", "UNIT", "POINTS", "SINCE", "LAST"), empty="nothing is recorded")
async def inventory(console: Console, *, path: Sequence[str], agent: str | None) -> Rows:
    """List the series."""
    async with console.session() as session:
        found = await inventories(session.client, path or ["#"], agent)
    nearest = {row["path"]: row for rows in reversed(found.values()) for row in rows}
    return [_listed(nearest[key]) for key in sorted(nearest)]


def _listed(row: Mapping[str, Any]) -> tuple[Sequence[str], Any]:
    units = [row["unit"] or "", *(f"({unit} until {local(time, '%Y-%m-%d')})" for time, unit in row["sections"])]
    cells = (row["path"], row["record"], " ".join(units), str(row["points"]), local(row["first"], "%Y-%m-%d"))
    times = {key: row[key] and iso(row[key]) for key in ("first", "last")}
    sections = [{"until": iso(time), "unit": unit} for time, unit in row["sections"]]
    return (*cells, local(row["last"])), {**row, **times, "sections": sections}
