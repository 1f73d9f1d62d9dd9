"""Catches a misspelt agent before a command writes entries that nothing would read."""

from __future__ import annotations

from string import digits

import asyncclick as click

from kvagents.framework.cli.console import warn
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.sources import STATUS


async def _known(client: Client, kind: str) -> set[str]:
    known = set()
    for parent in (Path(("agent", kind)), STATUS / (kind,)):
        async with client.tree(parent, keys=True) as rows:
            known |= {str(row.path[len(parent)]) async for row in rows if row.path != parent}
    return known


async def warn_of_unknown_agent(client: Client, kind: str, name: str) -> None:
    """Warn if there are agents of this kind, but none of this name."""
    known = await _known(client, kind)
    if known and name not in known:
        warn(f"there is no agent {kind}/{name}, only {', '.join(sorted(known))}")


async def check_agent_name(client: Client, kind: str, name: str) -> None:
    """Raise UsageError if the agent is unknown and its name is close to a known one. Warn of any other second agent.

    An agent is known once it has run or has entries. Numbered names, such as bus1 and bus2, do not count as close.
    """
    entries = Path(("agent", kind))
    known = await _known(client, kind)
    if not known or name in known:
        return
    unrelated = [other for other in sorted(known) if other.rstrip(digits) != name.rstrip(digits)]
    if hint := did_you_mean(name, unrelated):
        create = f"kv set {entries / (name,)} '{{}}'"
        raise click.UsageError(f"there is no agent {kind}/{name}{hint} To create it, run {create}")
    click.echo(f"kv: warning: {kind}/{name} is a new agent, beside {', '.join(sorted(known))}", err=True)
