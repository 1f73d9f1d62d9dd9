"""``kv http``: fetch prices, forecasts and other JSON."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework import Config, Machine, shown
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    PathParam,
    Unreachable,
    ValueParam,
    failures_as,
    load_kind,
    parameters,
)
from kvagents.framework.cli.listing import Rows, listing
from kvagents.http.chart import chart
from kvagents.http.fields import leaves, parse_field
from kvagents.http.forecast import Forecast
from kvagents.http.services import SERVICES
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.http.config import Resource

_ENTRY: Final = Path(("entry",))

_SECRETS: Final = click.Option(["--secrets"], type=FilePath, metavar="FILE", help="The secrets file to use.")

http: Final = AgentGroup(
    "http",
    help="Prices, forecasts and other JSON over HTTP.",
    examples=("kv http list", "kv http scan http://plug.lan/status"),
)


@http.subcommand("list", examples=("kv http list", "kv http list --format json"))
@listing({"SERVICE": "service", "PROVIDES": "provides", "HOST": "host", "NEEDS": lambda row: ", ".join(row["needs"])})
async def _list(console: Console) -> Rows:
    """List the built-in services, the host to allow for each, and the attributes it needs."""
    rows = []
    for name, service in SERVICES.items():
        host = service.base.removeprefix("https://")
        rows.append({"service": name, "provides": service.summary, "host": host, "needs": list(service.needs)})
    return rows


async def _fetch(entry: Any, secrets: FilePath | None) -> tuple[Resource, Any]:
    """Request what an entry describes. Its host is allowed, because it was given on the command line."""
    kind = load_kind("http")
    from kvagents.framework.toolbox.http_client import HttpClient
    from kvagents.framework.toolbox.origins import ALLOW, Origin, parse_allowed
    from kvagents.http.poll import fetch

    entry = {"dest": "value", **entry, "enabled": True} if isinstance(entry, dict) else entry
    plan = kind.plan(Config(_ENTRY, {_ENTRY: entry}))
    if plan.problems:
        problem = plan.problems[0]
        raise click.UsageError(": ".join(filter(None, (problem.key, problem.message))))
    resource = plan.bindings[_ENTRY]
    allowed = parse_allowed(str(Origin.of(resource.request.url)))
    with failures_as(Unreachable), TemporaryDirectory() as empty:
        async with HttpClient(Machine(FilePath(empty), secrets, {ALLOW.key: allowed})) as http:
            return resource, (await fetch(http, resource.request, datetime.now(UTC)))[0]


@http.subcommand(
    "scan", examples=("kv http scan http://plug.lan/status", "kv http scan https://nas.lan/api --secrets secrets.yaml")
)
@click.argument("url")
@parameters(_SECRETS)
@listing(("FIELD", "VALUE"))
async def _scan(console: Console, url: str, secrets: FilePath | None) -> Rows:
    """Fetch URL and list the fields of its JSON. Needs no node."""
    _, document = await _fetch({"url": url}, secrets)
    rows = []
    for field, value in leaves(document):
        dotted = ".".join(field)
        text = dotted if dotted.isprintable() and parse_field(dotted) == field else json.dumps(field)
        rows.append(((text, shown(value)), {"field": list(field), "value": value}))
    return rows


@http.subcommand(
    "test",
    examples=(
        """kv http test '{"service": "energy-charts", "market": "NL"}'""",
        """kv http test '{"url": "http://plug.lan/status", "field": "meters.0.power"}'""",
    ),
)
@click.argument("entry", type=ValueParam())
@parameters(_SECRETS)
async def _test(console: Console, entry: Any, secrets: FilePath | None) -> None:
    """Fetch what ENTRY describes and show what the agent would write. Needs no node."""
    resource, document = await _fetch(entry, secrets)
    results, texts = {}, []
    for value in resource.values:
        dest = str(value.input.dest)
        unit = f" ({value.input.unit})" if value.input.unit else ""
        with failures_as(Unreachable):
            result = value.selector.read(document, value.input.converter, datetime.now(UTC).timestamp())
        results[dest] = result.as_value() if isinstance(result, Forecast) else result
        texts.append(f"{dest}{unit}: {_drawn(result) if isinstance(result, Forecast) else json.dumps(result)}")
    console.answer(results, "\n".join(texts))


@http.subcommand("plot", examples=("kv http plot home.tariff.buy", "kv http plot home.forecast.pv"))
@click.argument("path", type=PathParam())
async def _plot(console: Console, path: Path) -> None:
    """Draw the forecast stored at PATH."""
    async with console.client() as client:
        value = (await client.get(path)).value
    try:
        text = _drawn(Forecast(int(value["start"].timestamp()), value["step"], tuple(value["values"])))
    except (KeyError, TypeError, ValueError, AttributeError, ArithmeticError):
        raise click.UsageError(f"{path} is not a forecast with start, step and values") from None
    console.answer(value, f"{path}: {text}")


def _drawn(forecast: Forecast) -> str:
    hours = len(forecast.values) * forecast.step / 3600
    return f"{hours:g} h in steps of {forecast.step / 60:g} min\n{chart(forecast)}"
