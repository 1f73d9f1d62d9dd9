"""Ends a command that has written below ``agent``: the agent works with its new entries, or the user learns why not.

Sessions note such writes, so no command has to remember this.
The work is in a module beside the plug-in ``kv agent``.
"""

from __future__ import annotations

from importlib import import_module

from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, complain, unwrap
from kvnode.client import KvError
from kvnode.client.points import visible
from kvnode.data.system.entry_points import COMMANDS, installed
from kvnode.model.applied import RECORD
from kvnode.model.sources import STATUS
from kvnode.service.installation import Installation


async def follow_up(console: Console, *, may_admit: bool) -> None:
    """Look after the agents of ``console.configured``. The entries are written, so a failure here is a warning."""
    try:
        async with console.session() as link:
            with link.limit():
                is_house = await visible(link.client, RECORD) is not None
                trust = await link.client.trust.get()
                is_bare = trust is None and not Installation.of_this_host().nodes
                if is_bare and not await link.client.children(STATUS):
                    return  # no rights can be missing, and no agent has been started by hand
            for entry in installed(COMMANDS):
                if entry.name == "agent":
                    see_to_agents = import_module("..missing_step", entry.module).see_to_agents
                    written = frozenset(console.configured)
                    earlier = console.last_survey
                    await see_to_agents(link, trust, written, may_admit=may_admit, is_house=is_house, earlier=earlier)
    except* (KvError, CliError, OSError) as errors:
        complain(f"warning: cannot tell whether the agent can use its new entries: {unwrap(errors)}")
