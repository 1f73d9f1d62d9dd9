"""Reads the entries on which the election depends."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Set
from datetime import datetime
from typing import Any, Final

from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.entry import Version
from kvnode.core.path import Path
from kvnode.core.policy import NEWEST, read
from kvnode.core.replica import Replica
from kvnode.core.system import flagged
from kvnode.core.ticks import name_of
from kvnode.model.applied import RECORD
from kvnode.model.health import HEALTH, HostHealth, Loss
from kvnode.model.hosts import HOSTS, Standing, agent_of
from kvnode.model.lead import CHOSEN, LEAD, PREFERRED
from kvnode.model.sources import STATUS, agent_path, state_of

_NETWORK_BUSES: Final = Path(("@", "buses")) / ("tcp",)
FOLLOWED: Final = (HOSTS.key, _NETWORK_BUSES.key, Path(("@", "nodes")).key, HEALTH.key, LEAD.key)
"""The key prefixes of those entries."""


def standings_in(replica: Replica) -> dict[str, Standing]:
    """Return the entries of the members that have agents."""
    standings = {str(path[-1]): Standing.from_value(value) for path, value in _entries(replica, HOSTS)}
    members = {replica.name, *replica.members()}
    with_agents = {host: standing for host, standing in standings.items() if standing is not None and standing.agents}
    return {host: standing for host, standing in with_agents.items() if host in members}


def metered_in(replica: Replica) -> frozenset[str]:
    """Return the members whose links are metered."""
    return frozenset(name for name in replica.members() if flagged(replica.tree, name, "metered"))


def links_in(replica: Replica) -> dict[str, frozenset[str]]:
    """Return the members to which each member is linked, by its last report. Partial replicas relay no heartbeats."""
    members = replica.members()
    links = {replica.name: members.intersection(link.name for link in replica.links.values() if link.introduced)}
    for name in replica.acks.others():
        if (process := replica.acks.processes.current(name)) is not None:
            links[name] = members.intersection(peer for peer, _ in process.links)
    return links


def devices_in(replica: Replica, witness_at: Callable[[str, int], str | None]) -> dict[str, frozenset[str]]:
    """Return the network devices that each agent dials, by its claims. A server on one of the hosts is not a device."""
    devices: dict[str, frozenset[str]] = {}
    for path, claim in _entries(replica, _NETWORK_BUSES):
        host, port = path[-2:]
        if not isinstance(claim, dict) or not isinstance(port, int):
            continue
        is_own_machine = host == str(claim.get("host")).partition("/")[0].lower()
        if is_own_machine or host in replica.members():
            continue
        witness = witness_at(str(host), port)
        if witness is not None:
            agent = str(claim.get("holder"))
            devices[agent] = devices.get(agent, frozenset()) | {witness}
    return devices


def losses_in(replica: Replica) -> dict[str, tuple[Loss, ...]]:
    """Return what stops with each member, by its last health report."""
    reports = {str(path[-1]): HostHealth.from_value(value) for path, value in _entries(replica, HEALTH)}
    members = {replica.name, *replica.members()}
    return {host: report.what_stops() for host, report in reports.items() if report is not None and host in members}


def failing_programs_in(replica: Replica) -> frozenset[str]:
    """Return the programs that keep failing or lack a file, by this host's health report."""
    failing: set[str] = set()
    for _, value in _entries(replica, HEALTH / (replica.name,)):
        if report := HostHealth.from_value(value):
            failing.update(name for name, program in report.programs.items() if program.keeps_failing)
            failing.update(report.lacking)
    return frozenset(failing)


def is_preferred_in(replica: Replica) -> bool:
    """Return True if the house file prefers this host."""
    return any(value is True for _, value in _entries(replica, PREFERRED / (replica.name,)))


def is_house_in(replica: Replica) -> bool:
    """Return True if the files of a house have been applied to the cluster."""
    return any(not version.is_tombstone for version in replica.tree.get(RECORD.key))


def has_stopped_in(replica: Replica, agent: str, now: datetime) -> bool:
    """Return True if an agent has reported its end, or its report is overdue."""
    status = read(replica.tree.at(STATUS / agent_path(agent)), NEWEST, 0, value_of)
    return status is not None and state_of(status.value, now) in ("stopped", "lost")


def on_fallback_in(replica: Replica, agents: Iterable[str], down: Set[str]) -> set[str]:
    """Return those agents of hosts that are `down` which last reported through another node, one within reach."""
    moved = set()
    for agent in agents:
        status = read(replica.tree.at(STATUS / agent_path(agent)), NEWEST, 0, value_of)
        if status is not None and name_of(status.winner.inc) in {replica.name, *replica.reachable()} - down:
            moved.add(agent)
    return moved


def choice_in(replica: Replica) -> Version | None:
    """Return the write that has chosen this host as the lead, if there is one. Its lease may have run out."""
    reading = read(replica.tree.get(CHOSEN.key), NEWEST, 0, value_of)
    return reading.winner if reading is not None and reading.value == replica.name else None


def is_overtaken_in(replica: Replica, path: Path, since_ms: int) -> bool:
    """Return True if another host has written a path since a wall time."""
    versions = replica.tree.get(path.key)
    return any(name_of(version.inc) != replica.name and version.details.time_ms >= since_ms for version in versions)


def has_conflict_in(replica: Replica, agents: Set[str]) -> bool:
    """Return True if a write of one of these agents is in conflict with another write."""
    versions = (version for key in replica.state.undecided for version in replica.tree.get(key))
    return any(agent_of(version.details.author) in agents for version in versions)


def has_former_entry_in(replica: Replica) -> bool:
    """Return True if this host's entry conflicts with one that it wrote before its store was restored or lost."""
    undecided = replica.state.undecided
    return bool(undecided) and (HOSTS / (replica.name,)).key in undecided


def _entries(replica: Replica, top: Path) -> Iterator[tuple[Path, Any]]:
    for key, siblings in replica.tree.scan(top):
        if (reading := read(siblings, NEWEST, 0, value_of)) is not None:
            yield Path.from_key(key), reading.value


def value_of(data: bytes) -> Any:
    """Decode a value, or return None."""
    try:
        return unpack(data)
    except ValueCodecError:
        return None
