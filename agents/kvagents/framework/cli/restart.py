"""``kv agent restart``."""

from __future__ import annotations

import asyncclick as click

from kvagents.framework.cli.console import Console, command
from kvagents.framework.running.restart import RESTART_CALL
from kvagents.framework.tree.questions import ask


@command("restart", examples=("kv agent restart knx house",))
@click.argument("kind")
@click.argument("name")
async def restart(console: Console, kind: str, name: str) -> None:
    """Make agent NAME stop in order, and start again, on whichever host it runs. No other program restarts."""
    agent = f"{kind}/{name}"
    async with console.client() as client, ask(client, agent, RESTART_CALL, {}) as parts:
        await anext(parts)
    console.answer({"restarting": agent}, f"{agent} restarts")
