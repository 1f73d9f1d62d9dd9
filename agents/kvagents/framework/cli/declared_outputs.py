"""Lets a command that has configured or admitted devices end only once they take commands.

An agent declares its outputs a moment after it has got their entries and the rights. Until then, no client knows
where their commands go.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final

import anyio

from kvagents.framework.cli.admitting import Candidate, users_of
from kvagents.framework.cli.console import ConsoleSession, warn
from kvagents.framework.running.agent import ROOT
from kvagents.framework.running.survey import survey
from kvagents.framework.tree.grants import CHECK_S
from kvagents.framework.tree.reads import values_below
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.sources import STATUS, Source, is_device_status, state_of
from kvnode.security.rights import WRITE, rights_of

PATIENCE_S: Final = 2 * CHECK_S
"""An agent notices new rights within :data:`CHECK_S`."""


async def is_running(link: ConsoleSession, agent: Candidate) -> bool:
    """Return True if an instance of the agent reports that it runs."""
    with link.limit():
        statuses = await values_below(link.client, STATUS / (agent.kind.kind, agent.name))
    now = datetime.now(UTC)
    states = {state_of(status, now) for path, status in statuses.items() if not is_device_status(path, status)}
    return "running" in states


async def wait_for_outputs(link: ConsoleSession, agent: Candidate, written: Collection[Path] = ()) -> None:
    """Wait until a running agent has declared its outputs, or those of the `written` entries. Warn if it does not."""
    pending = await _permitted_outputs(link, agent)
    if written:
        pending = {path: source for path, source in pending.items() if _is_configured_by(source, written)}
    if not pending:
        return
    with anyio.move_on_after(PATIENCE_S):
        async with link.client.watch(SOURCES) as items:
            async for item in items:
                if isinstance(item, Change) and (declared := Source.from_value(item.value)) is not None:
                    path = Path(item.path[len(SOURCES) :])
                    if path in pending and declared.set == pending[path].set:
                        del pending[path]
                if not pending:
                    return
    first = min(map(str, pending))
    subject = f"{first} takes" if len(pending) == 1 else f"{first} and {len(pending) - 1} more take"
    warn(f"{subject} no commands yet; see kv agent status")


def _is_configured_by(source: Source, entries: Collection[Path]) -> bool:
    return any(source.config[:size] in entries for size in range(len(source.config) + 1))


async def _permitted_outputs(link: ConsoleSession, agent: Candidate) -> dict[Path, Source]:
    """Plan the agent, and return the points that take commands, except those for which it lacks the rights."""
    root = ROOT / (agent.kind.kind, agent.name)
    with link.limit():
        entries = await values_below(link.client, root)
        entries |= await values_below(link.client, ABOUT)
        trust = await link.client.trust.get()
    all_rights = [] if trust is None else [rights_of(trust, user) for user in users_of(trust, agent)]
    plans = survey(entries).plans
    if root not in plans:
        return {}
    outputs = {}
    for points in plans[root].points.values():
        for path, source in points.items():
            if source.set is None:
                continue
            if all(rights.may(path, WRITE) and rights.may(source.set, WRITE) for rights in all_rights):
                outputs[path] = source
    return outputs
