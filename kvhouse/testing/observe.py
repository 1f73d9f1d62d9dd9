"""Looks at a running house: its faults as they are, and its tree as a person sees it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any

from kvagents.framework.claims.claim import Claim
from kvagents.framework.past.client import Past
from kvnode.cli.commands.doctor_agents import open_error_findings
from kvnode.client import Client, Reading
from kvnode.codec.values import unpack
from kvnode.core.path import Path
from kvnode.core.replica import Replica
from kvnode.core.ticks import name_of
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS, ErrorRecord
from kvnode.model.holds import Decision
from kvnode.model.hosts import CLAIMS, HOSTS, Standing
from kvnode.model.outcomes import record_of
from kvnode.model.points import Points
from kvnode.model.sources import Quality, Source
from kvnode.node.diagnosis.findings import of_status

from .explanations import told_by_why
from .house import House
from .journal import Look


def faults_of(house: House) -> set[tuple[str, frozenset[str], str]]:
    """Return the kind, the places and the program of each present fault."""
    network = house.network
    down = [one for one in house.programs.values() if not one.is_running and one.place.name not in network.off]
    places = {
        "off": network.off,
        "asleep": network.asleep,
        "unplugged": network.unplugged,
        "slow": network.delay_s,
        "narrow": network.bytes_per_s,
        "lossy": network.loss,
        "clock": [name for name, place in house.places.items() if place.clock_error_s],
        "disk": [name for name, node in house.nodes.items() if node.disk.failure is not None],
        "refuses": [name for name, device in house.devices.items() if device.refuses],
        "radio": [name for name, device in house.devices.items() if device.habit],
        "sleeps": [name for name, device in house.devices.items() if device.sleeps],
        "no time server": [name for name, place in house.places.items() if not place.has_time_server],
        "garbles": [name for name, device in house.devices.items() if device.garbles],
    }
    cuts = {("loud cut" if network.is_loud(pair) else "cut", pair, "") for pair in network.cuts}
    ends = {("killed" if one.was_killed else "stopped", frozenset([one.place.name]), one.name) for one in down}
    return cuts | ends | {(kind, frozenset([name]), "") for kind, names in places.items() for name in names}


def hosts_of(house: House) -> tuple[frozenset[str], frozenset[str]]:
    """Return the hosts on which an agent is active, and those whose programs all run on another host too."""
    busy = {host for host, node in house.nodes.items() if node.replica is not None and _holds_a_claim(node.replica)}
    places = {one.name: one.place.name for one in house.programs.values() if one.place.name in house.nodes}
    instances = Counter(name.partition("@")[0] for name in places)
    needed = {place for name, place in places.items() if instances[name.partition("@")[0]] == 1}
    replaceable = house.nodes.keys() - needed if house.network.witnesses else ()
    return frozenset(busy | needed), frozenset(replaceable)


def _holds_a_claim(replica: Replica) -> bool:
    versions = [version for _, siblings in replica.tree.scan(CLAIMS) for version in siblings]
    own = [one for one in versions if name_of(one.inc) == replica.name and not one.is_tombstone]
    claims = [Claim.from_value(unpack(bytes(version.details.value))) for version in own]
    return any(claim is not None and not claim.released for claim in claims)


async def open_errors(kv: Client) -> dict[str, ErrorRecord]:
    """Return the open errors, by their paths below ``@.errors``."""
    async with kv.tree(ERRORS) as rows:
        return _open_errors([row async for row in rows])


def _open_errors(rows: Iterable[Reading]) -> dict[str, ErrorRecord]:
    records = {str(Path(row.path[len(ERRORS) :])): ErrorRecord.from_value(row.value) for row in rows}
    return {path: record for path, record in records.items() if record is not None and record.is_open}


async def recorded(house: House) -> dict[str, list[tuple[float, Any]]]:
    """Return the history of each contact, by the seconds since the house started. Raises KvError."""
    found: dict[str, list[tuple[float, Any]]] = {
        path: [] for path, one in house.channels.items() if one.role == "contact"
    }
    start = house.now - timedelta(seconds=house.age_s)
    async with house.client() as kv:
        async for change in Past(kv).changes(list(found), start, house.now):
            found[str(change.path)].append(((change.time - start).total_seconds(), change.value))
    return found


async def active_rules(house: House) -> dict[str, bool]:
    """Return for each rule whether it is active, by its name. Raises KvError."""
    async with house.client() as kv, kv.tree("@.rules.house") as rows:
        return {str(row.path[-1]): bool(row.value.get("active")) async for row in rows}


async def look_at(house: House, host: str, more: Iterable[str] = ()) -> Look:
    """Read all wired points, `more` values and the errors at a host. Raises KvError."""
    async with house.client(host) as kv, kv.tree() as rows:
        readings = {row.path: row async for row in rows}
        now = SYSTEM.now()
        findings = [finding.what for finding in of_status(await kv.status())]
        findings += [what async for _, _, what, _ in open_error_findings(kv)]
        holds = sorted(await kv.holds(), key=lambda hold: hold.level == "safety")
    points = Points()
    for path, reading in readings.items():
        points.take(path, reading.value)
    paths = {text: Path.parse(text) for text in (*house.channels, *more)}
    declared = {text: path for text, path in paths.items() if path in points.sources}  # an empty card knows none
    declared |= {text: paths[text] for text in more if paths[text] in readings}
    verdicts = {text: points.judge(path, readings.get(path), now) for text, path in declared.items()}
    errors = _open_errors(reading for path, reading in readings.items() if path.is_below(ERRORS))
    own = readings.get(HOSTS / (host,))
    standing = None if own is None else Standing.from_value(own.value)
    claimed = readings.get(CLAIMS / ("rules", "house"))
    rules = None if claimed is None else Claim.from_value(claimed.value)
    return Look(
        house.age_s,
        host,
        {text: readings[path].value for text, path in paths.items() if path in readings},
        frozenset(text for text, verdict in verdicts.items() if verdict.quality is Quality.FRESH),
        {path: f"{record.code}: {record.message}" for path, record in errors.items()},
        tuple(findings),
        "" if standing is None else standing.lead,
        0 if rules is None else rules.token,
        {text: who for text, path in declared.items() if (who := _decider(points.sources.get(path), readings))},
        frozenset(str(path[-1]) for path, reading in readings.items() if _is_ended_rule(path, reading.value)),
        {str(hold.path): hold.value for hold in holds},
        tuple(told_by_why(house, points, readings, now)),
    )


def _decider(source: Source | None, readings: Mapping[Path, Reading]) -> str | None:
    place = None if source is None else record_of(source)
    decision = Decision.from_record(readings[place].value) if place is not None and place in readings else None
    if source is None or decision is None:
        return None
    if decision.safety is not None:
        return "safety"
    if decision.hold is not None:
        return "hold"
    return "person" if decision.is_manual(source.set) else "rules"


def _is_ended_rule(path: Path, state: Any) -> bool:
    return path[:2] == ("@", "rules") and isinstance(state, dict) and "since" in state and not state.get("active")
