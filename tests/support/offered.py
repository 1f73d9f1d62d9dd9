"""The list of all that releases have offered, as docs/reference/compatibility.md defines it.

    python -m tests.support.offered add VERSION COMMIT    add what is new in a release to the list
    python tests/support/offered.py check                 print what the installed kvnode lacks of the list

Each line of the list is a sort and a name. A release is described by its own code.
"""

from __future__ import annotations

import inspect
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from enum import EnumType
from importlib import import_module
from importlib.util import find_spec
from operator import attrgetter
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[2]
LIST = ROOT / "tests/fixtures/releases/offered.txt"
CHOSEN = "tests/fixtures/releases/chosen-names.txt"
"""A new Python name is offered only if this file has it."""


# -- commands, settings, routes and entries --------------------------------------------------------------------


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


def _entries(checkout: Path) -> Iterator[str]:
    for file in checkout.glob("docs/reference/subtrees.md"):
        yield from (f"entry {path}" for path in re.findall(r"`(@(?:\.[a-z_]+)+)", file.read_text(encoding="utf-8")))


def interfaces(checkout: Path) -> set[str]:
    """Return the lines for all but Python's names. Only the ``@`` entries come from the checkout, from its manual."""
    return {*_commands(), *_schemas(), *_entries(checkout)}


# -- Python's names --------------------------------------------------------------------------------------------


def _members(cls: type) -> set[str]:
    own = [base for base in cls.__mro__ if base.__module__.startswith("kv")]
    return {name for base in own for name in (*vars(base), *vars(base).get("__annotations__", ())) if name[0] != "_"}


def _parameters(thing: Any) -> list[str]:
    if hasattr(thing, "__struct_fields__"):  # its signature would evaluate the annotations
        return list(thing.__struct_fields__)
    if inspect.isfunction(thing) or inspect.ismethod(thing) or inspect.isclass(thing):
        with suppress(ValueError, TypeError):
            found = inspect.signature(thing).parameters.values()
            return [
                one.name
                for one in found
                if one.name != "self" and one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)
            ]
    return []


def _is_module(name: str) -> bool:
    try:
        return find_spec(name) is not None
    except (ImportError, AttributeError):
        return False


def python_names(checkout: Path) -> set[str]:
    """Return the lines for the names that a checkout has chosen, as the kvnode that is first on the path has them."""
    lines = set()
    for row in (checkout / CHOSEN).read_text(encoding="utf-8").splitlines():
        if row and not row.startswith("#"):
            module, *names = row.split()
            lines |= {f"module {module}", *(_described(module, name) for name in names)}
    return lines


def new_parameters(lines: list[str]) -> set[str]:
    """Return a line for each listed name that takes more parameters, in the kvnode that is first on the path."""
    known: dict[str, set[str]] = {}
    for line in lines:
        if line.startswith("name "):
            name, _, parameters = line.removeprefix("name ").removesuffix(")").partition("(")
            known.setdefault(name, set()).update(parameters.split(","))
    grown = set()
    for name, parameters in known.items():
        module, _, dotted = name.partition(":")
        with suppress(ImportError, AttributeError):  # a field of instances, or a name of another release
            thing = attrgetter(dotted)(import_module(module))
            is_ours = str(thing.__module__).startswith("kv") and not isinstance(thing, EnumType)
            if is_ours and not parameters.issuperset(_parameters(thing)):
                grown.add(_described(module, dotted))
    return grown


def _described(module: str, dotted: str) -> str:
    thing = attrgetter(dotted)(import_module(module))
    parameters = [] if isinstance(thing, EnumType) else _parameters(thing)
    return f"name {module}:{dotted}" + (f"({','.join(parameters)})" if parameters else "")


def _exists(sort: str, text: str) -> bool:
    """Return True if a module, a program or a name is there, and takes the listed parameters in their order."""
    module, _, rest = text.partition(":")
    if not _is_module(module):
        return False
    if sort == "program":
        return find_spec(module).submodule_search_locations is None or _is_module(f"{module}.__main__")
    thing = import_module(module)
    dotted, _, parameters = rest.removesuffix(")").partition("(")
    for name in dotted.split(".") if dotted else ():
        if not hasattr(thing, name):
            return inspect.isclass(thing) and name in _members(thing)
        thing = getattr(thing, name)
    wanted = parameters.split(",") if parameters else []
    return [name for name in _parameters(thing) if name in wanted] == wanted


# -- the list --------------------------------------------------------------------------------------------------


def listed() -> list[str]:
    """Return the lines of the list."""
    return [line for line in LIST.read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]


def missing(lines: list[str]) -> list[str]:
    """Return those lines that the kvnode which is first on the path does not offer."""
    present = interfaces(ROOT)

    def is_offered(line: str) -> bool:
        sort, _, text = line.partition(" ")
        return _exists(sort, text) if sort in ("module", "program", "name") else line in present

    return [line for line in lines if not is_offered(line)]


def add(version: str, commit: str) -> None:
    """Build the wheel of a commit, and append what it is the first to offer."""
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        subprocess.run(["git", "archive", "--output", work / "source.tar", commit], cwd=ROOT, check=True)
        shutil.unpack_archive(work / "source.tar", work / "source")
        build = [sys.executable, "-m", "build", "--wheel", "--no-isolation", "--outdir", work, work / "source"]
        subprocess.run(build, check=True, capture_output=True)
        shutil.unpack_archive(next(work.glob("*.whl")), work / "wheel", "zip")
        env = os.environ | {"PYTHONPATH": str(work / "wheel"), "PYTHONSAFEPATH": "1"}
        lines = subprocess.check_output([sys.executable, __file__, "describe", work / "source"], env=env, text=True)
    new = sorted(set(lines.splitlines()) - set(listed()))
    with LIST.open("a", encoding="utf-8") as file:
        file.write("\n".join([f"\n# new in {version}", *new, ""]))


def main(words: list[str]) -> None:
    match words:
        case ["add", version, commit]:
            add(version, commit)
        case ["describe", checkout]:
            names = python_names(Path(checkout)) | new_parameters(listed())
            sys.stdout.write("\n".join(interfaces(Path(checkout)) | names))
        case ["check"]:
            sys.exit("\n".join(missing(listed())) or None)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
