"""The findings of ``kv doctor`` about agents that are configured, but do not run."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.system.entry_points import AGENTS, installed
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.applied import RECORD
from kvnode.model.sources import STATUS, is_device_status, state_of
from kvnode.service.installation import Installation

if TYPE_CHECKING:
    from kvnode.client import Client

_CONFIGURATION: Final = Path(("agent",))


@dataclass(slots=True)
class _Agent:
    """A configured agent, with the `states` of its instances and the host on which one has last reported."""

    kind: str
    name: str
    states: set[str] = field(default_factory=set)
    last_host: str | None = None

    def __str__(self) -> str:
        return f"{self.kind}/{self.name}"

    @property
    def condition(self) -> str:
        if "lost" in self.states:
            return "has stopped reporting"
        return "is stopped" if self.states else "has never run"


async def unread_configurations(client: Client) -> list[tuple[str, str]]:
    """Return the problem and the remedy for each agent that has a configuration, and no running instance."""
    reported = await _reported_agents(client)
    idle = {}
    for of_kind in await client.children(_CONFIGURATION):
        for child in await client.children(of_kind.path):
            agent = reported.get(child.path[1:]) or _Agent(str(child.path[1]), str(child.path[2]))
            if "running" not in agent.states:
                idle[child.path] = agent
    if not idle:
        return []
    placement = await _placement(client)
    reachable = await _reachable_hosts(client)
    findings = []
    for path, agent in idle.items():
        if hosts := [host for host, agents in placement.items() if str(agent) in agents]:
            remedy = _remedy_in_house(agent, hosts, reachable, client.node)
        elif agent.last_host is None:
            remedy = _remedy_before_first_run(agent, reported.values())
        else:
            remedy = _remedy_after_run(agent, agent.last_host, reachable, client.node)
        findings.append((f"no agent reads {path}: {agent} {agent.condition}", remedy))
    return findings


async def _reported_agents(client: Client) -> dict[tuple[Any, ...], _Agent]:
    now = datetime.now(UTC)
    agents: dict[tuple[Any, ...], _Agent] = {}
    async with client.tree(STATUS) as rows:
        async for row in rows:
            key = row.path[len(STATUS) :][:2]
            if len(key) == 2 and not is_device_status(row.path, row.value):
                agent = agents.setdefault(key, _Agent(str(key[0]), str(key[1])))
                agent.states.add(state_of(row.value, now))
                agent.last_host = row.node
    return agents


async def _placement(client: Client) -> dict[str, list[str]]:
    """Return the agents of each host, as last applied."""
    record = await visible(client, RECORD)
    if record is None or not isinstance(record.value, dict):
        return {}
    return dict(record.value.get("hosts", {}))


async def _reachable_hosts(client: Client) -> set[str]:
    status = await client.status()
    peers = {peer["name"] for peer in status.get("peers", ()) if peer.get("reachable") or peer["state"] == "linked"}
    return {client.node, *peers}


def _remedy_in_house(agent: _Agent, hosts: Sequence[str], reachable: Collection[str], here: str) -> str:
    """A host starts its agents itself. One that is started by hand would lack its key."""
    present = [host for host in hosts if host in reachable]
    if not present:
        return f"start or reconnect the host {' or '.join(hosts)}, which then runs it"
    if here not in present:
        return f"{present[0]} should be running it; run kv doctor there"
    installation = Installation.of_this_host()
    if installation.is_house:
        return f"start it with {installation.how_to_run(agent.kind, agent.name)}"
    return "kv up should be running it; look for the cause in its output, and restart it"


def _remedy_before_first_run(agent: _Agent, others: Collection[_Agent]) -> str:
    kinds = {entry.name for entry in installed(AGENTS)}
    if agent.kind not in kinds:
        return f"no such agent type is installed here{did_you_mean(agent.kind, kinds)}"
    start = Installation.of_this_host().how_to_run(agent.kind, agent.name)
    similar = did_you_mean(agent.name, [other.name for other in others if other.kind == agent.kind])
    return f"start it with {start}, or delete the configuration if you do not need it{similar}"


def _remedy_after_run(agent: _Agent, host: str, reachable: Collection[str], here: str) -> str:
    start = Installation.of_this_host().how_to_run(agent.kind, agent.name)
    if host not in reachable:
        return f"start or reconnect its host {host}; if that is gone for good, start it here with {start}"
    place = "" if host == here else f" on {host}"
    if "lost" in agent.states:
        return f"check its host for the cause, and start it{place} with {start}"
    return f"start it{place} with {start}"
