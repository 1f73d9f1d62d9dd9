"""``kv demo --http``: prices and a PV forecast from simulated services."""

from __future__ import annotations

from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.cli.demo import Stage
from kvagents.framework.cli.demo_house import open_house
from kvagents.framework.testing.contract import until
from kvagents.framework.testing.http_server import LocalServer
from kvagents.http.simulated import Services
from kvnode.core.path import Path

HOUSE: Final = FilePath(__file__).with_name("demo.yaml")


async def demo(stage: Stage) -> None:
    """Fetch day-ahead prices and a PV forecast."""
    stage.step("Start a node, simulated web services, and an agent that may contact only those.")
    server = stage.stack.enter_context(LocalServer(Services()))
    node = (await open_house(stage, HOUSE, {"8080": server.url.rpartition(":")[2]}))["attic"]
    await node.run()
    for title, dest, unit in (
        ("Fetch day-ahead prices from energy-charts.", "home.tariff.buy", "EUR/kWh"),
        ("Fetch the roof's forecast from forecast-solar.", "home.forecast.pv", "W"),
    ):
        stage.step(title)
        values = (await until(node.client, Path.parse(dest), bool))["values"]
        stage.done(f"{dest} has {len(values)} quarter hours, from {min(values):.4g} to {max(values):.4g} {unit}")
        stage.hints.append(f"kv --node {node.address} http plot {dest}")
