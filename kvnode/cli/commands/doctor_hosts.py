"""The findings of ``kv doctor`` about what the loss of a host would cost."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from kvnode.cli.commands.doctor_agents import ADVICE, Finding, hosts_of_house
from kvnode.cli.trust.key_files import RECOVERY_FILE, admin_folder
from kvnode.core.path import Path
from kvnode.model.dialling import ADDRESS_ERRORS, BROKERS, DIALLED, UNCERTIFIED, hosts_outside_network, house_address
from kvnode.model.health import HEALTH, HostHealth
from kvnode.model.sources import STATUS, is_device_status, state_of

if TYPE_CHECKING:
    from kvnode.client import Client


async def host_findings(client: Client) -> list[Finding]:
    """Find devices that dial only one host, and a recovery code that is still on one."""
    hosts, now = await hosts_of_house(client), datetime.now(UTC)
    async with client.tree(HEALTH) as rows:
        parsed = {str(row.path[-1]): HostHealth.from_value(row.value) async for row in rows}
    reports = {host: report for host, report in parsed.items() if report is not None and host in hosts}
    async with client.tree(STATUS) as rows:
        statuses = {row.path: row.value async for row in rows if not is_device_status(row.path, row.value)}
    running = {path: status for path, status in statuses.items() if state_of(status, now) == "running"}
    async with client.tree(ADDRESS_ERRORS) as rows:
        if hosts_outside_network({row.path: row.value async for row in rows}):
            running = {}  # no device should dial that address
    return [*of_dialling(running), *_of_recovery_code(reports, client.node)]


def of_dialling(statuses: Mapping[Path, Mapping[str, Any]]) -> Iterator[Finding]:
    """Yield the findings about the house's address, given the statuses of the running servers and agents."""
    address = house_address(status for path, status in statuses.items() if path.is_below(BROKERS))
    if not address:
        return
    for path, status in statuses.items():
        dialled = status.get(DIALLED)
        for device, target in dialled.items() if isinstance(dialled, dict) else ():
            if target != address:
                what = f"{device} connects to {target} instead of the house's address, so it depends on that host"
                yield "warning", "address", what, f"enter {address} in its settings"
        if status.get(UNCERTIFIED):
            what = f"the certificate of the broker on {path[-1]} is older than the house's address, and lacks it"
            way = "delete its broker.pem, restart it, and give your devices the output of kv cluster certificates"
            yield ADVICE, "address", what, way


def _of_recovery_code(reports: Mapping[str, HostHealth], node: str) -> Iterator[Finding]:
    file, why = admin_folder() / RECOVERY_FILE, "if that disk fails, nothing can replace the admin key"
    if os.path.exists(file):
        yield ADVICE, "security", f"the recovery code is still in {file}; {why}", "write it down, and delete that file"
    for host, report in reports.items():
        if report.has_recovery_code and not (host == node and os.path.exists(file.parent)):
            way = f"write it down from ~/.config/kvnode/admin/{RECOVERY_FILE} there, and delete that file"
            yield ADVICE, "security", f"the recovery code is still on {host}; {why}", way
