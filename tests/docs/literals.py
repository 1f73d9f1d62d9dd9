"""Finds the texts and default ports in the product's source, without importing it."""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cache
from typing import Final

from tests.docs.sources import ROOT, SOURCES, walk

BLANK: Final = "{}"
"""Stands for each part of a text that is filled in at run time."""
_PRODUCT: Final = re.compile(r"(kvnode|kvhouse|agents)/(?!.*\b(testing|simulated)\b)")
_MENTIONS_PORT: Final = re.compile(r"""port(?<![a-z]port)|PORT|:\d{2,5}/?["']""")
_PORT_NAME: Final = re.compile(r"(?i)(^|_)ports?$")
_ADDRESS: Final = re.compile(r"(?:\w+://)?(?:\[::1?\]|localhost|\{\}|[\w-]+(?:\.[\w-]+)+):([1-9]\d{1,4})/?")


@cache
def product() -> tuple[str, ...]:
    """Return the sources of the three packages, without their simulators and test tools."""
    return tuple(file.read_text(encoding="utf-8") for file in SOURCES if _PRODUCT.match(str(file.relative_to(ROOT))))


def has_text(sources: Sequence[str], wanted: str) -> bool:
    """Return True if `wanted` is part of a string that is not a docstring."""
    fragment = max(wanted.split(BLANK), key=len)
    candidates = [source for source in sources if fragment in source]
    return any(wanted in text for source in candidates for text in _texts(walk(ast.parse(source))))


def default_ports(sources: Sequence[str]) -> set[int]:
    """Return each number that ends an address, or that a variable, parameter or field for a port is given."""
    trees = {source: walk(ast.parse(source)) for source in sources if _MENTIONS_PORT.search(source)}
    signatures = defaultdict(list)
    for nodes in trees.values():
        for name, parameters in _signatures(nodes):
            if any(map(_PORT_NAME.search, parameters)):
                signatures[name].append(parameters)
    call_with_number = re.compile(rf"(?:{'|'.join(signatures)})\(.*\b\d\d")
    for source in sources:
        if source not in trees and call_with_number.search(source):
            trees[source] = walk(ast.parse(source))

    ports: set[int] = set()
    for nodes in trees.values():
        ports.update(port for text in _texts(nodes) if (port := port_of(text)))
        for name, value in _named_values(nodes, signatures):
            if _PORT_NAME.search(name):
                ports.update(_numbers(value))
    return ports - {0}


def port_of(text: str) -> int | None:
    """Return the port of an address, or None for any other text."""
    address = _ADDRESS.fullmatch(text)
    return int(address[1]) if address else None


def _texts(nodes: list[ast.AST]) -> Iterator[str]:
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        match node:
            case ast.Constant(value=str(text)) if node not in docstrings:
                yield re.sub(r"\{\w+\}", BLANK, text)
            case ast.JoinedStr(values=parts):
                yield "".join(str(part.value) if isinstance(part, ast.Constant) else BLANK for part in parts)


def _signatures(nodes: list[ast.AST]) -> Iterator[tuple[str, list[str]]]:
    for node in nodes:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            yield node.name, [parameter.arg for parameter in node.args.args]
        elif isinstance(node, ast.ClassDef):
            yield node.name, [ast.unparse(field.target) for field in node.body if isinstance(field, ast.AnnAssign)]


def _named_values(
    nodes: list[ast.AST], signatures: dict[str, list[list[str]]]
) -> Iterator[tuple[str, ast.expr | None]]:
    """Yield each expression that gets a name: by assignment, as an argument, or as a default."""
    for node in nodes:
        match node:
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                yield name, node.value
            case ast.keyword(arg=str(name)):
                yield name, node.value
            case ast.arguments():
                names = [parameter.arg for parameter in node.args + node.kwonlyargs]
                yield from zip(reversed(names), reversed([*node.defaults, *node.kw_defaults]), strict=False)
            case ast.Call(func=ast.Name(id=function)):
                for signature in signatures.get(function, ()):
                    yield from zip(signature, node.args, strict=False)
            case ast.Call(func=ast.Attribute(attr="get"), args=[ast.Constant(value=str(name)), default]):
                yield name, default


def _numbers(value: ast.expr | None) -> Iterator[int]:
    match value:
        case ast.Constant(value=int(number)) if not isinstance(number, bool):
            yield number
        case ast.Tuple(elts=parts) | ast.Dict(values=parts) | ast.BoolOp(values=parts):
            for part in parts:
                yield from _numbers(part)
        case ast.IfExp():
            yield from _numbers(value.body)
            yield from _numbers(value.orelse)
