"""Finds the modules that change the fields of a state, by reading their source.

Fields are recognised by name; of two with one name, a file is taken to mean its own. A change is an assignment, a
``del``, or a call such as ``append``, also through a local variable that stands for the field. Constructors only give
fields their first values, and do not count.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

CHANGING_CALLS = frozenset(
    {"add", "append", "appendleft", "clear", "difference_update", "discard", "extend", "extendleft", "insert"}
    | {"move_to_end", "pop", "popitem", "popleft", "remove", "setdefault", "sort", "update"}
)
CONSTRUCTORS = ("__init__", "__post_init__")


def writers(state_files: Iterable[Path], classes: set[str], files: Iterable[Path]) -> dict[str, set[Path]]:
    """Return the `files` that change each field of the `classes`, which the `state_files` define."""
    fields = {}
    homes = {}
    for file in state_files:
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.ClassDef) and node.name in classes:
                fields[node.name] = set(_fields_of(node))
                homes[node.name] = file
    assert fields.keys() == classes, f"these classes have moved: {classes - fields.keys()}"

    found: dict[str, set[Path]] = defaultdict(set)
    for file in files:
        for own_class, function in _functions(ast.parse(file.read_text())):
            for attribute in _changed_in(function):
                is_own = isinstance(attribute.value, ast.Name) and attribute.value.id == "self"
                candidates = {own_class} & classes if is_own else classes
                names = [name for name in candidates if attribute.attr in fields[name]]
                for name in [name for name in names if homes[name] == file] or names:
                    found[f"{name}.{attribute.attr}"].add(file)
    return dict(found)


def _fields_of(cls: ast.ClassDef) -> Iterator[str]:
    for node in cls.body:
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            yield node.target.id
        elif isinstance(node, ast.FunctionDef) and node.name in CONSTRUCTORS:
            yield from (attribute.attr for attribute in _changed_in(node))


def _functions(module: ast.Module) -> Iterator[tuple[str, ast.AST]]:
    for node in module.body:
        if not isinstance(node, ast.ClassDef):
            yield "", node
            continue
        for method in node.body:
            if getattr(method, "name", "") not in CONSTRUCTORS:
                yield node.name, method


def _changed_in(function: ast.AST) -> Iterator[ast.Attribute]:
    aliases = {
        node.targets[0].id: node.value
        for node in ast.walk(function)
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name)
    }
    for node in ast.walk(function):
        if isinstance(node, ast.Attribute) and not isinstance(node.ctx, ast.Load):
            yield node
            continue
        container = _changed_container(node)
        while isinstance(container, ast.Subscript):
            container = container.value
        if isinstance(container, ast.Name):
            container = aliases.get(container.id)
        if isinstance(container, ast.Attribute):
            yield container


def _changed_container(node: ast.AST) -> ast.AST | None:
    if isinstance(node, ast.Subscript) and not isinstance(node.ctx, ast.Load):
        return node.value
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in CHANGING_CALLS:
        return node.func.value
    return None
