"""Orders hosts by their heartbeats. Every host computes the same order, which replaces a vote. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Set
from typing import NamedTuple

from .fitness import Handicap, lost_devices
from .heartbeat import Heartbeat


class Precedence(NamedTuple):
    """The sort key of a host. The lowest wins."""

    is_standby: bool
    is_lossy: bool
    negated_reach: int
    since_ms: int
    host: str


def precedence(host: str, heartbeat: Heartbeat) -> Precedence:
    """Rank leads by their network and then by age. Standbys come after them, by age alone."""
    if not heartbeat.leads:
        return Precedence(is_standby=True, is_lossy=False, negated_reach=0, since_ms=heartbeat.since_ms, host=host)
    is_lossy = heartbeat.fitness is not None and heartbeat.fitness.is_lossy
    return Precedence(
        is_standby=False, is_lossy=is_lossy, negated_reach=-heartbeat.reach, since_ms=heartbeat.since_ms, host=host
    )


def best_among(heartbeats: Mapping[str, Heartbeat]) -> str:
    """Return the host that takes precedence, or an empty text."""
    return min(heartbeats, key=lambda host: precedence(host, heartbeats[host]), default="")


def lead_among(heartbeats: Mapping[str, Heartbeat]) -> str:
    """Return the best of the hosts that claim to lead, or an empty text."""
    return best_among({host: heartbeat for host, heartbeat in heartbeats.items() if heartbeat.leads})


def next_lead(eligible: Mapping[str, Heartbeat], roaming_agents: Set[str]) -> str:
    """Choose a lead when there is none: the fittest host, or else the one that already runs the most agents."""
    handicaps = handicaps_of(eligible)

    def rank(host: str) -> tuple[object, ...]:
        running = len(eligible[host].runs & roaming_agents)
        return handicaps.get(host, ()), -running, precedence(host, eligible[host])

    return min(eligible, key=rank)


def handicaps_of(heartbeats: Mapping[str, Heartbeat]) -> dict[str, Handicap]:
    """Return the handicap of each host. Return none if a host reports no fitness, since it would rank differently."""
    reports = {host: heartbeat.fitness for host, heartbeat in heartbeats.items() if heartbeat.fitness is not None}
    if len(reports) < len(heartbeats):
        return {}
    lost = lost_devices(reports.values())
    return {host: Handicap.of(report, lost - report.reached) for host, report in reports.items()}
