"""The entry ``web.energy``. Pure.

It is written by the page and by hand::

    meter: home.mains.power
    solar: [home.balcony.power]
    currency: EUR
    tariffs:
      - {price: 0.3249, feed_in: 0.08, monthly_fee: 12.5}
      - since: 2027-01-01
        price: 0.35
        rates: [{from: "22:00", to: "06:00", price: 0.22}]

A mistake is reported, and spoils only its own key. Release 1.0 stored a single ``price`` beside ``meter``.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import date, datetime
from difflib import get_close_matches
from enum import StrEnum
from typing import Any, Final

from kvagents.framework.past.energy.tariff import QUARTER_S, Price, Rate, Recorded, Tariff, Tariffs
from kvnode.core.path import Path
from kvnode.model.times_of_day import DAY_NAMES, EVERY_DAY, clock_text, read_days, read_time, time_text

SETTINGS: Final = Path(("web", "energy"))
MAX_TARIFFS: Final = 200
MAX_RATES: Final = 24
MAX_AMOUNT: Final = 1e9
_FIRST_DAY: Final = date(1971, 1, 1)
_LAST_DAY: Final = date(2200, 1, 1)


class Role(StrEnum):
    """What a meter measures. Each value is the key under which the entry names such meters."""

    GRID = "meter"
    SOLAR = "solar"
    BATTERY = "battery"
    CONSUMER = "consumers"
    IGNORED = "ignored"


@dataclass(slots=True)
class Settings:
    """The owner's choices. `price` applies where neither a tariff nor an energy manager has one."""

    roles: dict[Path, Role] = field(default_factory=dict)
    is_grid_decided: bool = False
    """True if the entry names the grid's meter, or says that there is none."""
    currency: str | None = None
    price: float | None = None
    tariffs: Tariffs = field(default_factory=Tariffs)
    problems: list[str] = field(default_factory=list)


def read_settings(entry: object) -> Settings:
    """Parse the entry, which may be None."""
    settings = Settings()
    if entry is None:
        return settings
    with _noting(settings):
        _check_keys(entry, (*Role, "currency", "price", "tariffs"))
    given = entry if isinstance(entry, dict) else {}
    for role in reversed(Role):
        with _noting(settings, role):
            settings.roles |= dict.fromkeys(_paths(given.get(role)), role)
    settings.is_grid_decided = given.get(Role.GRID) is not None
    if isinstance(currency := given.get("currency"), str):
        settings.currency = currency.strip() or None
    with _noting(settings, "price"):
        settings.price = _amount(given.get("price"))
    with _noting(settings, "tariffs"):
        settings.tariffs = read_tariffs(given.get("tariffs"))
    return settings


@contextmanager
def _noting(settings: Settings, *keys: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        settings.problems.append(": ".join([str(SETTINGS), *keys, str(error)]))


def read_tariffs(given: object) -> Tariffs:
    """Parse the list of tariffs. Raises ValueError."""
    tariffs = sorted(map(_tariff, _listed(given, MAX_TARIFFS)), key=lambda tariff: tariff.since or date.min)
    dates = [tariff.since for tariff in tariffs]
    for since in dates:
        if dates.count(since) > 1:
            raise ValueError(f"two tariffs begin on {since}" if since else "only one tariff may leave out since")
    return Tariffs(tuple(tariffs))


def tariff_value(tariff: Tariff) -> dict[str, Any]:
    """Return a tariff as the entry holds it."""
    value = {
        "since": tariff.since and tariff.since.isoformat(),
        "price": _price_value(tariff.buy),
        "rates": [_rate_value(rate) for rate in tariff.buy.rates] or None if tariff.buy else None,
        "feed_in": _price_value(tariff.sell),
        "monthly_fee": tariff.monthly_fee,
    }
    return {key: part for key, part in value.items() if part is not None}


def _price_value(price: Price | None) -> float | str | None:
    if price is None:
        return None
    return price.recorded[0].path if price.recorded else price.fixed


def _rate_value(rate: Rate) -> dict[str, Any]:
    value = {"from": clock_text(rate.start * QUARTER_S), "to": clock_text(rate.end * QUARTER_S), "price": rate.price}
    if set(rate.days) != EVERY_DAY:
        value["days"] = ",".join(DAY_NAMES[day][:3] for day in rate.days)
    return value


def _tariff(given: Any) -> Tariff:
    _check_keys(given, ("since", "price", "rates", "feed_in", "monthly_fee"))
    buy = _price(given.get("price"))
    if rates := tuple(map(_rate, _listed(given.get("rates"), MAX_RATES))):
        if buy is None or buy.recorded:
            raise ValueError("rates need a fixed price for the other times")
        buy = Price(buy.fixed, rates)
    return Tariff(_date(given.get("since")), buy, _price(given.get("feed_in")), _amount(given.get("monthly_fee")))


def _rate(given: Any) -> Rate:
    _check_keys(given, ("from", "to", "days", "price"))
    price = _amount(given.get("price"))
    if price is None:
        raise ValueError("a rate needs a price")
    if ("from" in given) != ("to" in given):
        raise ValueError("a rate needs both from and to, or neither for whole days")
    days = given.get("days", "daily")
    text = ",".join(map(str, days)) if isinstance(days, list) else str(days)
    start, end = (_quarter(given.get(key, "00:00")) for key in ("from", "to"))
    return Rate(price, start, end, tuple(sorted(read_days(text))))


def _quarter(given: object) -> int:
    seconds = read_time(time_text(given))
    if seconds % QUARTER_S:
        raise ValueError(f"a rate begins and ends on a quarter hour, not at {clock_text(seconds)}")
    return seconds // QUARTER_S % 96


def _price(given: object) -> Price | None:
    text = given.strip() if isinstance(given, str) else ""
    is_one_word = text[:1].isalpha() and " " not in text
    if isinstance(given, Path) or is_one_word:
        return Price(recorded=(Recorded(str(_path(given))),))
    amount = _amount(given)
    return None if amount is None else Price(amount)


def _amount(given: object) -> float | None:
    if given is None:
        return None
    if isinstance(given, bool) or not isinstance(given, (int, float)) or not math.fabs(given) < MAX_AMOUNT:
        raise ValueError(f"expected a number such as 0.32, not {given!r}")
    return given


def _date(given: object) -> date | None:
    if given is None:
        return None
    try:
        day = given.date() if isinstance(given, datetime) else date.fromisoformat(str(given).strip())
    except ValueError:
        raise ValueError(f"since must be a date such as 2027-01-31, not {given!r}") from None
    if not _FIRST_DAY <= day < _LAST_DAY:
        raise ValueError(f"since must be in the years {_FIRST_DAY.year} to {_LAST_DAY.year - 1}, not {day}")
    return day


def _paths(given: object) -> list[Path]:
    if given is None or given is False:
        return []
    return [_path(text) for text in (given if isinstance(given, list) else [given])]


def _path(given: object) -> Path:
    if isinstance(given, Path):
        return given
    if not isinstance(given, str):
        raise ValueError(f"expected a path such as home.grid.power, not {given!r}")
    return Path.parse(given.strip())


def _listed(given: object, most: int) -> list[Any]:
    if given is None:
        return []
    items = given if isinstance(given, list) else [given]
    if len(items) > most:
        raise ValueError(f"expected at most {most} items in a list, not {len(items)}")
    return items


def _check_keys(given: object, keys: tuple[str, ...]) -> None:
    if not isinstance(given, Mapping):
        raise ValueError(f"expected a map with {', '.join(keys)}, not {given!r}")
    for key in given:
        if key not in keys:
            similar = get_close_matches(str(key), keys, 1)
            advice = f"did you mean {similar[0]}?" if similar else f"expected {', '.join(keys)}"
            raise ValueError(f"unknown key {key!r}; {advice}")
