"""The findings of ``kv doctor`` about this machine: the devices, secrets and ports that its programs need.

Agents and houses list their programs through the entry points ``kvnode.needs``. Each is an async function of a client,
or None if no node answers, and of the folder of a house, or None.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import anyio.to_thread

from kvnode.client import KvError
from kvnode.data.clock import system_time_source
from kvnode.data.system.entry_points import NEEDS, installed
from kvnode.node.config.load import ConfigError, load
from kvnode.node.config.model import NodeConfig
from kvnode.node.diagnosis.needs import needs_of_node, node_label
from kvnode.service.host_checks import HostFinding, examine, of_time_source
from kvnode.service.installation import Installation, installed_units
from kvnode.service.installed_unit import typed, typed_systemctl
from kvnode.service.local_servers import ordering_drop_ins
from kvnode.service.needs import ProgramNeeds

if TYPE_CHECKING:
    from kvnode.client import Client


async def machine_findings(client: Client | None, config: NodeConfig | None, house: Path | None) -> list[HostFinding]:
    """Check the needs of the installed programs, of the node with `config`, and of a house."""
    programs = dict(_installed_nodes())
    if config is not None and config.name not in programs:
        is_up = client is not None
        programs[config.name] = ProgramNeeds(node_label(config), needs_of_node(config), may_be_running=is_up)
    others = [program for entry in installed(NEEDS) for program in await entry.load()(client, house)]
    findings = await anyio.to_thread.run_sync(examine, [*programs.values(), *others])
    if client is None:  # otherwise the node has said it
        findings += of_time_source(system_time_source())
    return [*findings, *_outdated_units(), *_stale_drop_ins(), *_nodes_beside_a_house(), *await _mismatches(client)]


def _installed_nodes() -> Iterator[tuple[str, ProgramNeeds]]:
    for unit in installed_units("kvnode-"):
        match unit.arguments():
            case ["node", "run", "--config", file]:
                with suppress(ConfigError, OSError):  # kv doctor --config reports these
                    config = load(unit.places.state / file, env={}, flags={"insecure": True}).config
                    yield config.name, unit.program(node_label(config), needs_of_node(config), unit.places.state)


def _outdated_units() -> Iterator[HostFinding]:
    """Yield the services of earlier releases, which may not ask the kernel about the clock."""
    for unit in installed_units("kv"):
        calls = unit.values("SystemCallFilter")
        if calls and "adjtimex" not in calls:
            what = f"{unit.name} is from an earlier release, and cannot tell whether the clock has been set"
            yield HostFinding("info", "clock", what, f"run {unit.install_command()}")


def _stale_drop_ins() -> Iterator[HostFinding]:
    """Yield the drop-ins that release 1.0.0 has advised, and whatever names a unit that a house has replaced."""
    for file in ordering_drop_ins():
        what = f"{file} delays the start of {file.parent.stem}, and can keep a service from starting"
        way = f"run sudo rm {file} && sudo systemctl daemon-reload; kv agent install then prints its replacement"
        yield HostFinding("warning", "programs", what, way)
    for installation in Installation.all():
        for house in (unit for unit in installation.nodes if unit.is_of_house):
            edit = typed_systemctl(house.places, "edit", house.name)
            for file in house.places.orphaned_drop_ins():
                way = f"add what you still need with {edit}, and delete that file"
                yield HostFinding("warning", "programs", f"{file} no longer applies, since a house is one service", way)
            for file, gone in house.places.orphaned_dependencies():
                if house.name in file.read_text(errors="replace"):
                    continue  # it is written for both forms
                way = f"write {house.name} there instead, and run {typed_systemctl(house.places, 'daemon-reload')}"
                yield HostFinding("warning", "programs", f"{file} names {gone}, but a house is one service", way)


def _nodes_beside_a_house() -> Iterator[HostFinding]:
    for installation in Installation.all():
        if not installation.is_house:
            continue
        for unit in (unit for unit in installation.outside_house if unit.node):
            what = f"the node {unit.node} is installed beside the house, which does not have its data or its logins"
            remove = typed(installation.places, "node", "uninstall", unit.node)
            yield HostFinding(
                "warning", "node", what, f"to get them back, see docs/how-to/upgrade-from-0.md; or run {remove}"
            )


async def _mismatches(client: Client | None) -> list[HostFinding]:
    """Return the differences between what is installed and what runs."""
    installer = Installation.of_this_host().installer
    findings = [HostFinding(level, "programs", problem, remedy) for level, problem, remedy in installer.mismatches()]
    if client is not None and not installer.shares_machine:
        with suppress(KvError):
            if skew := installer.version_mismatch(await client.status()):
                findings.append(HostFinding(skew.level, "upgrade", skew.problem, skew.remedy))
    return findings
