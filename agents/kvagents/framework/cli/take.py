"""``kv agent take``: move an agent's device from a permanently lost node to this one."""

from __future__ import annotations

import sys

import asyncclick as click

from kvagents.framework.claims.home import place_of
from kvagents.framework.cli.console import Console, command
from kvagents.framework.kind import ROOT
from kvagents.framework.running.config_watch import override
from kvagents.framework.tree.reads import reading_at
from kvnode.client import ABSENT
from kvnode.data.system.prompts import confirm


@command(
    "take", examples=("kv agent take modbus battery", "kv agent take modbus battery --node cellar.lan:27590 --yes")
)
@click.argument("kind")
@click.argument("name")
@click.option("--yes", "sure", is_flag=True, help="Do not ask whether it is stopped on the other node.")
async def take(console: Console, kind: str, name: str, sure: bool) -> None:
    """Move agent NAME to this node after its previous node has been permanently lost.

    To move an agent while both nodes are up, set home in its configuration instead, so that it makes its outputs safe
    first.
    """
    place = place_of(kind, name)
    async with console.session() as session:
        with session.limit():
            here = str((await session.client.status())["node"])
            found = await reading_at(session.client, place)
        owner = None if found is None else found.value
        if owner not in (None, here) and not sure:
            await _confirm(f"{kind}/{name}", str(owner))
        with session.limit():
            if owner != here:
                await session.client.set(place, here, expect=ABSENT if found is None else found.dots)
            await override(session.client, ROOT / (kind, name), {"home": here})
    console.answer(
        {"agent": f"{kind}/{name}", "home": here, "before": owner}, f"{kind}/{name} runs at {here} from now on"
    )


async def _confirm(agent: str, owner: str) -> None:
    """Ask for confirmation, because two agents on one device would undo each other's work."""
    if not sys.stdin.isatty():
        raise click.UsageError(f"{agent} runs at {owner}: make sure that it is off there, and add --yes")
    if not confirm(f"{agent} runs at {owner}. Is it off there, and will it stay off?"):
        raise click.Abort
