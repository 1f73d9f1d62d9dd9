"""Turns the Modbus agent's entries into bindings. Pure.

They are points (:mod:`.config`), devices whose points come from a description (:mod:`.devices_below`), and units that
are served to other masters (:mod:`.served_config`).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from kvagents.framework import AttributeProblem, Checker, Config, Output, Plan, Problem, plan_bindings
from kvagents.modbus.config import Line, ModbusPoint, read_point
from kvagents.modbus.descriptions import Description
from kvagents.modbus.devices_below import device_parts, find_devices, unless_given
from kvagents.modbus.group_config import Group, read_group
from kvagents.modbus.served_config import Served, read_served, served_units
from kvagents.modbus.upkeep import UPKEEP, Upkeep, read_upkeep
from kvnode.core.path import Path, Pattern
from kvnode.model.sources import PartOf

Spec = ModbusPoint | Served | Group | Upkeep

HINT: Final = '{"host": "meter.lan", "register": 0, "dest": "home.meter.voltage"}'
DEVICE_TYPES: Final = {"meter": "meter", "wallbox": "charger"}
"""The type of device for each kind of description that has one."""


def read_plan(config: Config, checker: Checker) -> Plan[Spec]:
    """Build the plan for a configuration."""
    config = checker.in_seconds(config)
    devices, problems = find_devices(config)
    served = served_units(config)
    entries: dict[Path, Any] = {
        path: config.value(path) for path in config if not any(path.is_below(top) for top in served)
    }
    for path, device in devices.items():
        if path in entries:
            entries[path] = {**unless_given(device.line, config, path), **config.own(path)}
    own = Config(config.root, entries) if served or devices else config
    found: Plan[ModbusPoint] = plan_bindings(own, checker, read_point, HINT) if entries or not served else Plan({})
    bindings: dict[Path, Spec] = dict(found.bindings)
    problems += found.problems
    commanded: set[Path] = set()
    for path, device in devices.items():
        if path not in entries:
            continue  # it is served
        for part in device_parts(own, path, device):
            found = plan_bindings(part, checker, read_point)
            bindings |= {place: _as_part(point, path, device) for place, point in found.bindings.items()}
            problems += found.problems
            if any(point.output is not None for point in found.bindings.values()):
                commanded.add(path)
    extras = _extras(own, devices, commanded, problems)
    groups = {path: spec for path, spec in extras.items() if isinstance(spec, Group)}
    bindings |= extras
    bindings |= _share_lines(bindings)
    for path in served:
        unit, wrong = read_served(config, path, devices.get(path), checker)
        problems += wrong
        if unit is not None:
            bindings[path] = unit
    fast = [one for group in groups.values() for one in (group.contested, *(input for input, _ in group.values)) if one]
    return Plan(bindings, tuple(dict.fromkeys(problems)), tuple(Pattern.exact(one.dest).text for one in fast))


def _as_part(point: ModbusPoint, top: Path, device: Description) -> ModbusPoint:
    """Name the device that a point of the description at `top` belongs to, unless its value was sent elsewhere."""
    point = replace(point, device_path=top)
    flow = point.input or point.output
    if flow is None:
        return point
    path = flow.state if isinstance(flow, Output) else flow.dest
    name = point.path[len(top) :]
    if path is None or path[-len(name) :] != name:
        return point
    whole = PartOf(Path(path[: -len(name)]), DEVICE_TYPES.get(device.kind), model=device.title)
    details = replace(flow.details, device=whole)
    if point.input is not None:
        return replace(point, input=replace(point.input, details=details))
    return replace(point, output=point.output and replace(point.output, details=details))


def _share_lines(bindings: Mapping[Path, Spec]) -> dict[Path, Spec]:
    """Give entries on one line their longest waiting times, so that they can share it (:mod:`.shared`)."""
    users = {path: spec for path, spec in bindings.items() if not isinstance(spec, Served)}
    alike: dict[Line, set[Line]] = {}
    for line in {id(spec.line): spec.line for spec in users.values()}.values():
        host = line.host and line.host.lower()
        alike.setdefault(replace(line, host=host, timeout_s=0, pause_s=0, connect_delay_s=0), set()).add(line)
    shared = {
        line: replace(
            settings,
            timeout_s=max(line.timeout_s for line in lines),
            pause_s=max(line.pause_s for line in lines),
            connect_delay_s=max(line.connect_delay_s for line in lines),
        )
        for settings, lines in alike.items()
        if len(lines) > 1
        for line in lines
    }
    if not shared:
        return {}
    return {path: replace(spec, line=shared[spec.line]) for path, spec in users.items() if spec.line in shared}


def _extras(
    config: Config, devices: Mapping[Path, Description], commanded: set[Path], problems: list[Problem]
) -> dict[Path, Group | Upkeep]:
    """The groups and the upkeep of all devices whose entries are sound. Adds to `problems`."""
    extras: dict[Path, Group | Upkeep] = {}
    bad = {problem.path for problem in problems}
    for top, device in devices.items():
        if top not in config or any(top.is_below(path) or path.is_below(top) for path in bad):
            continue
        try:
            groups = {
                top / name: read_group(config, top / name, given, device.pace)
                for name, given in device.groups.items()
                if config.inherited(top / name).get("enabled", True)
            }
            extras |= groups
            is_commanded = top in commanded or any(group.commands for group in groups.values())
            if upkeep := read_upkeep(config, top, device, is_commanded=is_commanded):
                extras[top / UPKEEP] = upkeep
        except AttributeProblem as error:
            problems.append(Problem(top, str(error), error.key))
    return extras
