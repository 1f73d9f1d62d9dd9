"""Write docs/reference/python.md from the client's signatures and docstrings."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

from kvnode import client
from kvnode.client import sync

HEAD = """\
# Python client

<!-- Made by `make reference` from the docstrings in kvnode/client: change those, not this file. -->

For an introduction, see [Use the Python client](../how-to/python.md). Import these names from `kvnode.client`, and the
blocking classes from `kvnode.client.sync`. Open a stream with `async with`, and read it with `async for`.
An `AnyPath` is a text such as `"home.attic"`, a tuple such as `("home", "attic")`, or a `Path`."""
SECTIONS = {
    "Connecting": "connect Options",
    "Calls": "Client",
    "Mirrors and streams": "LiveMirror Update Unfit FollowStream SavedWatch "
    "Change Uptodate Gap EventItem EventsLost Unrecorded",
    "Blocking client": "SyncClient SyncStream SyncMirror SyncFollow",
    "Values": "Reading Sibling Child Put Del Written History Recorded Lock Undecodable",
    "Errors": "KvError NotFound Refused CasFailed AckTimeout StoreUnavailable Unavailable "
    "LockLost Closed ProtocolError",
}
NAMES = " ".join(SECTIONS.values()).split()
INTERNAL = {"FollowStream.request", "FollowStream.broken", "SyncStream.send", "SyncStream.throw"}
WIDTH = 80
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def markdown(doc: str | None) -> str:
    """A docstring with its cross-references as links."""

    def link(found: re.Match[str]) -> str:
        name = found[1]
        return f"[`{name}`](#{name.replace('.', '').lower()})" if name.split(".")[0] in NAMES else f"`{name}`"

    return re.sub(r":\w+:`([^`]+)`", link, inspect.cleandoc(doc or "")).replace("``", "`")


def signature(function: Any) -> str:
    """A function's signature as a code block."""
    found = inspect.signature(function)
    parts: list[str] = []
    for name, given in found.parameters.items():
        if given.kind is given.KEYWORD_ONLY and "*" not in parts:
            parts.append("*")
        stars = "*" if given.kind is given.VAR_POSITIONAL else "**" if given.kind is given.VAR_KEYWORD else ""
        default = (
            "" if given.default is given.empty else f" = {getattr(given.default, '__name__', repr(given.default))}"
        )
        if name != "self":
            parts.append(f"{stars}{name}: {given.annotation}{default}")
    start = f"{'async ' * inspect.iscoroutinefunction(function)}def {function.__name__}("
    result = found.return_annotation
    end = f") -> {result.replace('Iterator', 'ContextManager') if hasattr(function, '__wrapped__') else result}"
    line = start + ", ".join(parts) + end
    if len(line) > WIDTH:
        line = "\n".join([start, *(f"    {part}," for part in parts), end])
    return f"```python\n{line}\n```"


def body_of(cls: type) -> list[ast.stmt]:
    """The statements of a class and of its private bases."""
    definition = ast.parse(inspect.getsource(cls)).body[0]
    assert isinstance(definition, ast.ClassDef)
    bases = [base for base in cls.__bases__ if base.__name__.startswith("_")]
    return [*(statement for base in bases for statement in body_of(base)), ast.Pass(), *definition.body]


def attributes(cls: type) -> Iterator[tuple[str, str, str]]:
    """Name, type and docstring of each field and property."""
    for node, following in pairwise([*body_of(cls), ast.Pass()]):
        if isinstance(node, ast.AnnAssign):
            doc = ast.literal_eval(following.value) if isinstance(following, ast.Expr) else ""
            default = f" = {ast.unparse(node.value)}" if node.value else ""
            yield ast.unparse(node.target), ast.unparse(node.annotation) + default, doc
        elif isinstance(node, FUNCTIONS) and node.returns and isinstance(getattr(cls, node.name), property):
            yield node.name, ast.unparse(node.returns), ast.get_docstring(node) or ""


def class_blocks(cls: type) -> Iterator[str]:
    """The paragraphs about a class."""
    yield markdown(cls.__doc__)
    if issubclass(cls, Exception) and cls.__bases__[0] not in (Exception, client.KvError):  # KvError is the base of all
        yield markdown(f"A subclass of :class:`{cls.__bases__[0].__name__}`.")
    listed = list(attributes(cls))
    if cls is client.Reading:
        yield markdown("It has the attributes of a :class:`Sibling`, and these:")
        shared = set(attributes(client.Sibling))
        listed = [attribute for attribute in listed if attribute not in shared]
    yield "\n".join(
        " ".join(f"* **{name}** (`{kind}`) {markdown(doc)}".split())
        for name, kind, doc in listed
        if not name.startswith("_")
    )
    methods = [
        method
        for name, method in vars(cls).items()
        if inspect.isfunction(method) and not name.startswith("_") and method.__qualname__ not in INTERNAL
    ]
    same = {method: found[1] for method in methods if (found := re.fullmatch(r"See (\S+)\.", method.__doc__ or ""))}
    if same:
        yield markdown(f"It has these methods, without `await`: {', '.join(same.values())}.")
    for method in methods:
        if method not in same:
            yield from (f"#### {method.__qualname__}", signature(method), markdown(method.__doc__))


def text() -> str:
    """The whole page."""
    blocks = [HEAD]
    for title, names in SECTIONS.items():
        blocks.append(f"## {title}")
        for name in names.split():
            thing = getattr(client if name in client.__all__ else sync, name)
            blocks.append(f"### {name}")
            blocks += class_blocks(thing) if inspect.isclass(thing) else (signature(thing), markdown(thing.__doc__))
    return "\n\n".join(filter(None, blocks)) + "\n"


if __name__ == "__main__":
    (Path(__file__).parent / "reference/python.md").write_text(text(), encoding="utf-8")
