"""Describes the services of ``install`` commands in the terms of a house's file."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path as FilePath
from typing import Any, Final, NamedTuple

from kvhouse.files.compiling import DEFAULT_NAME
from kvhouse.files.folder import SECRETS
from kvhouse.host.hosts import Layout
from kvhouse.host.lineup import BROKER, NODE
from kvhouse.host.option_names import MANAGED
from kvnode.cli.commands.node import SETTINGS
from kvnode.cli.errors import CliError, Exit
from kvnode.client import parse_address
from kvnode.node.config.load import ConfigError, load
from kvnode.service.installation import Installation
from kvnode.service.installed_unit import InstalledUnit

_SERVERS: Final = {"mqtt": BROKER, "web": "web"}


class InstalledProgram(NamedTuple):
    """A service. `key` names it under a host in the house's file."""

    unit: InstalledUnit
    key: str
    options: dict[str, Any]


def installed_programs(installation: Installation, layout: Layout) -> Iterator[InstalledProgram]:
    """Yield the services that a house can take over. One that uses only other hosts' nodes stays. Raises CliError."""
    for unit in installation.outside_house:
        options = {key: value for key, value in unit.options().items() if key not in MANAGED}
        match unit.arguments():
            case ["node", "run", *_] if unit.node == layout.name and "config" in unit.options():
                in_file = _node_options(FilePath(unit.options()["config"]), layout)
                yield InstalledProgram(unit, NODE, in_file | options)
            case ["agent", "run", kind, name, *_] if _uses_this_host(unit, layout):
                usual = layout.folder_of(kind, name) / SECRETS
                if FilePath(secrets := options.pop("secrets", usual)) != usual:
                    how = f"move {secrets} there, and install it again without --secrets"
                    raise CliError(f"in a house, {kind}/{name} reads {usual}; {how}", Exit.REFUSED)
                yield InstalledProgram(unit, kind if name == DEFAULT_NAME else f"{kind}.{name}", options)
            case [server, *_] if server in _SERVERS:
                yield InstalledProgram(unit, _SERVERS[server], options)
            case []:
                how = "let its ExecStart run kv itself, or remove the service"
                raise CliError(f"cannot read the options of {unit.name}; {how}", Exit.REFUSED)


def _uses_this_host(unit: InstalledUnit, layout: Layout) -> bool:
    given = unit.options().get("node", [])
    addresses = [parse_address(text) for text in ([given] if isinstance(given, str) else given)]
    return not addresses or any(
        address.is_loopback or address.host.partition(".")[0] == layout.name for address in addresses
    )


def _node_options(file: FilePath, layout: Layout) -> dict[str, Any]:
    try:
        settings = load(file, env={})
    except ConfigError as error:
        raise CliError(f"{file} is invalid", Exit.USAGE, lines=error.lines) from None
    folder = settings.config.data_dir
    if folder is None or folder.resolve() != layout.data.resolve():
        how = f"stop the node, move its folder there, and correct data in {file}"
        raise CliError(f"a house keeps the store of {layout.name} in {layout.data}; {how}", Exit.REFUSED)
    options = {}
    for key, value, _ in settings.rows():
        option = SETTINGS.get(key, key).replace("_", "-")
        if key in settings.origins and option not in MANAGED:
            options[option] = list(value) if isinstance(value, tuple) else value
    return options
