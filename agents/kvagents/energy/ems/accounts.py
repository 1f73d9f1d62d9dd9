"""Accounts of energy and money by day and month, charging sessions, and the log of dimming. Pure.

All consumers get the same mix of sun, battery and grid at any moment. Cost is what is paid to the supplier: sun is
free, and energy from the battery has the price and the solar share of what was stored.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final, NamedTuple

from kvagents.energy.ems.situation import Situation
from kvagents.energy.site import Site, Storage
from kvagents.energy.times import HOUR_S, moment
from kvagents.framework.control import clamp, finite
from kvnode.data.clock import SET_SINCE_S

COLUMNS: Final = ("energy", "cost", "solar", "unpriced")
SESSION_GAP_S: Final = 4 * HOUR_S
"""Ends a session at a wallbox that does not report whether a car is plugged in."""
EXPORTING_W: Final = 200.0
"""More export than this shows that the site has PV."""
Key = tuple[str, ...]
"""A path below the site's ``dest``."""


class Mix(NamedTuple):
    """One kWh: its cost, the share from the sun, and the share whose price is unknown."""

    cost: float = 0.0
    solar: float = 0.0
    unpriced: float = 0.0

    @classmethod
    def at(cls, price: float | None, solar: float = 0.0) -> Mix:
        """A kWh that is bought or sold."""
        return cls(price or 0.0, solar, float(price is None))

    @classmethod
    def of(cls, *parts: tuple[float, Mix]) -> Mix:
        """The weighted mean."""
        total = sum(weight for weight, _ in parts) or 1.0
        return cls(*(sum(weight * mix[index] for weight, mix in parts) / total for index in range(len(cls._fields))))

    def amounts(self, kwh: float) -> dict[str, float]:
        """The columns of an account for this much energy."""
        return {"energy": kwh, "cost": kwh * self.cost, "solar": kwh * self.solar, "unpriced": kwh * self.unpriced}


SUN: Final = Mix(solar=1.0)


def as_map(value: object) -> dict[str, Any]:
    """A copy of a stored map; empty for anything else."""
    return dict(value) if isinstance(value, dict) else {}


def added(account: object, amounts: Mapping[str, float]) -> dict[str, Any]:
    """An account with these amounts added."""
    before = as_map(account)
    return before | {name: round((finite(before.get(name)) or 0) + amounts.get(name, 0), 7) for name in COLUMNS}


class Accounts:
    """Collects what happens between two writes to the tree. `ongoing` is the entry that an earlier run left."""

    def __init__(self, site: Site, ongoing: object) -> None:
        self.configure(site)
        saved = as_map(ongoing)
        self._sessions: Final = {name: one for name, one in as_map(saved.get("sessions")).items() if _is_open(one)}
        self._dimming: dict[str, Any] | None = saved["dimming"] if _is_open(saved.get("dimming")) else None
        stored = as_map(saved.get("stored"))
        self._stored = Mix(*(finite(stored.get(name)) or 0.0 for name in Mix._fields)) if stored else SUN
        self._has_exported = False
        self._drawn_at: Final[dict[str, float]] = {}
        self._undated: Final[dict[str, dict[str, Any]]] = {}
        """The amounts that wait for a clock that is set, by account."""
        self.amounts: Final[dict[Key, dict[str, dict[str, Any]]]] = defaultdict(dict)
        """The amounts to add to each period's entry, by account. The writer removes them."""
        self.records: Final[dict[Key, dict[str, Any]]] = {}
        """The sessions and episodes that have changed. The writer removes them."""

    def configure(self, site: Site) -> None:
        """Go on with an edited site."""
        self._site = site
        self._capacity = sum(battery.capacity for battery in site.all(Storage))

    def ongoing(self) -> dict[str, Any]:
        """The state from which a later run continues."""
        stored = {name: round(value, 3) for name, value in self._stored._asdict().items()}
        return {"sessions": dict(self._sessions), "dimming": self._dimming, "stored": stored}

    @property
    def open_records(self) -> tuple[frozenset[str], bool]:
        """The cars that have a session, and whether the connection is dimmed."""
        return frozenset(self._sessions), self._dimming is not None

    def charged(self, car: str) -> float:
        """The kWh of a car's present session."""
        return round(finite(self._sessions.get(car, {}).get("energy")) or 0.0, 2)

    def add(self, now: Situation, cars: Mapping[str, tuple[float, bool | None]]) -> None:
        """Book one cycle. `cars` has the power of each car, and whether it is plugged in."""
        kwh = now.dt_s / HOUR_S / 1000
        flows = {"pv": (now.pv, SUN)}
        mix = Mix.at(None)
        if now.grid is not None:
            flows |= self._balance(now, now.grid, cars_w=sum(power for power, _ in cars.values()))
            _, mix = flows["house"]
            charged, incoming = flows["charge"]
            if charged:
                held = self._capacity * (self._site.soc(now.image) or 50) / 100
                self._stored = Mix.of((held, self._stored), (charged * kwh, incoming))
        for name, (power, is_connected) in cars.items():
            flows[f"car.{name}"] = power, mix
            self._log_session(now, name, mix.amounts(power * kwh), is_connected)
        for name, (power, flow_mix) in flows.items():
            if power:
                self._undated[name] = added(self._undated.get(name), flow_mix.amounts(power * kwh))
        if now.wall >= SET_SINCE_S:
            self._book(moment(now.wall).astimezone(self._site.zone).date().isoformat())
        self._log_dimming(now)

    def _book(self, date: str) -> None:
        for key in (("accounts", "day", date), ("accounts", "month", date[:7])):
            period = self.amounts[key]
            for name, amounts in self._undated.items():
                period[name] = added(period.get(name), amounts)
        self._undated.clear()

    def _balance(self, now: Situation, grid: float, cars_w: float) -> dict[str, tuple[float, Mix]]:
        """The power and mix of each account. The sun goes to the consumers first, then to the battery."""
        bought, exported = max(grid, 0), max(-grid, 0)
        discharged, charged = max(now.battery, 0), max(-now.battery, 0)
        supplied = grid + self._site.losses.to_ac(now.pv + now.battery)
        sun = now.pv
        self._has_exported |= exported > discharged + EXPORTING_W
        if self._has_exported and not now.pv:  # PV that has no reading supplies at least what is missing
            sun = max(cars_w - supplied, 0)
            supplied += sun
        used = max(supplied, 0)
        sun_used = min(sun, used)
        from_battery = min(discharged, used - sun_used)
        from_grid = min(bought, used - sun_used - from_battery)
        grid_stored = clamp(bought - from_grid, 0, charged)
        purchase = Mix.at(now.buy)
        sold = Mix.of((sun - sun_used, SUN), (discharged - from_battery, self._stored))
        return {
            "import": (bought, purchase),
            "export": (exported, Mix.at(None if now.sell is None else -now.sell, solar=sold.solar)),
            "charge": (charged, Mix.of((grid_stored, purchase), (charged - grid_stored, SUN))),
            "discharge": (discharged, self._stored),
            "house": (
                max(used - cars_w, 0),
                Mix.of((sun_used, SUN), (from_battery, self._stored), (from_grid, purchase)),
            ),
        }

    def _log_session(self, now: Situation, car: str, amounts: Mapping[str, float], is_connected: bool | None) -> None:
        session = self._sessions.get(car)
        if amounts["energy"] and is_connected is not False:
            self._drawn_at[car] = now.now
            session = session or {"start": moment(int(now.wall)), "end": None, "currency": self._site.currency}
            self._sessions[car] = self.records["sessions", car, _stamp(session)] = added(session, amounts)
        elif session is not None:
            quiet_s = now.now - self._drawn_at.setdefault(car, now.now)
            if is_connected is False or (is_connected is None and quiet_s >= SESSION_GAP_S):
                end = moment(int(now.wall - (quiet_s if is_connected is None else 0)))
                self.records["sessions", car, _stamp(session)] = self._sessions.pop(car) | {"end": end}

    def _log_dimming(self, now: Situation) -> None:
        episode = self._dimming
        if now.is_dimmed:
            episode = episode or {"start": moment(int(now.wall)), "end": None}
            peak = max(finite(episode.get("peak")) or 0, now.grid or 0)
            self._dimming = episode = episode | {"limit": self._site.grid.dim_limit, "peak": round(peak)}
            self.records["dimming", _stamp(episode)] = episode
        elif episode is not None:
            self.records["dimming", _stamp(episode)] = episode | {"end": moment(int(now.wall))}
            self._dimming = None


def _is_open(record: object) -> bool:
    return isinstance(as_map(record).get("start"), datetime)


def _stamp(record: Mapping[str, Any]) -> str:
    return f"{record['start']:%Y-%m-%dT%H:%M:%SZ}"
