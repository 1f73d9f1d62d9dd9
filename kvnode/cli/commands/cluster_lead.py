"""``kv cluster lead``: move the lead by hand."""

from __future__ import annotations

from typing import Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.durations import DURATION
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.client import Change, Client
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.hosts import HOSTS, Standing
from kvnode.model.lead import CHOSEN

MOVE_S: Final = 20.0
"""The time for a move. A host that has only just returned is heard for ten seconds first."""


@command("lead", examples=("kv cluster lead cellar", "kv cluster lead cellar --for 1d"))
@click.argument("name", metavar="HOST")
@click.option("--for", "length_s", type=DURATION, default="1h", metavar="TIME", help="How long it leads (default 1h).")
async def lead(console: Console, name: str, length_s: float) -> None:
    """Move the roaming agents and the house's address to HOST, and wait until they are there.

    For the time of --for, HOST keeps the lead even if another host has lead: prefer. If HOST fails or becomes
    unhealthy, another host still takes over. Afterwards, the lead stays where it is, unless the house prefers another
    host.
    """
    async with console.session() as link:
        with link.limit():
            _check_can_lead(name, await link.client.status())
            written = await link.client.set(CHOSEN, name, ttl=length_s, ack="memory")
        with anyio.move_on_after(MOVE_S):
            await _until_moved(link.client, name)
            console.output().one({"lead": name}, lambda: f"{name} leads")
            return
        with link.limit():
            await link.client.delete(CHOSEN, expect=[written.dot], ack="memory")
    raise CliError(f"{name} has not taken the lead, because it has a fault; see kv errors")


def _check_can_lead(name: str, status: dict[str, object]) -> None:
    hosts = status.get("hosts")
    if not isinstance(hosts, dict):
        raise CliError("only an operator can move the lead", Exit.REFUSED)
    if not hosts:
        raise CliError("no agent roams here, so there is no lead to move", Exit.NOT_FOUND)
    if name not in hosts:
        hint = did_you_mean(name, hosts) or f"; choose one of {', '.join(hosts)}"
        raise CliError(f"there is no host {name!r}{hint}", Exit.NOT_FOUND)
    if hosts[name]["role"] == "unheard":
        raise CliError(f"{name} is down or cut off")
    if hosts[name]["role"] == "pinned":
        raise CliError(f"{name} has no roaming agent, so it cannot lead")


async def _until_moved(client: Client, name: str) -> None:
    """Wait until a host leads by its own account, and runs all of its agents that roam."""
    async with client.watch(HOSTS / (name,)) as items:
        async for item in items:
            standing = Standing.from_value(item.value) if isinstance(item, Change) else None
            if standing is None or standing.lead != name:
                continue
            if all(standing.active.get(agent, name) == name for agent in standing.agents):
                return
