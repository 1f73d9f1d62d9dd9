"""Finds the modules that change the fields of a state, by reading their source.

Fields are recognised by name. Where two classes have the same field, a variable that is named after a class decides, or
else the file's own class. A change is an assignment, a ``del``, or a call such as ``append``, also through a local
variable that stands for the field. Constructors only give fields their first values, and do not count.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

CHANGING_CALLS = frozenset(
    {"add", "append", "appendleft", "clear", "difference_update", "discard", "extend", "extendleft", "insert"}
    | {"move_to_end", "pop", "popitem", "popleft", "remove", "setdefault", "sort", "update"}
)
CONSTRUCTORS = ("__init__", "__post_init__")


def writers(classes: set[str], files: Iterable[Path]) -> dict[str, set[Path]]:
    """Return the `files` that change each field of the `classes`."""
    modules = {file: ast.parse(file.read_text()) for file in files}
    fields_in = {
        file: {node.name: set(_fields_of(node)) for node in module.body if isinstance(node, ast.ClassDef)}
        for file, module in modules.items()
    }
    fields = {name: own[name] for own in fields_in.values() for name in own.keys() & classes}
    assert fields.keys() == classes, f"these classes have moved: {classes - fields.keys()}"

    found: dict[str, set[Path]] = defaultdict(set)
    for file, module in modules.items():
        for own_class, function in _functions(module):
            for attribute in _changed_in(function):
                names = _having(attribute.attr, fields_in[file]) or _having(attribute.attr, fields)
                variable = ast.unparse(attribute.value)
                if variable == "self":
                    names &= {own_class}
                elif any(variable.title() in _having(attribute.attr, own) for own in fields_in.values()):
                    names = {variable.title()}
                for name in names & classes:
                    found[f"{name}.{attribute.attr}"].add(file)
    return dict(found)


def _having(field: str, classes: Mapping[str, set[str]]) -> set[str]:
    return {name for name, fields in classes.items() if field in fields}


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
