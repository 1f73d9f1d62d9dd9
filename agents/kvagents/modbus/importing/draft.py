"""A description in the making, and the reading of foreign YAML."""

from __future__ import annotations

import io
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap
from ruamel.yaml.constructor import SafeConstructor

from kvagents.modbus.descriptions import DescriptionError, describe
from kvnode.data import yaml_text


class Unconvertible(ValueError):
    """A part of the file has no counterpart here. The message is one line."""


@dataclass(frozen=True, slots=True)
class Tagged:
    """A value such as ``!secret host``, which only its own program can resolve."""

    tag: str
    name: str = ""

    def __str__(self) -> str:
        return self.tag


class _Constructor(SafeConstructor):
    pass


_Constructor.add_multi_constructor(
    "!", lambda _, tag, node: Tagged(f"!{tag}", node.value if isinstance(node.value, str) else "")
)


def load(text: str, name: str) -> Any:
    """Parse YAML as leniently as the programs that it was written for. Raises :class:`DescriptionError`."""
    try:
        return yaml_text.load(text, _Constructor, allow_duplicate_keys=True)
    except yaml_text.YamlTextError as error:
        raise DescriptionError(f"{error.place(name)}: {error.problem}") from None


def number(given: Mapping[str, Any], key: str, default: float | None = None) -> Any:
    """Read a number, which may be written as a text. Raises :class:`Unconvertible`."""
    value = given.get(key, default)
    if isinstance(value, str):
        for parse in (int, lambda text: int(text, 0), float):
            try:
                return parse(value)
            except ValueError:
                continue
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise Unconvertible(f"{key} is missing" if value is None else f"{key} is not a plain number")
    return value


@dataclass(slots=True)
class Draft:
    """The parts of a description. `left_out` names all that was not converted, with the reason."""

    title: str
    source: str
    kind: str = "other"
    line: dict[str, Any] = field(default_factory=dict)
    points: dict[str, dict[str, Any]] = field(default_factory=dict)
    groups: dict[str, dict[str, Any]] = field(default_factory=dict)
    left_out: list[str] = field(default_factory=list)

    def add(self, path: str, point: dict[str, Any]) -> None:
        """Add a point. Raises :class:`Unconvertible` if it is not valid."""
        try:
            describe({"title": "-", "manual": "-", "revision": "-", "points": {path: point}}, "point")
        except DescriptionError as error:
            raise Unconvertible(str(error).removeprefix(f"point: {path}: ")) from None
        self.points[path] = point

    def description(self) -> dict[str, Any]:
        """Return the description as a map."""
        head = {"title": self.title[:100], "kind": self.kind, "manual": self.source[:200], "revision": "imported"}
        parts = {"line": self.line, "points": self.points, "groups": self.groups}
        return head | {key: part for key, part in parts.items() if part}

    def text(self) -> str:
        """Return the description as a file, with one line for each point."""
        writer, out = YAML(pure=True), io.StringIO()
        writer.width = 1000
        writer.representer.ignore_aliases = lambda _data: True
        writer.dump(_styled(self.description()), out)
        return out.getvalue()


def _styled(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    styled = CommentedMap({key: _styled(part) for key, part in value.items()})
    if any(key in value and not isinstance(value[key], dict) for key in ("register", "sunspec", "expr")):
        styled.fa.set_flow_style()
    return styled
