"""``kv plugins add`` and ``kv plugins remove``."""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import Final

import anyio
import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.commands.plugins import KINDS, Plugin, installed, show
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.data.system import entry_points
from kvnode.data.system.entry_points import AGENTS, code_stamp
from kvnode.data.system.user_folders import CONTAINERS_LINK, plugin_folders, sandbox

_mode: Final = click.option(
    "--user/--system",
    "user",
    default=None,
    help="Keep a file for your own programs, or for all of this machine (default for root).",
)


@command(
    "add",
    local=True,
    examples=(
        "kv plugins add valves.py",
        "kv plugins add ./kvnode-agent-boiler",
        "kv plugins add git+https://git.example/boiler.git",
    ),
)
@click.argument("plugins", metavar="PLUGIN...", nargs=-1, required=True)
@_mode
async def add(console: Console, plugins: tuple[str, ...], user: bool | None) -> int:
    """Install or replace plug-ins on this machine, check that they load, and restart their agents.

    PLUGIN is an agent in one file, such as valves.py, with its dependencies in the header of a script (PEP 723). If the
    file does not load, nothing changes. Otherwise it is anything that pip installs: a name, a wheel, a folder such as
    ./boiler, or a git URL.

    Plug-ins stay installed when kvnode is upgraded. They run with your rights, so add only those that you trust.
    """
    if _are_files(plugins):
        added = [await _add_file(FilePath(name), user) for name in plugins]
        return show(console, [plugin for plugin in installed(check=False) if _is_agent(plugin, added)], check=True)
    return show(console, await _add_packages(plugins), check=True)


def _are_files(plugins: Sequence[str]) -> bool:
    files = [name for name in plugins if name.lower().endswith(".py")]
    if files and len(files) < len(plugins):
        raise usage("give files and packages in separate commands")
    return bool(files)


def _is_agent(plugin: Plugin, kinds: Sequence[str]) -> bool:
    return plugin.kind == KINDS[AGENTS] and plugin.name in kinds


async def _add_file(file: FilePath, user: bool | None) -> str:
    from kvnode.service.installation import installer_for
    from kvnode.service.plugin_folder import PluginFolder
    from kvnode.service.plugin_places import places_for

    if not await anyio.Path(file).is_file():
        raise usage(f"{file}: no such file")
    places = places_for(user, ["plugins", "add", str(file)])
    kind = PluginFolder.of(places).add_file(file, installer_for(places).check_plugin)
    await _restart_agents([kind])
    return kind


async def _add_packages(packages: Sequence[str]) -> list[Plugin]:
    from kvnode.service import plugins

    stamps = {entry.name: code_stamp(entry.name) for entry in entry_points.installed(AGENTS)}
    complain("installing with pip")
    # To pip, the bare name of a folder means a package of that name on PyPI, which may be a stranger's.
    plugins.add([await _local_first(name) for name in packages])
    # Only a new interpreter sees the new packages.
    check = [sys.executable, "-P", "-m", "kvnode", "plugins", "--check", "--format", "jsonl"]
    rows = map(json.loads, (await anyio.run_process(check, check=False, stderr=None)).stdout.splitlines())
    foreign = [Plugin(*(row[field] for field in Plugin._fields)) for row in rows if row["package"] != "kvnode"]
    of_packages = [plugin for plugin in foreign if not plugin.where.endswith(f"/{plugin.name}.py")]
    if not of_packages:
        complain("installed, but it provides no agent, command, demo or page")
    kinds = [plugin.name for plugin in of_packages if plugin.kind == KINDS[AGENTS] and not plugin.problem]
    if changed := [kind for kind in kinds if code_stamp(kind) != stamps.get(kind)]:
        await _restart_agents(changed)
        if _callers_config().joinpath(CONTAINERS_LINK).is_symlink():
            complain(f"containers get this version of {', '.join(changed)} from their next kv agent install")
    return of_packages


async def _restart_agents(kinds: Sequence[str]) -> None:
    """Let this host's houses, services and containers run the present code of some kinds."""
    from kvnode.service.house_control import wake_houses
    from kvnode.service.installation import Installation

    wake_houses()
    for installation in [] if sandbox(os.environ) else Installation.all():
        if installation.places.user or os.geteuid() == 0:
            for kind in kinds:
                for name in await installation.installer.restart_agents(kind):
                    complain(f"restarted {name}")
    if "SUDO_USER" in os.environ and os.geteuid() == 0:
        for kind in kinds:
            for unit in _callers_config().glob(f"systemd/user/kvagent-{kind}-*.service"):
                complain(f"your own service still runs the old code; run systemctl --user restart {unit.name}")


def _callers_config() -> FilePath:
    """Return the usual folder of settings of the user who has typed the command, with or without sudo."""
    return FilePath(os.path.expanduser(f"~{os.environ.get('SUDO_USER', '')}"), ".config")


async def _local_first(name: str) -> str:
    return f"./{name}" if "/" not in name and await anyio.Path(name, "pyproject.toml").exists() else name


@command("remove", local=True, examples=("kv plugins remove valves.py", "kv plugins remove kvnode-agent-boiler"))
@click.argument("plugins", metavar="PLUGIN...", nargs=-1, required=True)
async def remove(console: Console, plugins: tuple[str, ...]) -> None:
    """Uninstall plug-ins from this machine, named as kv plugins lists their packages.

    First remove their agents, with kv agent uninstall or from the house's files.
    """
    from kvnode.service import plugins as packages

    are_files = _are_files(plugins)
    names = [FilePath(name).name for name in plugins] if are_files else plugins
    known = {_normalized(plugin.package): plugin.package for plugin in installed(check=False)}
    known.pop("kvnode", None)
    for name in names:
        if _normalized(name) not in known:
            choice = ", ".join(sorted(known.values())) or "none"
            raise CliError(f"{name} is not a plug-in; installed: {choice}", Exit.NOT_FOUND)
    if are_files:
        _remove_files([known[_normalized(name)] for name in names])
    else:
        packages.remove(plugins)
    console.output().one({"removed": list(plugins)}, lambda: f"removed {', '.join(plugins)}")


def _remove_files(names: Sequence[str]) -> None:
    from kvnode.service.install import Places
    from kvnode.service.installation import Installation
    from kvnode.service.installed_unit import typed
    from kvnode.service.plugin_folder import PluginFolder

    for installation in Installation.all():
        for name in names:
            for service in installation.installer.agents_of(name.removesuffix(".py")):
                way = typed(installation.places, "agent", "uninstall", *service.arguments()[2:4])
                raise CliError(f"{name} is in use; first run {way}", Exit.REFUSED)
    own = PluginFolder.of(Places.chosen(None))
    for path in [own.path] if sandbox(os.environ) else plugin_folders(os.environ):
        folder = own if path == own.path else PluginFolder(path)
        for name in names:
            if (path / name).exists():
                folder.remove(path / name)


def _normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()
