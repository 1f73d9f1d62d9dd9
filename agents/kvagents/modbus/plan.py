"""Turns the Modbus agent's entries into bindings. Pure.

They are points (:mod:`.config`), devices whose points come from a description (:mod:`.devices_below`), and units that
are served to other masters (:mod:`.served_config`).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from kvagents.framework.planning.attributes import plan_bindings
from kvagents.framework.planning.config import Config, Plan, Problem
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.schema_check import Checker
from kvagents.modbus.config import Line, Point, read_point
from kvagents.modbus.descriptions import Description
from kvagents.modbus.devices_below import device_parts, find_devices, unless_given
from kvagents.modbus.group_config import Group, read_group
from kvagents.modbus.served_config import Served, read_served, served_units
from kvnode.core.path import Path, Pattern

HINT: Final = '{"host": "meter.lan", "register": 0, "dest": "home.meter.voltage"}'


def read_plan(config: Config, checker: Checker) -> Plan[Point | Served | Group]:
    """Build the plan for a configuration."""
    devices, problems = find_devices(config)
    served = served_units(config)
    entries: dict[Path, Any] = {
        path: config.value(path) for path in config if not any(path.is_below(top) for top in served)
    }
    for path, device in devices.items():
        if path in entries:
            entries[path] = {**unless_given(device.line, config, path), **config.own(path)}
    own = Config(config.root, entries) if served or devices else config
    found: Plan[Point] = plan_bindings(own, checker, read_point, HINT) if entries or not served else Plan({})
    bindings: dict[Path, Point | Served | Group] = dict(found.bindings)
    problems += found.problems
    for path, device in devices.items():
        for part in device_parts(own, path, device) if path in entries else ():
            found = plan_bindings(part, checker, read_point)
            bindings |= found.bindings
            problems += found.problems
    groups = _groups(own, devices, problems)
    bindings |= groups
    bindings |= _share_lines(bindings)
    for path in served:
        unit, wrong = read_served(config, path, devices.get(path), checker)
        problems += wrong
        if unit is not None:
            bindings[path] = unit
    fast = [one for group in groups.values() for one in (group.contested, *(input for input, _ in group.values)) if one]
    return Plan(bindings, tuple(dict.fromkeys(problems)), tuple(Pattern.exact(one.dest).text for one in fast))


def _share_lines(bindings: Mapping[Path, Point | Served | Group]) -> dict[Path, Point | Group]:
    """Give entries on one RTU line their longest timeout and pause, so that they can share it (:mod:`.shared`)."""
    users: dict[Line, dict[Path, Point | Group]] = {}
    for path, spec in bindings.items():
        if not isinstance(spec, Served) and spec.line.framing == "rtu":
            users.setdefault(replace(spec.line, timeout_s=0, pause_s=0), {})[path] = spec
    shared: dict[Path, Point | Group] = {}
    for settings, specs in users.items():
        line = replace(
            settings,
            timeout_s=max(spec.line.timeout_s for spec in specs.values()),
            pause_s=max(spec.line.pause_s for spec in specs.values()),
        )
        shared |= {path: replace(spec, line=line) for path, spec in specs.items()}
    return shared


def _groups(config: Config, devices: Mapping[Path, Description], problems: list[Problem]) -> dict[Path, Group]:
    """The groups of all devices whose entries are sound. Adds to `problems`."""
    groups, bad = {}, {problem.path for problem in problems}
    for top, device in devices.items():
        if top not in config or any(top.is_below(path) or path.is_below(top) for path in bad):
            continue
        for name, given in device.groups.items():
            try:
                if config.inherited(top / name).get("enabled", True):
                    groups[top / name] = read_group(config, top / name, given)
            except AttributeProblem as error:
                problems.append(Problem(top, str(error), error.key))
    return groups
