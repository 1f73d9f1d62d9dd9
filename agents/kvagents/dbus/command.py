"""``kv dbus``: explore and bind Victron and other D-Bus services."""

from __future__ import annotations

import json
import re
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.dbus.access import Address
from kvagents.framework import Config, Failed, first_error, shown, values_below
from kvagents.framework.cli.agent_names import check_agent_name
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    DurationParam,
    PathParam,
    Unreachable,
    ValueParam,
    load_kind,
    usage_errors,
)
from kvagents.framework.cli.storing import warn_of_entry
from kvnode.core.path import Path

dbus: Final = AgentGroup(
    "dbus",
    help="Victron GX devices and D-Bus services.",
    examples=("kv dbus scan --bus mqtt:host=venus.local", "kv dbus bind cerbo vebus/276/Mode home.inverter.mode"),
)


@dbus.subcommand(
    "scan",
    examples=(
        "kv dbus scan --bus tcp:host=cerbo.lan,port=78",
        "kv dbus scan --bus mqtt:host=cerbo.lan '*/Soc'",
        "kv dbus scan org.bluez /org/bluez/hci0",
    ),
)
@click.argument("name", required=False)
@click.argument("object", required=False)
@click.option("--bus", metavar="ADDRESS", default="system", show_default=True, help="The bus.")
@click.option("--secrets", type=FilePath, metavar="FILE", help="The file with the MQTT password or token.")
async def _scan(console: Console, name: str | None, object: str | None, bus: str, secrets: FilePath | None) -> None:
    """List the devices of a GX device, or the services of a local bus. With NAME, list the items that match it, or the
    members of that service's OBJECT. Needs no node.
    """
    load_kind("dbus")
    from kvagents.dbus.scan import ScanSecrets, scan

    with usage_errors("--bus"):
        address = Address.parse(bus)
    try:
        rows = await scan(address, name, object, ScanSecrets(secrets.parent, secrets) if secrets else None)
    except (Failed, ExceptionGroup) as error:
        failure = first_error(error)
        if not isinstance(failure, Failed):
            raise
        if failure.code == "usage":
            raise click.UsageError(failure.message) from None
        if failure.code == "secrets" and secrets is None:
            raise Unreachable(f"{failure.message}. Name the secrets file with --secrets") from None
        raise Unreachable(failure.message) from None
    headings = [key.upper() for key in rows[0]] if rows else []
    console.show(headings, [([*map(_cell, row.values())], row) for row in rows], empty="nothing found")


def _cell(value: Any) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) and value.isprintable() else shown(value)


@dbus.subcommand(
    "bind",
    examples=(
        "kv dbus bind cerbo battery/512/Soc home.battery.soc --kind battery",
        "kv dbus bind pi web.service home.pi.web --src home.pi.web.set",
        "kv dbus bind pi Connectivity home.pi.net --service org.freedesktop.NetworkManager",
    ),
)
@click.argument("agent")
@click.argument("target")
@click.argument("dest", type=PathParam())
@click.option("--name", type=PathParam(), help="Name of the entry (default: derived from DEST).")
@click.option("--src", type=PathParam(), help="Where commands are read.")
@click.option("--fail-safe", type=ValueParam(), help="The value to set when the cluster is lost.")
@click.option("--repeat", type=DurationParam(), help="Send the last command again this often.")
@click.option("--kind", metavar="KIND", help="What the value means, such as power.")
@click.option("--bus", metavar="ADDRESS", help="The bus, if not the agent's.")
@click.option("--service", metavar="NAME", help="The service that has the property.")
@click.option("--object", metavar="PATH", help="Its object (default: derived from the service).")
@click.option("--interface", metavar="NAME", help="Its interface (default: the service's name).")
async def _bind(console: Console, agent: str, target: str, dest: Path, name: Path | None, **options: Any) -> None:
    """Make AGENT write TARGET to DEST.

    TARGET is an item of a GX device, a systemd unit or, with --service, a property.
    """
    if options["service"]:
        role = "property"
    elif "/" in target:
        role = "item"
    else:
        role = "systemd"
    given = {role: target, "dest": dest, **options}
    entry = {key: str(value) if isinstance(value, Path) else value for key, value in given.items() if value is not None}
    kind = load_kind("dbus")
    root = Path(("agent", "dbus", agent))
    path = root / (name or (re.sub(r"\W+", "_", str(dest)),))
    async with console.client() as client:
        await check_agent_name(client, "dbus", agent)
        entries = await values_below(client, root)
        for problem in kind.plan(Config(root, entries | {path: entry})).problems:
            if path.is_below(problem.path):
                raise click.UsageError(str(problem))
        await warn_of_entry(client, path, entry)
        await client.set(path, entry)
    console.answer({"path": str(path), "value": entry}, f"{path} = {json.dumps(entry, default=str)}")
