"""``kv modbus import``: convert a description of evcc, Home Assistant or MoaT."""

from __future__ import annotations

from pathlib import Path as FilePath
from pathlib import PurePath
from typing import Final

import anyio
import asyncclick as click

from kvagents.framework.cli.console import Console, check_file_name, command
from kvnode.data.text.encodings import NotText, decode_export

MAX_BYTES: Final = 1024 * 1024


def _read(file: FilePath) -> str:
    with file.open("rb") as stream:
        data = stream.read(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise click.UsageError(f"{file} is larger than {MAX_BYTES >> 20} MiB")
    try:
        return decode_export(data).text
    except NotText as error:
        raise click.UsageError(f"{file}: {error}") from None


def _included(name: str, by: PurePath) -> tuple[PurePath, str]:
    """Read a file that a description of MoaT includes. Its name may start at any folder above, or at MoaT's own."""
    folders = FilePath(by).absolute().parents
    places = (folder / below / name for folder in folders for below in ("", "moat/modbus/dev/_data"))
    found = next((place for place in places if place.is_file()), None)
    if found is None:
        raise click.UsageError(f"{by.name} includes {name}, which is missing; put it beside that file")
    return found, _read(found)


def _create(file: FilePath, text: str) -> None:
    with file.open("x", encoding="utf-8") as stream:
        stream.write(text)


@command(
    "import",
    examples=(
        "kv modbus import deye-hybrid-3p.yaml --output deye.yaml",
        "kv modbus import configuration.yaml --set hub=pump --output pump.yaml",
    ),
)
@click.argument("file", type=click.Path(dir_okay=False))
@click.option("--output", "-o", metavar="FILE", help="Create this file, instead of printing the description.")
@click.option(
    "--set",
    "choices",
    metavar="NAME=VALUE",
    multiple=True,
    help="A parameter of the template, such as usage=grid, or the hub or unit to convert.",
)
async def import_(console: Console, file: str, output: str | None, choices: tuple[str, ...]) -> None:
    """Convert an evcc meter template, Home Assistant's modbus: section, or a description of MoaT into a device
    description. Everything that cannot be converted is listed.
    """
    from kvagents.modbus.descriptions import DescriptionError
    from kvagents.modbus.importing.convert import convert

    check_file_name(output or "", "YAML")
    if not all("=" in choice for choice in choices):
        raise click.UsageError("--set: expected NAME=VALUE, such as usage=grid")
    try:
        text = await anyio.to_thread.run_sync(_read, FilePath(file))
        chosen = dict(choice.split("=", 1) for choice in choices)
        draft = await anyio.to_thread.run_sync(convert, text, file, chosen, _included)
        if output is not None:
            await anyio.to_thread.run_sync(_create, FilePath(output), draft.text())
    except OSError as error:
        raise click.UsageError(f"{error.filename}: {error.strerror}") from None
    except DescriptionError as error:
        raise click.UsageError(str(error)) from None
    shown = draft.text().rstrip() if output is None else f"{output} is written; try it with kv modbus read --device"
    console.answer({"description": draft.description(), "left_out": draft.left_out}, shown)
    if console.format == "human":
        for line in draft.left_out:
            click.echo(f"left out: {line}", err=True)
