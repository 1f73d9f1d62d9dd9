"""``kv node install`` and ``uninstall``: run a node as a systemd system or user service.

The code shared by all services is in :mod:`kvnode.service`.
"""

from __future__ import annotations

import grp
import json
import platform
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.address import SERVICE_DIR
from kvnode.cli.command import command
from kvnode.cli.commands.node_install_secure import Securing
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.idle_options import only_with
from kvnode.cli.rows import check_names
from kvnode.service import compose
from kvnode.service import install as service
from kvnode.service.install import InstallPlan, Places, is_below_home
from kvnode.service.unit import STATE, Unit
from kvnode.service.whereabouts import code, sudo

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig

_ORDER: Final = ("name", "data", "listen", "peers", "view", "metered", "http", "insecure", "mdns")
EVERYWHERE: Final = "[::]:27590"


def plan_install(
    places: Places,
    options: Mapping[str, Any],
    config: FilePath | None,
    name: str,
    *,
    start: bool,
    program: str,
    code: Sequence[FilePath] = (),
    devices: Sequence[str] = (),
) -> InstallPlan:
    """Plan the node's service, run by the Python `program`, which needs `code`."""
    files: list[tuple[FilePath, str]] = []
    if config is None:
        config = places.configs / f"{name}.yaml"
        given = {"name": name, "data": str(places.state / name)} | dict(options)
        files.append((config, _yaml(given)))
    if places.compose_node:
        arguments = ["node", "run", "--config", str(config.relative_to(places.state))]
        files.append((places.file_of(Unit(name, ()).file_name), compose.command_text(arguments)))
        passing = ["pass the serial port to the service node, as in override.example.yml"] if devices else []
        return InstallPlan(files, [], [*passing, compose.UP])
    words = [program, "-m", "kvnode", "node", "run", "--config", str(config.absolute())]
    unit = Unit(name, words, places.user, is_below_home(program, code), devices, {g.gr_name for g in grp.getgrall()})
    files.append((places.units / unit.file_name, unit.text()))
    hints = [sudo("status", "--node", f"unix:/run/kvnode/{name}.sock")] if not places.user else []
    if places.user:
        hints = ["loginctl enable-linger, to keep it running after you log out", "kv status"]
    return InstallPlan(files, places.starting(unit.file_name, start=start), hints)


def _yaml(settings: Mapping[str, Any]) -> str:
    """Render the settings as a configuration file, quoting each value so that it is read literally."""
    rows = [f"{key}: {json.dumps(settings[key])}" for key in _ORDER if key in settings]
    return "\n".join(["# Settings of the node, see `kv node run --show-config`.", *rows]) + "\n"


def check_data(places: Places, data: str) -> None:
    """Raise CliError if a system service could not write to `data`. Its user owns only the state folder."""
    if places.user or FilePath(data).is_relative_to(places.state):
        return
    raise usage(f"{data}: a system service must keep its store below {places.state}; mount or link the disk there")


_mode = click.option(
    "--user/--system", "user", default=None, help="Use a user service, or a system service (default for root)."
)


@command(
    "install",
    local=True,
    examples=(
        "kv node install --name attic --secure --invite cellar",
        "kv node install --name cellar --join 7QW2KM-4HXT9B-3M8ZRC --peer attic.lan:27590",
        "kv node install --name cellar --peer attic.lan:27590",
        "kv node install --user --name desk --peer 127.0.0.1:27590",
        "kv node install --name cellar --dry-run",
    ),
)
@click.option("--name", metavar="NAME", help="Name of this node, unique in the cluster.")
@click.option("--data", metavar="DIR", help=f"Data folder (default {STATE}/NAME, or your state folder).")
@click.option("--listen", metavar="HOST:PORT", help="Address for peers and clients (default 127.0.0.1:27590).")
@click.option(
    "--peer", "peers", multiple=True, metavar="HOST:PORT", help="Another node, or serial:PORT. Can be repeated."
)
@click.option("--view", multiple=True, metavar="PATTERN", help="Hold only this part of the tree. Can be repeated.")
@click.option("--metered", is_flag=True, help="Keep idle links quiet; a lost one is noticed later.")
@click.option("--http", metavar="HOST:PORT", help="Serve health and metrics here, on loopback only (default: none).")
@click.option("--insecure", is_flag=True, help="Allow unencrypted connections on a non-loopback --listen address.")
@click.option("--secure", is_flag=True, help="Start a secured cluster, with you as its admin.")
@click.option("--invite", multiple=True, metavar="NAME", help="With --secure: wait for this host. Can be repeated.")
@click.option("--yes", is_flag=True, help="With --secure: do not ask to confirm the recovery code.")
@click.option("--join", metavar="CODE", help="Join the secured cluster of --peer; - prompts for the code.")
@click.option(
    "--invitation",
    type=click.Path(dir_okay=False, path_type=FilePath),
    metavar="FILE",
    help="Join with this file from kv cluster invite, which is then deleted. It needs no network.",
)
@click.option(
    "--config", type=click.Path(dir_okay=False, path_type=FilePath), metavar="FILE", help="Use this configuration file."
)
@_mode
@click.option("--start/--no-start", default=True, help="Start and enable it (default), or only write the files.")
@click.option("--dry-run", is_flag=True, help="Print the files and commands without changing anything.")
async def install(
    console: Console, /, config: FilePath | None, user: bool | None, start: bool, dry_run: bool, **options: Any
) -> None:
    """Install a node as a systemd service that starts now and at boot.

    Writes a configuration file (unless --config names one) and a unit that can access only its own folder and the
    network. The service is restarted if it fails or hangs. If you repeat the command, files and keys are kept.

    With --secure the node starts a secured cluster, and with --join or --invitation it joins one. It then listens on
    all addresses, and announces itself by mDNS, unless you give --listen. Its name defaults to the host name.

    In the service admin of compose/host, this prepares the node's container instead, and needs one of those three.
    """
    only_with("--secure", "--yes")
    places = Places.chosen(user)
    given = {key: value for key, value in options.items() if value not in (None, (), False)}
    securing = Securing(*(options[key] for key in Securing._fields))
    given = {key: value for key, value in given.items() if key not in Securing._fields}
    if places.compose_node:
        _check_for_container(places.compose_node, securing, config, given)
        options["name"] = given["name"] = places.compose_node
    if securing.is_used_up and config is None and (config := _saved_config(places, options["name"])):
        given = {}
    if securing.is_wanted and config is None:
        given = {"name": platform.node().partition(".")[0], "listen": EVERYWHERE} | given
    if securing.invitation is not None and config is None:
        given = securing.with_invited(given, has_name=options["name"] is not None)
    settings = _checked(places, config, given, secured=securing.is_wanted)
    securing.check(settings, start=start)
    name = settings.name
    instead = f"put the node's options into its file, as in hosts: {{{name}: {{node: {{...}}}}}}, and run kv apply"
    service.refuse_on_house(places, instead, Unit(name, ()).file_name)
    if securing.is_wanted and not options["listen"] and find_spec("zeroconf") is not None:
        given["mdns"] = True
    if not places.user and service.RUNNING.is_dir():  # else the files are for another machine
        service.check_readable(config)
    devices = ["serial"] if any(peer.kind == "serial" for peer in settings.peer_addresses) else []
    plan = plan_install(places, given, config, name, start=start, program=sys.executable, code=code(), devices=devices)
    _warn_of_host(places, settings, devices)
    out = console.output()
    if not dry_run:
        if securing.is_wanted:
            service.check_writable(plan, places, ("node", "install"))  # before a code is used up
            unit = Unit(name, ()).file_name
            if await securing.make_keys(settings) and start and (places.units / unit).exists():
                plan = replace(plan, commands=[*plan.commands, places.systemctl("restart", unit)])
            service.write(plan, places, ("node", "install"))
            securing.delete_invitation()
        service.carry_out(plan, places, start=start)
    out.one(plan.as_data(dry_run), lambda: plan.for_people(dry_run))
    if securing.invite and not dry_run:
        is_system_socket = settings.socket == "auto" and not places.user
        console.node = f"unix:{f'{SERVICE_DIR}/{name}.sock' if is_system_socket else settings.socket_path}"
        await securing.wait_for_hosts(console, settings)


def _check_for_container(node: str, securing: Securing, config: FilePath | None, given: Mapping[str, Any]) -> None:
    """Raise CliError for options that the container of the node cannot follow."""
    if given.get("name", node) != node:
        raise usage(f"this machine's node is {node}; to call it {given['name']}, set KV_NAME in .env")
    if config is not None or "data" in given:
        raise usage("a container takes neither --config nor --data; its files are in the KV_DIR of .env")
    if not securing.is_wanted:
        raise usage(f"a node in a container is always secured; install it with {compose.FIRST_STEP}")
    if securing.invite:
        raise usage("--invite needs a started node; leave it out, and use kv cluster invite once the container is up")


def _saved_config(places: Places, name: str | None) -> FilePath | None:
    """Return the settings that an earlier run has written for the named node, or for the only one."""
    files = [file for file in places.configs.glob("*.yaml") if name in (None, file.stem)]
    return files[0] if len(files) == 1 else None


def _warn_of_host(places: Places, config: NodeConfig, devices: Sequence[str]) -> None:
    from kvnode.node.diagnosis.needs import needs_of_node, node_label
    from kvnode.service.host_checks import warnings_before_start
    from kvnode.service.needs import ProgramNeeds, new_account, visible_needs

    is_installed = places.file_of(Unit(config.name, ()).file_name).exists()
    account = new_account(places, places.state, devices)
    needs = visible_needs(places, needs_of_node(config))
    program = ProgramNeeds(node_label(config), needs, account, is_installed, "this command again")
    complain(warnings_before_start([program]))


def _checked(places: Places, config: FilePath | None, options: Mapping[str, Any], *, secured: bool) -> NodeConfig:
    """Validate and return the node's settings, reporting all problems as ``kv node run`` would."""
    from kvnode.node.config.load import ConfigError, load

    if config is not None and options:
        raise usage("--config cannot be combined with other settings; put them in the file")
    flags = {} if config else {"data": str(places.state / str(options.get("name")))} | dict(options)
    if secured:  # the key that permits listening on the network is made later
        flags["insecure"] = True
    try:
        settings = load(config, env={}, flags=flags)
    except ConfigError as exc:
        raise CliError("the configuration is invalid", Exit.USAGE, lines=exc.lines) from None
    for warning in settings.warnings:
        complain(f"warning: {warning}")
    if settings.config.data_dir is not None:
        check_data(places, settings.config.data)
    return settings.config


@command("uninstall", local=True, examples=("kv node uninstall cellar", "kv node uninstall --user desk"))
@click.argument("name")
@_mode
async def uninstall(console: Console, name: str, user: bool | None) -> None:
    """Stop the service of the node NAME and remove its unit.

    Its configuration and store are kept, and their paths printed. If the node will not come back, retire it from
    another node, so that the others do not wait for it.
    """
    check_names([name])
    places = Places.chosen(user)
    service.refuse_on_house(places, "remove all of them with kv up --uninstall", Unit(name, ()).file_name)
    keep = (places.configs / f"{name}.yaml", places.state / name)
    data, text = service.remove(places, Unit(name, ()).file_name, repr(name), keep)
    console.output().one(data, lambda: text)
