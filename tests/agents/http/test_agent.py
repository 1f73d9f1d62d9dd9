"""The running agent and its commands."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from kvagents.framework.testing.http_server import Response
from kvagents.http.agent import Http
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.support.live_agent import live_agent, secured_node

pytestmark = [pytest.mark.anyio, pytest.mark.integration]
P = Path.parse


@pytest.fixture
def options(server, tmp_path):
    return {"allow": server.host, "data": str(tmp_path)}


async def test_one_request_feeds_many_values_and_text_stays_text(node, server, options):
    text = {"../@.x": "{secret:token}\r\nERROR $(id)"}
    server.answer = lambda _: Response({"kw": "1.5", "note": text, "huge": 10**40})
    entries = {
        "": {"url": server.url, "dest": "plug"},
        "power": {"field": "kw", "scale": 1000, "kind": "power"},
        "note": {"field": "note"},
        "huge": {"field": "huge"},
        "typo": {"field": "kW"},
    }
    async with live_agent(Http(), node, entries, options) as agent:
        await agent.until("plug.power", 1500)
        await agent.until("plug.note", text)
        await agent.error("typo", "no_data")
        assert (await agent.until("@.sources.plug.power", bool))["unit"] == "W"
    assert len(server.requests) == 1


async def test_a_total_that_reads_zero_is_written(node, server, options):
    entries = {
        "": {"url": server.url, "dest": "pv", "interval": 0.1},
        "total": {"field": "total", "kind": "energy"},
        "voltage": {"field": "voltage"},
    }
    server.answer = lambda _: Response({"total": 900, "voltage": 300})
    async with live_agent(Http(), node, entries, options) as agent:
        await agent.until("pv.total", 900)
        for voltage in (1, 0):
            server.answer = lambda _, voltage=voltage: Response({"total": 0, "voltage": voltage})
            await agent.until("pv.voltage", voltage)
        assert (await agent.kv.get("pv.total")).value == 0


async def test_a_host_that_is_not_allowed_is_not_contacted(node, server):
    async with live_agent(Http(), node, {"": {"url": server.url, "dest": "never"}}) as agent:
        assert f"--allow {server.host}" in (await agent.error("", "not_allowed"))["message"]
    assert not server.requests


async def test_a_forecast_that_runs_out_is_fetched_before_its_interval_is_over(node, server, options):
    def answer(_):
        end = int(datetime.now(UTC).timestamp()) + (2 if len(server.requests) <= 1 else 900)
        return Response({end - 1800: 0, end - 900: 1 if len(server.requests) <= 1 else 2})

    server.answer = answer
    entry = {"url": server.url, "field": "*", "time": "~", "interval": "1h", "dest": "day", "current": "day_price"}
    async with live_agent(Http(), node, {"": entry}, options) as agent:
        await agent.until("day_price", 2)


async def test_a_forecast_outlasts_an_outage_until_it_runs_out(node, server, options, monkeypatch):
    monkeypatch.setattr("kvagents.http.poll.TICK_S", 0.02)
    now = start = datetime.now(UTC).replace(microsecond=0)
    server.answer = lambda _: Response({int(start.timestamp()) + n * 900: n + 1 for n in range(2)})
    entry = {"url": server.url, "field": "*", "time": "~", "interval": 0.1, "dest": "tariff", "current": "price"}
    async with live_agent(Http(), node, {"": entry}, options, wall=lambda: now) as agent:
        await agent.until("price", 1)
        server.answer = lambda _: Response({})
        assert (await agent.error("", "no_data"))["severity"] == "warning"
        await agent.until("tariff", {"start": start, "step": 900, "values": [1, 2]})
        for price in (2, None):
            now += timedelta(minutes=15)
            await agent.until("price", price)
        server.answer = lambda _: None
        assert (await agent.error("", "unreachable"))["severity"] == "error"


async def test_restarts_use_the_cached_reply(node, server, options, tmp_path):
    async def run(dest, **arguments):
        entry = {"service": "open-meteo", "place": [1, 2], "url": server.url, "dest": dest}
        async with live_agent(Http(), node, {"": entry}, options, **arguments) as agent:
            await agent.until(f"{dest}.wind", bool)
        return len(server.requests)

    assert [await run("first"), await run("second")] == [1, 1]
    next(tmp_path.glob("cache/*.json")).write_text('{"hourly": ')
    assert await run("damaged") == 2
    server.answer = lambda _: None
    await run("offline", wall=lambda: datetime.now(UTC) + timedelta(hours=5))


def test_scan_and_test(kv_here, server):
    entry = json.dumps({"service": "awattar-de", "url": server.url})
    assert "in steps of 15 min" in kv_here("http", "test", entry).out
    assert kv_here("http", "test", entry, "--format", "json").json["value"]["step"] == 900
    assert [kv_here("http", "scan", url).code for url in (server.url, server.host)] == [3, 2]
    server.answer = lambda _: Response({"meters": [{"w": 5}], "\x1b[2J": "\x1b[2J"})
    listing = kv_here("http", "scan", server.url).out
    assert "meters.0.w" in listing
    assert "\x1b" not in listing


@pytest.mark.proof
async def test_in_a_secured_cluster(tmp_path, server, options):
    entries = {"": {"service": "awattar-de", "url": server.url, "dest": "home.buy"}, "sell": {"dest": "private"}}
    with secured_node(tmp_path, "http/web", ("write", "home.#")) as (node, address):
        async with live_agent(Http(), node, entries, options, name="web", address=address) as agent:
            await agent.until("home.buy", bool)
            await agent.until("@.sources.home.buy", bool)
            await agent.error("sell", "denied")


async def test_only_a_change_goes_to_a_command_path(node, server, options):
    key = {"on": True}
    server.answer = lambda _: Response(key | {"count": len(server.requests)})
    entries = {
        "": {"url": server.url, "interval": 1, "heartbeat": 0.1},
        "key": {"field": "on", "kind": "switch", "dest": "orders.fan"},
        "count": {"field": "count", "dest": "orders.count"},
    }
    async with live_agent(Http(), node, entries, options) as agent:
        await agent.until("orders.fan", True)
        fan = Source("gpio/house", P("agent.gpio.house.fan"), set=P("orders.fan"))
        await agent.kv.set("@.sources.home.fan", fan.value())
        await agent.kv.wait_for("@.sources.orders.fan", ABSENT, timeout=60)
        await agent.kv.set("orders.fan", "by hand")
        asked = len(server.requests)
        await agent.until("orders.count", lambda count: count > asked)
        assert (await agent.kv.get("orders.fan")).value == "by hand"
        key["on"] = False
        await agent.until("orders.fan", False)
