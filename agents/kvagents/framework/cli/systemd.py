"""Installs an agent or related program as a service, for ``kv agent install`` and ``kv mqtt install``."""

from __future__ import annotations

import json
import os
import platform
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.admitting import ask_for_server, may_admit
from kvagents.framework.cli.console import Console, Unreachable, console_of, is_node_busy, warn
from kvagents.framework.cli.host_needs import SERVERS, needs_of_server
from kvnode.client import KvError, Unavailable, parse_address
from kvnode.service import install
from kvnode.service.host_checks import warnings_before_start
from kvnode.service.install import InstallPlan, Places
from kvnode.service.installation import installer_for
from kvnode.service.installer import Service
from kvnode.service.needs import Need, ProgramNeeds, new_account
from kvnode.service.unit import AgentUnit
from kvnode.service.whereabouts import sudo

_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")

MODE: Final = click.Option(
    ["--user/--system", "user"],
    default=None,
    help="Use a user service, or a system service (default for root).",
)
START: Final = click.Option(
    ["--start/--no-start"], default=True, help="Start and enable the service (default), or only write the files."
)
DRY_RUN: Final = click.Option(["--dry-run"], is_flag=True, help="Print what would be done, and do nothing.")


def check_name(name: str) -> str:
    """Check that the name, if any, is valid for a unit and a folder. Raises UsageError."""
    if name and not _NAME.fullmatch(name):
        raise click.UsageError(
            f"{name!r} cannot be the name of a service: use up to 63 letters, digits, '.', '_' and '-', "
            "starting with a letter or digit"
        )
    return name


def folder_of(places: Places, kind: str, name: str) -> FilePath:
    """Return the agent's local data folder."""
    return places.agents / AgentUnit(kind, name, ()).folder


async def plan_service(
    console: Console, places: Places, service: Service, *, start: bool, hints: Sequence[str] = ()
) -> InstallPlan:
    """Plan the installation of the service. Warns if it loses an option, or would run another version."""
    installer = installer_for(places)
    if earlier := installer.service(service.unit):
        kept = {"--data", *service.words}
        if lost := [f"--{key}" for key in earlier.options() if f"--{key}" not in kept]:
            warn(f"this drops {', '.join(lost)}; the service was installed with: {earlier.install_command()}")
    if not installer.shares_machine:
        with suppress(KvError, OSError, click.ClickException):
            async with console.client() as client:
                status = await client.status()
            if mismatch := installer.version_mismatch(status):
                warn(f"{mismatch.problem}; {mismatch.remedy}")
    return installer.plan(service, start=start, hints=hints)


def warn_of_host(places: Places, service: Service, program: str, needs: Sequence[Need]) -> None:
    """Say what this machine lacks for a service that is about to be installed."""
    installer = installer_for(places)
    account = new_account(places, folder_of(places, service.kind, service.name), service.devices)
    is_installed = installer.service(service.unit) is not None
    needs = installer.visible_needs(needs)
    install = "this command again"
    for line in warnings_before_start([ProgramNeeds(program, needs, account, is_installed, install)]).splitlines():
        click.echo(f"kv: {line}", err=True)


def check_readable(places: Places) -> None:
    """Raises ServiceError if the system's service could not read this program."""
    if not places.user and install.RUNNING.is_dir():  # else the files are for another machine
        install.check_readable(None)


def refuse_own_files(places: Places, service: Service, given: Mapping[str, str | None]) -> None:
    """Raise ServiceError or UsageError for files outside a service's folder, if it cannot access them.

    For any service, ``--data`` must name that folder.
    """
    folder = folder_of(places, service.kind, service.name)
    for option, path in given.items():
        if path is not None:
            installer_for(places).check_file(service, option, path)
    if (data := given.get("--data")) is not None and FilePath(data) != folder:
        raise click.UsageError(f"--data: the service always keeps its files in {folder}")


def words_of(params: Sequence[click.Parameter], given: Mapping[str, Any]) -> list[str]:
    """Turn parsed options back into a command line, without defaults and without ``--data``."""
    words: list[str] = []
    for param in params:
        value = given.get(param.name or "")
        if param.name == "data" or value in (None, False, (), param.default):
            continue
        for one in value if isinstance(value, tuple) else (value,):
            words += [param.opts[0]] if one is True else [param.opts[0], str(one)]
    return words


def _as_options(params: Sequence[click.Parameter], given: Mapping[str, Any]) -> dict[str, Any]:
    """Turn parsed options into those of a house's file, without defaults and without the ones that the house sets."""
    values = {param: given.get(param.name or "") for param in params if param.name not in ("data", "node")}
    chosen = {param: value for param, value in values.items() if value not in (None, False, (), param.default)}
    return {param.opts[0].removeprefix("--"): value for param, value in chosen.items()}


@dataclass(frozen=True, slots=True)
class HostServer:
    """A server of which each host has one, such as the broker. Its methods are the callbacks of its commands.

    ``kv`` runs it with `words` and `options`. The options in `files` name files, and `launch` checks them all.
    """

    words: Sequence[str]
    options: Sequence[click.Parameter]
    files: Sequence[str]
    launch: Callable[..., object]
    is_operator: bool = False
    first_use: Callable[[Mapping[str, Any], Places, bool], str] | None = None
    """Says how to reach it, from its options, its places, and whether the cluster is secured."""

    async def install(self, ctx: click.Context, user: bool | None, start: bool, dry_run: bool, **given: Any) -> None:
        """Install the service, and print what was done."""
        console, places, kind = console_of(ctx), Places.chosen(user), self.words[0]
        server_name = "broker" if kind == "mqtt" else kind
        line = f"{server_name}: {json.dumps(_as_options(self.options, given))}"
        install.refuse_on_house(places, f"write {line} under this host in the house's file, and run kv apply")
        given |= {key: os.path.abspath(given[key]) for key in self.files if given[key]}  # noqa: ASYNC240  # no I/O
        server = Service(kind, "", [*self.words, *words_of(self.options, given)], by=f"kv {kind}", needs_data=True)
        refuse_own_files(places, server, {f"--{key.replace('_', '-')}": given[key] for key in self.files})
        self.launch(**given | {"data": str(folder_of(places, kind, ""))})  # only checks the options
        if kind in SERVERS:
            options = {key.replace("_", "-"): value for key, value in given.items()}
            warn_of_host(places, server, SERVERS[kind], needs_of_server(kind, options))
        hints: list[str] = []
        if not dry_run:
            check_readable(places)
            wait = start and sys.stdin.isatty()
            hints = await give_key(console, places, kind, "", operator=self.is_operator, wait=wait)
        plan = await plan_service(console, places, server, start=start, hints=hints)
        if not dry_run:
            if self.first_use is not None:
                plan = replace(plan, hints=[*plan.hints, self.first_use(given, places, await is_secured(console))])
            plan = await installer_for(places).carry_out(plan, start=start, words=(kind, "install"))
        console.answer(plan.as_data(dry_run), plan.for_people(dry_run))

    async def uninstall(self, ctx: click.Context, user: bool | None) -> None:
        """Stop the service and remove its unit."""
        console_of(ctx).answer(*await remove_service(Places.chosen(user), self.words[0], ""))
        await report_remaining_access(console_of(ctx), self.words[0], "")


async def remove_service(places: Places, kind: str, name: str) -> tuple[object, str]:
    """Stop the service and remove its unit, but not its folder. Return machine- and human-readable reports."""
    unit = AgentUnit(kind, check_name(name), ()).file_name
    instead = "remove the agent from the house's files, and run kv apply" if name else "run kv up --uninstall"
    install.refuse_on_house(places, instead, unit)
    return await installer_for(places).uninstall(unit, f"{kind}/{name}".rstrip("/"), [folder_of(places, kind, name)])


async def report_remaining_access(console: Console, kind: str, name: str) -> None:
    """Name the users and pairings that outlast a service, if a node answers."""
    from kvnode.cli.trust.access import report_remains_of_agent

    with suppress(KvError, OSError, click.ClickException):
        async with console.client() as client:
            await report_remains_of_agent(client, kind, name)


async def is_secured(console: Console) -> bool:
    """True if a node answers and belongs to a secured cluster. Raises KvError if one runs, but cannot be asked."""
    try:
        async with console.client() as client:
            return await client.trust.get() is not None
    except KvError as error:
        if isinstance(error, Unavailable) and is_node_busy(console, error):
            raise
        return "login_required" in error.fields.get("codes", ())
    except (OSError, click.ClickException):
        return False


async def give_key(
    console: Console, places: Places, kind: str, name: str, *, operator: bool = False, wait: bool = False
) -> list[str]:
    """In a secured cluster, make the service a user with a key in its folder. Returns what is left to do by hand.

    With `wait`, a server waits for an admin on another host.
    """
    if not await is_secured(console):
        installer = installer_for(places)
        if installer.is_always_secured:
            start = installer.how_to_start()
            raise Unreachable(f"the node is not running, so there is no key to give; start it with {start}")
        return []
    folder = folder_of(places, kind, name)
    with suppress(OSError):  # creating its folder says why
        places.make_agents_folder()
    if await console.enrol(kind, name, folder, operator=operator) is not None:
        return []
    if not name and await may_admit(console):
        return await ask_for_server(console, kind, folder, wait=wait)
    if (folder / "key.pem").exists():
        return []
    return key_hints(kind, name, places, operator=operator, host=await _local_node(console))


async def _local_node(console: Console) -> str:
    """Return the name of the node on this machine, or an empty string if the command does not use one."""
    with suppress(KvError):
        async with console.session() as session:
            address = parse_address(session.address)
            if address.kind == "unix" or address.is_loopback:
                return session.client.node
    return ""


def key_hints(kind: str, name: str, places: Places, *, operator: bool = False, host: str = "") -> list[str]:
    """Return instructions for giving an agent its own user in a secured cluster."""
    folder = str(folder_of(places, kind, name))
    group = re.sub(r"[^A-Za-z0-9_-]", "-", f"{kind}-{name}" if name else kind)
    host = host or platform.node().partition(".")[0]
    user = f"{group}-{host}".replace(".", "-")  # a user has one key, so no two services can share one
    join = ["user", "join", "CODE", "--name", user, "--folder", folder, "--node", "ADMIN-HOST:PORT"]
    restart = places.systemctl("restart", AgentUnit(kind, name, ()).file_name)
    rights = "--operator" if operator else f"--agent {kind}/{name or 'NODE'}"
    rights += f" --group {group}, kv agent admit {kind} {name}" if name else ""
    return [
        f"the cluster is secured, so give the agent a user of its own. As an admin: kv user add {user} --host {host} "
        f"{rights}, kv user invite {user}",
        f"then here: {'kv ' + ' '.join(join) if places.user else sudo(*join)}, "
        f"and {'' if places.user else 'sudo '}{' '.join(restart)}",
    ]
