"""Lists the commands, options, exit codes, attributes and routes of the kvnode that is first on the path.

Run as a program, it describes the last release with that release's code, so it imports nothing from the tests.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any


def _commands() -> Iterator[str]:
    import asyncclick as click

    from kvnode.cli.errors import Exit
    from kvnode.cli.main import root

    def below(command: click.Command, words: str) -> Iterator[str]:
        yield f"command {words}"
        options = [name for one in command.params if isinstance(one, click.Option) for name in one.opts]
        yield from (f"option {words} {name}" for name in options)
        for name in command.list_commands(context) if isinstance(command, click.Group) else ():
            yield from below(command.get_command(context, name), f"{words} {name}")

    context = click.Context(root())
    yield from below(context.command, "kv")
    yield from (f"exit {code.name} {code.value}" for code in Exit)


def _attributes(schema: Any, file: Path, followed: set[tuple[Path, str]]) -> Iterator[str]:
    """Yield the names of all properties in a schema, and in those that it refers to."""
    if isinstance(schema, list):
        for inner in schema:
            yield from _attributes(inner, file, followed)
    elif isinstance(schema, dict):
        yield from schema.get("properties", ())
        yield from _attributes(list(schema.values()), file, followed)
        other, _, pointer = schema.get("$ref", "").partition("#")
        if other and (other := file.with_name(other), pointer) not in followed:
            followed.add((other, pointer))
            target = json.loads(other.read_text(encoding="utf-8"))
            for key in pointer.split("/")[1:]:
                target = target[key]
            yield from _attributes(target, other, followed)


def _schemas() -> Iterator[str]:
    from ruamel.yaml import YAML

    package = Path(import_module("kvnode").__file__).parent
    folder = package / "schema" if (package / "schema").exists() else package.with_name("schema")
    for file in folder.glob("*.schema.json"):
        names = _attributes(json.loads(file.read_text(encoding="utf-8")), file, set())
        yield from (f"attribute {file.name.partition('.')[0]} {name}" for name in names)
    for file in folder.glob("http.yaml"):
        for route, methods in YAML(typ="safe").load(file)["paths"].items():
            yield from (f"route {method.upper()} {route}" for method in methods if method != "parameters")


def interfaces() -> set[str]:
    """Return a line for each, such as ``option kv set --raw``."""
    return {*_commands(), *_schemas()}


if __name__ == "__main__":
    sys.stdout.write("\n".join(interfaces()))
