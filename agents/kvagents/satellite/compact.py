"""Removes names from the firmware's source before it is compiled, because MicroPython keeps every name in RAM. Pure.

Constants are inlined, and each module's private names become ``_0``, ``_1`` and so on, so a private name must not be
used outside its module. Line numbers are preserved for tracebacks.

Names that MicroPython has in ROM take no RAM at all. Some of them can stand for the names that no traceback shows.
"""

from __future__ import annotations

import ast
import builtins
import io
import re
import tokenize
from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import count


def compact(
    sources: Mapping[str, str], internal: tuple[str, ...] = (), rom_names: Sequence[str] = ()
) -> dict[str, str]:
    """Rewrite modules that import from one another. Those with an `internal` prefix lose parameter names too."""
    trees = {name: ast.parse(text) for name, text in sources.items()}
    definitions = defaultdict(set)
    for tree in trees.values():
        for line in tree.body:
            if isinstance(line, ast.Assign) and (name := ast.unparse(line.targets[0])).isupper():
                definitions[name].add(ast.unparse(line.value))
    constants = {
        name: value
        for name, (value, *others) in definitions.items()
        if not others and re.fullmatch(r"-?\d+|False", value)
    }
    shared = set(dir(builtins)) | {"self"}
    for node in (node for tree in trees.values() for node in ast.walk(tree)):
        match node:
            case ast.Attribute(attr=name) | ast.keyword(arg=str(name)) | ast.FunctionDef(name) | ast.alias(name):
                shared.add(name)
            case ast.ImportFrom(module=str(name)):
                shared.update(name.split("."))
    words = set(re.findall(r"\w+", "\n".join(sources.values())))
    unused = [name for name in rom_names if name not in words]
    result = {}
    for name, tree in trees.items():
        parameters = {node.arg for node in ast.walk(tree) if isinstance(node, ast.arg) and name.startswith(internal)}
        result[name] = _rename(_undefine(sources[name], tree, constants), constants, parameters - shared, unused)
    return result


def _undefine(text: str, tree: ast.Module, constants: Mapping[str, str]) -> str:
    """Blank the definitions and imports of constants, and the imports that only type checkers need."""
    # With a literal condition, the compiler drops the branch for CPython.
    lines = text.replace('if sys.implementation.name == "micropython":', "if True:").split("\n")
    for node in tree.body:
        match node:
            case ast.ImportFrom():
                node.names = [alias for alias in node.names if alias.name not in constants]
                replacement = ast.unparse(node) if node.names else ""
            case ast.Assign([ast.Name(name)]) if name in constants:
                replacement = ""
            case ast.If(ast.Name("TYPE_CHECKING")):
                replacement = ""
            case _:
                continue
        assert node.end_lineno
        lines[node.lineno - 1 : node.end_lineno] = [replacement] + [""] * (node.end_lineno - node.lineno)
    return "\n".join(lines)


def _rename(text: str, constants: Mapping[str, str], parameters: set[str], rom_names: Sequence[str]) -> str:
    lines = text.split("\n")
    private: dict[str, str] = {}
    functions = set(re.findall(r"(?:def|class) (\w+)", text))
    spare = list(rom_names)
    numbers = count()
    for _, name, (row, start), (_, end), line in reversed(list(tokenize.generate_tokens(io.StringIO(text).readline))):
        if name in constants and not line[:start].endswith("."):
            replacement = f"({constants[name]})"
        elif name in parameters or re.fullmatch(r"_[a-zA-Z]\w*", name):
            if name not in private:
                private[name] = spare.pop() if spare and name not in functions else f"_{next(numbers)}"
            replacement = private[name]
        else:
            continue
        lines[row - 1] = lines[row - 1][:start] + replacement + lines[row - 1][end:]
    return "\n".join(lines)
