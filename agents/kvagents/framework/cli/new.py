"""``kv agent new NAME``: create a file or a package for a new agent, from the examples in the documentation."""

from __future__ import annotations

import keyword
import re
from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import Console, command
from kvagents.framework.running import registry
from kvnode.data.system.entry_points import KIND_NAME
from kvnode.service.plugin_places import add_command
from kvnode.service.plugins import is_packaged

_PLACES: Final = (
    FilePath(__file__).parents[1] / "example",
    FilePath(__file__).parents[4] / "docs/examples/kvnode-agent-dimmer",
)
"""The example's location in an installed package, and in a checkout."""
_FILE_PLACES: Final = (
    FilePath(__file__).parents[1] / "example_file.txt",
    FilePath(__file__).parents[4] / "docs/examples/valves.py",
)
_NAME: Final = re.compile(r"[a-z][a-z0-9]{0,29}")
_LEFT_OUT: Final = {"__pycache__", ".pytest_cache", "build", "dist", "dusk.py"}
"""Build artefacts, and the example's second agent."""
_BOTH: Final = ", a command `kv dimmer`, and an agent `dusk` that needs no device"
_FIRST: Final = " and a command `kv dimmer`"
_SECOND: Final = 'dusk = "kvagent_dimmer.dusk:Dusk"\n'


def files_of(name: str) -> dict[str, str]:
    """The files of the package for agent kind `name`, by their paths in it."""
    example = next(place for place in _PLACES if place.is_dir())
    files = sorted(path for path in example.rglob("*") if path.is_file())
    made = {path: path.relative_to(example) for path in files}
    return {
        _renamed(str(path), name): _renamed(file.read_text("utf-8"), name)
        for file, path in made.items()
        if not _LEFT_OUT & set(path.parts)
    }


def _renamed(text: str, name: str) -> str:
    text = text.replace(_SECOND, "").replace(_BOTH, _FIRST)
    return text.replace("dimmer", name).replace("Dimmer", name.capitalize())


@command("new", examples=("kv agent new valves.py", "kv agent new boiler", "kv agent new boiler --folder ./boiler"))
@click.argument("name")
@click.option("--folder", metavar="DIR", help="The package's folder (default kvnode-agent-NAME).")
async def new(console: Console, name: str, folder: str | None) -> None:
    """Create a new agent type, NAME, to adapt to your device.

    A NAME that ends in .py gives that one file, with one class. Any other gives a package, which includes a simulated
    device, a command kv NAME, a configuration schema, and tests.
    """
    if name.lower().endswith(".py"):
        if folder is not None:
            raise click.UsageError(f"--folder is for a package; for a file, write {FilePath(folder, name)}")
        _new_file(console, FilePath(name))
        return
    if not _NAME.fullmatch(name) or keyword.iskeyword(name):
        raise click.UsageError(
            f"{name!r} cannot be an agent type: use up to 30 lowercase letters and digits, starting with a letter"
        )
    _refuse_known(name)
    place = FilePath(folder or f"kvnode-agent-{name}")
    files = files_of(name)
    _write(place, files)
    install = f"pip install --editable '{place}[test]' && pytest {place}"
    if is_packaged():
        install = f"sudo kv plugins add '{place}'"
    text = (
        f"wrote {place}, an example agent for a box with lamps; adapt it to your device\n"
        f"next: {install}\n"
        f"next: kv agent run {name} house"
    )
    console.answer({"folder": str(place), "files": list(files)}, text)


def _refuse_known(kind: str) -> None:
    if kind in registry.known():
        raise click.UsageError(f"there is an agent {kind!r} already; choose another name")


def _new_file(console: Console, file: FilePath) -> None:
    kind = file.stem.lower().replace("-", "_")
    if not re.fullmatch(KIND_NAME, kind):
        rule = "use up to 30 letters, digits and _, starting with a letter"
        raise click.UsageError(f"{file.stem!r} cannot be an agent type: {rule}")
    if file.exists():
        raise click.UsageError(f"{file} exists already")
    _refuse_known(kind)
    text = next(place for place in _FILE_PLACES if place.is_file()).read_text("utf-8")
    text = text.replace('"valves"', f'"{kind}"').replace("Valves", f"{kind.title().replace('_', '')}Agent")
    with file.open("x", encoding="utf-8") as out:
        out.write(text)
    lines = (
        f"wrote {file}, an example agent for a box with valves; adapt it to your device",
        f"next: {add_command(str(file))}",
    )
    console.answer({"folder": str(file.parent), "files": [file.name]}, "\n".join(lines))


def _write(place: FilePath, files: Mapping[str, str]) -> None:
    if place.exists() and (not place.is_dir() or any(place.iterdir())):
        raise click.UsageError(f"{place} exists, and is not an empty folder")
    try:
        for path, text in files.items():
            file = place / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text, encoding="utf-8")
    except OSError as error:
        raise click.ClickException(f"{error.filename}: {error.strerror}") from None
