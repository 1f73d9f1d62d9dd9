"""Parses entries with ``serve``, which expose part of the tree as a unit for other masters. Pure.

Their points use the same attributes as device points, in reverse: ``src`` supplies the value that a master reads,
and ``dest`` receives the value that it writes. This lets an inverter see a meter model that it supports, whatever
does the measuring, and lets several masters share a device that accepts only one.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework import (
    AttributeProblem,
    Checker,
    Config,
    Input,
    Output,
    Problem,
    plan_bindings,
    read_input,
    read_output,
)
from kvagents.modbus.config import read_register
from kvagents.modbus.descriptions import Description
from kvagents.modbus.devices_below import device_parts
from kvagents.modbus.registers import Register
from kvnode.core.path import Path

SERVE: Final = "serve"


@dataclass(frozen=True, slots=True)
class ServedPoint:
    """A served register. Reads come from `value`. Writes go to `command`, or are refused if that is None."""

    path: Path
    register: Register
    value: Output | None
    command: Input | None


@dataclass(frozen=True, slots=True)
class Served:
    """One unit, configured at `path`; `root` is the agent's own entry."""

    path: Path
    root: Path
    number: int
    points: tuple[ServedPoint, ...]


def served_units(config: Config) -> list[Path]:
    """The entries that are served."""
    return [path for path in config if SERVE in config.own(path)]


def read_served(
    config: Config, top: Path, device: Description | None, checker: Checker
) -> tuple[Served | None, tuple[Problem, ...]]:
    """Parse the unit at `top`, and return it with the problems of its entries."""
    near = {path: config.value(path) for path in config if path.is_below(top) or top.is_below(path)}
    parts = [Config(config.root, near)]
    if device is not None:
        parts += device_parts(config, top, device, is_served=True)
    points: dict[Path, ServedPoint] = {}
    problems: list[Problem] = []
    for part in parts:
        found = plan_bindings(part, checker, _read_point)
        points |= found.bindings
        problems += found.problems
    if not points:
        if not problems:
            problems.append(Problem(top, "there is nothing to serve: give a device, or entries below", SERVE))
        return None, tuple(problems)
    number = config.own(top)[SERVE]
    return Served(top, config.root, number, tuple(points.values())), tuple(problems)


def _read_point(config: Config, path: Path) -> ServedPoint | None:
    is_text = str(config.attribute(path, "type")).lower() == "text"
    attributes: dict[str, Any] = config.inherited(path, ("order",) if is_text else ())
    if "sunspec" in attributes:
        raise AttributeProblem("sunspec", "is not supported for served registers")
    if "register" not in attributes:
        return None
    if "scale_register" in attributes:
        raise AttributeProblem("scale_register", "is not supported for served registers")
    register = read_register(attributes)
    value = read_output(config, path)
    if value is None:
        raise AttributeProblem("src", "a served register needs src, the path of its value, such as home.grid.power")
    return ServedPoint(path, register, value, read_input(config, path) if register.table.is_writable else None)
