"""Descriptions of public services: what to request, how often, and where the values are in the reply. Pure.

Prices come out per kWh and power in W. Azimuth is configured from north (180 is south) for all of them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import quote

from kvagents.framework import Failed
from kvagents.http.fields import Field, Selector, parse_field, select

HOUR: Final = 3600
QUARTER: Final = 900


@dataclass(frozen=True, slots=True)
class Quantity:
    """One forecast of a service, with its meaning."""

    selector: Selector
    kind: str | None = None
    unit: str | None = None


@dataclass(frozen=True, slots=True)
class Service:
    """A built-in service. `path` has placeholders for `needs`. A sole quantity has the name ``""``."""

    summary: str
    base: str
    path: str
    quantities: Mapping[str, Quantity]
    needs: tuple[str, ...] = ()
    interval_s: float = HOUR
    min_interval_s: float = QUARTER
    """Keeps one entry within the free quota."""
    body: Any = None
    error: Field | None = None
    """Where a reply with status 200 reports a failure."""
    narrow: Callable[[Any, str | None], Any] | None = None
    """Reduces a reply for several places to the one that the attribute ``site`` names."""
    quota_code: bytes | None = None
    """If given, a 429 without this in its body means that the service is busy, and uses up no quota."""

    def url(self, attributes: Mapping[str, Any]) -> str:
        """The URL for an entry that has all attributes in `needs`. Its ``url`` replaces `base`."""
        words = {key: attributes[key] for key in self.needs}
        if "place" in words:
            words["lat"], words["lon"] = (f"{degrees:.4f}" for degrees in words["place"])
        if "peak" in words:
            words |= {
                "kwp": words["peak"] / 1000,
                "tilt": round(words["tilt"]),
                "azimuth": round(words["azimuth"]) - 180,
            }
        path = self.path
        for key, word in words.items():
            path = path.replace(f"{{{key}}}", quote(str(word), safe=""))
        return str(attributes.get("url", self.base)).rstrip("/") + path


def _forecast(field: str, time: str, kind: str | None = None, unit: str | None = None, **options: Any) -> Quantity:
    return Quantity(Selector(parse_field(field), parse_field(time), **{"step": QUARTER, **options}), kind, unit)


def _weather(variable: str, kind: str | None, timing: str = "instant", **options: Any) -> Quantity:
    return _forecast(f"hourly.{variable}", "hourly.time", kind, timing=timing, **options)


def _awattar(country: str, domain: str) -> Service:
    return Service(
        f"day-ahead prices, {country}",
        f"https://api.awattar.{domain}",
        "/v1/marketdata?start={start_ms}&end={end_ms}",
        {"": _forecast("data.*.marketprice", "data.*.start_timestamp", unit="EUR/kWh", factor=0.001)},
    )


def _tibber_home(document: Any, site: str | None) -> Any:
    """The home with this ID, or else the first that has prices. A contract that is not running has empty lists."""
    homes = [home for home in select(document, parse_field("data.viewer.homes.*")) if isinstance(home, dict)]
    supplied = [home for home in homes if select(home, ("currentSubscription", "priceInfo"))[0]]
    chosen = [home for home in supplied if site in (None, home.get("id"))]
    if supplied and not chosen:
        known = ", ".join(str(home.get("id"))[:64] for home in supplied[:10])
        raise Failed("no_data", f"the account has no contract for the home {site}; set site to one of {known}")
    for home in chosen:
        if any(total is not None for total in select(home, parse_field(f"{_TIBBER_PRICES}.total"))):
            return home
    return chosen[0] if chosen else {}


_TIBBER_PRICES: Final = "currentSubscription.priceInfo.*.*"
_WEATHER: Final = {
    "temperature": _weather("temperature_2m", "temperature"),
    "humidity": _weather("relative_humidity_2m", "humidity"),
    "clouds": _weather("cloud_cover", "percent"),
    "wind": _weather("wind_speed_10m", "wind_speed"),
    "irradiance": _weather("shortwave_radiation", "irradiance", "end", minimum=0),
    "rain": _weather("precipitation", None, "end", unit="mm", step=HOUR),  # the kind rain is a running total
}

SERVICES: Final[Mapping[str, Service]] = {
    "energy-charts": Service(
        "day-ahead prices, Europe",
        "https://api.energy-charts.info",
        "/price?bzn={market}&start={start}&end={end}",
        {"": _forecast("price", "unix_seconds", unit="EUR/kWh", factor=0.001)},
        needs=("market",),
    ),
    "awattar-de": _awattar("Germany", "de"),
    "awattar-at": _awattar("Austria", "at"),
    "tibber": Service(
        "your Tibber prices, with taxes",
        "https://api.tibber.com",
        "/v1-beta/gql",
        {"": _forecast(f"{_TIBBER_PRICES}.total", f"{_TIBBER_PRICES}.startsAt")},
        body={
            "query": "{viewer {homes {id currentSubscription {priceInfo(resolution: QUARTER_HOURLY) "
            "{today {total startsAt} tomorrow {total startsAt}}}}}}"
        },
        error=parse_field("errors.0.message"),
        narrow=_tibber_home,
    ),
    "forecast-solar": Service(
        "PV power",
        "https://api.forecast.solar",
        "/estimate/{lat}/{lon}/{tilt}/{azimuth}/{kwp}?time=utc",
        {"": _forecast("result.watts.*", "result.watts.~", "power", timing="instant", fill=0)},
        needs=("place", "tilt", "azimuth", "peak"),
    ),
    "solcast": Service(
        "PV power",
        "https://api.solcast.com.au",
        "/rooftop_sites/{site}/forecasts?format=json",
        {"": _forecast("forecasts.*.pv_estimate", "forecasts.*.period_end", "power", timing="end", factor=1000)},
        needs=("site",),
        interval_s=6 * HOUR,
        min_interval_s=3 * HOUR,
        quota_code=b"TooManyRequests",
    ),
    "open-meteo": Service(
        "weather",
        "https://api.open-meteo.com",
        "/v1/forecast?latitude={lat}&longitude={lon}&timeformat=unixtime&wind_speed_unit=ms&forecast_days=4&hourly="
        + ",".join(quantity.selector.field[-1] for quantity in _WEATHER.values()),
        _WEATHER,
        needs=("place",),
    ),
}
