"""Lists what a house's programs need of their host, for ``kv doctor`` and ``kv up``."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path as FilePath
from typing import Any

from kvagents.framework.cli.host_needs import SERVERS, needs_of_agent, needs_of_server
from kvagents.framework.running import registry
from kvagents.framework.running.run import machine_of
from kvagents.framework.running.survey import by_agent
from kvhouse.files.folder import SECRETS
from kvhouse.host.broker_files import usable
from kvhouse.host.hosts import (
    LOOPBACK,
    PORTS,
    SETTINGS_SUFFIX,
    Layout,
    Settings,
    choose_host,
    lineup,
    root_of,
)
from kvhouse.host.lineup import NODE, Description, Lineup, lineup_file, read_lineup
from kvhouse.planning import applying, roster
from kvhouse.programs.launching import BadOption, node_settings, option_texts
from kvnode.cli.connecting.address import is_served
from kvnode.cli.errors import CliError, usage
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.node.diagnosis.needs import needs_of_node
from kvnode.service.install import Places
from kvnode.service.installed_unit import InstalledUnit
from kvnode.service.needs import DeviceFile, Need, ProgramNeeds, SecretFile, ServiceAccount, new_account
from kvnode.service.unit import HouseUnit
from kvnode.service.whereabouts import sudo


def needs_of_host(
    folder: FilePath, layout: Layout, programs: Lineup, entries: Mapping[Path, Any], *, as_installed: bool = False
) -> list[ProgramNeeds]:
    """Return the needs of a host's programs: as they would start now or, with `as_installed`, as their service runs."""
    agents = by_agent(entries)
    is_up = is_served(layout.socket)
    install = sudo("up", str(folder.absolute()), "--install")
    all_needs = [ProgramNeeds("kv up", [SecretFile(folder / SECRETS, is_optional=True)])] if layout.places.user else []
    for name, program in programs.programs.items():
        try:
            label, needs = _needs_of(name, program, agents)
        except (BadOption, registry.RegistryError, ValueError):
            continue  # kv plan reports these
        own = layout.places.state if name == NODE else layout.places.agents / program.folder
        classes = [need.device_class for need in needs if isinstance(need, DeviceFile)]
        account = new_account(layout.places, own, classes)
        if as_installed:
            account = _installed_account(layout, name, own) or account
        all_needs.append(ProgramNeeds(label, needs, account, may_be_running=is_up, install=install))
    return all_needs


def _installed_account(layout: Layout, name: str, folder: FilePath) -> ServiceAccount | None:
    """Return the account that a program has in the host's system service, if it runs there."""
    installed = read_lineup(layout.last_lineup)
    if installed is None or name not in installed.programs:
        return None
    process = installed.programs[NODE if installed.programs[name].is_shared else name]
    with suppress(OSError):  # it has been uninstalled
        of_unit = _unit_of(layout).account(folder)
        if of_unit is not None and process.account is not None:
            return replace(of_unit, groups=of_unit.groups.union(process.account.groups))
    return None


def _unit_of(layout: Layout) -> InstalledUnit:
    return InstalledUnit(layout.places, HouseUnit(layout.name).file_name)


def _needs_of(name: str, program: Description, agents: Mapping[Path, Mapping[Path, Any]]) -> tuple[str, list[Need]]:
    if name == NODE:
        without_key = Description(NODE, "", program.options | {"insecure": True, "mdns": False})
        return "the node", needs_of_node(node_settings(without_key).config)
    if program.name:
        kind = registry.load(program.kind, to_plan=True)
        machine = machine_of(kind, program.name, option_texts(program))
        return name, needs_of_agent(kind, program.name, agents.get(root_of(name), {}), machine)
    server = program.folder
    return (SERVERS[server], needs_of_server(server, program.options)) if server in SERVERS else (name, [])


async def of_houses(client: Client | None, folder: FilePath | None) -> list[ProgramNeeds]:
    """List the programs of the house in `folder`, or else of those that this host has run. Raises CliError."""
    if folder is not None:
        return _of_folder(folder)
    all_needs = []
    for layout, saved in _saved_hosts():
        is_asked = client is None or client.node == layout.name
        if is_asked and (is_served(layout.socket) or layout.places.house_units()):
            with suppress(CliError):  # the steward reports mistakes in the files
                all_needs += _of_files(FilePath(saved.folder), saved, is_user=layout.places.user)
    return all_needs


def _of_folder(folder: FilePath) -> list[ProgramNeeds]:
    """Describe a house as it has run. Before its first start, root is taken to want system services."""
    for layout, saved in _saved_hosts():
        if saved.folder == str(folder.absolute()):
            return _of_files(folder, saved, is_user=layout.places.user)
    return _of_files(folder, None, is_user=os.geteuid() != 0)


def _saved_hosts() -> Iterator[tuple[Layout, Settings]]:
    for is_user in (False, True):
        for file in sorted(Places.chosen(is_user).configs.glob(f"*{SETTINGS_SUFFIX}")):
            if (saved := Settings.read(file)) is not None:
                yield Layout.of(saved.name, os.environ, user=is_user), saved


def _of_files(folder: FilePath, saved: Settings | None, *, is_user: bool) -> list[ProgramNeeds]:
    house = applying.load(folder)
    try:
        host = choose_host(house, None if saved is None else saved.name)
    except CliError:  # its advice names an option that the doctor lacks
        hosts = ", ".join(house.hosts)
        way = "start it with kv up --host NAME first, and then run kv doctor"
        raise usage(f"cannot tell which of the house's hosts this machine is ({hosts}); {way}") from None
    layout = Layout.of(host.name, os.environ, user=is_user)
    settings = usable(Settings.of(house, host, folder).after(saved), layout)
    programs = lineup(settings, layout, roster.placement(house)[host.name])
    if _has_free_ports(layout, programs):
        anywhere = settings.at(dict.fromkeys(PORTS, f"{LOOPBACK}:0"))
        programs = lineup(anywhere, layout, roster.placement(house)[host.name])
    return needs_of_host(folder, layout, programs, house.entries, as_installed=True)


def _has_free_ports(layout: Layout, programs: Lineup) -> bool:
    """Return True if the host is installed with ``--free-ports``, or runs on other ports than those of its files."""
    with suppress(OSError):
        return "--free-ports" in _unit_of(layout).arguments()
    running = read_lineup(lineup_file(layout.socket))
    return running is not None and is_served(layout.socket) and running.listeners != programs.listeners
