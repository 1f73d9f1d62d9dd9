"""``kv modbus devices`` and ``bind``: list device descriptions, and create an entry for a device."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvagents.framework.cli.agent_names import check_agent_name
from kvagents.framework.cli.console import Columns, Console, PathParam, command, parameters, usage_errors
from kvagents.framework.cli.into import INTO, write_into
from kvagents.modbus.commands.lines import ADDRESS, LINE, address_of, attributes_of, device_of, points_of
from kvnode.core.path import Path
from kvnode.service.installation import Installation

if TYPE_CHECKING:
    from kvagents.modbus.descriptions import Description


@command(
    "devices", examples=("kv modbus devices", "kv modbus devices solaredge", "kv modbus devices my-heat-pump.yaml")
)
@click.argument("device", required=False)
async def devices(console: Console, device: str | None) -> None:
    """List the bundled device descriptions, or the points of DEVICE. DEVICE is a name or your own YAML file, which is
    validated.
    """
    from kvagents.modbus.descriptions import DescriptionError, describe, known, named

    if device is None:
        columns: Columns = {"DEVICE": "device", "KIND": "kind", "POINTS": "points", "STATE": _state, "TITLE": "title"}
        console.show(columns, [_row(name, named(name)) for name in known()])
        return
    with usage_errors(sorts=(DescriptionError,)):
        data = device_of(device)
        found = named(data) if isinstance(data, str) else describe(data, "device")
    if console.format == "human":
        tried = f"tried: {found.tried}" if found.tried else "untried: made from the manual alone"
        click.echo(f"{found.title}\n{found.manual}, {found.revision}; {tried}\n{found.notes}".rstrip() + "\n")
    rows = [*(_point(found, path) for path in found.points), *_grouped(found)]
    console.show(("POINT", "REGISTER", "TYPE", "KIND", "SETS"), rows)


def _grouped(device: Description) -> Iterator[tuple[tuple[str, ...], dict[str, Any]]]:
    for name, group in device.groups.items():
        for path, value in group.get("values", {}).items():
            yield (
                (path, f"group {name}", "-", value.get("kind", "-"), ""),
                {"point": path, "group": name, "write": False},
            )
        timeout = group.get("device_timeout")
        sets = f"for {timeout:g} s, then {group.get('after_timeout', 'its default')}" if timeout else "yes, no time-out"
        for path in group.get("commands", {}).values():
            yield (path, f"group {name}", "-", "-", sets), {"point": path, "group": name, "write": True}


def _row(name: str, found: Description) -> dict[str, Any]:
    row = {"device": name, "title": found.title, "kind": found.kind, "points": len(found.points), "tried": found.tried}
    return {**row, "manual": found.manual, "revision": found.revision}


def _state(row: dict[str, Any]) -> str:
    return "tried" if row["tried"] else "untried"


def _point(device: Description, path: Path) -> tuple[tuple[str, ...], dict[str, Any]]:
    point, sets = device.points[path], path in device.writable
    if "sunspec" in point:
        names = point["sunspec"]
        place, type = f"SunSpec {names if isinstance(names, str) else names[0]}", "-"
    else:
        place, type = f"{point.get('register_type', 'holding')} {point['register']}", point.get("type", "u16")
    cells = (str(path), place, type, point.get("kind", "-"), "yes" if sets else "")
    return cells, {"point": str(path), **point, "write": sets}


@command(
    "bind",
    examples=(
        "kv modbus bind house meter meter.lan --device eastron-sdm630 --framing rtu --dest home.meter",
        "kv modbus bind house pump pump.lan --device my-heat-pump.yaml --dest home.pump --src home.pump.set",
    ),
)
@click.argument("agent")
@click.argument("name", type=PathParam())
@parameters(ADDRESS)
@click.option("--device", metavar="NAME|FILE", required=True, help="The device model.")
@click.option("--dest", type=PathParam(), required=True, help="Write values below this path.")
@click.option("--src", type=PathParam(), help="Read commands below this path.")
@parameters(INTO, *LINE)
async def bind(
    console: Console,
    agent: str,
    name: Path,
    address: str,
    device: str,
    dest: Path,
    src: Path | None,
    into: FilePath | None,
    **given: Any,
) -> None:
    """Add the device at ADDRESS to agent AGENT as entry NAME. The points of its description are written below --dest. A
    running agent applies the change immediately.
    """
    points_of(address, (), {**given, "device": device})  # validates the options
    entry: dict[str, Any] = {**address_of(address), "device": device_of(device), "dest": str(dest)}
    entry |= attributes_of(given)
    if src is not None:
        entry["src"] = str(src)
    path = Path(("agent", "modbus", agent)) / name
    if into is not None:
        write_into(console, into, f"modbus-{agent}-{name}", {path: entry})
        return
    async with console.client() as client:
        await check_agent_name(client, "modbus", agent)
        await client.set(path, entry, timeout=console.timeout_s)
    reader = f"modbus/{agent}" if Installation.of_this_host().nodes else f"kv agent run modbus {agent}"
    console.answer({"path": str(path), "value": entry}, f"{path} is written; {reader} reads it")
