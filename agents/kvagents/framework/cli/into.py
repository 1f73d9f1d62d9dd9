"""``--into DIR``: lets an importer write a file of a house's folder instead of the tree."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console
from kvnode.core.path import Path, typed
from kvnode.data.text.plural import counted
from kvnode.data.text.value_text import to_data
from kvnode.data.text.yamlout import to_block, to_flow

INTO: Final = click.Option(
    ["--into"],
    type=click.Path(file_okay=False, exists=True, path_type=FilePath),
    metavar="DIR",
    help="Write a new file in the folder of a house, for kv apply, instead of writing the tree.",
)


def flow_text(value: Any) -> str:
    """Return a value as one line of YAML."""
    return to_flow(to_data(value))


def section_text(name: str, items: Mapping[Path, Any]) -> str:
    """Return a section of a house file, or an empty string if it has no items."""
    paths = sorted(items, key=lambda path: path.key)
    section = {str(path): to_data(items[path]) for path in paths}
    return f"{to_block({name: section})}\n" if section else ""


def _write_new(folder: FilePath, stem: str, text: str) -> FilePath:
    """Create STEM.yaml or, if that exists, STEM-2.yaml and so on. Raises OSError."""
    stem = re.sub(r"[^\w-]", "-", typed(stem))
    file, number = folder / f"{stem}.yaml", 1
    while file.exists():
        number += 1
        file = folder / f"{stem}-{number}.yaml"
    with file.open("x", encoding="utf-8") as out:
        out.write(text)
    return file


def write_into(console: Console, folder: FilePath, stem: str, entries: Mapping[Path, Any]) -> None:
    """Write entries to a new file in the folder of a house, and say so. Existing files are never edited."""
    if not entries:
        console.answer({"file": None, "entries": 0}, "nothing to write")
        return
    file = _write_new(folder, stem, section_text("entries", entries))
    _say_written(console, file, counted(len(entries), "entry", "entries"), len(entries))


def write_devices(
    console: Console, folder: FilePath, stem: str, values: Mapping[Path, Any], entries: Mapping[Path, Any]
) -> None:
    """Like :func:`write_into`, with one item of `values` for each device."""
    if text := section_text("values", values) + section_text("entries", entries):
        file = _write_new(folder, stem, text)
        _say_written(console, file, counted(len(values), "device"), len(values) + len(entries))


def _say_written(console: Console, file: FilePath, what: str, count: int) -> None:
    console.answer({"file": str(file), "entries": count}, f"wrote {what} to {file}; next: kv plan {file.parent}")
