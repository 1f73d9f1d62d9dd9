"""Brings a host up: in the foreground, as a simulation, or as systemd services."""

from __future__ import annotations

import asyncio
import os
import socket
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from importlib import import_module
from pathlib import Path as FilePath
from typing import Final

from kvhouse import applying, founding, standin, units
from kvhouse.checks import check
from kvhouse.compiling import Host, House
from kvhouse.hosts import LOOPBACK, WILDCARDS, Layout, Lineup, choose_host, lineup
from kvhouse.supervisor import Program, Supervisor, kv
from kvnode.cli.address import is_served
from kvnode.cli.errors import CliError, Exit, complain, explain, unwrap, usage
from kvnode.cli.key_files import admin_folder
from kvnode.cli.ports import free_port
from kvnode.cli.session import open_session
from kvnode.cli.settings import Settings
from kvnode.client import Address
from kvnode.data.private_files import make_private_folder
from kvnode.store.sqlite import FILE_NAME

NODE_STAGE, SERVER_STAGE, AGENT_STAGE = range(3)
PATIENCE_S: Final = 60.0
MAX_SOCKET_BYTES: Final = 103
_SHARED: Final = ("kvagents.framework.cli.agent_commands", "kvnode.security.greeting", "anyio._backends._asyncio")
"""Most programs need these modules. Importing them before the fork saves memory and time."""


@dataclass(frozen=True)
class Request:
    """The arguments of ``kv up``."""

    folder: FilePath
    host: str | None = None
    invitation: FilePath | None = None
    free_ports: bool = False


def _prepare(request: Request, *, user: bool) -> tuple[House, Host, Layout, Lineup]:
    house = applying.load(request.folder)
    host = choose_host(house, request.host)
    layout = Layout.of(host.name, os.environ, user=user)
    check(house, is_complete=not host.has_peer and not (layout.data / FILE_NAME).exists())
    founding.read_secrets(request.folder, house)
    programs = lineup(house, host, request.folder, layout, free_port=free_port if request.free_ports else None)
    for path in (layout.socket, *(layout.socket_of(service.user) for service in programs.services)):
        if len(os.fsencode(path)) > MAX_SOCKET_BYTES:
            raise usage(f"{path} is too long for a socket; set XDG_STATE_HOME or XDG_RUNTIME_DIR to a shorter folder")
    return house, host, layout, programs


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
    settings = Settings()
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


def _reporting(work: Callable[[], object]) -> int:
    """Run a step in a child process, which reports errors as ``kv`` does."""
    try:
        work()
    except Exception as error:
        code, text = explain(unwrap(error))
        complain(text)
        return code
    return Exit.OK


def _listens(address: Address) -> bool:
    with suppress(OSError), socket.create_connection((_local(address.host), address.port), 1):
        return True
    return False


def _local(host: str) -> str:
    return LOOPBACK if host in WILDCARDS else host


def _refuse_if_taken(layout: Layout, programs: Lineup) -> None:
    if is_served(layout.socket):
        raise CliError(f"{layout.name} is up already, at unix:{layout.socket}", Exit.REFUSED)
    for name, address in programs.listeners.items():
        if _listens(address):
            how = f'stop it, set {name}: {{listen: "HOST:PORT"}} under hosts, or add --free-ports'
            raise CliError(f"another program listens on {address}; {how}", Exit.REFUSED)


def _announce(layout: Layout, programs: Lineup) -> None:
    link = admin_folder() / founding.LINK_FILE
    if layout.places.user and layout.runtime is None:
        complain(f"for other commands: export KV_NODE=unix:{layout.socket}")
    if link.exists() and not sys.stdout.isatty():
        complain(f"the login link is in {link}")
    sys.stdout.write(f"{programs.up_line(layout.name)}\n")
    if link.exists() and sys.stdout.isatty():
        sys.stdout.write(f"log in at {link.read_text(encoding='utf-8').strip()}\n")
    sys.stdout.flush()


def _serve(
    supervisor: Supervisor,
    layout: Layout,
    programs: Lineup,
    apply: Callable[[], object],
    agents: dict[str, Callable[[], int]],
) -> int:
    """Start the node, apply the house, and start the rest. Returns the exit code of the apply."""
    node = supervisor.start(Program("node", kv(programs.node), NODE_STAGE))
    supervisor.wait_until(node, partial(is_served, layout.socket))
    if code := supervisor.run_once("apply", partial(_reporting, apply)):
        return code
    servers = [supervisor.start(Program(name, kv(one.words), SERVER_STAGE)) for name, one in programs.servers.items()]
    for name, main in agents.items():
        supervisor.start(Program(name, main, AGENT_STAGE))
    for server in servers:
        supervisor.wait_until(server, partial(_listens, programs.listeners[server.name]))
    return Exit.OK


def _share_modules() -> None:
    for name in _SHARED:
        import_module(name)
    for name in ("STATE_DIRECTORY", "NOTIFY_SOCKET", "WATCHDOG_USEC", "KVNODE_INSECURE"):  # not meant for children
        os.environ.pop(name, None)


def run(request: Request) -> int:
    """Run a host until a signal stops it. Raises CliError."""
    house, host, layout, programs = _prepare(request, user=True)
    _refuse_if_taken(layout, programs)
    _share_modules()
    agents = {f"{one.kind}/{one.name}": kv(one.words) for one in programs.agents.values()}
    with Supervisor() as supervisor:
        provide = partial(_provide, request, house, host, layout, programs)
        code = supervisor.run_once("keys", partial(_reporting, provide)) or _serve(
            supervisor,
            layout,
            programs,
            lambda: asyncio.run(_apply_first(house, host, request.folder, layout.socket)),
            agents,
        )
        if code:
            return code
        _announce(layout, programs)
        supervisor.keep_running()
    return Exit.OK


def simulate(request: Request) -> int:
    """Run all agents of a house in a scratch folder, with stand-ins for their devices. Raises CliError."""
    house = applying.load(request.folder)
    check(house)
    host = Host(choose_host(house, request.host).name if request.host else next(iter(house.hosts)))
    host.agents = dict.fromkeys(house.agents)
    usual = Layout.of(host.name, os.environ)
    _share_modules()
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

        if code := _serve(supervisor, layout, programs, apply, agents):
            return code
        complain("this is a simulation: no device is opened, no message is sent, and nothing is kept")
        _announce(layout, programs)
        supervisor.keep_running()
    return Exit.OK


def install(request: Request, *, user: bool, start: bool, dry_run: bool) -> int:
    """Install a host's programs as systemd services, and remove those that it no longer has. Raises CliError."""
    house, host, layout, programs = _prepare(request, user=user)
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
        units.wait_for({name: partial(_listens, address) for name, address in programs.listeners.items()}, PATIENCE_S)
        _announce(layout, programs)
    return Exit.OK
