"""Reads a YAML 1.2 file and records the line number of each key.

Scalars are resolved strictly by the core schema of YAML 1.2.2 (section 10.3.2), so ``on``, ``12:30`` and ``2026-01-01``
are strings. Anchors, custom tags and duplicate keys are rejected: a configuration file needs none of them, and each has
its pitfalls.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from kvnode.data.text.encodings import NotText, decode_text
from kvnode.data.text.scalars import ScalarError, plain_scalar
from kvnode.data.text.yaml_text import STANDARD_TAG, Node, YamlTextError, compose

MAX_FILE_BYTES: Final = 1 << 20
MAX_DEPTH: Final = 16

Key = tuple[str | int, ...]
"""The location of a value in a document, as a sequence of keys and list indexes."""


@dataclass(slots=True)
class Document:
    """A file's value, and the 1-based line numbers of each key, each item and the document itself."""

    value: Any = None
    lines: dict[Key, int] = field(default_factory=dict)


def read_yaml(path: Path) -> Document:
    """Read a file with one YAML document; an empty one has the value None. Raises YamlTextError."""
    text = _read_text(path)
    try:
        root = compose(text)
    except YamlTextError as error:
        raise YamlTextError(f"expected YAML 1.2: {error.problem}", error.line) from None
    except RecursionError:
        raise YamlTextError(f"expected no more than {MAX_DEPTH} levels") from None
    document = Document(lines={(): 1})
    if root is not None:
        document.value = _Builder(document.lines).build(root, ())
    return document


def _read_text(path: Path) -> str:
    try:
        with path.open("rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise YamlTextError(f"expected a readable file: {error.strerror or error}") from None
    if len(data) > MAX_FILE_BYTES:
        raise YamlTextError(f"expected a file of at most {MAX_FILE_BYTES} bytes")
    try:
        return decode_text(data)
    except NotText as error:
        raise YamlTextError(error.problem, error.line) from None


class _Builder:
    """Turns the node graph of one document into plain values."""

    def __init__(self, lines: dict[Key, int]) -> None:
        self._lines = lines
        self._seen: set[int] = set()

    def build(self, node: Node, key: Key) -> Any:
        line = int(node.start_mark.line) + 1
        self._lines.setdefault(key, line)
        # An alias yields the same node object again. All nodes stay alive, so their ids are unique.
        if id(node) in self._seen:
            raise YamlTextError("expected no aliases: write the value out", line)
        self._seen.add(id(node))
        if len(key) > MAX_DEPTH:
            raise YamlTextError(f"expected no more than {MAX_DEPTH} levels", line)
        content: Any = node.value
        if node.id == "mapping":
            return self._mapping(content, key)
        if node.id == "sequence":
            return [self.build(item, (*key, index)) for index, item in enumerate(content)]
        return _scalar(node, line)

    def _mapping(self, pairs: list[tuple[Node, Node]], key: Key) -> dict[str, Any]:
        out: dict[str, Any] = {}
        for key_node, value_node in pairs:
            line = int(key_node.start_mark.line) + 1
            if key_node.id != "scalar":
                raise YamlTextError("expected keys that are text", line)
            name = str(key_node.value)
            if name in out:
                raise YamlTextError(
                    f"{name}: expected each key once, it is on line {self._lines[*key, name]} too", line
                )
            self._lines[*key, name] = line
            out[name] = self.build(value_node, (*key, name))
        return out


def _scalar(node: Node, line: int) -> Any:
    text = str(node.value)
    tag = str(getattr(node.tag, "value", node.tag) or "")
    if not tag.startswith(STANDARD_TAG):
        raise YamlTextError(f"expected no tag, found {tag}", line)
    if tag == f"{STANDARD_TAG}str" or getattr(node, "style", None) not in (None, ""):
        return text
    try:
        return plain_scalar(text)
    except ScalarError as err:
        raise YamlTextError(str(err), line) from None
