"""``kv up``.

Units on users' disks run ``kv up --install --follow``, so that hidden option must stay.
"""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path as FilePath

import asyncclick as click

from kvhouse.commands.shared import FOLDER, folder_argument
from kvhouse.prompts import warn
from kvnode.cli.arguments.idle_options import no_effect
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, usage
from kvnode.data.system.after_loop import AfterLoop


@command(
    "up",
    local=True,
    examples=(
        "kv up house",
        "kv up house --simulate",
        "kv up house --compact",
        "sudo kv up house --install",
        "sudo kv up --uninstall",
        "sudo kv up house --install --host cellar --invitation cellar.invitation",
    ),
)
@folder_argument
@click.option("--host", metavar="NAME", help="The host to run (default: the sole one, or this machine's name).")
@click.option("--invitation", type=FOLDER, metavar="FILE", help="Join with this file from kv cluster invite.")
@click.option("--free-ports", is_flag=True, help="Listen on free ports of 127.0.0.1.")
@click.option("--compact", is_flag=True, help="Save memory: programs that use no hardware share one process.")
@click.option("--simulate", is_flag=True, help="Run all agents in a scratch folder, with stand-ins for their devices.")
@click.option("--install", is_flag=True, help="Install systemd services instead, and remove those no longer wanted.")
@click.option("--user/--system", "user", default=None, help="Use user services, or system services (default for root).")
@click.option("--start/--no-start", default=True, help="With --install: start them (default), or only write the files.")
@click.option("--dry-run", is_flag=True, help="With --install: print the units without changing anything.")
@click.option("--stop", is_flag=True, help="Stop the installed services, until the next boot or --install.")
@click.option("--uninstall", is_flag=True, help="Stop and remove the installed services. All data and keys are kept.")
@click.option("--follow", is_flag=True, hidden=True, help="With --install: keep the services in step with the tree.")
async def up(
    console: Console,
    folder: FilePath,
    host: str | None,
    invitation: FilePath | None,
    free_ports: bool,
    simulate: bool,
    install: bool,
    user: bool | None,
    start: bool,
    dry_run: bool,
    compact: bool = False,
    follow: bool = False,
    stop: bool = False,
    uninstall: bool = False,
) -> AfterLoop:
    """Run this host of the house in DIR: its node, MQTT broker, web interface and agents, until SIGTERM or Ctrl-C.

    The first start founds a secured cluster and applies the house. Later starts run what was last applied, even if the
    files have a mistake. Agents start and stop as kv apply and the page change the house. Each is a process with the
    rights that it needs, and is restarted if it dies or hangs.
    """
    from kvhouse.host.lineup import Request
    from kvhouse.runtime import foreground
    from kvnode.cli.connecting.address import node_variable
    from kvnode.service.install import Places, refuse_in_sandbox

    node_variable()  # jobs would inherit one that leads out of the sandbox
    if install or stop or uninstall:
        refuse_in_sandbox()
    if stop or uninstall:
        from kvhouse.runtime import units
        from kvhouse.runtime.last_holder import uninstall_warnings

        if install or simulate or dry_run or not start:
            raise usage("--stop and --uninstall cannot be combined with --install, --simulate, --no-start or --dry-run")
        no_effect("--host", "--invitation", "--compact", "--free-ports", when="with --stop or --uninstall")
        if uninstall:
            warn(await uninstall_warnings(Places.chosen(user)))
        return AfterLoop(partial(units.stop, Places.chosen(user), uninstall=uninstall))
    if simulate and (install or invitation):
        raise usage("--simulate cannot be combined with --install or --invitation")
    if compact and simulate:
        raise usage("--compact cannot be combined with --simulate")
    if not install and (user is not None or dry_run or not start):
        raise usage("--user, --system, --no-start and --dry-run need --install")
    if simulate:
        _refuse_beside_a_node()
    if user is None:
        user = not install or os.geteuid() != 0
    request = Request(folder, host, invitation, free_ports, compact, simulate, install, user)
    if follow or not install:
        return AfterLoop(partial(foreground.run, request))
    from kvhouse.runtime import running

    return AfterLoop(partial(running.install, request, start=start, dry_run=dry_run))


def _refuse_beside_a_node() -> None:
    """Raise CliError if a command that is meant for the simulation could reach another node."""
    from kvnode.data.system.user_folders import SANDBOX, sandbox
    from kvnode.service.local_node import other_node

    other = other_node(os.environ)
    if other is None:
        return
    folder = "$PWD/simulation" if sandbox(os.environ) is None else "$(mktemp -d)"
    step = f"export {SANDBOX}={folder}"
    if os.environ.get("KV_NODE"):
        step = f"unset KV_NODE; {step}"
    danger = f"commands for the simulation could reach the node at {other}"
    raise CliError(f"{danger}; in each terminal for the simulation, first run: {step}", Exit.REFUSED)
