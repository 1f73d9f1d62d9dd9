"""Finds the gateways that run on the hosts, such as Zigbee2MQTT and knxd, and counts what stops with each.

A gateway either dials a broker, which says so in its status, or is a server that an agent dials at a host's address.
``python -m kvhouse.gateways SOCKET HOST`` prints those of one host, for its health report.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

import msgspec

from kvagents.framework import values_below
from kvagents.framework.claims.buses import is_local
from kvagents.framework.planning.use import Tie, Use
from kvagents.framework.running.survey import Survey, survey
from kvhouse.planning.tree import SETTINGS
from kvnode.client import Client, connect
from kvnode.client.points import visible
from kvnode.core.path import Path, Pattern
from kvnode.model.applied import RECORD
from kvnode.model.device_model import find_devices
from kvnode.model.dialling import BROKERS, NODES, LocalClient, hosts_by_address, local_clients
from kvnode.model.health import Gateway
from kvnode.model.points import Points
from kvnode.model.sources import SOURCES, Source

_RULES: Final = Path(("agent", "rules"))
_SERVERS: Final = {"knx": "knxd", "onewire": "owserver"}


class Whereabouts(msgspec.Struct, frozen=True):
    """The clients of the brokers that run on the hosts, and the host that has each IP address."""

    clients: Collection[LocalClient] = ()
    hosts: Mapping[str, str] = {}


async def read_whereabouts(client: Client) -> Whereabouts:
    """Read what the brokers and the nodes know."""
    hosts = hosts_by_address(await values_below(client, NODES))
    return Whereabouts(local_clients((await values_below(client, BROKERS)).values()), hosts)


def find_gateways(
    found: Survey, placement: Mapping[str, Collection[str]], known: Whereabouts
) -> dict[str, list[Gateway]]:
    """Return the gateways of each host that have devices in the house. `placement` has its agents. Pure."""
    entries: dict[tuple[str, str], set[Path]] = {}
    for client in known.clients:
        entries.setdefault((client.host, client.name), set()).update(_users_of(found, client.topic))
    for host, name, entry in dialled_servers(found, placement, known.hosts):
        entries.setdefault((host, name), set()).add(entry)
    gateways: dict[str, list[Gateway]] = {}
    for (host, name), own in sorted(entries.items()):
        points = {path: source for entry in own for path, source in _points_of(found, entry).items()}
        if points:
            gateways.setdefault(host, []).append(_counted(found, name, points))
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


def _users_of(found: Survey, topic: str) -> Iterator[Path]:
    """Yield the entries of MQTT agents that use a topic below this one."""
    top = Path(("mqtt", *topic.split("/")))
    return (use.entry for use in found.uses if use.entry[:2] == ("agent", "mqtt") and use.names(top))


def _points_of(found: Survey, entry: Path) -> Mapping[Path, Source]:
    return found.plans[Path(entry[:3])].points.get(entry, {})


def _counted(found: Survey, name: str, sources: Mapping[Path, Source]) -> Gateway:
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


async def _of_host(socket: str, host: str) -> list[Gateway]:
    entries: dict[Path, Any] = {}
    async with connect(f"unix:{socket}") as client:
        for top in SETTINGS:
            entries |= await values_below(client, top)
        record, known = await visible(client, RECORD), await read_whereabouts(client)
    placement = {} if record is None else record.value.get("hosts", {})
    return find_gateways(survey(entries), placement, known).get(host, [])


if __name__ == "__main__":
    sys.stdout.buffer.write(msgspec.json.encode(asyncio.run(_of_host(*sys.argv[1:]))))
