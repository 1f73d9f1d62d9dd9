"""``kv demo --http``: prices and a PV forecast from simulated services."""

from __future__ import annotations

from typing import Final

from kvagents.framework.cli.demo import Stage, agent_command
from kvagents.framework.testing.contract import until
from kvagents.framework.testing.http_server import LocalServer
from kvagents.http.simulated import Services
from kvnode.core.path import Path

_ROOF: Final = {"place": [50.1, 8.7], "tilt": 30, "azimuth": 180, "peak": 9800}


async def demo(stage: Stage) -> None:
    """Fetch day-ahead prices and a PV forecast."""
    stage.step("Start a node, simulated web services, and an agent that may contact only those.")
    node = await stage.node("attic")
    server = stage.stack.enter_context(LocalServer(Services()))
    options = ["--allow", server.host, "--data", str(stage.folder / "http")]
    await stage.run("agent", agent_command("http", "web", node, *options))
    for name, dest, unit, entry in (
        ("prices", "home.tariff.buy", "EUR/kWh", {"service": "energy-charts", "market": "DE-LU", "offset": 0.2}),
        ("roof", "home.forecast.pv", "W", {"service": "forecast-solar", **_ROOF}),
    ):
        stage.step(f"Add the entry agent.http.web.{name} for {entry['service']}.")
        await node.client.set(f"agent.http.web.{name}", {**entry, "url": server.url, "dest": dest})
        values = (await until(node.client, Path.parse(dest), bool))["values"]
        stage.done(f"{dest} has {len(values)} quarter hours, from {min(values):.4g} to {max(values):.4g} {unit}")
        stage.hints.append(f"kv --node {node.address} http plot {dest}")
