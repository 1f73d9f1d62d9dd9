"""``kv modbus scan`` and ``identify``: find units and read their identification."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console, Seconds, command, parameters
from kvagents.modbus import sunspec
from kvagents.modbus.commands.lines import ADDRESS, LINE, connected, line_of

if TYPE_CHECKING:
    from kvagents.modbus.bus import Master

OBJECTS: Final = {0: "vendor", 1: "product", 2: "revision", 3: "url", 4: "name", 5: "model", 6: "application"}
"""The object names of Modbus device identification."""
SUNSPEC_BASES: Final = sunspec.BASES
SCAN_WAIT_S: Final = 0.3
COMMON: Final = (("vendor", 2, 16), ("model", 18, 16), ("options", 34, 8), ("revision", 42, 8), ("serial", 50, 16))
"""The strings in SunSpec model 1: name, offset and length in registers."""


@command("scan", examples=("kv modbus scan /dev/ttyUSB0 --baud 9600", "kv modbus scan gateway.lan --units 1-32"))
@parameters(ADDRESS)
@click.option("--units", metavar="A-B", default="1-247", show_default=True, help="The unit IDs to try.")
@parameters(*LINE[1:-1])
@click.option("--wait", type=Seconds(min=0), metavar="DURATION", help=f"The reply timeout (default: {SCAN_WAIT_S}).")
async def scan(console: Console, address: str, units: str, **given: Any) -> None:
    """Find the units that answer at ADDRESS, a gateway or a serial line. Each is asked for holding register 0. Ctrl-C
    shows those found so far.
    """
    from kvagents.modbus.bus import NoAnswer, Refused

    first, _, last = units.partition("-")
    if not first.isdecimal() or not (last or first).isdecimal() or not int(first) <= int(last or first) <= 255:
        raise click.UsageError(f"--units: expected numbers such as 1-32, not {units!r}")
    rows: list[tuple[tuple[str, str], dict[str, Any]]] = []
    numbers = range(int(first), int(last or first) + 1)
    line = line_of(address, {**given, "wait": given["wait"] or SCAN_WAIT_S})
    is_complete = is_garbled = False
    try:
        async with connected(line) as master:
            with console.progress(len(numbers)) as progress:
                for number in numbers:
                    progress.show(f"unit {number}, {len(rows)} found", number - numbers[0])
                    arrivals = master.arrivals
                    try:
                        await _knock(master, number)
                    except (NoAnswer, Refused) as error:
                        has_stray_bytes = master.arrivals > arrivals and not master.heard_only_adapter
                        is_garbled |= isinstance(error, NoAnswer) and has_stray_bytes
                        continue
                    about = await _about(master, number)
                    text = " ".join(about[key] for key in ("vendor", "product", "model") if key in about)
                    rows.append(((str(number), text or "-"), {"unit_id": number, **about}))
        is_complete = True
    finally:
        if rows or is_complete:  # a whole line takes over a minute, so people press Ctrl-C
            console.show(("UNIT", "DEVICE"), rows, empty="no unit answers")
        if is_garbled:
            check = "--framing" if line.serial is None else "--baud, --parity, and that no two units share an ID"
            click.echo(f"some replies were late or unreadable: raise --wait, or check {check}", err=True)


async def _knock(master: Master, unit: int) -> None:
    """Raise NoAnswer, or the gateway's Refused, if the unit is absent. Its own refusal shows that it is there."""
    from kvagents.modbus.bus import Refused
    from kvagents.modbus.registers import Table

    try:
        await master.read(unit, Table.HOLDING, 0, 1)
    except Refused as error:
        if error.is_from_gateway:
            raise


@command("identify", examples=("kv modbus identify inverter.lan", "kv modbus identify /dev/ttyUSB0 -u 3"))
@parameters(ADDRESS, *LINE)
async def identify(console: Console, address: str, **given: Any) -> None:
    """Show the manufacturer, model and SunSpec models of the device at ADDRESS."""
    unit = given["unit_id"] if given["unit_id"] is not None else 1
    async with connected(line_of(address, given)) as master:
        about: dict[str, Any] = await _about(master, unit)
        models = await _sunspec(master, unit)
        if not about and not models:
            await _knock(master, unit)
    for model in models:
        about |= model.pop("about", {})
    if models:
        about["sunspec"] = models
    lines = [f"{key}: {value}" for key, value in about.items() if key != "sunspec"]
    lines += [f"SunSpec model {m['model']}: {m['length']} registers from {m['register']} on" for m in models]
    console.answer(about, "\n".join(lines) or "the device answers but does not identify itself")


async def _about(master: Master, unit: int) -> dict[str, str]:
    """Query the standard device identification, which few devices support."""
    from pymodbus.pdu.diag_message import PDUreadDeviceInformation

    from kvagents.modbus.bus import NoAnswer, Refused

    try:
        answer: Any = await master.ask(PDUreadDeviceInformation(is_request=True, dev_id=unit, read_code=1))
    except (NoAnswer, Refused):
        return {}
    found = {OBJECTS.get(key, str(key)): value for key, value in answer.information.items()}
    return {key: _text(value) for key, value in found.items() if isinstance(value, bytes) and value}


def _text(value: bytes) -> str:
    return value.decode("utf-8", "replace").strip("\0 ")


async def _sunspec(master: Master, unit: int) -> list[dict[str, Any]]:
    """List the models of a SunSpec device, with the texts of its common ones."""
    from kvagents.modbus.bus import NoAnswer, Refused
    from kvagents.modbus.layout import read_chain
    from kvagents.modbus.registers import Register, Table

    found: list[dict[str, Any]] = []
    with suppress(NoAnswer, Refused):
        chain = await read_chain(master, unit, SUNSPEC_BASES)
        found = [{"model": number, "register": place, "length": length} for number, place, length in chain]
        for model in found:
            if model["model"] == 1:
                words = await master.read(unit, Table.HOLDING, model["register"], min(model["length"] + 2, 66))
                texts = {
                    key: Register(unit, Table.HOLDING, 0, "text", length=size).decode(words[start : start + size])
                    for key, start, size in COMMON
                }
                model["about"] = {key: text for key, text in texts.items() if text}
    return found
