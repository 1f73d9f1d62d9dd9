"""The configuration of a schedule agent. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.energy.settings import clock_of, path_of, required
from kvagents.energy.site import Pv, Site, read_site
from kvagents.framework import AttributeProblem, Config, attribute_path
from kvagents.framework.past.energy.settings import SETTINGS
from kvagents.framework.planning.time_attributes import seconds_of
from kvnode.core.path import Path

DEFAULTS: Final = {"sell": 0, "temperature": 7}
SERIES: Final = ("buy", "sell", "temperature", "pv", "clearness")
Timetable = Mapping[int, float]
"""Values by the quarter hour of the local day from which they apply, in order."""


@dataclass(frozen=True, slots=True)
class ScheduleSettings:
    """A schedule's settings. Each of :data:`SERIES` comes from `paths` or `timetables`, or is unknown.

    A series with several paths is their sum.
    """

    site: Site
    place: tuple[float, float]
    paths: Mapping[str, tuple[Path, ...]] = field(default_factory=dict)
    timetables: Mapping[str, Timetable] = field(default_factory=dict)
    demand_charge: float = 0.0
    time_limit_s: float = 2.0

    def inputs(self, series: str) -> dict[str, Path]:
        """The paths of a series, by their names in the process image."""
        return {f"{series}.{n}" if n else series: path for n, path in enumerate(self.paths.get(series, ()))}


def read_settings(config: Config, path: Path) -> ScheduleSettings:
    """Read the agent's entry and the site that it refers to. Raises :class:`AttributeProblem`."""
    if path != config.root:
        raise AttributeProblem("type", "a schedule has a single entry; devices belong below the ems")
    given: dict[str, Any] = {**DEFAULTS, **config.own(path)}
    root = path_of(given, "site", Path(("agent", "ems", path[-1])))
    entries = {below: value for below, value in config.tree.items() if below.is_below(root)}
    site, problems = read_site(Config(root, entries, {SETTINGS: config.tree.get(SETTINGS)}))
    if site is None:
        raise AttributeProblem("site", str(problems[0]) if entries and problems else f"no ems is configured at {root}")
    if "buy" not in given and not any(tariff.buy for tariff in site.tariffs.all):
        raise AttributeProblem("buy", "is required, such as buy: 0.30, unless the tab Energy has a tariff")
    latitude, longitude = required(given, "place", "[52.5, 13.4]") if site.all(Pv) else (0, 0)
    if not abs(latitude) <= 90:
        raise AttributeProblem("place", "the latitude comes first, and is from -90 to 90, as in [37.8, -122.4]")
    paths = {key: _paths(key, given[key]) for key in SERIES if isinstance(given.get(key), (str, Path, list))}
    timetables: dict[str, Timetable] = {
        key: _timetable(key, given[key]) for key in SERIES if key in given and key not in paths
    }
    time_limit_s = seconds_of(given, "time_limit", 2, least=0.1)
    return ScheduleSettings(site, (latitude, longitude), paths, timetables, given.get("demand_charge", 0), time_limit_s)


def _paths(key: str, given: Any) -> tuple[Path, ...]:
    return tuple(attribute_path(key, one) for one in (given if isinstance(given, list) else [given]))


def _timetable(key: str, given: Any) -> Timetable:
    if not isinstance(given, dict):
        return {0: given}
    clocks = sorted((clock_of(key, text), value) for text, value in given.items())
    return {clock.hour * 4 + clock.minute // 15: value for clock, value in clocks}
