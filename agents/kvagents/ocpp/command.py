"""``kv ocpp``: inspect wallboxes that speak OCPP."""

from __future__ import annotations

from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, command, console_of

PARTS: Final = ("state", "power", "limit")


async def _list(ctx: click.Context, name: str) -> None:
    from kvagents.framework import Config, checker_for, plan_bindings, values_below
    from kvagents.ocpp.config import read_charger
    from kvnode.core.path import Path

    console, root, rows = console_of(ctx), Path(("agent", "ocpp", name)), []
    async with console.session() as session:
        with session.limit():
            config = Config(root, await values_below(session.client, root))
            plan = plan_bindings(config, checker_for("agent-ocpp"), read_charger, '{"id": "garage"}')
            if plan.problems and not plan.bindings:
                raise click.ClickException(str(plan.problems[0]))
            for charger in plan.bindings.values():
                row: dict[str, object] = {"id": charger.id, "dest": str(charger.dest)}
                for part in PARTS:
                    point = await session.client.point(charger.dest / part)
                    row[part] = point.reading.value if point.reading and point.verdict.is_fresh else None
                rows.append((["-" if value is None else str(value) for value in row.values()], row))
    console.show(("ID", "DEST", "STATE", "POWER W", "LIMIT A"), rows, empty="no wallbox is configured")


ocpp: Final = AgentGroup(
    "ocpp",
    help="Inspect wallboxes that speak OCPP.",
    examples=("kv ocpp list house",),
    commands=(
        command(
            "list",
            _list,
            help="List the wallboxes of the agent NAME, with their state, power and limit.",
            examples=("kv ocpp list house",),
            params=(click.Argument(["name"]),),
        ),
    ),
)
