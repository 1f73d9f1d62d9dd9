"""Converts one hub of Home Assistant's ``modbus:`` section."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from kvagents.modbus.descriptions import DescriptionError
from kvagents.modbus.importing.draft import Draft, Tagged, Unconvertible, number
from kvagents.modbus.registers import Register, Table
from kvnode.data.kinds import kinds
from kvnode.data.units import unit_in_force

DEFAULT_INTERVAL_S: Final = 15
MAX_COPIES: Final = 500
_TYPES: Final = {
    **{f"{theirs}{bits}": f"{ours}{bits}" for theirs, ours in (("int", "s"), ("uint", "u")) for bits in (16, 32, 64)},
    "float": "f32",
    "float32": "f32",
    "float64": "f64",
    "string": "text",
}
_STRUCTURES: Final = {"h": "s16", "H": "u16", "i": "s32", "l": "s32", "I": "u32", "L": "u32", "f": "f32", "d": "f64"}
_ORDERS: Final = {"byte": "badc", "word": "cdab", "word_byte": "dcba"}
_TABLES: Final = {"holdings": "holding", "coils": "coil", "discrete_input": "discrete"}
_CONNECTION: Final = frozenset({"name", "type", "host", "port", "method", "bytesize", "parity"})
_LINE: Final = {
    "baudrate": "baud",
    "stopbits": "stop_bits",
    "timeout": "timeout",
    "delay": "connect_delay",
    "message_wait_milliseconds": "pause",
}
_COMMON: Final = {"name", "address", "slave", "device_address", "scan_interval", "unique_id", "device_class"}
_NUMBER: Final = {"input_type", "data_type", "structure", "count", "swap", "scale", "offset", "precision", "nan_value"}
_COPIES: Final = {"slave_count", "virtual_count"}
_LIMITS: Final = {"min_value", "max_value", "zero_suppress"}
_SWITCH: Final = {"write_type", "command_on", "command_off", "verify"}

Entity = Mapping[str, Any]
Points = Iterator[tuple[str, dict[str, Any]]]
"""Points by the suffix of their path."""


def from_home_assistant(data: Any, name: str, choices: Mapping[str, str]) -> Draft:
    """Convert the only hub, or the one that `choices` names. Raises :class:`DescriptionError`."""
    hub = _hub(data.get("modbus", data) if isinstance(data, dict) else data, name, choices)
    draft = Draft(str(hub.get("name", name)), f"Home Assistant's configuration {name}")
    _add_line(draft, hub)
    if hub.get("type") == "udp" or hub.get("method") == "ascii":
        draft.left_out.append("the connection: Modbus over UDP and Modbus ASCII are not supported")
    for platform, entities in hub.items():
        if platform in _PLATFORMS and isinstance(entities, list):
            for entity in entities:
                _add(draft, platform, entity)
        elif isinstance(entities, Tagged) and platform in _PLATFORMS:
            draft.left_out.append(f"{platform}: put the content of the {entities} in its place")
        elif platform not in _CONNECTION | _LINE.keys():
            draft.left_out.append(f"{platform}: not supported")
    _settle_units(draft)
    return draft


def _hub(section: Any, name: str, choices: Mapping[str, str]) -> Entity:
    if isinstance(section, Tagged):
        raise DescriptionError(f"{name}: modbus is an {section}; import the file that it names")
    if unknown := choices.keys() - {"hub"}:
        raise DescriptionError(f"{name}: there is no parameter {min(unknown)}; it has hub")
    hubs = [hub for hub in (section if isinstance(section, list) else [section]) if isinstance(hub, dict)]
    chosen = [hub for hub in hubs if choices.get("hub") in (None, str(hub.get("name")))]
    if len(chosen) != 1:
        names = ", ".join(str(hub.get("name")) for hub in hubs) or "none"
        raise DescriptionError(f"{name}: choose one hub with --set hub=NAME; it has {names}")
    return chosen[0]


def _add_line(draft: Draft, hub: Entity) -> None:
    for theirs, ours in _LINE.items():
        try:
            if theirs in hub:
                given = number(hub, theirs)
                draft.line[ours] = given / 1000 if theirs.endswith("milliseconds") else given
        except Unconvertible as error:
            draft.left_out.append(f"the connection: {error}")
    if isinstance(hub.get("parity"), str):
        draft.line["parity"] = hub["parity"]


def _settle_units(draft: Draft) -> None:
    """Make the most common unit that of the whole device, which the user can then override."""
    units = Counter(point["unit_id"] for point in draft.points.values())
    usual = max(units, key=units.__getitem__, default=1)
    if isinstance(usual, Tagged):
        draft.left_out.append(f"the unit ID: it is a {usual}, so give it with --unit-id")
    else:
        draft.line["unit_id"] = usual
    for path, point in list(draft.points.items()):
        if point["unit_id"] == usual:
            del point["unit_id"]
        elif isinstance(point["unit_id"], Tagged):
            del draft.points[path]
            draft.left_out.append(f"{path}: its unit ID is another {point['unit_id']}")


def _add(draft: Draft, platform: str, entity: Any) -> None:
    if not isinstance(entity, dict):
        draft.left_out.append(f"{platform}: an entry is not a map")
        return
    title = str(entity.get("name", entity.get("address")))
    path = re.sub(r"\W+", "_", title.lower()).strip("_") or "point"
    convert, known = _PLATFORMS[platform]
    try:
        shared = {"interval": number(entity, "scan_interval", DEFAULT_INTERVAL_S) or 86400}
        key = "slave" if "slave" in entity else "device_address"
        unit = entity[key] if isinstance(entity.get(key), Tagged) else number(entity, key, 1)
        for suffix, point in list(convert(entity)):
            free = f"{path}_{len(draft.points)}{suffix}" if path + suffix in draft.points else path + suffix
            draft.add(free, point | shared)
            draft.points[free]["unit_id"] = unit
    except Unconvertible as error:
        draft.left_out.append(f"{title}: {error}")
        return
    if rest := sorted(map(str, entity.keys() - known - _COMMON)):
        draft.left_out.append(f"{title}: its {', '.join(rest)}")


def _table(entity: Entity, key: str, default: str) -> str:
    given = str(entity.get(key, default)).lower()
    return _TABLES.get(given, given)


def _number(entity: Entity) -> dict[str, Any]:
    """The attributes that decode and scale a value."""
    given = str(entity.get("data_type", "int16"))
    structure = str(entity.get("structure", ""))
    type = _STRUCTURES.get(structure.removeprefix(">")) if given == "custom" else _TYPES.get(given)
    if type is None or (given == "custom" and not structure.startswith(">")):
        raise Unconvertible(f"the data type {structure or given} is not supported")
    point = {"register": number(entity, "address"), "register_type": _table(entity, "input_type", "holding")}
    point["type"] = type
    if type == "text":
        point["length"] = number(entity, "count", 1)
    if str(entity.get("swap")) in _ORDERS:
        point["order"] = _ORDERS[entity["swap"]]
    for theirs, ours, neutral in (("scale", "scale", 1), ("offset", "offset", 0), ("precision", "digits", None)):
        if theirs in entity and number(entity, theirs) != neutral and type != "text":
            point[ours] = number(entity, theirs)
    if "nan_value" in entity and (mark := _mark(entity["nan_value"], type)) is not None:
        point["missing"] = mark
    return point


def _mark(given: Any, type: str) -> Any:
    """Decode the bit pattern that means "not available". A text is hexadecimal, with or without 0x."""
    register = Register(1, Table.HOLDING, 0, type)
    try:
        bits = given if isinstance(given, int) else int(str(given), 16)
    except ValueError:
        raise Unconvertible("nan_value is not a hexadecimal number") from None
    return register.decode([bits >> 16 * index & 0xFFFF for index in reversed(range(register.size))])


def _copies(entity: Entity, point: dict[str, Any]) -> Points:
    """The point, and those that follow it directly."""
    count = int(number(entity, "virtual_count" if "virtual_count" in entity else "slave_count", 0))
    if count > MAX_COPIES:
        raise Unconvertible(f"it has more than {MAX_COPIES} copies")
    size = Register(1, Table.HOLDING, 0, point.get("type", "bit")).size
    for index in range(count + 1):
        yield f"_{index}" if index else "", point | {"register": point["register"] + index * size}


def _meaning(entity: Entity, type: str) -> dict[str, Any]:
    """The kind that has this device class, if the unit fits it, and the unit."""
    unit = entity.get("unit_of_measurement")
    found = {} if unit is None else {"unit": str(unit)}
    for kind in kinds().values():
        device_class = kind.hass and kind.hass.device_class
        fits = unit is None or (kind.unit and unit_in_force(kind.unit, str(unit)) == str(unit))
        if kind.type == type and device_class and device_class == entity.get("device_class") and fits:
            return {"kind": kind.name} | found
    return found


def _sensor(entity: Entity) -> Points:
    point, expr = _number(entity), "value"
    if "min_value" in entity:
        expr = f"max({expr}, {number(entity, 'min_value')})"
    if "max_value" in entity:
        expr = f"min({expr}, {number(entity, 'max_value')})"
    if "zero_suppress" in entity:
        expr = f"0 if abs(value) <= {number(entity, 'zero_suppress')} else {expr}"
    return _copies(entity, point | ({} if expr == "value" else {"expr": expr}) | _meaning(entity, "number"))


def _binary_sensor(entity: Entity) -> Points:
    point = {"register": number(entity, "address"), "register_type": _table(entity, "input_type", "coil")}
    if point["register_type"] in ("holding", "input"):
        point["bit"] = 0
    return _copies(entity, point | _meaning(entity, "boolean"))


def _target(entity: Entity, key: str) -> dict[str, Any]:
    point = {"register": number(entity, "address"), "register_type": _table(entity, key, "holding")}
    return point | ({"write_function": 16} if entity.get(key) in ("holdings", "coils") else {})


def _switch(kind: str) -> Callable[[Entity], Points]:
    def convert(entity: Entity) -> Points:
        point: dict[str, Any] = _target(entity, "write_type") | {"kind": kind}
        on, off = number(entity, "command_on", 1), number(entity, "command_off", 0)
        if point["register_type"] == "holding":
            point["table"] = {str(off): False, str(on): True}
        elif not on:
            point |= {"expr": "not value", "inverse": "not value"}
        verify = entity.get("verify") or {}
        if not isinstance(verify, dict):
            raise Unconvertible("verify is not a map")
        table = _table(verify, "input_type", point["register_type"])
        state = {"register": number(verify, "address", point["register"]), "register_type": table}
        codes = number(verify, "state_on", on), number(verify, "state_off", off)
        is_same = state.items() <= point.items() and codes == (on, off)
        yield "", point | {"write": True if "verify" in entity and is_same else "only"}
        if not is_same:
            yield "_state", state | {"expr": f"value == {codes[0]}", "kind": "running"}

    return convert


def _climate(entity: Entity) -> Points:
    measured = _number(entity)
    yield ".temperature", measured | {"kind": "temperature"}
    target = measured | {"register": number(entity, "target_temp_register"), "register_type": "holding"}
    target |= {"min": number(entity, "min_temp", 5), "max": number(entity, "max_temp", 35), "write": True}
    target |= {"write_function": 16} if entity.get("target_temp_write_registers") else {}
    yield ".setpoint", target | {"kind": "setpoint"}


def _cover(entity: Entity) -> Points:
    point = _target(entity, "input_type") | {"kind": "open", "write": "only" if "status_register" in entity else True}
    if point["register_type"] == "holding":
        point["table"] = {str(number(entity, "state_closed", 0)): False, str(number(entity, "state_open", 1)): True}
    yield "", point


_PLATFORMS: Final[Mapping[str, tuple[Callable[[Entity], Points], set[str]]]] = {
    "sensors": (_sensor, _NUMBER | _COPIES | _LIMITS | {"unit_of_measurement", "state_class"}),
    "binary_sensors": (_binary_sensor, _COPIES | {"input_type"}),
    "switches": (_switch("switch"), _SWITCH),
    "lights": (_switch("light"), _SWITCH),
    "fans": (_switch("fan"), _SWITCH),
    "climates": (_climate, _NUMBER | {"target_temp_register", "target_temp_write_registers", "min_temp", "max_temp"}),
    "covers": (_cover, {"input_type", "state_open", "state_closed"}),
}
"""The converter of each platform, and the keys that it understands."""
