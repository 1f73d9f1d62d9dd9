"""Stand-ins for the built-in services, with their reply formats, errors and quotas, and made-up numbers."""

from __future__ import annotations

import argparse
import math
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from typing import Any, Final

from kvagents.framework.cli.simulator import announce
from kvagents.framework.testing.http_server import LocalServer, Request, Response
from kvagents.http.forecast import Forecast
from kvnode.data.clock import SYSTEM

HOUR, DAY = 3600, 86_400
TOKEN: Final = "simulated-token"
_CET: Final = timezone(timedelta(hours=1))


def price(at: float) -> float:
    """EUR/MWh, with peaks in the morning and evening."""
    return round(90 + 60 * math.cos((at - 6 * HOUR) * 4 * math.pi / DAY) - 50 * sunshine(at), 2)


def sunshine(at: float) -> float:
    """From 0 at night to 1 at noon UTC."""
    return max(0.0, -math.cos(at % DAY * 2 * math.pi / DAY))


def made_up_forecast(unit: str | None, now: float) -> Forecast:
    """Two days of hourly prices, sunshine or weather, as the unit suggests."""
    start = int(now // HOUR * HOUR)
    hours = range(start, start + 2 * DAY, HOUR)
    if unit is not None and unit.endswith("/kWh"):
        values = [0.2 + price(at) / 1000 for at in hours]
    elif unit in ("W", "W/m²"):
        values = [800 * sunshine(at) for at in hours]
    else:
        values = [4 + 10 * sunshine(at) for at in hours]
    return Forecast(start, HOUR, tuple(round(value, 3) for value in values))


def _iso(at: float, zone: timezone = UTC, timespec: str = "seconds") -> str:
    return datetime.fromtimestamp(at, zone).isoformat(timespec=timespec)


class Services:
    """Answers for all services. With `empty` set, each answers as it does when it has no data."""

    def __init__(self, clock: Callable[[], float] = SYSTEM.wall) -> None:
        self.empty = False
        self.busy = False
        """Makes Solcast turn requests away, as it often does on the hour."""
        self._clock = clock
        self._calls: dict[str, list[float]] = defaultdict(list)

    def __call__(self, request: Request) -> Response:
        """Answer one request."""
        routes = {
            "/price": self._energy_charts,
            "/v1/marketdata": self._awattar,
            "/v1-beta/gql": self._tibber,
            "/estimate/": self._forecast_solar,
            "/rooftop_sites/": self._solcast,
            "/v1/forecast": self._open_meteo,
        }
        try:
            return next(
                (serve(request) for part, serve in routes.items() if part in request.path), Response(status=404)
            )
        except (KeyError, ValueError) as error:
            return Response({"error": True, "reason": f"invalid parameter: {error}"}, 400)

    def _exceeds(self, service: str, limit: int, period_s: float) -> bool:
        now = self._clock()
        self._calls[service] = [at for at in self._calls[service][-limit:] if at > now - period_s] + [now]
        return len(self._calls[service]) > limit

    def _times(self, step: int, days: int) -> range:
        midnight = int(self._clock() // DAY * DAY)
        return range(midnight, midnight + (0 if self.empty else days * DAY), step)

    def _auction(self, step: int) -> range:
        """Today in Central Europe, and tomorrow from 13:00."""
        day, seconds = divmod(int(self._clock()) + HOUR, DAY)
        if self.empty:
            return range(0)
        days = 1 if seconds < 13 * HOUR else 2
        return range(day * DAY - HOUR, (day + days) * DAY - HOUR, step)

    def _energy_charts(self, request: Request) -> Response:
        if self._exceeds("energy-charts", 2, 60):
            return Response(status=429, headers={"Retry-After": "60"})
        if request.query["bzn"] not in ("AT", "BE", "CH", "DE-LU", "DK1", "DK2", "FR", "NL"):
            raise ValueError("bzn")
        times = [at for at in self._auction(900) if int(request.query["start"]) <= at <= int(request.query["end"])]
        if not times:
            return Response(b"no content available", 404)
        return Response({"unix_seconds": times, "price": list(map(price, times)), "unit": "EUR / MWh"})

    def _awattar(self, request: Request) -> Response:
        if self._exceeds("awattar", 100, DAY):
            return Response(status=429)
        rows = [
            {"start_timestamp": at * 1000, "end_timestamp": (at + HOUR) * 1000, "marketprice": price(at)}
            for at in self._auction(HOUR)
            if int(request.query["start"]) <= at * 1000 < int(request.query["end"])
        ]
        return Response({"object": "list", "data": rows})

    def _tibber(self, request: Request) -> Response:
        if (request.method, request.headers["content-type"]) != ("POST", "application/json"):
            raise ValueError("body")
        if request.headers.get("authorization") != f"Bearer {TOKEN}":
            error = {"message": "Context creation failed: invalid token", "extensions": {"code": "UNAUTHENTICATED"}}
            return Response({"errors": [error], "data": None})
        step = 900 if b"QUARTER_HOURLY" in request.body else HOUR
        rows = [
            {"total": price(t) / 1000 + 0.2, "startsAt": _iso(t, _CET, "milliseconds")} for t in self._auction(step)
        ]
        prices = {"priceInfo": {"today": rows[: DAY // step], "tomorrow": rows[DAY // step :]}}
        homes = [
            {"id": "former", "currentSubscription": None},
            {"id": "future", "currentSubscription": {"priceInfo": {"today": [], "tomorrow": []}}},
            {"id": "present", "currentSubscription": prices},
        ]
        return Response({"data": {"viewer": {"homes": homes if rows else homes[:1]}}})

    def _forecast_solar(self, request: Request) -> Response:
        _, _, tilt, azimuth, kwp = request.path.partition("/estimate/")[2].split("/")
        if self._exceeds("forecast-solar", 12, HOUR):
            limit = {"period": HOUR, "limit": 12, "retry-at": _iso(self._clock() + HOUR)}
            message = {"code": 429, "type": "error", "text": "Rate limit for API calls reached.", "ratelimit": limit}
            return Response({"result": None, "message": message}, 429)
        if not (0 <= int(tilt) <= 90 and -180 <= int(azimuth) <= 180 and request.query["time"] == "utc"):
            raise ValueError("plane")
        watts = {}
        for day in self._times(DAY, 2):  # sunrise, the full hours, sunset
            for seconds in (6 * HOUR - 437, *range(6 * HOUR, 19 * HOUR, HOUR), 18 * HOUR + 437):
                watts[_iso(day + seconds)] = round(800 * float(kwp) * sunshine(seconds))
        return Response({"result": {"watts": watts or []}, "message": {"code": 0, "type": "success"}})

    def _solcast(self, request: Request) -> Response:
        if request.headers.get("authorization") != f"Bearer {TOKEN}":
            return Response(status=401)
        if self.busy:
            return Response(status=429)
        if self._exceeds("solcast", 10, DAY):
            return Response({"response_status": {"error_code": "TooManyRequests"}}, 429)
        rows = [
            {
                "pv_estimate": round(8 * sunshine(at - 900), 4),
                "period_end": f"{_iso(at)[:19]}.0000000Z",
                "period": "PT30M",
            }
            for at in self._times(1800, 3)
            if at > self._clock()
        ]
        return Response({"forecasts": rows})

    def _open_meteo(self, request: Request) -> Response:
        query = request.query
        if self._exceeds("open-meteo", 600, 60):
            return Response({"error": True, "reason": "Minutely API request limit exceeded."}, 429)
        variables: dict[str, Callable[[int], float]] = {
            "temperature_2m": lambda at: 4 + 10 * sunshine(at),
            "relative_humidity_2m": lambda at: 90 - 30 * sunshine(at),
            "cloud_cover": lambda at: 25,
            "wind_speed_10m": lambda at: 5 if query.get("wind_speed_unit") == "ms" else 18,
            "shortwave_radiation": lambda at: 700 * sunshine(at - HOUR / 2),
            "precipitation": lambda at: 1.5 if at % DAY == 20 * HOUR else 0,
        }
        times = self._times(HOUR, int(query.get("forecast_days", 7)))
        hourly: dict[str, Any] = {"time": [t if query.get("timeformat") == "unixtime" else _iso(t)[:16] for t in times]}
        hourly |= {name: [round(variables[name](at), 1) for at in times] for name in query["hourly"].split(",")}
        return Response(
            {"latitude": float(query["latitude"]), "longitude": float(query["longitude"]), "hourly": hourly}
        )


def main() -> None:
    """Serve until interrupted."""
    parser = argparse.ArgumentParser(prog="kv agent simulate http", description=__doc__)
    parser.add_argument("--port", type=int, default=27595, help="port on 127.0.0.1 (default: %(default)s)")
    try:
        server = LocalServer(Services(), parser.parse_args().port)
    except (OSError, OverflowError) as error:
        parser.error(f"cannot listen: {error}")
    announce(f"simulated services on {server.url}")
    with suppress(KeyboardInterrupt):
        server.serve_forever()


if __name__ == "__main__":
    main()
