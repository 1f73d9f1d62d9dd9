"""``kv plugins``: list the entry points of other packages and of the built-in agents."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

import asyncclick as click

from kvnode.cli.command import KvGroup, Lazy
from kvnode.cli.console import Console, console_of
from kvnode.cli.errors import Exit, usage
from kvnode.data.system import entry_points
from kvnode.data.system.entry_points import AGENTS, COMMANDS, DEMOS, PAGES

KINDS: Final = {COMMANDS: "command", AGENTS: "agent", DEMOS: "demo", PAGES: "page"}
"""The display name of each entry point group."""


class Plugin(NamedTuple):
    """An entry point: its kind, name, package and target."""

    kind: str
    name: str
    package: str
    version: str
    where: str
    problem: str = ""
    """The load error. Empty if it loaded or was not checked."""


def installed(*, check: bool) -> list[Plugin]:
    """Return all entry points, sorted. They are imported only if `check` is set."""
    found = []
    for group, kind in KINDS.items():
        for entry in entry_points.installed(group):
            package, version = (entry.dist.name, entry.dist.version) if entry.dist else (entry.module, "")
            problem = _problem(entry) if check else ""
            found.append(Plugin(kind, entry.name, package, version, str(getattr(entry, "file", entry.value)), problem))
    return sorted(found)


def _problem(entry: Any) -> str:
    try:
        entry.load()
    except Exception as exc:  # a third-party package may raise anything
        return " ".join(f"{type(exc).__name__}: {exc}".split())
    return ""


@click.pass_context
async def _list(ctx: click.Context, /, check: bool, cluster: bool) -> int | None:
    console = console_of(ctx)
    if ctx.invoked_subcommand is not None:
        if check or cluster:
            raise usage(f"--check and --cluster cannot be combined with kv plugins {ctx.invoked_subcommand}")
        return None
    if not cluster:
        return show(console, installed(check=check), check=check)
    if check:
        raise usage("--check loads the plug-ins of this machine, so it cannot be combined with --cluster")
    from kvnode.cli.commands.plugins_cluster import show_cluster

    return await show_cluster(console)


plugins: Final = KvGroup(
    "plugins",
    callback=_list,
    invoke_without_command=True,
    params=[
        click.Option(["--check"], is_flag=True, help="Load each plug-in and report failures."),
        click.Option(["--cluster"], is_flag=True, help="List the agents of all machines, with package and version."),
    ],
    lazy={
        "add": Lazy("plugins_add:add", "Install or upgrade plug-ins on this machine."),
        "remove": Lazy("plugins_add:remove", "Uninstall plug-ins from this machine."),
    },
    help="""List the agents, commands, demos and web pages that plug-ins provide, and those of kvnode.

    The exit code is 1 if --check finds one that does not load, or if --cluster finds a configured agent that no
    machine has run.""",
    examples=("kv plugins", "kv plugins --check", "kv plugins --cluster", "kv plugins add valves.py"),
)


def show(console: Console, found: list[Plugin], *, check: bool) -> int:
    """Print the plug-ins, and return the exit code."""
    columns: dict[str, Any] = {
        "KIND": "kind",
        "NAME": "name",
        "PACKAGE": lambda row: f"{row['package']} {row['version']}".rstrip(),
        "WHERE": "where",
    }
    if check:
        columns["STATE"] = lambda row: row["problem"] or "ok"
    console.show(columns, [plugin._asdict() | {"checked": check} for plugin in found])
    return Exit.NOT_FOUND if any(plugin.problem for plugin in found) else Exit.OK
