"""``kv type``: define which values may be written where, and find those that do not fit."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.hints import DOTS
from kvnode.cli.arguments.rows import NUMBER, PATH, PATTERN, ack_option, below_argument, value_of
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.readings import readings
from kvnode.cli.entries.writing import write_one
from kvnode.cli.errors import CliError, Exit, complain, reported
from kvnode.cli.inputs.lines import opened
from kvnode.cli.inputs.stdin import read_text
from kvnode.cli.output.progress import Progress
from kvnode.cli.output.render import short_value
from kvnode.cli.output.table import print_rows
from kvnode.codec.values import ValueCodecError, pack
from kvnode.core.path import Path, Pattern
from kvnode.data.checking.budget import Budget
from kvnode.data.text.plural import counted
from kvnode.data.text.printable import printable
from kvnode.data.text.value_text import parse_json, to_data
from kvnode.model.points import TYPES
from kvnode.model.value_types import MAX_STEPS, TypeIndex, ValueType, name_of, steps_for

if TYPE_CHECKING:
    from kvnode.client import Reading, Written

MAX_SCHEMA_FILE_BYTES: Final = 256 << 10

group: Final = KvGroup(
    "type",
    lazy={
        "set": Lazy("type_:set_", "Define or replace a type."),
        "list": Lazy("type_:list_", "List the types."),
        "check": Lazy("type_:check", "List stored values that do not fit their types."),
        "delete": Lazy("type_:delete", "Delete a type."),
    },
    help="Define which values may be written where.",
    examples=("kv type set target home.+.target --min 5 --max 30", "kv type check"),
)


@command(
    "set",
    examples=(
        "kv type set target home.+.target --kind setpoint --min 5 --max 30 --good 21 --bad 210",
        'kv type set mode home.mode --schema \'{"enum": ["home", "away"]}\'',
        "kv type set lamp home.+.lamp --schema lamp.yaml",
    ),
)
@click.argument("name", type=PATH)
@click.argument("pattern", type=PATTERN)
@click.option("--kind", metavar="KIND", help="A kind of value, such as temperature, switch or text.")
@click.option("--schema", metavar="JSON|FILE", help="A JSON Schema: inline, a JSON or YAML file, or - for stdin.")
@click.option("--min", type=NUMBER, help="The smallest number allowed.")
@click.option("--max", type=NUMBER, help="The largest number allowed.")
@click.option("--good", metavar="VALUE", multiple=True, help="A value that must fit. Can be repeated.")
@click.option("--bad", metavar="VALUE", multiple=True, help="A value that must not fit. Can be repeated.")
@ack_option
async def set_(console: Console, /, name: Path, pattern: Pattern, ack: str, **given: Any) -> None:
    """Define the type NAME for all paths that match PATTERN, or replace it.

    Nodes then refuse writes that do not fit. Stored values are kept; kv type check lists those that do not fit. The
    type is saved only if it accepts every --good sample and refuses every --bad one.
    """
    definition = {"pattern": pattern.text} | {k: given[k] for k in ("kind", "min", "max") if given[k] is not None}
    for samples in ("good", "bad"):
        if given[samples]:
            definition[samples] = [await value_of(text, as_text=False) for text in given[samples]]
    with reported(ValueError, subject="the type was not saved"):
        if given["schema"] is not None:
            definition["schema"] = await _schema(given["schema"])
        ValueType(definition).try_samples(Budget(MAX_STEPS))
    path = Path((*TYPES, *name))

    async def write(link: CommandSession) -> Written:
        return await link.client.set(path, definition, ack=ack, timeout=link.timeout_s)

    await write_one(console, path, write, f"type {name} applies to {pattern.text}")
    if "/" in pattern.text:
        complain(f"/ matches only itself: {DOTS}")


async def _schema(text: str) -> Any:
    """Parse the schema in `text`, or in the file of that name. Raises ValueError and CliError."""
    from kvnode.data.text.yaml_text import documents

    if not text.lstrip().startswith("{"):
        with opened(text) as (fd, name):
            text = await read_text(MAX_SCHEMA_FILE_BYTES, fd, name)
    found = [parse_json(text)] if text.lstrip().startswith("{") else list(documents(text))
    if len(found) != 1 or not isinstance(found[0], dict):
        raise ValueError("the schema file must hold one JSON or YAML object, without // comments")
    return found[0]


@command("delete", examples=("kv type delete target",))
@click.argument("name", type=PATH)
@ack_option
async def delete(console: Console, name: Path, ack: str) -> None:
    """Delete the type NAME. Stored values are kept."""
    path = Path((*TYPES, *name))

    async def write(link: CommandSession) -> Written:
        return await link.client.delete(path, ack=ack, timeout=link.timeout_s, expect=await link.client.get(path))

    await write_one(console, path, write, f"type {name} deleted")


@command("list", examples=("kv type list", "kv type list --format yaml"))
async def list_(console: Console) -> None:
    """List the types."""
    rows = [
        {"name": name_of(path)} | ({"problem": problem} if (problem := _invalid(found)) else to_data(found))
        for path, definitions in (await _definitions(console)).items()
        for found in definitions
    ]
    print_rows(console.output(), ("NAME", "PATTERN", "RULE"), [(_cells(row), row) for row in rows])


def _cells(row: dict[str, Any]) -> tuple[str, ...]:
    rule = ", ".join(f"{key} {short_value(row[key])}" for key in ("kind", "min", "max", "schema") if key in row)
    return row["name"], row.get("pattern", "-"), rule or f"ignored: {row['problem']}"


@command("check", examples=("kv type check", "kv type check home.attic --format jsonl"))
@below_argument
async def check(console: Console, path: Path) -> None:
    """List the values at and below PATH (default: all) that do not fit their types.

    Such values were written before the type, or on a node that did not know it yet. Concurrent versions are checked
    too, and invalid types are listed. The exit code is 1 if anything is found.
    """
    out = console.output()
    checked = 0
    rows: list[dict[str, Any]] = []
    with Progress(None) as progress:
        async for is_value, found in _findings(console, path):
            checked += is_value
            rows += found
            progress.show(f"{checked} values checked", checked)
    summary = f"{counted(checked, 'value')} checked, {counted(len(rows), 'problem')}"
    if out.human:
        for row in rows:
            out.line(printable(f"{row['path']} (type {row['type']}): {row['problem']}"))
    else:
        out.many(rows)
    if rows:
        raise CliError(summary, Exit.NOT_FOUND)
    if out.human:
        out.line(summary)


async def _findings(console: Console, path: Path) -> AsyncIterator[tuple[bool, list[dict[str, Any]]]]:
    """Yield (is a value, problems) for each definition, then for each value that has a type."""
    index = TypeIndex()
    for where, definitions in (await _definitions(console)).items():
        index.put(where, definitions)
        yield False, [_row(where, where, f"ignored: {why}") for why in map(_invalid, definitions) if why]
    if not index.entries:
        return
    async with readings(console, path, None, None) as rows:
        async for reading in rows:
            if index.of(reading.path, reading.path.key):
                yield True, list(_problems(index, reading))


def _problems(index: TypeIndex, reading: Reading) -> Iterator[dict[str, Any]]:
    for entry in index.of(reading.path, reading.path.key):
        for value in _values(reading):
            try:
                problem = entry.problem(value, Budget(steps_for(len(pack(value)))))
            except ValueCodecError:
                problem = "the value cannot be decoded"
            if problem:
                yield _row(reading.path, entry.path, problem)


def _row(path: Path, definition: Path, problem: str) -> dict[str, Any]:
    return {"path": str(path), "type": name_of(definition), "problem": problem}


def _values(reading: Reading) -> list[Any]:
    return [version.value for version in reading.siblings[: 1 if reading.cut else None] if not version.deleted]


async def _definitions(console: Console) -> dict[Path, list[Any]]:
    async with readings(console, TYPES, None, None) as rows:
        found = {reading.path: _values(reading) async for reading in rows}
    if not found:
        complain(f"no types are defined, or you may not read {TYPES}")
    return found


def _invalid(definition: Any) -> str | None:
    try:
        ValueType(definition)
    except ValueError as error:
        return str(error)
    return None
