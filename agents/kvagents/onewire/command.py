"""``kv onewire``: find and bind 1-Wire devices."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

import asyncclick as click

from kvagents.framework import ROOT, Config, reading_at, values_below
from kvagents.framework.cli.agent_names import check_agent_name
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    ParsedParam,
    PathParam,
    Seconds,
    Unreachable,
    usage_errors,
    warn,
)
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.cli.storing import warn_of_entry
from kvagents.onewire.agent import OneWire
from kvagents.onewire.bus import DeviceError, OwserverSession, ServerError, fake_warning, open_session
from kvagents.onewire.config import DEFAULT_PORT, DEFAULT_SERVER, parse_server
from kvagents.onewire.model import Family, ReadingError, Rom, family_of
from kvagents.onewire.scratchpad import chip_of
from kvnode.client import ABSENT, Client, Expect
from kvnode.core.path import Path

PATH: Final = PathParam()

onewire: Final = AgentGroup(
    "onewire",
    help="Find 1-Wire devices and bind them to paths.",
    examples=("kv onewire scan", "kv onewire bind house 28.67452301EF00 home.attic.temp"),
)


# -- scan ---------------------------------------------------------------------------------------------------------


@onewire.subcommand(
    "scan",
    examples=(
        "kv onewire scan",
        "kv onewire scan --server cellar.lan --dest home.cellar",
        "kv onewire scan --format jsonl",
    ),
)
@click.option(
    "--server", metavar="HOST:PORT", default=f"{DEFAULT_SERVER}:{DEFAULT_PORT}", show_default=True, help="The owserver."
)
@click.option("--dest", type=PATH, help="Suggest paths below this one.")
@listing(("DEVICE", "BUS", "TYPE", "READS", "SETS", "ENTRY"), empty="no devices")
async def _scan(console: Console, server: str, dest: Path | None) -> Rows:
    """List an owserver's devices, including those behind hubs, with their readable and writable quantities and a
    suggested path. Needs no node.
    """
    with usage_errors("--server"):
        host, port = parse_server(server)
    try:
        async with open_session(host, port) as session:
            found = await session.scan()
            if fakes := await session.fakes(found):
                warn(fake_warning(fakes))
            types = {rom: await _type(rom, bus, session) for rom, bus in found.items()}
    except ServerError as error:
        raise Unreachable(f"{error.message}; use --server to choose another") from None
    except DeviceError as error:
        raise click.ClickException(f"owserver cannot list its devices: {error}") from None
    in_order = sorted(found.items(), key=lambda item: (item[1], item[0]))
    return [_found(rom, bus, types[rom], dest) for rom, bus in in_order]


async def _type(rom: Rom, bus: str, session: OwserverSession) -> str:
    """Return the chip's name. In one family, chips can be distinguished only by their memory."""
    family = family_of(rom)
    if family is not None and any(quantity.in_memory for quantity in family.quantities):
        with suppress(DeviceError, ReadingError):
            return chip_of(await session.read(bus, rom, "scratchpad"))
    return "unknown" if family is None else family.name


def _found(rom: Rom, bus: str, kind: str, dest: Path | None) -> tuple[tuple[str, ...], dict[str, Any]]:
    """Return a device's table cells and its machine-readable row, with a suggested entry."""
    family = family_of(rom)
    reads = [q.name for q in family.quantities] if family is not None else []
    sets = [q.name for q in family.quantities if q.writable] if family is not None else []
    entry = _suggested(rom, family, dest)
    shown = str(entry["dest"]) if entry is not None else "-"
    row = {"device": str(rom), "bus": bus, "family": f"{rom.family:02X}", "type": kind, "reads": reads, "sets": sets}
    cells = (str(rom), bus, kind, _listed(reads), _listed(sets), shown)
    return cells, {**row, "path": str(Path([str(rom)])), "entry": entry}


def _suggested(rom: Rom, family: Family | None, dest: Path | None) -> dict[str, Any] | None:
    if family is None or not family.quantities:
        return None
    return {"dest": str((dest or Path(("home", "sensors"))) / str(rom))}


def _listed(names: list[str]) -> str:
    if not names:
        return "-"
    return names[0] if len(names) == 1 else f"{names[0]} ... {names[-1]} ({len(names)})"


# -- bind ---------------------------------------------------------------------------------------------------------


@onewire.subcommand(
    "bind",
    examples=(
        "kv onewire bind house 28.67452301EF00 home.attic.temp",
        "kv onewire bind house 28.67452301EF00 home.attic.temp --name attic",
        "kv onewire bind house 29.67452301EF10 home.pump.on --attr PIO.3 --src home.pump.set",
    ),
)
@click.argument("agent")
@click.argument("device", type=ParsedParam("device", Rom.parse))
@click.argument("dest", type=PATH)
@click.option("--name", type=PATH, help="Name of the entry (default: the id).")
@click.option("--attr", metavar="NAME", help="Bind only this quantity of the device, such as PIO.3.")
@click.option("--src", type=PATH, help="Read commands for a switch from this path.")
@click.option("--state", type=PATH, help="Write the switch's read-back to this path.")
@click.option("--server", metavar="HOST:PORT", help="The owserver, if it differs from the agent's.")
@click.option("--interval", type=Seconds(min=0), metavar="DURATION", help="Time between readings.")
async def _bind(console: Console, agent: str, device: Rom, dest: Path, name: Path | None, **options: Any) -> None:
    """Configure agent AGENT to write the values of DEVICE to DEST. The entry is validated first, and a running agent
    applies it immediately.
    """
    own = {key: str(value) if isinstance(value, Path) else value for key, value in options.items() if value is not None}
    path = ROOT / ("onewire", agent) / (name or Path([str(device)]))
    entry: dict[str, Any] = {"dest": str(dest), **own}
    if name is not None:
        entry["device"] = str(device)
    elif "attr" in own:
        path /= str(own["attr"])
        entry["device"] = str(device)
    async with console.client() as client:
        await check_agent_name(client, "onewire", agent)
        expect = await _check(client, path, entry)
        await warn_of_entry(client, path, entry)
        await client.set(path, entry, timeout=console.timeout_s, expect=expect)
    console.show({"ENTRY": "path", "VALUE": "value"}, [{"path": str(path), "value": entry}])


async def _check(client: Client, path: Path, entry: dict[str, Any]) -> Expect:
    """Validate the new entry, and return the compare-and-set condition for writing it. Raises UsageError."""
    root = Path(path[:3])
    entries = await values_below(client, root)
    agent = OneWire()
    before = agent.plan(Config(root, entries)).problems
    # Include problems that the new entry causes elsewhere, but not those that existed before.
    wrong = [
        p for p in agent.plan(Config(root, {**entries, path: entry})).problems if p.path == path or p not in before
    ]
    if wrong:
        raise click.UsageError(str(wrong[0]))
    reading = await reading_at(client, path)
    return ABSENT if reading is None else reading.dots
