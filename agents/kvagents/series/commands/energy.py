"""``kv series energy``."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console, usage_errors
from kvagents.framework.past import By, period_of
from kvagents.framework.past.energy.bill import Amount, Row
from kvagents.framework.past.energy.reader import Bill, read_bill, read_house
from kvagents.framework.past.energy.settings import SETTINGS, Role
from kvnode.client.house import house_zone
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

TITLES: Final = {
    "import": "From the grid",
    "feed_in": "Fed in",
    "production": "Solar",
    "charge": "Into the battery",
    "discharge": "From the battery",
    "consumption": "House",
    "unexplained": "Not metered",
    "fee": "Monthly fee",
    "balance": "To pay",
}


async def energy(console: Console, *, period: str, by: By | None, site: Path | None) -> None:
    """Show the bill of a period: as a whole, or with `by` in parts."""
    async with console.session() as session:
        kv = session.client
        now = SYSTEM.now()
        zone = await house_zone(kv)
        with usage_errors():
            chosen = period_of(period, now, zone)
            bill = await read_bill(kv, await read_house(kv, site), chosen, now, by)
    for note in _notes(bill):
        click.echo(f"note: {note}", err=True)
    names = {meter.path: meter.name for meter in bill.meters}
    table = []
    for row in [row for row in bill.rows if row.start <= now] if by else [bill.total]:
        label = row.period if by else period
        for line, path, amount in _lines(row):
            name = TITLES[line] if path is None else names[path]
            kwh = "" if line in ("fee", "balance") else _number(amount.kwh)
            money = "" if amount.money is None else _number(amount.money)
            value: dict[str, Any] = {
                "period": label,
                "start": row.start.isoformat(),
                "end": row.end.isoformat(),
                "line": line,
                "path": path,
                "name": name,
                "kwh": amount.kwh,
                "money": amount.money,
                "currency": bill.currency,
                "unpriced_kwh": amount.unpriced_kwh,
                "missing_s": amount.missing_s,
            }
            table.append(((label, name, kwh, money, _remark(amount)), value))
    empty = "no device measures power or energy"
    console.show(("PERIOD", "WHAT", "KWH", bill.currency, "NOTE"), table, empty=empty)


def _lines(row: Row) -> Iterator[tuple[str, str | None, Amount]]:
    yield from ((name, None, amount) for name, amount in row.flows.items() if name not in ("metered", "unexplained"))
    yield from (("consumer", path, amount) for path, amount in row.consumers.items())
    if "unexplained" in row.flows:
        yield "unexplained", None, row.flows["unexplained"]
    if row.fee:
        yield "fee", None, Amount(money=row.fee)
    if row.balance is not None:
        bought = row.flows["import"]
        yield "balance", None, Amount(None, row.balance, bought.unpriced_kwh, bought.missing_s)


def _notes(bill: Bill) -> Iterator[str]:
    yield from bill.problems
    for meter in bill.meters:
        if meter.is_assumed:
            yield f"this assumes that {meter.path} measures the whole house"
    if bill.meters and not any(meter.role is Role.GRID for meter in bill.meters):
        yield f"no meter is known to measure the whole house; choose one on the tab Energy, or as meter in {SETTINGS}"
    if len(bill.sites) > 1:
        yield f"this is the site {bill.site}; choose one of {', '.join(bill.sites)} with --site"


def _number(number: float | None) -> str:
    return "-" if number is None else f"{round(number, 2) + 0.0:.2f}"


def _remark(amount: Amount) -> str:
    remarks = []
    if amount.kwh is None and amount.money is None:
        remarks.append("not recorded")
    elif amount.missing_s:
        minutes = max(round(amount.missing_s / 60), 1)
        remarks.append(f"{minutes / 60:.1f} h not recorded" if minutes >= 60 else f"{minutes} min not recorded")
    if amount.unpriced_kwh:
        remarks.append("no price" if amount.money is None else f"{amount.unpriced_kwh:.2f} kWh without a price")
    if amount.is_booked:
        remarks.append("from the accounts of ems")
    return ", ".join(remarks)
