"""A description in the making, and the reading of foreign YAML."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.modbus.descriptions import DescriptionError, describe
from kvnode.data.text import yaml_text

MAX_POINTS: Final = 1000
"""The most points that a description may have."""


class Unconvertible(ValueError):
    """A part of the file has no counterpart here. The message is one line."""


@dataclass(frozen=True, slots=True)
class Tagged:
    """A value such as ``!secret host``, which only its own program can resolve."""

    tag: str
    name: str = ""

    def __str__(self) -> str:
        return self.tag


def load(text: str, name: str) -> Any:
    """Parse YAML as leniently as the programs that it was written for. Raises :class:`DescriptionError`."""
    try:
        return yaml_text.load_leniently(text, Tagged)
    except yaml_text.YamlTextError as error:
        raise DescriptionError(f"{error.place(name)}: {error.problem}") from None


def number(given: Mapping[str, Any], key: str, default: float | None = None) -> Any:
    """Read a number, which may be written as a text. Raises :class:`Unconvertible`."""
    value = given.get(key, default)
    if isinstance(value, str):
        for parse in (int, lambda text: int(text, 0), float):
            try:
                value = parse(value)
                break
            except ValueError:
                continue
    if not (type(value) is int or (type(value) is float and math.isfinite(value))):
        raise Unconvertible(f"{key} is missing" if value is None else f"{key} is not a plain number")
    return value


def listed(given: Any) -> list[Any]:
    """Return a list, for which a single item may stand."""
    return given if isinstance(given, list) else [] if given is None else [given]


def flag(given: Mapping[str, Any], key: str) -> bool:
    """Read a boolean, which may be written as a word. Raises :class:`Unconvertible`."""
    word = str(given.get(key, False)).lower()
    if word not in ("true", "yes", "on", "enable", "1", "false", "no", "off", "disable", "0"):
        raise Unconvertible(f"{key} is neither true nor false")
    return word in ("true", "yes", "on", "enable", "1")


def require_known(given: Mapping[str, Any], known: Collection[str]) -> None:
    """Raise :class:`Unconvertible` for any other key, because it might change what a value means."""
    if unknown := sorted(str(key) for key in given if key not in known):
        raise Unconvertible(f"its {', '.join(unknown)} cannot be converted")


def require_parameters(file: str, choices: Iterable[str], offered: Collection[str]) -> None:
    """Raise :class:`DescriptionError` for a choice that the file does not offer."""
    if unknown := set(choices).difference(offered):
        raise DescriptionError(f"{file}: there is no parameter {min(unknown)}; it has {', '.join(offered) or 'none'}")


def require_valid(point: dict[str, Any]) -> None:
    """Raise :class:`Unconvertible` if a description could not have this point."""
    try:
        describe({"title": "-", "manual": "-", "revision": "-", "points": {"point": point}}, "file")
    except DescriptionError as error:
        raise Unconvertible(str(error).removeprefix("file: point: ")) from None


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
        require_valid(point)
        self.points[path] = point

    def description(self) -> dict[str, Any]:
        """Return the description as a map."""
        head = {"title": self.title[:100], "kind": self.kind, "manual": self.source[:200], "revision": "imported"}
        parts = {"line": self.line, "points": self.points, "groups": self.groups}
        return head | {key: part for key, part in parts.items() if part}

    def text(self) -> str:
        """Return the description as a file, with one line for each point."""
        return yaml_text.dump(self.description(), _is_point)


def _is_point(part: Mapping[str, Any]) -> bool:
    return any(key in part and not isinstance(part[key], dict) for key in ("register", "sunspec", "expr"))
