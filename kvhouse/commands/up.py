"""``kv up``.

Units on users' disks run ``kv up --service``. Those of release 1.0.0 have ``--follow``, which now upgrades them.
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
        "sudo kv up house --install",
        "sudo kv up --uninstall",
        "sudo kv up house --install --host cellar --invitation cellar.invitation",
    ),
)
@folder_argument
@click.option("--host", metavar="NAME", help="The host to run (default: the sole one, or this machine's name).")
@click.option("--invitation", type=FOLDER, metavar="FILE", help="Join with this file from kv cluster invite.")
@click.option("--free-ports", is_flag=True, help="Listen on free ports of 127.0.0.1.")
@click.option("--compact", is_flag=True, expose_value=False, help="Has no effect: every house is compact.")
@click.option("--simulate", is_flag=True, help="Run all agents in a scratch folder, with stand-ins for their devices.")
@click.option("--install", is_flag=True, help="Install a systemd service that runs the house.")
@click.option("--user/--system", "user", default=None, help="Use a user's service, or the system's (default for root).")
@click.option("--start/--no-start", default=True, help="With --install: start it (default), or only write the files.")
@click.option("--dry-run", is_flag=True, help="With --install: print the unit without changing anything.")
@click.option("--stop", is_flag=True, help="Stop the installed service, until the next boot or --install.")
@click.option("--uninstall", is_flag=True, help="Stop and remove the installed service. All data and keys are kept.")
@click.option("--follow", is_flag=True, hidden=True, help="With --install: replace the units of release 1.0.0.")
@click.option("--service", is_flag=True, hidden=True, help="Run as the service that --install writes.")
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
    service: bool = False,
    follow: bool = False,
    stop: bool = False,
    uninstall: bool = False,
) -> AfterLoop:
    """Run this host of the house in DIR: its node, MQTT broker, web interface and agents, until SIGTERM or Ctrl-C.

    The first start founds a secured cluster and applies the house. Later starts run what was last applied, even if the
    files have a mistake. Agents start and stop as kv apply and the page change the house. Each has the rights that it
    needs, and is restarted if it dies or hangs.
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
        no_effect("--host", "--invitation", "--free-ports", when="with --stop or --uninstall")
        if uninstall:
            warn(await uninstall_warnings(Places.chosen(user)))
        return AfterLoop(partial(units.stop, Places.chosen(user), uninstall=uninstall))
    if simulate and (install or invitation):
        raise usage("--simulate cannot be combined with --install or --invitation")
    if not (install or service) and (user is not None or dry_run or not start):
        raise usage("--user, --system, --no-start and --dry-run need --install")
    if simulate:
        _refuse_beside_a_node()
    if user is None:
        user = not install or os.geteuid() != 0
    request = Request(folder, host, invitation, free_ports, simulate, install or service, user)
    if not install:
        return AfterLoop(partial(foreground.run, request))
    from kvhouse.runtime import installing

    if follow:
        return AfterLoop(partial(installing.upgrade, request))
    return AfterLoop(partial(installing.install, request, start=start, dry_run=dry_run))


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
