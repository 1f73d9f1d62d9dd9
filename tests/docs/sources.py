"""What the sources define, read without importing them."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).parents[2]
PACKAGES: Final = {
    "kvnode": ROOT,
    "kvhouse": ROOT,
    "kvagents": ROOT / "agents",
    "kvsat": ROOT / "firmware",
    "bench": ROOT,
    "tests": ROOT,
}
"""The top-level packages, and the folder that holds each."""
_OWN_FOLDERS: Final = [folder for folder in ROOT.glob("[!.]*/") if folder.name not in ("build", "dist", "site")]
PAGES: Final = sorted([*ROOT.glob("*.md"), *(page for folder in _OWN_FOLDERS for page in folder.rglob("*.md"))])
SOURCES: Final = sorted(
    file
    for folder in ("kvnode", "kvhouse", "agents", "firmware", "bench", "docs", "tests")
    for file in (ROOT / folder).rglob("*.py")
    if "fixtures" not in file.parts
)
_COMMENT: Final = re.compile(r"(?:^|\s)#\s(.*)")


class Module(NamedTuple):
    """The names in a module. `imported` has those from elsewhere, with their full name there; `members` the methods and
    attributes of each class, `bases` what it derives from.
    """

    names: frozenset[str]
    imported: dict[str, str]
    members: dict[str, frozenset[str]]
    bases: dict[str, list[str]]
    texts: list[tuple[int, str]]
    """The comments and docstrings with their lines; a text behind a name counts as its docstring."""


def file_of(module: str) -> Path | None:
    """The source of a module, or of a package."""
    folder = PACKAGES.get(module.partition(".")[0])
    if folder is None:
        return None
    path = folder / module.replace(".", "/")
    return next((file for file in (path.with_suffix(".py"), path / "__init__.py") if file.is_file()), None)


def package_of(file: Path) -> str:
    """The package that a source belongs to; empty for a script."""
    for name, folder in PACKAGES.items():
        if file.is_relative_to(folder / name):
            return ".".join(file.relative_to(folder).parent.parts)
    return ""


def walk(tree: ast.AST) -> list[ast.AST]:
    """The nodes of ``ast.walk`` in its order, without the Load, Store and Del markers, in less time."""
    nodes = [tree]
    for node in nodes:
        if isinstance(node, (ast.Name, ast.Constant)):
            continue
        for field in node._fields:
            child = getattr(node, field)
            if isinstance(child, list):
                nodes += [item for item in child if isinstance(item, ast.AST)]
            elif field != "ctx" and isinstance(child, ast.AST):
                nodes.append(child)
    return nodes


@cache
def read(file: Path) -> Module:
    """The names in a source."""
    package = package_of(file).split(".")
    source = file.read_text(encoding="utf-8")
    lines = enumerate(source.splitlines(), 1)
    comments = [(at, found[1]) for at, line in lines if "#" in line and (found := _COMMENT.search(line))]
    module = Module(frozenset(), {}, {}, {}, comments)
    names: set[str] = set()
    for node in walk(ast.parse(source)):
        if not isinstance(node, (ast.stmt, ast.Name)):
            continue
        match node:
            case ast.Expr(value=ast.Constant(value=str(text)), lineno=line):
                module.texts.append((line, text))
            case ast.ImportFrom():
                above = package[: len(package) - node.level + 1] if node.level else []
                origin = ".".join([*above, *([node.module] if node.module else [])])
                module.imported.update({alias.asname or alias.name: f"{origin}.{alias.name}" for alias in node.names})
            case ast.ClassDef():
                module.members[node.name] = frozenset(_defined_in(node))
                module.bases[node.name] = [ast.unparse(base).partition("[")[0] for base in node.bases]
                names.add(node.name)
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.add(name)
            case ast.Name(id=name, ctx=ast.Store()):
                names.add(name)
    return module._replace(names=frozenset(names | module.imported.keys()))


def _defined_in(node: ast.ClassDef) -> Iterator[str]:
    for inner in walk(node):
        match inner:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.Name(id=name, ctx=ast.Store()):
                yield name
            case ast.Attribute(attr=name, ctx=ast.Store()):
                yield name


def exists(name: str) -> bool:
    """Whether a dotted name that begins with a package is a module, or something in one."""
    parts = name.split(".")
    for end in range(len(parts), 0, -1):
        file = file_of(".".join(parts[:end]))
        if file is not None:
            return has(file, parts[end:])
    return False


def has(file: Path, parts: list[str]) -> bool:
    """Whether a module has a name, or for two parts a class with such a member; both may come from another module."""
    module = read(file)
    if not parts:
        return True
    if parts[0] in module.imported:
        source = module.imported[parts[0]]
        return source.partition(".")[0] not in PACKAGES or exists(".".join([source, *parts[1:]]))
    if parts[0] not in module.names:
        return False
    if len(parts) == 1 or parts[1] in module.members.get(parts[0], ()):
        return True
    return any(has(file, [*base.split("."), parts[1]]) for base in module.bases.get(parts[0], ()))
