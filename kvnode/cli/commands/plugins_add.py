"""``kv plugins add`` and ``kv plugins remove``."""

from __future__ import annotations

import json
import re
import sys

import anyio
import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.commands.plugins import Plugin, installed, show
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain


@command(
    "add",
    local=True,
    examples=("kv plugins add ./kvnode-agent-boiler", "kv plugins add git+https://git.example/boiler.git"),
)
@click.argument("packages", metavar="PACKAGE...", nargs=-1, required=True)
async def add(console: Console, packages: tuple[str, ...]) -> int:
    """Install or upgrade plug-ins on this machine, and check that they load.

    PACKAGE is anything that pip installs: a name, a wheel, a folder such as ./boiler, or a git URL. Plug-ins stay
    installed when kvnode is upgraded. They run with your rights, so add only packages that you trust.
    """
    from kvnode.service import plugins

    complain("installing with pip")
    # To pip, the bare name of a folder means a package of that name on PyPI, which may be a stranger's.
    plugins.add([await _local_first(name) for name in packages])
    # Only a new interpreter sees the new packages.
    check = [sys.executable, "-P", "-m", "kvnode", "plugins", "--check", "--format", "jsonl"]
    rows = map(json.loads, (await anyio.run_process(check, check=False, stderr=None)).stdout.splitlines())
    found = [Plugin(*(row[field] for field in Plugin._fields)) for row in rows if row["package"] != "kvnode"]
    if not found:
        complain("installed, but it provides no agent, command, demo or page")
    return show(console, found, check=True)


async def _local_first(name: str) -> str:
    return f"./{name}" if "/" not in name and await anyio.Path(name, "pyproject.toml").exists() else name


@command("remove", local=True, examples=("kv plugins remove kvnode-agent-boiler",))
@click.argument("packages", metavar="PACKAGE...", nargs=-1, required=True)
async def remove(console: Console, packages: tuple[str, ...]) -> None:
    """Uninstall plug-ins from this machine. Stop their services first, with kv agent uninstall."""
    from kvnode.service import plugins

    known = {_normalized(plugin.package) for plugin in installed(check=False)} - {"kvnode"}
    for name in packages:
        if _normalized(name) not in known:
            raise CliError(f"{name} is not a plug-in; installed: {', '.join(sorted(known)) or 'none'}", Exit.NOT_FOUND)
    plugins.remove(packages)
    console.output().one({"removed": list(packages)}, lambda: f"removed {', '.join(packages)}")


def _normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()
