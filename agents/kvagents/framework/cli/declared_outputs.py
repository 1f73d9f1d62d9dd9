"""Lets a command that has configured, adopted or admitted devices end only once their points are declared."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final

import anyio

from kvagents.framework.cli.admitting import Candidate, users_of
from kvagents.framework.cli.console import ConsoleSession, warn
from kvagents.framework.kind import ROOT
from kvagents.framework.running.declarations import PendingPoints
from kvagents.framework.running.survey import Survey, survey, without_rules
from kvagents.framework.tree.reads import values_below
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.applied import RECORD
from kvnode.model.sources import STATUS, Source, is_device_status, state_of
from kvnode.security.rights import WRITE, rights_of

PATIENCE_S: Final = 15.0
"""A house may have to start the agent first."""
_HOSTS: Final = RECORD / "hosts"


async def is_running(link: ConsoleSession, agent: Candidate) -> bool:
    """Return True if an instance of the agent reports that it runs."""
    return "running" in await _states(link, agent)


async def _states(link: ConsoleSession, agent: Candidate) -> set[str]:
    with link.limit():
        statuses = await values_below(link.client, STATUS / (agent.kind.kind, agent.name))
    now = datetime.now(UTC)
    return {state_of(status, now) for path, status in statuses.items() if not is_device_status(path, status)}


async def wait_for_outputs(link: ConsoleSession, agent: Candidate, written: Collection[Path] = ()) -> None:
    """Wait until a running agent has declared the points that it may, or those of the `written` entries."""
    await _wait(link, await _permitted_outputs(link, agent, written))


async def wait_in_house(
    link: ConsoleSession, agent: Candidate, written: Collection[Path], earlier: Survey | None = None
) -> None:
    """Wait for the points of the `written` entries in a house, which admits its agents, and starts the new ones."""
    states = await _states(link, agent)
    with link.limit():
        hosts = await values_below(link.client, _HOSTS)
    if not hosts and "running" not in states:
        return  # kv up has never run this house
    surveyed = await _survey(link, agent, earlier)
    pending = _pending(surveyed, _root(agent), written)
    if not pending:
        return
    is_placed = any(agent.label in host.get("agents", ()) for host in hosts.values() if isinstance(host, dict))
    is_starting = not states and (is_placed or not surveyed.is_tied(_root(agent)))
    if "running" in states or is_starting:
        await _wait(link, pending)
    else:
        warn(f"{_subject(pending)} no commands yet, because {agent.label} is not running; see kv agent status")


async def _wait(link: ConsoleSession, pending: PendingPoints) -> None:
    with anyio.move_on_after(PATIENCE_S):
        await pending.wait(link.client)
    if pending:
        warn(f"{_subject(pending)} no commands yet; see kv agent status")


def _subject(pending: PendingPoints) -> str:
    first, *others = pending.paths()
    return f"{first} and {len(others)} more take" if others else f"{first} takes"


def _root(agent: Candidate) -> Path:
    return ROOT / (agent.kind.kind, agent.name)


async def _survey(link: ConsoleSession, agent: Candidate, earlier: Survey | None = None) -> Survey:
    with link.limit():
        entries = await values_below(link.client, _root(agent))
        entries |= await values_below(link.client, ABOUT)
    return survey(without_rules(entries), earlier=earlier)


def _pending(surveyed: Survey, root: Path, written: Collection[Path]) -> PendingPoints:
    """Return the points and devices of the `written` entries, or without any, all points of the agent."""
    pending = PendingPoints()
    plan = surveyed.plans.get(root)
    if plan is None:
        return pending
    # Whether these inputs become points depends on other agents, which the survey lacks.
    uncertain = {button.dest for button in plan.commanding}
    for points in plan.points.values():
        for path, source in points.items():
            is_certain = source.set is not None or not (surveyed.kinds[root].reads or path in uncertain)
            if is_certain and (not written or _is_configured_by(source, written)):
                pending.points[path] = source
    faulty = {problem.path for problem in plan.plan.problems}
    entries = surveyed.configs[root]
    pending.expect_devices({path: entries[path] for path in written if path in entries and path not in faulty})
    return pending


def _is_configured_by(source: Source, entries: Collection[Path]) -> bool:
    return any(source.config[:size] in entries for size in range(len(source.config) + 1))


async def _permitted_outputs(link: ConsoleSession, agent: Candidate, written: Collection[Path]) -> PendingPoints:
    """Plan the agent, and leave out the points for which it lacks the rights."""
    pending = _pending(await _survey(link, agent), _root(agent), written)
    with link.limit():
        trust = await link.client.trust.get()
    all_rights = [] if trust is None else [rights_of(trust, user) for user in users_of(trust, agent)]

    def may_write(path: Path | None) -> bool:
        return path is None or all(rights.may(path, WRITE) for rights in all_rights)

    points = {path: source for path, source in pending.points.items() if may_write(path) and may_write(source.set)}
    return PendingPoints(points, {entry: place for entry, place in pending.devices.items() if may_write(place)})
