"""Adds keys and list items to a YAML file that people maintain. Their own lines stay as they are.

Each addition is inserted as text, right below the key that it belongs to. The result is then parsed again, so a layout
that this module does not foresee is refused, and never damaged.
"""

from __future__ import annotations

import json
import re
import textwrap
from collections.abc import Iterator, Mapping
from typing import Any, Final

from . import yaml_text
from .yaml_text import Dialect, Node, YamlTextError

_AS_TEXT: Final = Dialect(lambda text, _tag: text, lambda _tag, _text: None, max_depth=50, max_aliased=100_000)
_NOTHING: Final[tuple[Any, ...]] = (None, "", {}, [])
_BOM: Final = "\ufeff"
Keys = tuple[str, ...]


def read(text: str) -> dict[str, Any]:
    """Parse a file's map, with all scalars as text, and without tags. Raises YamlTextError."""
    documents = yaml_text.located_documents(text.removeprefix(_BOM), _AS_TEXT)
    if not documents or documents == [""]:
        return {}
    if len(documents) > 1 or not isinstance(documents[0], dict):
        raise YamlTextError("expected one map")
    return documents[0]


def with_additions(text: str, additions: dict[str, Any]) -> str:
    """Add the keys and list items that are missing. A scalar that is there keeps its value. Raises YamlTextError."""
    if text.startswith(_BOM):
        return _BOM + with_additions(text[1:], additions)
    content = read(text)
    expected = _merged(content, _as_text(additions))
    for keys, value in _missing(content, additions, ()):
        text = _Insertion(text).add(keys, value)
    if read(text) != expected:
        raise YamlTextError("its layout or its anchors leave no safe place for the addition")
    return text


def block(content: dict[str, Any]) -> str:
    """Format a map as an addition is formatted, with its innermost maps on one line each."""

    def is_innermost(inner: dict[str, Any]) -> bool:
        return inner is not content and not any(isinstance(part, dict | list) for part in inner.values())

    return yaml_text.dump(content, is_innermost)


def _as_text(value: Any) -> Any:
    return read(json.dumps({"value": value}, ensure_ascii=False))["value"]


def _merged(old: Any, new: Any) -> Any:
    if old in _NOTHING:
        return new
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {key: _merged(old.get(key), value) for key, value in new.items()}
    if isinstance(old, list) and isinstance(new, list):
        return [*(item for item in new if item not in old), *old]
    if isinstance(new, dict | list):
        raise YamlTextError(f"{json.dumps(old)} cannot take an addition")
    return old


def _missing(content: Mapping[str, Any], additions: Mapping[str, Any], keys: Keys) -> Iterator[tuple[Keys, Any]]:
    """Yield the place of each map or list that lacks something, with the entries or items that it lacks."""
    if new := {key: value for key, value in additions.items() if key not in content}:
        yield keys, new
    for key, value in additions.items():
        if key in new:
            continue
        old = content[key]
        if isinstance(value, dict):
            yield from _missing(old or {}, value, (*keys, key))
        elif isinstance(value, list) and (items := [item for item in value if _as_text(item) not in (old or ())]):
            yield (*keys, key), items


class _Insertion:
    """One edit of a text."""

    def __init__(self, text: str) -> None:
        self._newline: Final = "\r\n" if "\r\n" in text else "\n"
        self._text: Final = text if not text or text.endswith("\n") else text + self._newline
        self._lines: Final = re.findall(r".*\n", self._text)

    def add(self, keys: Keys, value: Any) -> str:
        """Return the text with more entries in the map at `keys`, or more items in the list there."""
        roots = yaml_text.located_nodes(self._text)
        if not keys:
            if roots and getattr(roots[0], "flow_style", False):
                return self._in_brackets(roots[0], value)
            return self._text + self._indented(value, 0)
        node = roots[0]
        for depth, name in enumerate(keys):
            entry = next((pair for pair in node.value if pair[0].value == name), None)
            if entry is None:  # it comes from a merge key, so a key of its own has to repeat what it inherits
                inherited = read(self._text)
                for outer in keys[: depth + 1]:
                    inherited = inherited[outer]
                for inner in reversed(keys[depth + 1 :]):
                    value = {inner: value}
                return self.add(keys[:depth], {name: _merged(inherited, value)})
            key, node = entry
            if self._index(node.start_mark) < self._index(key.end_mark):
                return _Insertion(self._alias_opened(key, node)).add(keys, value)
        if getattr(node, "flow_style", False):
            return self._in_brackets(node, value)
        return self._below(key, value, is_empty=node.id == "scalar")

    def _index(self, mark: Any) -> int:
        return sum(map(len, self._lines[: mark.line])) + int(mark.column)

    def _indented(self, value: Any, width: int) -> str:
        lines = block(value) if isinstance(value, dict) else "".join(f"- {json.dumps(item)}\n" for item in value)
        return textwrap.indent(lines, " " * width).replace("\n", self._newline)

    def _alias_opened(self, key: Node, node: Node) -> str:
        """Replace the alias after a key by a map that merges it, or by a copy of its list."""
        start = self._index(key.end_mark)

        def opened(alias: re.Match[str]) -> str:
            if node.id == "mapping":
                return f"{{<<: {alias[0]}}}"
            return json.dumps([item.value for item in node.value if item.id == "scalar"])

        return self._text[:start] + re.sub(r"\*[\w-]+", opened, self._text[start:], count=1)

    def _in_brackets(self, node: Node, value: Any) -> str:
        start = self._text.index("{" if node.id == "mapping" else "[", self._index(node.start_mark)) + 1
        separator = ", " if node.value else ""
        return f"{self._text[:start]}{json.dumps(value)[1:-1]}{separator}{self._text[start:]}"

    def _below(self, key: Node, value: Any, *, is_empty: bool) -> str:
        before = self._lines[: key.end_mark.line + 1]
        after = self._lines[len(before) :]
        width = key.start_mark.column + 2
        if not is_empty:
            first = next(line for line in after if line.strip() and not line.lstrip().startswith("#"))
            width = len(first) - len(first.lstrip(" "))
        return "".join([*before, self._indented(value, width), *after])
