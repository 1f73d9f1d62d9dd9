"""``kv node install`` and ``uninstall``: run a node as a systemd service, or in a container.

The code shared by all services is in :mod:`kvnode.service`.
"""

from __future__ import annotations

import json
import platform
from collections.abc import Mapping, Sequence
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.compose_folder import compose_option, plan_containers
from kvnode.cli.arguments.idle_options import only_with
from kvnode.cli.arguments.rows import check_names
from kvnode.cli.command import command
from kvnode.cli.commands.node_install_secure import Securing
from kvnode.cli.connecting.address import DEFAULT_ADDRESS, SERVICE_DIR
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.data.system.small_files import read_text
from kvnode.service import install as service
from kvnode.service.install import InstallPlan, Places
from kvnode.service.installation import installer_for
from kvnode.service.unit import STATE, Unit

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig

_ORDER: Final = ("name", "data", "listen", "peers", "view", "metered", "http", "insecure", "mdns")
EVERYWHERE: Final = "[::]:27590"


def _yaml(settings: Mapping[str, Any]) -> str:
    """Render the settings as a configuration file, quoting each value so that it is read literally."""
    rows = [f"{key}: {json.dumps(settings[key])}" for key in _ORDER if settings.get(key) is not None]
    return "\n".join(["# Settings of the node, see `kv node run --show-config`.", *rows]) + "\n"


def _with_options(file: FilePath, options: Mapping[str, Any]) -> str | None:
    """Return a saved configuration with these options, or None if it has them. Other settings and comments stay."""
    from kvnode.data.text import yaml_text

    text = read_text(file)
    saved = yaml_text.load(text) or {}
    wanted = {key: list(value) if isinstance(value, tuple) else value for key, value in options.items()}
    changes = {key: value for key, value in wanted.items() if saved.get(key) != value}
    if "data" in changes:
        raise CliError(f"--data would leave the store behind; stop the node, move it, and edit {file}", Exit.REFUSED)
    for key, value in changes.items():
        if key in saved:
            complain(f"{key} changes from {json.dumps(saved[key], default=str)} to {json.dumps(value or False)}")
        text = yaml_text.with_entry(text, key, value) or text
    return text if changes else None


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
        "kv node install --secure --compose ~/kvnode-compose",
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
@compose_option
@_mode
@click.option("--start/--no-start", default=True, help="Start and enable it (default), or only write the files.")
@click.option("--dry-run", is_flag=True, help="Print the files and commands without changing anything.")
async def install(
    console: Console,
    /,
    config: FilePath | None,
    user: bool | None,
    start: bool,
    dry_run: bool,
    compose: FilePath | None = None,
    **options: Any,
) -> None:
    """Install a node as a systemd service or a container, which starts now and at boot.

    Writes a configuration file (unless --config names one) and a unit that can access only its own folder and the
    network. The service is restarted if it fails or hangs. If you repeat the command, it changes only the
    options that you give, and restarts the node. Its store and keys are kept.

    With --secure the node starts a secured cluster, and with --join or --invitation it joins one. It then listens on
    all addresses, and announces itself by mDNS, unless you give --listen. Its name defaults to the host name.

    With --compose, this machine runs containers from now on, and all install commands start one instead of a service.
    A node in a container is always secured, so it first needs one of those three options. --data then names the folder
    for all of this machine's data (default ~/kvdata).
    """
    only_with("--secure", "--yes")
    given = {key: value for key, value in options.items() if value not in (None, (), False)}
    securing = Securing(*(options[key] for key in Securing._fields))
    given = {key: value for key, value in given.items() if key not in Securing._fields}
    setup = None
    if compose is not None:
        setup = plan_containers(compose, _wanted_name(securing, given), given.pop("data", None), user=user)
    places = Places.chosen(user)
    installer = installer_for(places)
    installer.check_node(
        is_secured=securing.is_wanted or bool(installer.nodes()),
        has_own_files=config is not None or "data" in given,
        invites=bool(securing.invite),
    )
    if config is None:
        settings, config, files = _configure(places, securing, given)
    elif given:
        raise usage("--config cannot be combined with other settings; put them in the file")
    else:
        settings = _checked(places, config, {}, secured=securing.is_wanted)
        files = []
    securing.check(settings, start=start)
    name = settings.name
    instead = f"put the node's options into its file, as in hosts: {{{name}: {{node: {{...}}}}}}, and run kv apply"
    service.refuse_on_house(places, instead, Unit(name, ()).file_name)
    if not places.user and service.RUNNING.is_dir():  # else the files are for another machine
        service.check_readable(None if files else config)
    ports = [peer.path for peer in settings.peer_addresses if peer.kind == "serial"]

    def planned(*, restart: bool) -> InstallPlan:
        plan = installer.plan_node(name, config, ports, start=start, restart=restart)
        return replace(plan, files=[*files, *plan.files])

    plan = planned(restart=bool(files))
    _warn_of_host(places, settings, ["serial"] if ports else [])
    out = console.output()
    if not dry_run:
        if setup is not None:
            setup.write()
            installer = installer_for(places)
        if securing.is_wanted:
            service.check_writable(plan, places, ("node", "install"))  # before a code is used up
            if await securing.make_keys(settings):
                plan = planned(restart=True)
        service.write(replace(plan, files=files), places, ("node", "install"))
        securing.delete_invitation()
        rest = replace(plan, files=plan.files[len(files) :])
        plan = replace(await installer.carry_out(rest, start=start, words=("node", "install")), files=plan.files)
    if setup is not None and setup.changes:
        plan = replace(plan, files=[(setup.env, setup.changes), *plan.files])
    out.one(plan.as_data(dry_run), lambda: plan.for_people(dry_run))
    if securing.invite and not dry_run:
        is_system_socket = settings.socket == "auto" and not places.user
        console.node = f"unix:{f'{SERVICE_DIR}/{name}.sock' if is_system_socket else settings.socket_path}"
        await securing.wait_for_hosts(console, settings)


def _wanted_name(securing: Securing, given: Mapping[str, Any]) -> str | None:
    """Return the name that --name or an invitation gives to the node."""
    if securing.invitation is not None and not securing.is_used_up:
        given = securing.with_invited(given, has_name="name" in given)
    return given.get("name")


def _configure(
    places: Places, securing: Securing, given: dict[str, Any]
) -> tuple[NodeConfig, FilePath, list[tuple[FilePath, str]]]:
    """Return the node's settings, their file, and that file with its text if it has to be written."""
    given = _named(places, securing, given)
    name = str(given.get("name"))
    file = places.configs / f"{name}.yaml"
    saved = file if file.exists() else None
    if saved is None:
        given = {"data": str(places.state / name)} | given
    settings = _checked(places, saved, given, secured=securing.is_wanted)
    if securing.is_wanted and (saved is None or not settings.encrypted):
        given = {"insecure": None} | given
        if "listen" not in given and (saved is None or settings.listen == DEFAULT_ADDRESS):
            settings = replace(settings, listen=EVERYWHERE)
            given |= {"listen": EVERYWHERE, "mdns": True if find_spec("zeroconf") else None}
    text = _yaml(given) if saved is None else _with_options(saved, given)
    return settings, file, [] if text is None else [(file, text)]


def _named(places: Places, securing: Securing, given: dict[str, Any]) -> dict[str, Any]:
    """Add the node's name to the options, if it has a default, and what an invitation says."""
    installer = installer_for(places)
    if securing.is_used_up and (saved := _saved_config(places, given.get("name"))):
        given = given | {"name": saved.stem}
    elif securing.invitation is not None:
        given = securing.with_invited(given, has_name="name" in given)
    if name := installer.node_name(given.get("name")):
        return given | {"name": name}
    return {"name": platform.node().partition(".")[0]} | given if securing.is_wanted else given


def _saved_config(places: Places, name: str | None) -> FilePath | None:
    """Return the settings that an earlier run has written for the named node, or for the only one."""
    files = [file for file in places.configs.glob("*.yaml") if name in (None, file.stem)]
    return files[0] if len(files) == 1 else None


def _warn_of_host(places: Places, config: NodeConfig, devices: Sequence[str]) -> None:
    from kvnode.node.diagnosis.needs import needs_of_node, node_label
    from kvnode.service.host_checks import warnings_before_start
    from kvnode.service.needs import ProgramNeeds, new_account

    installer = installer_for(places)
    is_installed = installer.service(Unit(config.name, ()).file_name) is not None
    account = new_account(places, places.state, devices)
    needs = installer.visible_needs(needs_of_node(config))
    program = ProgramNeeds(node_label(config), needs, account, is_installed, "this command again")
    complain(warnings_before_start([program]))


def _checked(places: Places, config: FilePath | None, options: Mapping[str, Any], *, secured: bool) -> NodeConfig:
    """Validate and return the node's settings, reporting all problems as ``kv node run`` would."""
    from kvnode.node.config.load import ConfigError, load

    flags = dict(options)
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
    """Stop the service of the node NAME and remove its unit, or all containers of this machine.

    Its configuration and store are kept, and their paths printed. If the node will not come back, retire it from
    another node, so that the others do not wait for it.
    """
    check_names([name])
    places = Places.chosen(user)
    service.refuse_on_house(places, "remove all of them with kv up --uninstall", Unit(name, ()).file_name)
    keep = (places.configs / f"{name}.yaml", places.state / name)
    data, text = await installer_for(places).uninstall(Unit(name, ()).file_name, repr(name), keep)
    console.output().one(data, lambda: text)
