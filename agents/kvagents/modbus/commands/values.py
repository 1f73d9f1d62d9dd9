"""``kv modbus read``, ``write`` and ``dump``."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework.cli.console import ValueParam, command, console_of
from kvagents.modbus.commands.lines import ADDRESS, LINE, VALUE, connected, line_of, points_of

if TYPE_CHECKING:
    from kvagents.modbus.config import Point
    from kvagents.modbus.once import Answers

CHUNK: Final = 100
"""Registers that a dump reads at a time."""


async def _read(ctx: click.Context, address: str, register: tuple[str, ...], **given: Any) -> int:
    from kvagents.modbus.once import read_once

    points = {name: point for name, point in points_of(address, register, given).items() if point.input is not None}
    if not points:
        raise click.UsageError(f"{' and '.join(register)} can only be set")
    first = next(iter(points.values()))
    wanted = [found for point in points.values() for found in (point.register, point.factor) if found is not None]
    async with connected(first.line) as master:
        answers = await read_once(master, wanted, first.limits)
    rows = [_row(name, point, answers) for name, point in sorted(points.items(), key=lambda item: _place(item[1]))]
    console_of(ctx).show(("POINT" if given["device"] else "REGISTER", "VALUE", "UNIT"), rows)
    return 1 if all("error" in value for _, value in rows) else 0


def _place(point: Point) -> tuple[str, int, int]:
    return point.register.table.value, point.register.address, point.register.bit or 0


def _row(name: str, point: Point, answers: Answers) -> tuple[tuple[str, str, str], dict[str, Any]]:
    """Return a point's table cells and its machine-readable row."""
    from kvagents.framework.errors import Failed
    from kvagents.modbus.poll import value_of

    about = {"point": name, "register": point.register.address, "register_type": point.register.table.value}
    unit = (point.input.unit if point.input is not None else None) or ""
    needed = {found: answers[found] for found in (point.register, point.factor) if found is not None}
    try:
        for found in needed.values():
            if isinstance(found, Failed):
                raise found
        raw = value_of(point, needed)  # type: ignore[arg-type]  # no failure is left
        value = None if raw is None or point.input is None else point.input.converter.to_tree(raw)
    except Failed as error:
        return (name, f"({error.message.partition(': ')[2] or error.message})", ""), {**about, "error": error.code}
    shown = "-" if value is None else value if isinstance(value, str) else json.dumps(value)
    return (name, shown, unit), {**about, "value": value, "unit": unit or None}


async def _write(ctx: click.Context, address: str, register: str, value: Any, **given: Any) -> None:
    from kvagents.modbus.writes import write_point

    points = points_of(address, (register,), given)
    if len(points) != 1:
        raise click.UsageError("write one point at a time")
    (point,) = points.values()
    if point.output is None:
        raise click.UsageError(f"{register} can only be read")
    async with connected(point.line) as master:
        converter = point.output.converter
        answer = await write_point(master, point, converter.to_device(value))
    found = None if answer is None else converter.to_tree(answer)
    text = "written; it cannot be read back" if found is None else f"{register} is {json.dumps(found)} now"
    console_of(ctx).answer({"point": register, "value": found}, text)


async def _dump(ctx: click.Context, address: str, registers: str, register_type: str, **given: Any) -> None:
    from kvagents.modbus.once import Answers, read_once
    from kvagents.modbus.reads import Limits
    from kvagents.modbus.registers import LAST_ADDRESS, Register, Table

    first, _, last = registers.partition("-")
    if not first.isdecimal() or not last.isdecimal() or not int(first) <= int(last) <= LAST_ADDRESS:
        raise click.UsageError(f"expected the first and the last register, such as 0-199, not {registers!r}")
    table, unit = Table(register_type.lower()), given["unit_id"] if given["unit_id"] is not None else 1
    console, found = console_of(ctx), Answers()
    places = range(int(first), int(last) + 1)
    async with connected(line_of(address, given)) as master:
        with console.progress(len(places)) as progress:
            for start in places[::CHUNK]:
                progress.show(f"{table.value} {start}", start - places[0])
                chunk = [Register(unit, table, place) for place in places[start - places[0] :][:CHUNK]]
                found |= await read_once(master, chunk, Limits(CHUNK))
    words = {register.address: answer[0] for register, answer in found.items() if not isinstance(answer, Exception)}
    rows = [_dumped(place, words, table) for place in sorted(words)]
    headings = ("REGISTER", "VALUE") if table.has_bits else ("REGISTER", "HEX", "U16", "S16", "S32", "F32", "TEXT")
    console.show(headings, rows, empty="the device has none of these registers")


def _dumped(place: int, words: dict[int, int], table: Any) -> tuple[tuple[str, ...], dict[str, Any]]:
    """Decode a register as each likely type. The 32-bit types include the next register."""
    from kvagents.modbus.registers import Register

    word = words[place]
    if table.has_bits:
        return (str(place), "true" if word else "false"), {"register": place, "value": bool(word)}
    both = [word, words[place + 1]] if place + 1 in words else None
    cells = [str(place), f"{word:04X}", str(word), str(word - 65536 if word > 32767 else word)]
    for type in ("s32", "f32"):
        found = None if both is None else Register(1, table, place, type).decode(both)
        cells.append("" if found is None else f"{found:.6g}" if isinstance(found, float) else str(found))
    cells.append("".join(chr(byte) if 32 <= byte < 127 else "." for byte in (word >> 8, word & 0xFF)))
    return tuple(cells), {"register": place, "value": word}


read: Final = command(
    "read",
    _read,
    help="Read registers of the device at ADDRESS: HOST, HOST:PORT or a serial line. REGISTER counts from 0. With "
    "--device, read all points of that description, or those named.",
    examples=(
        "kv modbus read meter.lan 0-5 -t input",
        "kv modbus read meter.lan 0 2 4 -t input --type f32",
        "kv modbus read /dev/ttyUSB0 --baud 9600 --device eastron-sdm630 'power.#'",
    ),
    params=(ADDRESS, click.Argument(["register"], nargs=-1), *LINE, *VALUE),
)
write: Final = command(
    "write",
    _write,
    help="Set a register, a coil or a point of the device at ADDRESS, and read it back.",
    examples=(
        "kv modbus write relay.lan 0 true -t coil",
        "kv modbus write box.lan limit 10 --framing rtu --device heidelberg-energy-control",
    ),
    params=(ADDRESS, click.Argument(["register"]), click.Argument(["value"], type=ValueParam()), *LINE, *VALUE),
)
write.context_settings = {"ignore_unknown_options": True}  # -5 is a value
dump: Final = command(
    "dump",
    _dump,
    help="Show a range of registers of the device at ADDRESS, decoded as the common data types. Registers that "
    "it does not have are left out. Dump twice to see what changes.",
    examples=("kv modbus dump pump.lan 0-199", "kv modbus dump pump.lan 0-999 -t input --format jsonl"),
    params=(
        ADDRESS,
        click.Argument(["registers"]),
        *LINE,
        click.Option(
            ["--register-type", "-t"],
            type=click.Choice(["holding", "input", "coil", "discrete"], case_sensitive=False),
            default="holding",
            show_default=True,
            help="The register table.",
        ),
    ),
)
