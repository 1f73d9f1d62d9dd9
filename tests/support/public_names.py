"""Prints the public names of a checkout, as in ``tests/fixtures/names-a67adb14.txt``.

One line for each module: the names that it defines, and the methods and attributes of its classes. The parameters of
functions follow in brackets.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from pathlib import Path

PACKAGES = {"kvnode": "kvnode", "kvagents": "agents/kvagents"}


def names_in(body: list[ast.stmt], prefix: str = "") -> Iterator[str]:
    for node in body:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            is_plain = not node.decorator_list and (node.name[0] != "_" or node.name == "__init__")
            given = [one.arg for one in (*node.args.args, *node.args.kwonlyargs) if one.arg != "self"]
            if is_plain and given:
                yield f"{prefix}{node.name}({','.join(given)})"
            elif node.name[0] != "_":
                yield prefix + node.name
        elif isinstance(node, ast.ClassDef) and node.name[0] != "_" and not prefix:
            yield node.name
            yield from names_in(node.body, f"{node.name}.")
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            found = [target.id for target in targets if isinstance(target, ast.Name)]
            yield from (prefix + name for name in found if name[0] != "_" and name != "log")


def lines(checkout: Path) -> Iterator[str]:
    for package, folder in PACKAGES.items():
        for file in sorted((checkout / folder).rglob("*.py")):
            parts = file.relative_to(checkout / folder).with_suffix("").parts
            if "__main__" not in parts and (names := list(dict.fromkeys(names_in(ast.parse(file.read_text()).body)))):
                yield f"{'.'.join((package, *parts)).removesuffix('.__init__')}: {' '.join(names)}\n"


if __name__ == "__main__":
    sys.stdout.writelines(lines(Path(sys.argv[1])))
