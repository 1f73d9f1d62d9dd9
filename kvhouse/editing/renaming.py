"""Rewrites a path in the text of house files, in entries and in grants. Pure.

Files are edited in place, scalar by scalar, so comments and layout stay as they are.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.cli.into import flow_text
from kvagents.framework.planning.expression import with_names
from kvagents.rules.parsing.values import PLACEHOLDER
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.data.text.scalars import plain_scalar
from kvnode.data.text.yaml_text import Node, located_nodes

_NOT_PATHS: Final = frozenset({
    "hosts", "zone", "name", "title", "area", "id", "kind", "unit", "options", "host", "server", "url", "topic",
    "command_topic", "available", "bridge", "topics", "field", "command_field", "table", "program", "args",
    "to", "from", "entity", "entity_id", "role", "icon",
})  # fmt: skip
"""Keys whose values may look like a path without being one."""
_ONLY_PATHS: Final = frozenset({"in", "at", "dest", "src", "state", "set", "path", "pattern", "input", "output"})
"""Keys whose values are paths even without a dot."""
_ACTIONS: Final = frozenset({"do", "else", "compute"})
"""Below these, keys are paths and values are data."""
_EXPRESSIONS: Final = frozenset({"while", "until", "if", "do", "else"})
"""Attributes whose texts have names in them. In ``do`` and ``else``, these are the steps that wait."""
_LEAD: Final = re.compile(r"(?:(?:any|all|count|min|max|mean|names) +)?(?:\w+ in +)?(?:@\.about\.)?")
_NAME: Final = re.compile(r"[^\W\d]\w*(\.\w+)+")
_PLAIN: Final = re.compile(r"\w[\w.+#/-]*( [\w.+/-][\w.+#/-]*)?")

Keys = tuple[str, ...]
Edit = tuple[int, int, str]
"""The start and end of a part of a text, and its replacement."""


@dataclass(frozen=True)
class Rename:
    """The move of `old`, and everything below it, to `new`."""

    old: Path
    new: Path

    def path(self, path: Path) -> Path:
        """Return where a path goes. Its annotation moves with it."""
        for top in ((), ABOUT):
            if path.is_below((*top, *self.old)):
                return Path((*top, *self.new, *path[len(top) + len(self.old) :]))
        return path

    def text(self, text: str) -> str:
        """Rewrite a path or pattern. Any other text is returned as it is."""
        lead = _LEAD.match(text)
        start, old = lead.end() if lead else 0, str(self.old)
        rest = text[start + len(old) :]
        if text.startswith(old, start) and (not rest or rest.startswith((".", " where "))):
            return f"{text[:start]}{self.new}{rest}"
        return text

    def expression(self, text: str) -> str:
        """Rewrite the full paths in an expression, unless it could not name the new one."""
        return with_names(text, lambda name: new if "." in name and _NAME.fullmatch(new := self.text(name)) else name)

    def scalar(self, text: str, keys: Keys, *, is_key: bool = False) -> str:
        """Rewrite a key or value that lies below these nested keys, if it is a path."""
        if is_key:
            is_path = keys in (("values",), ("entries",)) or ("." in text and not _ACTIONS.isdisjoint(keys))
        elif "use" in keys[-2:-1] or keys[3:] == ("restore",):
            is_path = True
        elif keys[-1:] == ("template",):
            return PLACEHOLDER.sub(lambda found: "{{" + self.expression(found[1]) + "}}", text)
        elif _has_names(text, keys):
            return self.expression(text)
        else:
            is_data = not _NOT_PATHS.isdisjoint(keys[:1] + keys[2:]) or not _ACTIONS.isdisjoint(keys[2:])
            is_path = not is_data and ("." in text or not _ONLY_PATHS.isdisjoint(keys[-1:]))
        return self.text(text) if is_path else text

    def value(self, value: Any, keys: Keys = ("entries", "")) -> Any:
        """Rewrite the value of an entry."""
        if isinstance(value, Path):
            return value if keys[-1] == "id" else self.path(value)
        if isinstance(value, str):
            return self.scalar(value, keys)
        if isinstance(value, list):
            return [self.value(item, keys) for item in value]
        if isinstance(value, dict):
            return {
                self.scalar(key, keys, is_key=True) if isinstance(key, str) else key: self.value(
                    item, (*keys, str(key))
                )
                for key, item in value.items()
            }
        return value

    def file(self, text: str) -> str:
        """Rewrite the text of a file."""
        edits = {edit for root in located_nodes(text) for edit in self._edits(text, root, ())}
        return edited(text, sorted(edits))

    def _edits(self, text: str, node: Any, keys: Keys, *, is_key: bool = False) -> Iterator[Edit]:
        if node.id == "mapping":
            for key, value in node.value:
                yield from self._edits(text, key, keys, is_key=True)
                yield from self._edits(text, value, (*keys, key.value))
        elif node.id == "sequence":
            for item in node.value:
                yield from self._edits(text, item, keys)
        elif (new := self.scalar(node.value, keys, is_key=is_key)) != node.value:
            start, end = node.start_mark.index, node.end_mark.index
            at = text.rfind(node.value, start, end)
            needs_no_quotes = _is_plain(new) or _NAME.fullmatch(str(self.new))
            if at >= 0 and (needs_no_quotes or (node.style and flow_text(new)[1:-1] == new and "'" not in new)):
                yield at, at + len(node.value), new
            else:  # a scalar of several lines ends after its line break
                yield start, start + len(text[start:end].rstrip()), flow_text(f"! {new}" if text[start] == "!" else new)


def _has_names(text: str, keys: Keys) -> bool:
    """Return True for an expression, a step that waits, and the time in a value with an offset or days."""
    if len(keys) == 3:
        return keys[2] in _EXPRESSIONS or (keys[2] == "at" and " " in text)
    return keys[-1:] in (("expr",), ("becomes",)) or keys[2:3] == ("compute",)


def _is_plain(text: str) -> bool:
    return bool(_PLAIN.fullmatch(text)) and isinstance(plain_scalar(text), str)


def edited(text: str, edits: Sequence[Edit]) -> str:
    """Apply edits, which are in the order of the text."""
    parts, at = [], 0
    for start, end, new in edits:
        parts += [text[at:start], new]
        at = end
    return "".join([*parts, text[at:]])


def _inline(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_inline(key)}: {_inline(item)}" for key, item in value.items()) + "}"
    return value if _is_plain(value) else flow_text(value)


def items_in(text: str) -> Iterator[tuple[Node, Node, Node]]:
    """Yield the section, the key and the value of each item in a file."""
    for root in located_nodes(text):
        for _, section in root.value if root.id == "mapping" else ():
            if section.id == "mapping":
                yield from ((section, key, node) for key, node in section.value)


def with_keys(text: str, additions: Mapping[tuple[int, str], Mapping[str, Any]]) -> str:
    """Add attributes to items of a file, each identified by its line and name. Maps that exist are extended."""
    edits: set[Edit] = set()
    for _, key, node in items_in(text):
        if more := additions.get((key.start_mark.line + 1, key.value)):
            edits.update(_insertions(text, node, more))
    return edited(text, sorted(edits))


def _insertions(text: str, node: Any, more: Mapping[str, Any]) -> Iterator[Edit]:
    start, end = node.start_mark.index, node.end_mark.index
    if node.id != "mapping" or not node.value:
        space = " " if start == end else ""
        yield start, end, space + _inline(dict(more))
        return
    existing = {key.value: value for key, value in node.value}
    for key in more.keys() & existing.keys():
        if isinstance(more[key], dict):
            yield from _insertions(text, existing[key], more[key])
    first = node.value[0][0].start_mark
    newline = "\r\n" if "\r\n" in text else "\n"
    separator = ", " if node.flow_style else newline + " " * first.column
    lines = [f"{_inline(key)}: {_inline(item)}{separator}" for key, item in more.items() if key not in existing]
    yield first.index, first.index, "".join(lines)
