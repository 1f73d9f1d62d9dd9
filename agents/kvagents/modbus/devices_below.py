"""Expands an entry with a ``device`` into child entries for the points of its description. Pure.

Explicit child entries take precedence. Value attributes (type, scale) on entries further up are meant for other
points, so a device's points do not inherit them. They do inherit polling, destination and connection settings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, Problem, read_path
from kvagents.modbus.config import DEFAULT_INTERVAL_S
from kvagents.modbus.descriptions import VALUE, Description, DescriptionError, describe, named
from kvnode.core.path import Path, PathError, Pattern

DEVICE: Final = "device"
COMMANDS: Final = frozenset({"src", "state", "repeat", "fail_safe", "restore", "renew_within", "turn"})
"""The attributes that apply only to writable points."""
READINGS: Final = frozenset({"dest"})
"""The attributes that apply only to writable points of a served device, where directions are reversed."""
CONTROL_PACE: Final = {"heartbeat": 4, "stale_after": 15}
"""Controllers must be able to tell a steady power from a silent meter."""


def find_devices(config: Config) -> tuple[dict[Path, Description], list[Problem]]:
    """The entries that are devices, with their descriptions."""
    found: dict[Path, Description] = {}
    problems: list[Problem] = []
    for path in config:
        given = config.own(path).get(DEVICE)
        if not isinstance(given, (str, dict)):
            continue
        try:
            device = named(given) if isinstance(given, str) else describe(given, DEVICE)
            _patterns(config, path)
        except DescriptionError as error:
            problems.append(Problem(path, str(error), DEVICE))
        except PathError as error:
            problems.append(Problem(config.above(path, "points") or path, str(error), "points"))
        else:
            found[path] = device
    return found, problems


def unless_given(attributes: Mapping[str, Any], config: Config, path: Path) -> dict[str, Any]:
    """Return the attributes that no entry at or above `path` sets."""
    given = config.inherited(path)
    return {key: value for key, value in attributes.items() if key not in given}


def device_parts(config: Config, top: Path, device: Description, *, is_served: bool = False) -> Iterator[Config]:
    """Yield the points of the device at `top` as configurations. `is_served` means that other masters read them.

    Separate configurations prevent unwanted inheritance: read-only points must not inherit ``src``, and ``power.l1``
    must not inherit from ``power``.
    """
    patterns = _patterns(config, top)
    parts: dict[tuple[frozenset[str], int], list[Path]] = {}
    places: set[tuple[Any, ...]] = set()
    for path, given in device.points.items():
        if any(pattern.matches(path) for pattern in patterns):
            place = given.get("register_type"), given.get("register"), given.get("bit")
            if is_served and place in places:
                continue  # a second name for the same register
            places.add(place)
            points_above = sum(Path(path[:size]) in device.points for size in range(1, len(path)))
            dropped = VALUE if path in device.writable else VALUE | (READINGS if is_served else COMMANDS)
            if path in device.unreadable and not is_served:
                if config.above(top / path, "src") is None:
                    continue  # write-only, and without commands
                dropped = VALUE | READINGS
            parts.setdefault((dropped, points_above), []).append(path)
    for (dropped, _), paths in parts.items():
        entries: dict[Path, Any] = {}
        for path in paths:
            for above in config.chain(top / path)[:-1]:
                if above in config:
                    is_other = len(above) <= len(top) or Path(above[len(top) :]) in device.points
                    entries[above] = _without(config.own(above), dropped if is_other else frozenset())
        for path in paths:
            pace = unless_given(device.pace, config, top / path)
            state = _state(config, top / path) if path in device.unreadable and not is_served else {}
            if not is_served and _feeds_control(device, path, {**pace, **config.inherited(top / path)}):
                pace |= CONTROL_PACE
            is_written_often = device.kind == "wallbox" or "repeat" in device.points[path]
            wear = {"flash": False} if is_written_often and not is_served else {}
            entries[top / path] = {**pace, **state, **wear, **device.points[path], **config.own(top / path)}
        yield Config(config.root, entries)


def _feeds_control(device: Description, path: Path, attributes: Mapping[str, Any]) -> bool:
    """Return True for a power or current that is read often, unless the user has chosen when it goes stale."""
    if device.kind not in ("meter", "wallbox", "battery", "inverter") or path in device.writable:
        return False
    is_chosen = "heartbeat" in attributes or "stale_after" in attributes
    interval = attributes.get("interval", DEFAULT_INTERVAL_S)
    is_often = isinstance(interval, (int, float)) and interval <= DEFAULT_INTERVAL_S
    return device.points[path].get("kind") in ("power", "current") and is_often and not is_chosen


def _state(config: Config, path: Path) -> dict[str, Path]:
    """A write-only point shows its last command where its reading would be."""
    try:
        dest = None if config.above(path, "state") else read_path(config, path, "dest")
    except AttributeProblem:
        return {}  # reported for the readable points
    return {} if dest is None else {"state": dest}


def _without(attributes: Mapping[str, Any], dropped: frozenset[str]) -> dict[str, Any]:
    return {key: value for key, value in attributes.items() if key not in dropped}


def _patterns(config: Config, top: Path) -> list[Pattern]:
    """Return the patterns that select the device's points. Raises PathError."""
    given = config.inherited(top).get("points", "#")
    return [Pattern(text) for text in ([given] if isinstance(given, str) else given)]
