"""Finds the gateways that run on the hosts, such as Zigbee2MQTT and knxd, and counts what stops with each.

A gateway either dials a broker, which says so in its status, or is a server that an agent dials at a host's address.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

import msgspec

from kvagents.framework import values_below
from kvagents.framework.claims.buses import is_local
from kvagents.framework.cli.broker_logins import login_policies
from kvagents.framework.planning.use import Tie, Use
from kvagents.framework.running.survey import Survey
from kvagents.mqtt.adoption.gateways import HOME_ASSISTANT
from kvhouse.host.inheritance import listeners_in
from kvhouse.host.lineup import BROKER
from kvhouse.host.option_names import normalised
from kvhouse.upkeep.removal import is_removed
from kvnode.client import Client
from kvnode.client.points import visible
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ErrorRecord
from kvnode.data.subtrees import SOURCES
from kvnode.model.applied import RECORD
from kvnode.model.device_model import find_devices
from kvnode.model.dialling import (
    ADDRESS_ERRORS,
    CALLERS,
    DIALLED,
    NODES,
    Caller,
    LocalClient,
    callers_in,
    hosts_by_address,
    house_address,
    local_clients,
)
from kvnode.model.health import HEALTH, Gateway, HostHealth
from kvnode.model.login_policy import LoginPolicy
from kvnode.model.points import Points
from kvnode.model.sources import STATUS, Source, state_of

_RULES: Final = Path(("agent", "rules"))
_SERVERS: Final = {"knx": "knxd", "onewire": "owserver"}


class Whereabouts(msgspec.Struct, frozen=True):
    """Where the running house is dialled, and from where."""

    clients: Collection[LocalClient] = ()
    """The clients of the brokers that run on the hosts."""
    hosts: Mapping[str, str] = {}
    """The host that has each IP address."""
    address: str = ""
    """The house's address."""
    callers: Mapping[str, Collection[Caller]] = {}
    policies: Mapping[str, LoginPolicy] = {}
    ports: Mapping[str, Collection[int]] = {}
    """The clients on other machines, the logins and the open ports of each host's broker."""
    lacking: Mapping[str, Collection[str]] = {}
    """The programs of each host that lack a file."""
    agents: Mapping[Path, tuple[str, Collection[str]]] = {}
    """The host of each running agent, and the address that each of its devices has dialled."""
    absent: Collection[str] = ()
    """The hosts of the last apply that are known to be out of reach. One that a plan only adds is not among them."""
    without_address: Collection[str] = ()
    """The hosts that report that they cannot hold the house's address."""


async def read_whereabouts(client: Client) -> Whereabouts:
    """Read what the nodes, the brokers and the agents know."""
    async with client.tree(STATUS, f"{STATUS}.+.+") as rows:
        statuses = {Path(row.path[2:]): row async for row in rows}
    running = {root: row for root, row in statuses.items() if state_of(row.value, SYSTEM.now()) == "running"}
    brokers = {str(root[2]): row.value for root, row in running.items() if root[1] == BROKER}
    callers = await values_below(client, CALLERS)
    reports = {path[-1]: HostHealth.from_value(value) for path, value in (await values_below(client, HEALTH)).items()}
    errors = {
        path: ErrorRecord.from_value(value) for path, value in (await values_below(client, ADDRESS_ERRORS)).items()
    }
    return Whereabouts(
        absent=await _absent_hosts(client),
        without_address={str(path[len(ADDRESS_ERRORS)]) for path, error in errors.items() if error and error.is_open},
        clients=local_clients(row.value for root, row in statuses.items() if root[1] == BROKER),
        hosts=hosts_by_address(await values_below(client, NODES)),
        address=house_address(brokers.values()),
        callers={host: callers_in(callers.get(CALLERS / (host,))) for host in brokers},
        policies=await login_policies(client),
        ports={host: [at.port for _, at in listeners_in(normalised(status))] for host, status in brokers.items()},
        lacking={str(host): report.lacking for host, report in reports.items() if report is not None},
        agents={
            root: (row.node, list((row.value.get(DIALLED) or {}).values()))
            for root, row in running.items()
            if root[1] != BROKER
        },
    )


async def _absent_hosts(client: Client) -> set[str]:
    status = await client.status()
    if "peers" not in status or status.get("view"):
        return set()
    record = await visible(client, RECORD)
    hosts: set[str] = set() if record is None else set(record.value.get("hosts", ()))
    if await is_removed(client, client.node):
        return hosts
    reachable = {peer["name"] for peer in status["peers"] if peer.get("reachable") or peer["state"] == "linked"}
    partial = {str(child.path[-1]) for child in await client.children("@.partial")}  # only their hubs see them
    unheard = {host for host, seen in status.get("hosts", {}).items() if seen["role"] == "unheard"}
    return (hosts - {client.node, *reachable, *partial}) | unheard


def find_gateways(
    found: Survey, placement: Mapping[str, Collection[str]], known: Whereabouts
) -> dict[str, list[Gateway]]:
    """Return the gateways of each host that have devices in the house. `placement` has its agents. Pure."""
    entries: dict[tuple[str, str], set[Path]] = {}
    users = users_by_topic(found)
    for client in known.clients:
        entries.setdefault((client.host, client.name), set()).update(users.get(client.topic, ()))
    for host, name, entry in dialled_servers(found, placement, known.hosts):
        entries.setdefault((host, name), set()).add(entry)
    gateways: dict[str, list[Gateway]] = {}
    for (host, name), own in sorted(entries.items()):
        gateway = counted_as(found, name, own)
        if gateway.devices and name != HOME_ASSISTANT:
            gateways.setdefault(host, []).append(gateway)
    return gateways


def dialled_servers(
    found: Survey, placement: Mapping[str, Collection[str]], addresses: Mapping[str, str]
) -> Iterator[tuple[str, str, Path]]:
    """Yield the host and the name of each server on a host that an agent dials, with each entry that needs it."""
    for root, result in found.plans.items():
        kind = found.kinds[root]
        own_hosts = [host for host, agents in placement.items() if f"{root[1]}/{root[2]}" in agents]
        for entry, spec in result.plan.bindings.items() if result.buses else ():
            bus = kind.bus(spec)
            if bus is None or bus[0] != "tcp" or Tie.DIALLED in (kind.tie, kind.tie_of(spec)):
                continue
            label = str(bus[1]).partition(".")[0]
            host = next((name for name in placement if name.lower() == label), addresses.get(str(bus[1])))
            if is_local(bus) and len(own_hosts) == 1:
                host = own_hosts[0]
            if host is not None:
                yield host, _SERVERS.get(str(root[1]), f"the {root[1]} server on port {bus[2]}"), entry


def users_by_topic(found: Survey) -> dict[str, set[Path]]:
    """Return, for each topic, the entries of MQTT agents that have points and use it or one below it."""
    users: dict[str, set[Path]] = {}
    for use in found.uses:
        if use.entry[:2] == ("agent", "mqtt") and use.pattern.prefix[:1] == ("mqtt",) and _points_of(found, use.entry):
            levels = list(map(str, use.pattern.prefix[1:]))
            for size in range(1, len(levels) + 1):
                users.setdefault("/".join(levels[:size]), set()).add(use.entry)
    return users


def _points_of(found: Survey, entry: Path) -> Mapping[Path, Source]:
    return found.plans[Path(entry[:3])].points.get(entry, {})


def counted_as(found: Survey, name: str, entries: Iterable[Path]) -> Gateway:
    """Count the devices of these entries, and the rules that use them."""
    sources = {path: source for entry in entries for path, source in _points_of(found, entry).items()}
    points = Points()
    for path, source in sources.items():
        points.take(SOURCES / path, source.value())
    devices = find_devices(points).values()
    commands = (source.set for source in sources.values() if source.set is not None)
    paths = {*sources, *commands, *(device.path for device in devices)}
    rules = {use.entry for use in found.uses if use.entry.is_below(_RULES) and _touches(use, paths)}
    return Gateway(name, len({device.whole or device.path for device in devices}), len(rules))


def _touches(use: Use, paths: Collection[Path]) -> bool:
    if use.below or isinstance(use.target, Pattern):
        return any(map(use.pattern.matches, paths))
    return use.target in paths
