"""Adds up the meters of a house to a bill. Pure.

Import and feed-in are never set off against each other, since each has its own price. Nothing is guessed for a gap: an
amount holds what was measured, and says for how long nothing was.

    consumption = import + production + discharge - feed-in - charge
    metered     = all consumers
    unexplained = consumption - metered
    balance     = the cost of import + the monthly fee - the earnings of feed-in
"""

from __future__ import annotations

from calendar import monthrange
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, tzinfo
from itertools import pairwise
from typing import Any, Final

import msgspec

from kvagents.framework.past.energy.meters import Meter
from kvagents.framework.past.energy.settings import Role
from kvagents.framework.past.energy.sums import Sums, Way
from kvagents.framework.past.energy.tariff import Side, Tariffs
from kvagents.framework.past.track import SECOND, edges_of
from kvnode.core.path import Path

_PRECISION: Final = 1e6
FLOWS: Final = ("import", "feed_in", "production", "charge", "discharge")
_SIGNS: Final = {"import": 1, "production": 1, "discharge": 1, "feed_in": -1, "charge": -1}
_ACCOUNTS: Final = dict(zip(FLOWS, ("import", "export", "pv", "charge", "discharge"), strict=True))
"""The names of the flows in an energy manager's books."""
_NOISE: Final = 0.02
"""Up to this share of the import, a feed-in does not show that the house has a source without a meter."""
_BOOKS_AHEAD_KWH: Final = 0.5
"""Books that hold no more than this beyond the records add nothing to them."""
_LEEWAY_S: Final = 3600
"""A counter whose record begins less than this after a period does is used for that period."""
_SIDES: Final[Mapping[Role, tuple[Side | None, Side | None]]] = {
    Role.GRID: ("buy", "sell"),
    Role.CONSUMER: ("buy", None),
}


class Amount(msgspec.Struct, frozen=True, gc=False):
    """The energy of one flow in one period. `kwh` is None if nothing is known, and `money` if no price is."""

    kwh: float | None = None
    money: float | None = None
    unpriced_kwh: float = 0.0
    """The part of `kwh` that `money` leaves out."""
    missing_s: int = 0
    """The time for which a meter has no record."""
    is_booked: bool = False
    """True if it comes from an energy manager's books, which do not show gaps."""


Line = list[Amount]
"""One flow in each period."""


class Row(msgspec.Struct):
    """One period. `flows` has those of :data:`FLOWS` that a meter measures, and what follows from them."""

    period: str
    start: datetime
    end: datetime
    flows: dict[str, Amount]
    consumers: dict[str, Amount]
    fee: float
    balance: float | None
    self_sufficiency: float | None
    """The share of the consumption that did not come from the grid, in a house that produces."""


def sides_of(meter: Meter) -> dict[str, tuple[Side | None, Side | None]]:
    """Return the prices of both directions of each reading."""
    inward, outward = _SIDES.get(meter.role, (None, None))
    sides: dict[Path, tuple[Side | None, Side | None]] = {}
    sides |= dict.fromkeys((*meter.power, *meter.counter), (inward, outward))
    sides |= dict.fromkeys((*meter.power_out, *meter.counter_out), (outward, None))
    return {str(path): pair for path, pair in sides.items()}


def is_recorded(paths: Sequence[Path], sums: Mapping[Path, Sums]) -> bool:
    """Return True if any of these readings has a record in the periods."""
    return any(any(sums[path].covered_s) or any(sums[path].forward.kwh) for path in paths if path in sums)


def late_counters(meters: Iterable[Meter], sums: Mapping[Path, Sums]) -> list[Path]:
    """Return the counters of the grid and the sun that lack the beginning of the first period, and have a power too."""
    main = (meter for meter in meters if meter.role in (Role.GRID, Role.SOLAR) and meter.power)
    counters = (path for meter in main for path in (*meter.counter, *meter.counter_out))
    return [path for path in counters if is_recorded([path], sums) and sums[path].missing_s[0]]


def wanted_next(meter: Meter, sums: Mapping[Path, Sums], young: Mapping[Path, int]) -> tuple[Path, ...]:
    """Return the powers that a meter needs, given the `sums` of its counters. A counter is exact, so it comes first."""
    if meter.role is Role.BATTERY or not is_recorded(meter.counter, sums) or young.keys() & meter.paths:
        return (*meter.power, *meter.power_out)
    if meter.role is Role.CONSUMER or is_recorded(meter.counter_out, sums):
        return ()
    return meter.power_out or meter.power


def _line(paths: Sequence[Path], sums: Mapping[Path, Sums], passed_s: Sequence[int], *, backward: bool = False) -> Line:
    """Add the readings at `paths`."""
    lines = []
    for path in paths:
        if (own := sums.get(path)) is None:
            lines.append([Amount(missing_s=seconds) for seconds in passed_s])
        else:
            lines.append(list(_amounts(own.backward if backward else own.forward, own)))
    return _together(lines) if lines else [Amount(missing_s=seconds) for seconds in passed_s]


def _amounts(way: Way, sums: Sums) -> Iterator[Amount]:
    for kwh, money, unpriced, covered_s, missing_s in zip(*way, sums.covered_s, sums.missing_s, strict=True):
        if covered_s or kwh:
            yield Amount(kwh, money, unpriced, int(missing_s))
        else:
            yield Amount(missing_s=int(missing_s))


def _together(lines: Sequence[Line]) -> Line:
    if len(lines) == 1:
        return lines[0]
    return [added(amounts, side_by_side=True) for amounts in zip(*lines, strict=True)]


def added(amounts: Sequence[Amount], *, side_by_side: bool) -> Amount:
    """Add the amounts of several meters in one period, or those of one meter in several periods."""
    if not amounts:
        return Amount()
    kwh, money, unpriced_kwh, gaps, is_booked = zip(*map(msgspec.structs.astuple, amounts), strict=True)
    missing_s = max(gaps) if side_by_side else sum(gaps)
    if kwh.count(None) == len(kwh):
        return Amount(missing_s=missing_s)
    return Amount(_sum(kwh), _sum(money), sum(unpriced_kwh), missing_s, any(is_booked))


def _sum(numbers: Iterable[float | None]) -> float:
    return sum(filter(None, numbers), 0.0)


class Lines:
    """The flows and the consumers of a house in each period.

    `passed_s` is the time of each that has passed. `young` has the counters whose record begins within the
    periods, each with the seconds until then.
    """

    def __init__(
        self, meters: Iterable[Meter], sums: Mapping[Path, Sums], passed_s: Sequence[int], young: Mapping[Path, int]
    ) -> None:
        self._young: Final = young
        self._sums: Final = sums
        self._passed_s: Final = passed_s
        self._accounts: Final[dict[str, str]] = {}
        self.consumers: Final[dict[str, Line]] = {}
        by_flow: dict[str, list[Line]] = {name: [] for name in FLOWS}
        for meter in meters:
            if meter.role is Role.CONSUMER:
                self.consumers[str(meter.path)] = self._inward(meter)
                if meter.account is not None:
                    self._accounts[str(meter.path)] = meter.account
            else:
                for name, line in self._flows_of(meter).items():
                    by_flow[name].append(line)
        self.flows: Final = {name: _together(lines) for name, lines in by_flow.items() if lines}

    def _flows_of(self, meter: Meter) -> dict[str, Line]:
        if meter.role is Role.GRID:
            outward = self._outward(meter)
            return {"import": self._inward(meter)} | ({} if outward is None else {"feed_in": outward})
        if meter.role is Role.SOLAR:  # meters differ in which way they count a source
            ways = filter(None, (self._inward(meter), self._outward(meter)))
            return {"production": max(ways, key=lambda line: sum(amount.kwh or 0.0 for amount in line))}
        if meter.power:
            return {"discharge": self._line(meter.power), "charge": self._line(meter.power, backward=True)}
        return {"discharge": self._line(meter.counter_out), "charge": self._line(meter.counter)}

    def _inward(self, meter: Meter) -> Line:
        return self._counted(meter.counter, meter.power, backward=False)

    def _outward(self, meter: Meter) -> Line | None:
        if not (meter.counter_out or meter.power_out or is_recorded(meter.power, self._sums)):
            return None
        return self._counted(meter.counter_out, meter.power_out or meter.power, backward=not meter.power_out)

    def _counted(self, counters: Sequence[Path], powers: Sequence[Path], *, backward: bool) -> Line:
        """Return the line of the counters. The powers stand in until the record of those begins.

        They do not fill later gaps, because a counter makes up for these with its next reading.
        """
        if not is_recorded(counters, self._sums):
            return self._line(powers, backward=backward)
        line = self._line(counters)
        if all(path in self._young for path in counters):
            late_s = min(self._young[path] for path in counters)
            for at, stand_in in enumerate(self._line(powers, backward=backward)):
                if late_s <= 0 or (line[at].kwh is not None and late_s < _LEEWAY_S):
                    break
                late_s = 0 if line[at].kwh is not None else late_s - self._passed_s[at]
                if stand_in.missing_s < line[at].missing_s:
                    line[at] = stand_in
        return line

    def _line(self, paths: Sequence[Path], *, backward: bool = False) -> Line:
        return _line(paths, self._sums, self._passed_s, backward=backward)

    def before_the_record(self) -> list[int]:
        """Return the periods that are mostly older than the record of the grid's meter."""
        periods = []
        for at, passed_s in enumerate(self._passed_s):
            amount = self.flows["import"][at] if "import" in self.flows else Amount(missing_s=passed_s)
            if 2 * amount.missing_s > passed_s:
                periods.append(at)
            if amount.kwh is not None:
                break
        return periods

    def take_books(self, at: int, accounts: Mapping[str, Amount]) -> None:
        """Use an energy manager's accounts for one period, where they hold more than the records.

        If both have about the same, they have begun together, and only the records show the gap before that.
        """
        recorded = [line[at].kwh for line in self.flows.values()]
        booked_kwh = _sum(accounts[account].kwh for account in _ACCOUNTS.values() if account in accounts)
        if recorded.count(None) < len(recorded) and booked_kwh <= _sum(recorded) + _BOOKS_AHEAD_KWH:
            return
        for name, account in _ACCOUNTS.items():
            if account in accounts and name not in self.flows:
                self.flows[name] = self._line(())
        lines = [(line, _ACCOUNTS[name]) for name, line in self.flows.items()]
        lines += [(self.consumers[path], account) for path, account in self._accounts.items()]
        for line, account in lines:
            amount = accounts.get(account, Amount(0.0, 0.0, is_booked=True))
            if (amount.kwh or 0.0) >= (line[at].kwh or 0.0):
                line[at] = amount


def booked(entries: Iterable[Any]) -> dict[str, Amount]:
    """Add up entries of an energy manager's books, by account."""
    amounts: dict[str, list[Amount]] = {}
    for entry in entries:
        try:
            accounts = msgspec.convert(entry, _Books).accounts
        except msgspec.ValidationError:
            continue
        for name, account in accounts.items():
            money = -account.cost if name == "export" else account.cost
            amounts.setdefault(name, []).append(Amount(account.energy, money, account.unpriced, is_booked=True))
    return {name: added(parts, side_by_side=False) for name, parts in amounts.items()}


class _Account(msgspec.Struct):
    energy: float = 0.0
    cost: float = 0.0
    unpriced: float = 0.0


class _Books(msgspec.Struct):
    accounts: dict[str, _Account]


def fees_of(tariffs: Tariffs, edges: Sequence[int], now: int, zone: tzinfo | None) -> list[float]:
    """Return the monthly fee of each period. The days of a month have equal shares, which count up to `now`."""
    fees = [0.0] * (len(edges) - 1)
    if not any(tariff.monthly_fee for tariff in tariffs.all):
        return fees
    at = 0
    for start, end in pairwise(edges_of(edges[0], min(edges[-1], now), "day", zone)):
        day = datetime.fromtimestamp(start // SECOND, zone).date()
        fee = tariffs.monthly_fee(day) / monthrange(day.year, day.month)[1]
        while at < len(fees):
            shared = min(end, edges[at + 1], now) - max(start, edges[at])
            fees[at] += fee * max(shared, 0) / (end - start)
            if edges[at + 1] > end:
                break
            at += 1
    return fees


def rows_of(
    lines: Lines, periods: Sequence[tuple[str, datetime, datetime]], fees: Sequence[float]
) -> tuple[list[Row], Row]:
    """Return a row for each period, given by its name, start and end, and one for the whole."""
    flows = {flow: added(line, side_by_side=False) for flow, line in lines.flows.items()}
    consumers = {path: added(line, side_by_side=False) for path, line in lines.consumers.items()}
    balances = _is_balanced(flows)
    rows = [
        _row(
            period,
            {flow: line[at] for flow, line in lines.flows.items()},
            {path: line[at] for path, line in lines.consumers.items()},
            fees[at],
            balances=balances,
        )
        for at, period in enumerate(periods)
    ]
    return rows, _row(("total", periods[0][1], periods[-1][2]), flows, consumers, sum(fees), balances=balances)


def _is_balanced(flows: Mapping[str, Amount]) -> bool:
    """Return False if the consumption cannot be known: without the grid, or with a source that nothing measures."""
    kwh = {name: amount.kwh for name, amount in flows.items() if amount.kwh is not None}
    if "import" not in kwh:
        return False
    return "production" in kwh or kwh.get("feed_in", 0) <= _NOISE * kwh["import"] + kwh.get("discharge", 0)


def _row(
    period: tuple[str, datetime, datetime],
    flows: Mapping[str, Amount],
    consumers: Mapping[str, Amount],
    fee: float,
    *,
    balances: bool,
) -> Row:
    shown = {name: _shown(flows[name], has_price=name in ("import", "feed_in")) for name in FLOWS if name in flows}
    bought = shown.get("import", Amount())
    metered = added(list(consumers.values()), side_by_side=True)
    self_sufficiency = None
    if balances:
        consumption = _consumption(flows)
        shown["consumption"] = _shown(consumption, has_price=False)
        if consumers:
            shown["unexplained"] = _shown(_unexplained(consumption, metered), has_price=False)
        if "production" in flows and consumption.kwh is not None and consumption.kwh > 0:
            self_sufficiency = _rounded(max(1 - (bought.kwh or 0) / consumption.kwh, 0))
    if consumers:
        shown["metered"] = _shown(metered, has_price=True)
    balance = None
    if bought.money is not None:
        balance = _rounded(bought.money + fee - (shown.get("feed_in", Amount()).money or 0))
    priced = {path: _shown(amount, has_price=True) for path, amount in consumers.items()}
    return Row(*period, shown, priced, _rounded(fee), balance, self_sufficiency)


def _consumption(flows: Mapping[str, Amount]) -> Amount:
    together = added(list(flows.values()), side_by_side=True)
    if flows["import"].kwh is None:
        return Amount(missing_s=together.missing_s)
    kwh = sum(_SIGNS[name] * (amount.kwh or 0.0) for name, amount in flows.items())
    return Amount(kwh, missing_s=together.missing_s, is_booked=together.is_booked)


def _unexplained(consumption: Amount, metered: Amount) -> Amount:
    if consumption.kwh is None:
        return consumption
    kwh = consumption.kwh - (metered.kwh or 0.0)
    if kwh < 0 and consumption.missing_s:  # the devices were also recorded while the house was not
        return Amount(missing_s=consumption.missing_s)
    return msgspec.structs.replace(consumption, kwh=kwh)


def _shown(amount: Amount, *, has_price: bool) -> Amount:
    """Round an amount. It has no money if no part of it has a price."""
    if amount.kwh is None:
        return amount
    kwh = _rounded(amount.kwh)
    if not has_price:
        return Amount(kwh, None, 0.0, amount.missing_s, amount.is_booked)
    unpriced = amount.unpriced_kwh and _rounded(amount.unpriced_kwh)
    money = None if unpriced and unpriced == kwh else _rounded(amount.money or 0.0)
    return Amount(kwh, money, unpriced, amount.missing_s, amount.is_booked)


def _rounded(number: float) -> float:
    """Round to six decimals. This is several times as fast as ``round``, and never returns -0.0."""
    return (number * _PRECISION + 0.5) // 1 / _PRECISION
