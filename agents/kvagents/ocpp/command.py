"""``kv ocpp``: inspect wallboxes that speak OCPP."""

from __future__ import annotations

from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console
from kvagents.framework.cli.listing import Rows, listing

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
    return rows
