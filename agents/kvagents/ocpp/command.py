"""``kv ocpp``: inspect wallboxes that speak OCPP."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console
from kvagents.framework.cli.listing import Rows, listing

if TYPE_CHECKING:
    from kvnode.client import Client

PARTS: Final = ("state", "power", "limit")

ocpp: Final = AgentGroup("ocpp", help="Inspect wallboxes that speak OCPP.", examples=("kv ocpp list house",))


@ocpp.subcommand("list", examples=("kv ocpp list house",))
@click.argument("name")
@listing(
    {"ID": "id", "DEST": "dest", "STATE": "state", "POWER W": "power", "LIMIT A": "limit"},
    empty="no wallbox is configured",
)
async def _list(console: Console, name: str) -> Rows:
    """List the wallboxes of the agent NAME, with their state, power and limit."""
    from kvagents.framework import Config, checker_for, plan_bindings, values_below
    from kvagents.ocpp.config import read_charger
    from kvnode.core.path import Path

    root = Path(("agent", "ocpp", name))
    rows = []
    async with console.client() as client:
        config = Config(root, await values_below(client, root))
        plan = plan_bindings(config, checker_for("agent-ocpp"), read_charger, '{"id": "garage"}')
        if plan.problems and not plan.bindings:
            raise click.ClickException(str(plan.problems[0]))
        for charger in plan.bindings.values():
            row: dict[str, object] = {"id": charger.id, "dest": str(charger.dest)}
            for part in PARTS:
                point = await client.point(charger.dest / part)
                row[part] = point.reading.value if point.reading and point.verdict.is_fresh else None
            rows.append(row)
        for port in sorted(
            {charger.listen.port for charger in plan.bindings.values() if not charger.listen.is_loopback}
        ):
            if address := await _shared_address(client, f"ocpp/{name}"):
                click.echo(
                    f"in each wallbox, enter the house's address: ws://{address}:{port}/, or wss:// with TLS", err=True
                )
    return rows


async def _shared_address(client: Client, agent: str) -> str:
    """Return the house's address, unless the agent is pinned to one of several hosts."""
    from kvagents.framework import values_below
    from kvnode.client.points import visible
    from kvnode.model.applied import RECORD
    from kvnode.model.dialling import BROKERS, house_address

    record = await visible(client, RECORD)
    hosts = {} if record is None else record.value.get("hosts", {})
    if len(hosts) > 1 and sum(agent in agents for agents in hosts.values()) == 1:
        return ""
    return house_address((await values_below(client, BROKERS)).values())
