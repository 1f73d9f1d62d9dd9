"""Each built-in service, against a local server with its reply format, errors and quota."""

import json
from datetime import UTC, datetime

import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.planning.config import Config
from kvagents.framework.running.run import machine_of
from kvagents.framework.testing.http_server import Response
from kvagents.framework.toolbox.http_client import HttpClient, HttpError
from kvagents.http.agent import Http
from kvagents.http.poll import fetch, retry_delay_s
from kvagents.http.services import SERVICES
from kvagents.http.simulated import TOKEN, Services, price, sunshine
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema

pytestmark = pytest.mark.anyio

ROOT = Path(("web",))
NOW = datetime(2027, 1, 15, 14, 5, tzinfo=UTC)
SLOT = NOW.timestamp() - 300
PARAMETERS = {"market": "NL", "place": [50.1, 8.7], "tilt": 30, "azimuth": 90, "peak": 10_000, "site": "present"}
QUOTAS = [("energy-charts", 2, 60), ("awattar-de", 100, 86_400), ("forecast-solar", 12, 3600), ("solcast", 10, 86_400)]


class Caller:
    def __init__(self, server, http):
        self.server, self.http = server, http

    async def __call__(self, service, **attributes):
        entry = {"service": service, "url": self.server.url, "dest": "x", **PARAMETERS, **attributes}
        resource = Http().plan(Config(ROOT, {ROOT: entry})).bindings[ROOT]
        self.request = resource.request
        reply, _ = await fetch(self.http, resource.request, NOW)
        return {v.input.dest[-1]: v.selector.read(reply, v.input.converter, NOW.timestamp()) for v in resource.values}


@pytest.fixture
async def call(server, tmp_path):
    server.answer = Services(NOW.timestamp)
    (tmp_path / "secrets.yaml").touch(0o600)
    (tmp_path / "secrets.yaml").write_text(json.dumps({server.host: {"token": TOKEN, "key": "paid"}}))
    async with HttpClient(machine_of(Http(), "web", {"allow": server.host, "data": str(tmp_path)})) as http:
        yield Caller(server, http)


def test_the_schema_lists_every_service():
    assert read_schema("agent-http")["properties"]["service"]["enum"] == list(SERVICES)


@pytest.mark.parametrize(
    ("service", "period", "fees"),
    [("energy-charts", 900, 0), ("awattar-de", 3600, 0), ("awattar-at", 3600, 0), ("tibber", 900, 0.2)],
)
async def test_prices_are_per_kwh_until_tomorrow_midnight(call, service, period, fees):
    forecast = (await call(service, scale=1.19, offset=0.1))["x"]
    expected = [(price(SLOT + n * 900 // period * period) / 1000 + fees) * 1.19 + 0.1 for n in range(33 * 4)]
    assert (forecast.start, forecast.step, forecast.values) == (SLOT, 900, pytest.approx(expected))


@pytest.mark.parametrize("service", ["forecast-solar", "solcast"])
async def test_pv_forecasts_are_in_watts_and_not_shifted(call, service):
    forecast = (await call(service, step="30min"))["x"]
    assert forecast.values[:56] == pytest.approx([8000 * sunshine(SLOT + n * 1800 + 900) for n in range(56)], abs=80)


async def test_forecast_solar_counts_azimuth_from_south_and_takes_a_key(call, server):
    await call("forecast-solar", url=server.url + "/{secret:key}")
    assert server.requests[0].path == "/paid/estimate/50.1000/8.7000/30/-90/10.0"


async def test_weather(call):
    weather = await call("open-meteo")
    present = {name: forecast.at(SLOT) for name, forecast in weather.items()}
    expected = {"temperature": 12.5, "humidity": 64.6, "clouds": 25, "wind": 5, "irradiance": 555.3, "rain": 0}
    assert present == pytest.approx(expected)
    assert weather["rain"].values[4:7] == (0, 1.5, 0), "the sum stamped 20:00 fell from 19:00 on"


@pytest.mark.parametrize("service", SERVICES)
async def test_empty_and_broken_replies_are_errors_and_not_retried_early(call, server, service):
    server.answer.empty = True
    with pytest.raises(Failed, match=r"no value|no content"):
        await call(service)
    for response in (
        Response(),
        Response(b"<h1>Maintenance"),
        Response(status=503),
        Response({"response_status": {"error_code": "TooManyRequests"}}, 429),
        Response([]),
    ):
        server.answer = lambda _, response=response: response
        with pytest.raises(Failed) as caught:
            await call(service)
        assert retry_delay_s(call.request, caught.value, 1) >= SERVICES[service].min_interval_s


@pytest.mark.slow
@pytest.mark.parametrize(("service", "limit", "period_s"), QUOTAS)
async def test_quotas(call, service, limit, period_s):
    assert period_s / SERVICES[service].min_interval_s < limit
    await call(service)
    for _ in range(limit - 1):
        await fetch(call.http, call.request, NOW)
    with pytest.raises(HttpError, match="429") as caught:
        await call(service)
    assert retry_delay_s(call.request, caught.value, 1) >= min(period_s, 3600)


@pytest.mark.parametrize(
    ("service", "words"), [("tibber", "invalid token"), ("solcast", "401"), ("energy-charts", "bzn")]
)
async def test_a_refusal_gives_the_reason(call, tmp_path, service, words):
    (tmp_path / "secrets.yaml").unlink()
    with pytest.raises(HttpError, match=words):
        await call(service, market="XX")


@pytest.mark.parametrize(
    ("entry", "words"),
    [
        ({"service": "solcast", "site": "a", "interval": "1h"}, "interval: must be at least 10800 s"),
        ({"service": "solcast", "site": "../a"}, "site: expected"),
        ({"service": "forecast-solar"}, "needs place, tilt, azimuth, peak"),
        ({"service": "forecast-solar", **PARAMETERS, "peak": 9.8}, "not kW"),
        ({"service": "open-meteo", "place": [91, 0]}, "place: expected"),
        ({"service": "tibber", "zone": "Berlin"}, "time zone 'Berlin'"),
        ({"field": "a"}, "give a url or a service"),
    ],
)
def test_configuration_mistakes(entry, words):
    (problem,) = Http().plan(Config(ROOT, {ROOT: {"dest": "x", **entry}})).problems
    assert words in str(problem)


def test_entries_below_a_service_adjust_its_quantities():
    entries = {
        ROOT: {"service": "open-meteo", "place": [1, 2], "dest": "w"},
        ROOT / ("rain",): {"enabled": False},
        ROOT / ("wind",): {"dest": "roof"},
    }
    dests = {str(value.input.dest) for value in Http().plan(Config(ROOT, entries)).bindings[ROOT].values}
    assert dests == {"w.temperature", "w.humidity", "w.clouds", "w.irradiance", "roof"}


def test_a_tibber_home_is_chosen_by_its_id():
    homes = [{"id": name, "currentSubscription": {"priceInfo": {"today": []}}} for name in ("town", "cabin")]
    reply, narrow = {"data": {"viewer": {"homes": homes}}}, SERVICES["tibber"].narrow
    assert [narrow(reply, site)["id"] for site in (None, "cabin")] == ["town", "cabin"]
    with pytest.raises(Failed, match="one of town, cabin"):
        narrow(reply, "boat")


def test_hourly_rain_is_not_a_running_total():
    rain = SERVICES["open-meteo"].quantities["rain"]
    assert (rain.kind, rain.unit) == (None, "mm")


async def test_without_a_site_the_first_tibber_home_with_prices_is_taken(call, monkeypatch):
    named = await call("tibber")
    monkeypatch.delitem(PARAMETERS, "site")
    assert await call("tibber") == named


async def test_a_busy_solcast_is_asked_again_soon(call, server):
    server.answer.busy = True
    with pytest.raises(HttpError, match="429") as caught:
        await call("solcast")
    assert [retry_delay_s(call.request, caught.value, failures) for failures in (1, 2, 50)] == [30, 60, 1000]
