"""Device descriptions, which list a model's points so that entries need not. Pure, except for reading files.

A description is a map; see ``schema/modbus-device.schema.json``. The bundled ones are YAML files below ``devices``.
Each names the manual it is based on, and is *untried* until it has been used to read a real device.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework import Checker, Problem, checker_for
from kvnode.core.path import Path, PathError
from kvnode.data.checking.durations import read_durations
from kvnode.data.schemas import read_schema

FOLDER: Final = FilePath(__file__).parent / "devices"
LINE: Final = frozenset({"baud", "parity", "stop_bits", "unit_id", "timeout", "pause", "connect_delay"})
"""The connection settings that a description may contain."""
PACE: Final = frozenset(
    {"interval", "delta", "heartbeat", "stale_after", "max_registers", "gap", "repeat", "command_age", "write_function"}
)
"""The attributes that all points inherit from the entry of their device."""
VALUE: Final = frozenset(
    {
        "register",
        "sunspec",
        "expect",
        "optional",
        "writes",
        "register_type",
        "type",
        "order",
        "bit",
        "length",
        "scale_register",
        "missing",
        "min",
        "max",
        "flash",
        "action",
        "category",
        "kind",
        "unit",
        "table",
        "scale",
        "offset",
        "expr",
        "inverse",
        "digits",
    }
)
"""The attributes of a single point, which a device's points must not inherit."""
GROUP_REGISTER: Final = frozenset(
    {"register", "register_type", "type", "order", "bit", "sunspec", "missing", "optional", "unit_id"}
)
GROUP_VALUE: Final = frozenset({"expr", "digits", "kind", "unit"})
CHORE: Final = frozenset({"value", "every", "always"})
WRITE: Final = "write"
ONLY: Final = "only"
"""The value of `write` for write-only points."""


class DescriptionError(ValueError):
    """An invalid description. The message is one line."""


@dataclass(frozen=True, slots=True)
class Description:
    """A device model, with the attributes of its points by path. `pace` holds their default polling settings."""

    title: str
    kind: str
    manual: str
    revision: str
    tried: str | None = None
    notes: str = ""
    line: Mapping[str, Any] = field(default_factory=dict)
    pace: Mapping[str, Any] = field(default_factory=dict)
    points: Mapping[Path, Mapping[str, Any]] = field(default_factory=dict)
    writable: frozenset[Path] = frozenset()
    unreadable: frozenset[Path] = frozenset()
    """The write-only points, a subset of `writable`."""
    groups: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    chores: tuple[Mapping[str, Any], ...] = ()
    """The writes of ``on_connect`` and ``keep_alive``."""


def known() -> list[str]:
    """Return the names of the bundled descriptions."""
    return sorted(file.stem for file in FOLDER.glob("*.yaml"))


@cache
def named(name: str) -> Description:
    """The description of this name. Raises :class:`DescriptionError`."""
    if name not in known():
        raise DescriptionError(f"there is no description {name!r}; kv modbus devices lists them")
    return describe(read_yaml((FOLDER / f"{name}.yaml").read_text(encoding="utf-8"), name), name)


def read_yaml(text: str, name: str) -> Any:
    """Parse a YAML file. Raises :class:`DescriptionError`."""
    from kvnode.data.text import yaml_text

    try:
        return yaml_text.load(text)
    except yaml_text.YamlTextError as error:
        raise DescriptionError(f"{error.place(name)}: {error.problem}") from None


def describe(data: Any, name: str) -> Description:
    """Validate a description, and resolve its includes, defaults and repeats. Raises :class:`DescriptionError`."""
    here = Path((name,))
    data = read_durations(data, read_schema("modbus-device"))
    if problem := _first_problem(checker_for("modbus-device"), here, data):
        raise DescriptionError(str(problem))
    missing = [key for key in ("title", "manual", "revision") if key not in data]
    if missing:
        raise DescriptionError(f"{name}: {missing[0]} is missing")
    line = _checked(name, "line", data.get("line", {}), LINE)
    defaults = _checked(name, "defaults", data.get("defaults", {}), PACE | VALUE | {WRITE})
    points: dict[Path, Mapping[str, Any]] = {}
    writable: set[Path] = set()
    unreadable: set[Path] = set()
    for other in data.get("include", ()):
        if other == name:
            raise DescriptionError(f"{name}: include: {other} includes itself")
        included = named(other)
        points |= included.points
        writable |= included.writable
        unreadable |= included.unreadable
    own = {key: value for key, value in defaults.items() if key in VALUE}
    for text, given in _points(data, name):
        path = _path(text, name)
        attributes = own | _checked(name, text, given, PACE | VALUE | {WRITE, "unit_id"})
        if "register" not in attributes and "sunspec" not in attributes:
            raise DescriptionError(f"{name}: {text}: register is missing")
        if str(attributes.get("type")).lower() == "text" and "order" not in given:
            attributes.pop("order", None)  # the default is meant for numbers
        write = attributes.pop(WRITE, defaults.get(WRITE, False))
        if write:
            writable.add(path)
        if write == ONLY:
            unreadable.add(path)
        points[path] = attributes
    return Description(
        title=data["title"],
        kind=data.get("kind", "other"),
        manual=data["manual"],
        revision=data["revision"],
        tried=data.get("tried"),
        notes=" ".join(data.get("notes", "").split()),
        line=line,
        pace={key: value for key, value in defaults.items() if key in PACE},
        points=points,
        writable=frozenset(writable),
        unreadable=frozenset(unreadable),
        groups=_groups(data, name),
        chores=_chores(data, name),
    )


def _chores(data: Mapping[str, Any], name: str) -> tuple[Mapping[str, Any], ...]:
    own = (*data.get("on_connect", ()), *data.get("keep_alive", ()))
    for chore in own:
        _checked(name, "a write", {k: v for k, v in chore.items() if k not in CHORE}, GROUP_REGISTER)
    return (*(chore for other in data.get("include", ()) for chore in named(other).chores), *own)


def _groups(data: Mapping[str, Any], name: str) -> dict[str, Mapping[str, Any]]:
    """Validate and return a description's groups, including those of included descriptions."""
    groups = {key: group for other in data.get("include", ()) for key, group in named(other).groups.items()}
    schema = read_schema("modbus-device")["$defs"]["group"]
    for key, given in data.get("groups", {}).items():
        group = read_durations(given, schema)
        if problem := _first_problem(Checker(schema), Path((name, key)), group):
            raise DescriptionError(str(problem))
        if "commands" in group and not {"write", "device_timeout"} <= group.keys():
            raise DescriptionError(f"{name}: {key}: commands need write and device_timeout (null if it has none)")
        for register in (*group.get("read", {}).values(), *group.get("write", ())):
            _checked(name, key, {k: v for k, v in register.items() if k != "expr"}, GROUP_REGISTER)
            if "register" not in register and "sunspec" not in register:
                raise DescriptionError(f"{name}: {key}: register is missing")
        if "values" in group:
            group["values"] = {
                text: _checked(name, text, value, GROUP_VALUE) for text, value in group["values"].items()
            }
        groups[key] = group
    return groups


def _points(data: Mapping[str, Any], name: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Collect all points, expanding repeated ones."""
    for text, given in data.get("points", {}).items():
        yield str(text), _as_map(given, name, text)
    for part in data.get("repeat", ()):
        first = part.get("from", 1)
        for index in range(part["count"]):
            for text, given in part["points"].items():
                attributes = dict(_as_map(given, name, text))
                if isinstance(attributes.get("register"), int):
                    attributes["register"] += index * part["step"]
                yield str(text).replace("{n}", str(first + index)), attributes


def _as_map(given: Any, name: str, text: Any) -> dict[str, Any]:
    if not isinstance(given, dict):
        raise DescriptionError(f"{name}: {text}: expected a map of attributes")
    return given


def _first_problem(checker: Checker, path: Path, value: Any) -> Problem | None:
    return next(iter(checker.entry(path, value)), None)


def _path(text: str, name: str) -> Path:
    try:
        return Path.parse(text)
    except PathError as error:
        raise DescriptionError(f"{name}: {text}: {error}") from None


def _checked(name: str, place: str, given: Any, allowed: frozenset[str]) -> dict[str, Any]:
    """Validate attributes against the `allowed` keys and the agent's schema. Return them with durations in seconds."""
    for key in _as_map(given, name, place):
        if key not in allowed:
            raise DescriptionError(f"{name}: {place}: {key}: unknown key; known are {', '.join(sorted(allowed))}")
    if given.get(WRITE, False) not in (True, False, ONLY):
        raise DescriptionError(f"{name}: {place}: {WRITE}: expected true, false or {ONLY}")
    attributes = {**given, **checker_for("agent-modbus").durations(given)}
    plain = {key: value for key, value in attributes.items() if key != WRITE}
    if problem := _first_problem(checker_for("agent-modbus"), Path((name, place)), plain):
        raise DescriptionError(f"{name}: {place}: {problem.key}: {problem.message}")
    return attributes
