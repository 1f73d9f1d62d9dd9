"""Prepares a host to run: in the foreground, as a simulation, or as systemd services."""

from __future__ import annotations

import asyncio
import os
import sys
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final

from kvhouse import applying, founding, standin, units
from kvhouse.checks import Checked, check
from kvhouse.compiling import Host, House
from kvhouse.foreground import (
    Request,
    Startup,
    announce,
    drop_service_variables,
    listens,
    reporting,
    share_modules,
    start_apart,
    wait_for_points,
)
from kvhouse.hosts import LOOPBACK, WILDCARDS, Layout, Lineup, choose_host, lineup
from kvhouse.supervisor import Supervisor
from kvnode.cli.address import is_served
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.key_files import admin_folder
from kvnode.cli.ports import free_port
from kvnode.cli.session import open_session
from kvnode.cli.settings import GlobalOptions
from kvnode.client import Address, Put, connect
from kvnode.core.path import Path
from kvnode.data.private_files import make_private_folder
from kvnode.store.sqlite import FILE_NAME

PATIENCE_S: Final = 60.0
MAX_SOCKET_BYTES: Final = 103


def _prepare(request: Request, *, user: bool) -> tuple[Checked, Host, Layout, Lineup]:
    house = applying.load(request.folder)
    host = choose_host(house, request.host)
    layout = Layout.of(host.name, os.environ, user=user)
    checked = check(house, is_complete=not host.has_peer and not (layout.data / FILE_NAME).exists())
    founding.read_secrets(request.folder, house)
    programs = lineup(house, host, request.folder, layout, free_port=free_port if request.free_ports else None)
    for path in (layout.socket, *(layout.socket_of(service.user) for service in programs.services)):
        if len(os.fsencode(path)) > MAX_SOCKET_BYTES:
            raise usage(f"{path} is too long for a socket; set XDG_STATE_HOME or XDG_RUNTIME_DIR to a shorter folder")
    return checked, host, layout, programs


def _provide(request: Request, house: House, host: Host, layout: Layout, programs: Lineup) -> None:
    """Create a host's keys, secrets and folders."""
    make_private_folder(layout.places.state)
    layout.places.make_agents_folder()
    founding.give_key(host, layout, request.invitation, programs.url)
    founding.give_secrets(request.folder, house, host, layout)
    if layout.places.user:
        make_private_folder(layout.socket.parent)
    for service in programs.services:
        folder = layout.socket_of(service.user).parent
        make_private_folder(layout.data / folder.relative_to(layout.data).parts[0])
        make_private_folder(folder)
        if not layout.places.user:
            folder.chmod(0o755)


async def _apply_first(house: House, host: Host, folder: FilePath, node: FilePath) -> None:
    """Apply the house to a new cluster. Later starts never do, so that an old checkout cannot roll it back."""
    if host.has_peer:
        return
    settings = GlobalOptions()
    settings.node, settings.timeout_s = f"unix:{node}", PATIENCE_S
    async with open_session(settings) as link:
        tree = await applying.read_tree(link, house.entries)
        try:
            plan = applying.make_plan(house, tree)
            if tree.record is None:
                applying.refuse_drift(plan)
                await applying.apply(link, plan)
            elif plan.size:
                complain(f"the tree differs from {folder}; see kv plan {folder}")
        except CliError as error:
            if not tree.rows:
                raise
            complain(f"the tree is left as it is ({error}); see kv plan {folder}")


def _local(address: Address) -> tuple[str, int]:
    return LOOPBACK if address.host in WILDCARDS else address.host, address.port


def _refuse_if_taken(layout: Layout, programs: Lineup) -> None:
    if is_served(layout.socket):
        raise CliError(f"{layout.name} is up already, at unix:{layout.socket}", Exit.REFUSED)
    for name, address in programs.listeners.items():
        if listens(_local(address)):
            how = f'stop it, set {name}: {{listen: "HOST:PORT"}} under hosts, or add --free-ports'
            raise CliError(f"another program listens on {address}; {how}", Exit.REFUSED)


def _points(checked: Checked, programs: Lineup) -> dict[str, dict[str, str]]:
    """Return the planned points of a host's agents, for :class:`Startup`."""
    found: dict[str, dict[str, str]] = {}
    for path, source in checked.survey.points.items():
        entry = source.config
        if Path(entry[:3]) in programs.agents:
            while len(entry) > 3 and entry not in checked.house.entries:
                entry = entry.parent
            found.setdefault(source.agent, {})[str(path)] = str(entry)
    return found


def _startup(checked: Checked, layout: Layout, programs: Lineup) -> Startup:
    is_hidden = layout.places.user and layout.runtime is None
    return Startup(
        programs.node,
        str(layout.socket),
        {name: one.words for name, one in programs.servers.items()},
        {f"{one.kind}/{one.name}": one.words for one in programs.agents.values()},
        _points(checked, programs),
        {name: _local(address) for name, address in programs.listeners.items()},
        f"for other commands: export KV_NODE=unix:{layout.socket}" if is_hidden else "",
        programs.up_line(layout.name),
        str(admin_folder() / founding.LINK_FILE),
    )


def set_up(request: Request) -> tuple[Startup, Callable[[], None]]:
    """Prepare a host for the foreground. Returns its programs, and what to call once its node is up."""
    checked, host, layout, programs = _prepare(request, user=True)
    house, startup = checked.house, _startup(checked, layout, programs)
    _refuse_if_taken(layout, programs)
    _provide(request, house, host, layout, programs)
    return startup, lambda: asyncio.run(_apply_first(house, host, request.folder, layout.socket))


async def _set_all(node: FilePath, values: Mapping[Path, Any]) -> None:
    if values:
        async with connect(f"unix:{node}") as client:
            await client.batch([Put(path, value) for path, value in values.items()])


def simulate(request: Request) -> int:
    """Run all agents of a house in a scratch folder, with stand-ins for their devices. Raises CliError."""
    house = applying.load(request.folder)
    checked = check(house)
    host = Host(choose_host(house, request.host).name if request.host else next(iter(house.hosts)))
    host.agents = dict.fromkeys(house.agents)
    usual = Layout.of(host.name, os.environ)
    drop_service_variables()
    share_modules()
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch, Supervisor() as supervisor:
        os.environ.update(XDG_STATE_HOME=scratch, XDG_CONFIG_HOME=scratch)
        for name in [name for name in os.environ if name.startswith("KVNODE_")]:  # such as peers
            del os.environ[name]
        layout = Layout.of(host.name, os.environ)
        if is_served(usual.socket):  # the real house is running
            layout = replace(layout, runtime=None)
        make_private_folder(layout.socket.parent)
        programs = lineup(house, host, request.folder, layout, free_port=free_port, is_secured=False)
        agents: dict[str, Callable[[], int]] = {
            f"{one.kind}/{one.name}": partial(standin.main, one.kind, one.words[3:]) for one in programs.agents.values()
        }

        def apply() -> None:
            asyncio.run(_apply_first(house, host, request.folder, layout.socket))
            asyncio.run(_set_all(layout.socket, standin.first_inputs(checked)))

        startup = _startup(checked, layout, programs)
        if code := start_apart(
            supervisor, startup, partial(supervisor.run_once, "apply", partial(reporting, apply)), agents
        ):
            return code
        complain("this is a simulation: no device is opened, no message is sent, and nothing is kept")
        announce(startup)
        supervisor.keep_running()
    return Exit.OK


def install(request: Request, *, user: bool, start: bool, dry_run: bool) -> int:
    """Install a host's programs as systemd services, and remove those that it no longer has. Raises CliError."""
    checked, host, layout, programs = _prepare(request, user=user)
    house = checked.house
    wanted = units.wanted_units(layout, programs)
    if dry_run:
        sys.stdout.write(units.describe(layout.places, wanted))
        return Exit.OK
    units.check_possible(layout.places, wanted, start=start)
    if not (layout.places.units / next(iter(wanted))).exists() and start:
        _refuse_if_taken(layout, programs)
    _provide(request, house, host, layout, programs)

    def apply() -> None:
        asyncio.run(_apply_first(house, host, request.folder, layout.socket))

    for line in units.install(layout.places, wanted, apply, start=start):
        sys.stdout.write(f"{line}\n")
    if start:
        startup = _startup(checked, layout, programs)
        units.wait_for({name: partial(listens, address) for name, address in startup.listeners.items()}, PATIENCE_S)
        wait_for_points(startup, {})
        announce(startup)
    return Exit.OK
