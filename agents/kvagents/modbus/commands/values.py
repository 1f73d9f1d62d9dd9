"""``kv modbus read``, ``write`` and ``dump``."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console, ValueParam, command, parameters, warn_of_stars
from kvagents.modbus.commands.lines import ADDRESS, LINE, VALUE, connected, line_of, points_of, specs_of
from kvnode.core.path import Path, Pattern

if TYPE_CHECKING:
    from kvagents.framework import Failed, Input
    from kvagents.framework.planning.expression import Expression
    from kvagents.modbus.bus import Master
    from kvagents.modbus.config import ModbusPoint
    from kvagents.modbus.group_config import Group
    from kvagents.modbus.layout import Layouts

Row = tuple[tuple[str, str, str], dict[str, Any]]

CHUNK: Final = 100
"""Registers that a dump reads at a time."""


@command(
    "read",
    examples=(
        "kv modbus read meter.lan 0-5 -t input",
        "kv modbus read meter.lan 0 2 4 -t input --type f32",
        "kv modbus read /dev/ttyUSB0 --baud 9600 --device eastron-sdm630 'power.#'",
    ),
)
@parameters(ADDRESS)
@click.argument("register", nargs=-1)
@parameters(*LINE, *VALUE)
async def read(console: Console, address: str, register: tuple[str, ...], **given: Any) -> int:
    """Read registers of the device at ADDRESS: HOST, HOST:PORT or a serial line. REGISTER counts from 0. With --device,
    read all points of that description, or those named.
    """
    from kvagents.modbus.config import ModbusPoint
    from kvagents.modbus.group_config import Group
    from kvagents.modbus.layout import Layouts

    warn_of_stars(register)
    specs = specs_of(address, register, given)
    points = {name: spec for name, spec in specs.items() if isinstance(spec, ModbusPoint) and spec.input is not None}
    groups = [spec for spec in specs.values() if isinstance(spec, Group) and _chosen(spec, register)]
    if not points and not groups:
        points_of(address, register, given)  # names a point that does not exist
        raise click.UsageError(f"{' and '.join(register) or 'its points'} can only be set")
    async with connected((next(iter(points.values())) if points else groups[0]).line) as master:
        layouts = Layouts(master)
        rows = await _point_rows(points, master, layouts)
        for group in groups:
            rows += await _group_rows(group, register, master, layouts)
    console.show(("POINT" if given["device"] else "REGISTER", "VALUE", "UNIT"), rows)
    return 1 if all("error" in value for _, value in rows) else 0


async def _point_rows(points: dict[str, ModbusPoint], master: Master, layouts: Layouts) -> list[Row]:
    """Read the points. Raises :class:`WrongDevice` unless the device merely lacks optional ones."""
    from kvagents.framework import Failed
    from kvagents.modbus.layout import WrongDevice
    from kvagents.modbus.once import read_cells, words_of
    from kvagents.modbus.plausible import check_plausible

    located = {}
    absent: WrongDevice | None = None
    for name, point in points.items():
        try:
            located[name] = await layouts.locate(point)
        except WrongDevice as error:
            if not point.is_optional:
                raise
            absent = error
    if not located:
        if absent is not None:
            raise absent
        return []
    answers = await read_cells(master, [point.cell for point in located.values()], next(iter(points.values())).limits)
    rows = []
    for name, point in sorted(located.items(), key=lambda item: _place(item[1])):
        about = {"point": name, "register": point.register.address, "register_type": point.register.table.value}
        try:
            raw = point.cell.value(words_of(point.cell, answers))
            if raw is not None and point.input is not None and point.is_screened:
                check_plausible(point.input, raw)
            rows.append(_row(about, point.input, raw))
        except Failed as error:
            rows.append(_failed_row(about, error))
    return rows


async def _group_rows(group: Group, patterns: tuple[str, ...], master: Master, layouts: Layouts) -> list[Row]:
    from kvagents.framework import Failed
    from kvagents.modbus.groups import computed, read_values

    chosen = _chosen(group, patterns)
    try:
        values = await read_values(group, master, layouts)
        return [_row({"point": name}, input, computed(expression, values)) for name, input, expression in chosen]
    except Failed as error:
        return [_failed_row({"point": name}, error) for name, _, _ in chosen]


def _chosen(group: Group, patterns: tuple[str, ...]) -> list[tuple[str, Input, Expression]]:
    """Return the values of a group that the arguments select, with their names."""
    named = [(Path(input.dest[1:]), input, expression) for input, expression in group.values]
    return [
        (str(name), input, expression)
        for name, input, expression in named
        if any(Pattern(text).matches(name) for text in patterns or ("#",))
    ]


def _place(point: ModbusPoint) -> tuple[str, int, int]:
    return point.register.table.value, point.register.address, point.register.bit or 0


def _row(about: dict[str, Any], input: Input | None, raw: Any) -> Row:
    """Return a value's table cells and its machine-readable row. Raises :class:`Failed`."""
    value = None if raw is None or input is None else input.converter.to_tree(raw)
    unit = None if input is None else input.unit
    if value is None:
        shown = "-"
    elif isinstance(value, str):
        shown = value
    else:
        shown = json.dumps(value)
    return (about["point"], shown, unit or ""), {**about, "value": value, "unit": unit or None}


def _failed_row(about: dict[str, Any], error: Failed) -> Row:
    reason = error.message.partition(": ")[2] or error.message
    return (about["point"], f"({reason})", ""), {**about, "error": error.code}


@command(
    "write",
    examples=(
        "kv modbus write relay.lan 0 true -t coil",
        "kv modbus write box.lan limit 10 --framing rtu --device heidelberg-energy-control",
    ),
)
@parameters(ADDRESS)
@click.argument("register")
@click.argument("value", type=ValueParam())
@parameters(*LINE, *VALUE)
async def write(console: Console, address: str, register: str, value: Any, **given: Any) -> None:
    """Set a register, a coil or a point of the device at ADDRESS, and read it back."""
    from kvagents.modbus.layout import Layouts
    from kvagents.modbus.writes import write_point

    points = points_of(address, (register,), given)
    if len(points) != 1:
        raise click.UsageError("write one point at a time")
    (point,) = points.values()
    if point.output is None:
        raise click.UsageError(f"{register} can only be read")
    async with connected(point.line) as master:
        converter = point.output.converter
        answer = await write_point(master, await Layouts(master).locate(point), converter.to_device(value))
    found = None if answer is None else converter.to_tree(answer)
    text = "written; it cannot be read back" if found is None else f"{register} is {json.dumps(found)} now"
    console.answer({"point": register, "value": found}, text)


@command("dump", examples=("kv modbus dump pump.lan 0-199", "kv modbus dump pump.lan 0-999 -t input --format jsonl"))
@parameters(ADDRESS)
@click.argument("registers")
@parameters(*LINE)
@click.option(
    "--register-type",
    "-t",
    type=click.Choice(["holding", "input", "coil", "discrete"], case_sensitive=False),
    default="holding",
    show_default=True,
    help="The register table.",
)
async def dump(console: Console, address: str, registers: str, register_type: str, **given: Any) -> None:
    """Show a range of registers of the device at ADDRESS, decoded as the common data types. Registers that it does not
    have are left out. Dump twice to see what changes.
    """
    from kvagents.modbus.once import Answers, read_once
    from kvagents.modbus.reads import Limits
    from kvagents.modbus.registers import LAST_ADDRESS, Register, Table

    first, _, last = registers.partition("-")
    if not first.isdecimal() or not last.isdecimal() or not int(first) <= int(last) <= LAST_ADDRESS:
        raise click.UsageError(f"expected the first and the last register, such as 0-199, not {registers!r}")
    table, unit = Table(register_type.lower()), given["unit_id"] if given["unit_id"] is not None else 1
    found = Answers()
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
        if found is None:
            cells.append("")
        else:
            cells.append(f"{found:.6g}" if isinstance(found, float) else str(found))
    cells.append("".join(chr(byte) if 32 <= byte < 127 else "." for byte in (word >> 8, word & 0xFF)))
    return tuple(cells), {"register": place, "value": word}
