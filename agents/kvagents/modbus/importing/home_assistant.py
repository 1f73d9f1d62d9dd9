"""Converts one hub of Home Assistant's ``modbus:`` section.

An entity with a key that is not known here is left out, because the key might change what its registers mean.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.text import snake_case
from kvagents.modbus.descriptions import DescriptionError
from kvagents.modbus.importing.draft import (
    Draft,
    Tagged,
    Unconvertible,
    flag,
    listed,
    number,
    require_known,
    require_parameters,
    require_valid,
)
from kvagents.modbus.registers import Register, Table
from kvnode.model.kinds import kinds
from kvnode.model.units import unit_in_force

DEFAULT_INTERVAL_S: Final = 15
MAX_COPIES: Final = 500
_TYPES: Final = {
    **{f"{theirs}{bits}": f"{ours}{bits}" for theirs, ours in (("int", "s"), ("uint", "u")) for bits in (16, 32, 64)},
    "float32": "f32",
    "float64": "f64",
    "string": "text",
}
_STRUCTURES: Final = {
    "h": "s16",
    "i": "s32",
    "l": "s32",
    "q": "s64",
    "f": "f32",
    "H": "u16",
    "I": "u32",
    "L": "u32",
    "Q": "u64",
    "d": "f64",
}
_ORDERS: Final = {"byte": "badc", "word": "cdab", "word_byte": "dcba"}
_TABLES: Final = {"holdings": "holding", "coils": "coil", "discrete_input": "discrete"}
_CONNECTION: Final = {"name", "type", "host", "port", "method", "bytesize", "parity"}
_LINE: Final = {
    "baudrate": "baud",
    "stopbits": "stop_bits",
    "timeout": "timeout",
    "delay": "connect_delay",
    "message_wait_milliseconds": "pause",
}
_COMMON: Final = {"name", "address", "slave", "device_address", "scan_interval", "unique_id", "device_class"}
_NUMBER: Final = {"input_type", "data_type", "structure", "count", "swap", "scale", "offset", "precision", "nan_value"}
_LIMITS: Final = {"min_value", "max_value", "zero_suppress"}
_SWITCH: Final = {"write_type", "command_on", "command_off", "verify"}
_CLIMATE: Final = {
    *("target_temp_register", "target_temp_write_registers", "min_temp", "max_temp", "temperature_unit"),
    *("current_temp_scale", "current_temp_offset", "target_temp_scale", "target_temp_offset"),
}
_COVER: Final = {
    *("input_type", "status_register", "status_register_type"),
    *("state_open", "state_opening", "state_closed", "state_closing"),
}
_EXTRAS: Final = {
    *("icon", "lazy_error_count", "temp_step", "brightness_address", "color_temp_address", "min_temp", "max_temp"),
    *("hvac_mode_register", "hvac_action_register", "fan_mode_register", "swing_mode_register"),
    *("hvac_onoff_register", "hvac_onoff_coil", "hvac_on_value", "hvac_off_value", "write_registers"),
}
"""Keys for further features of an entity. Its other points mean the same without them."""

Entity = Mapping[str, Any]
Points = Iterator[tuple[str, dict[str, Any]]]
"""Points by the suffix of their path."""


def from_home_assistant(data: Any, name: str, choices: Mapping[str, str]) -> Draft:
    """Convert the only hub, or the one that `choices` names. Raises :class:`DescriptionError`."""
    hub = _hub(data.get("modbus", data) if isinstance(data, dict) else data, name, choices)
    draft = Draft(str(hub.get("name", name)), f"Home Assistant's configuration {name}")
    draft.line, draft.left_out = line_of(hub)
    if problem := connection_problem(hub):
        draft.left_out.append(f"the connection: {problem}")
    elif hub.get("type") == "rtuovertcp":
        draft.left_out.append("the connection: it is RTU over TCP, so give --framing rtu")
    for platform in PLATFORMS:
        for entity in with_copies(platform, hub.get(platform)):
            _add(draft, platform, entity)
    _settle_units(draft)
    return draft


def connection_problem(hub: Entity) -> str | None:
    """Return the reason why the agent cannot talk to a hub, if there is one."""
    if hub.get("type") == "udp" or hub.get("method") == "ascii":
        return "Modbus over UDP and Modbus ASCII are not supported"
    return None if str(hub.get("bytesize", 8)) == "8" else "only a bytesize of 8 is supported"


def _hub(section: Any, name: str, choices: Mapping[str, str]) -> Entity:
    if isinstance(section, Tagged):
        raise DescriptionError(f"{name}: modbus is an {section}; import the file that it names")
    require_parameters(name, choices, ("hub",))
    hubs = [hub for hub in (section if isinstance(section, list) else [section]) if isinstance(hub, dict)]
    chosen = [hub for hub in hubs if choices.get("hub") in (None, str(hub.get("name")))]
    if len(chosen) != 1:
        names = ", ".join(str(hub.get("name")) for hub in hubs) or "none"
        raise DescriptionError(f"{name}: choose one hub with --set hub=NAME; it has {names}")
    return chosen[0]


def line_of(hub: Entity) -> tuple[dict[str, Any], list[str]]:
    """Return the settings of a hub's connection, except for its address, and the keys that were left out."""
    line: dict[str, Any] = {}
    left_out = [f"{key}: not supported" for key in hub if key not in {*_CONNECTION, *_LINE, *PLATFORMS}]
    for theirs, ours in _LINE.items():
        try:
            if theirs in hub:
                given = number(hub, theirs)
                line[ours] = given / 1000 if theirs.endswith("milliseconds") else given
        except Unconvertible as error:
            left_out.append(f"the connection: {error}")
    if isinstance(hub.get("parity"), str):
        line["parity"] = hub["parity"]
    return line, left_out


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
    """Add all points of an entity, or none."""
    if not isinstance(entity, dict):
        why = f"put the content of the {entity} in its place" if isinstance(entity, Tagged) else "expected a map"
        draft.left_out.append(f"{platform}: {why}")
        return
    title = str(entity.get("name", entity.get("address")))
    path = snake_case(title).strip("_") or "point"
    try:
        points, lacking = points_of(platform, entity)
        for point in points.values():
            require_valid(point | {"unit_id": 1} if isinstance(point["unit_id"], Tagged) else point)
    except Unconvertible as error:
        draft.left_out.append(f"{title}: {error}")
        return
    while any(path + suffix in draft.points for suffix in points):
        path += f"_{len(draft.points)}"
    draft.points |= {path + suffix: point for suffix, point in points.items()}
    if lacking:
        draft.left_out.append(f"{title}: only its {', '.join(lacking)}")


def with_copies(platform: str, entities: Any) -> Iterator[Any]:
    """Yield each entity, and the copies that read the registers after it. One with a faulty count keeps that key."""
    for entity in listed(entities):
        try:
            count = int(number(entity, "virtual_count" if "virtual_count" in entity else "slave_count"))
            size = 1 if platform == "binary_sensors" else Register(1, Table.HOLDING, 0, _type(entity)).size
            address = number(entity, "address")
        except (Unconvertible, TypeError, AttributeError):
            count = -1
        if not 0 <= count <= MAX_COPIES:
            yield entity
            continue
        first = {key: value for key, value in entity.items() if key not in ("virtual_count", "slave_count")}
        yield first
        for index in range(1, count + 1):
            copy = first | {"name": f"{first.get('name')} {index}", "address": address + index * size}
            yield copy | ({"unique_id": f"{first['unique_id']}_{index}"} if "unique_id" in first else {})


def points_of(platform: str, entity: Entity) -> tuple[dict[str, dict[str, Any]], list[str]]:
    """Return an entity's points by suffix, and the keys of the features that they lack. Raises Unconvertible."""
    convert, known = PLATFORMS[platform].convert, PLATFORMS[platform].keys | _COMMON
    require_known(entity, known | _EXTRAS)
    key = "slave" if "slave" in entity else "device_address"
    shared = {
        "interval": number(entity, "scan_interval", DEFAULT_INTERVAL_S) or 86400,
        "unit_id": entity[key] if isinstance(entity.get(key), Tagged) else number(entity, key, 1),
    }
    lacking = sorted(entity.keys() - known)
    if isinstance(entity.get("verify"), dict) and entity["verify"].get("delay"):
        lacking.append("delay before verify")
    return {suffix: point | shared for suffix, point in convert(entity)}, lacking


def _table(entity: Entity, key: str, default: str) -> str:
    given = str(entity.get(key, default)).lower()
    return _TABLES.get(given, given)


def _type(entity: Entity) -> str:
    given, structure = str(entity.get("data_type", "int16")), str(entity.get("structure", ""))
    if given in ("int", "uint", "float"):  # older versions take the size from count
        given += str(16 * number(entity, "count", 2 if given == "float" else 1))
    type = _STRUCTURES.get(structure[1:]) if given == "custom" and structure[:1] in ">!" else _TYPES.get(given)
    if type is None:
        raise Unconvertible(f"the data type {structure or given} is not supported")
    size = Register(1, Table.HOLDING, 0, type).size
    if type != "text" and (number(entity, "count", size) != size or (structure and given != "custom")):
        raise Unconvertible(f"its count or structure does not fit the data type {given}")
    return type


def _number(entity: Entity, prefix: str = "") -> dict[str, Any]:
    """The attributes that decode and scale a value. A scale or offset with the `prefix` comes first."""
    type, swap = _type(entity), str(entity.get("swap", "none"))
    point = {"register": number(entity, "address"), "register_type": _table(entity, "input_type", "holding")}
    point["type"] = type
    if swap in _ORDERS:
        point["order"] = _ORDERS[swap]
    elif swap != "none":
        raise Unconvertible(f"the swap {swap} is not known")
    if type == "text":
        return point | {"length": number(entity, "count", 1)}
    for theirs, ours, neutral in (("scale", "scale", 1), ("offset", "offset", 0), ("precision", "digits", None)):
        key = prefix + theirs if prefix + theirs in entity else theirs
        if key in entity and number(entity, key) != neutral:
            point[ours] = number(entity, key)
    if "nan_value" in entity and (marks := _marks(entity["nan_value"], type)):
        point["missing"] = marks[0] if len(marks) == 1 else marks
    return point


def _marks(given: Any, type: str) -> list[int]:
    """Return the raw values that mean "not available": the number and its negative, as far as the type holds them.

    A text is decimal if it can be, and otherwise hexadecimal.
    """
    given = int(given) if isinstance(given, float) and math.isfinite(given) else given
    try:
        mark = int(str(given), 10 if re.fullmatch(r"[-+]?\d+", str(given)) else 16)
    except ValueError:
        raise Unconvertible("nan_value is not an integer") from None
    bits = int(type[1:])
    held = range(2**bits) if type[0] == "u" else range(-(2 ** (bits - 1)), 2 ** (bits - 1))
    return [one for one in dict.fromkeys((mark, -mark)) if type[0] == "f" or one in held]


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
        expr = f"0 if abs({expr}) <= {number(entity, 'zero_suppress')} else {expr}"
    yield "", point | ({} if expr == "value" else {"expr": expr}) | _meaning(entity, "number")


def _binary_sensor(entity: Entity) -> Points:
    point = {"register": number(entity, "address"), "register_type": _table(entity, "input_type", "coil")}
    if point["register_type"] in ("holding", "input"):
        point["bit"] = 0
    yield "", point | _meaning(entity, "boolean")


def _two_states(table: str, on: list[int], off: list[int]) -> dict[str, Any]:
    """The attributes that turn these codes into true and false."""
    if table in ("coil", "discrete"):
        on, off = [bool(code) for code in on], [bool(code) for code in off]
    if not on or not off or set(on) & set(off):
        raise Unconvertible("its two states need different codes")
    if table in ("coil", "discrete"):
        return {} if on[0] else {"expr": "not value", "inverse": "not value"}
    if len(on) == len(off) == 1:
        return {"table": {str(off[0]): False, str(on[0]): True}}
    is_on, is_off = (" or ".join(f"value == {code}" for code in codes) for codes in (on, off))
    return {"expr": f"True if {is_on} else False if {is_off} else None", "inverse": f"{on[0]} if value else {off[0]}"}


def _commanded(
    entity: Entity, key: str, codes: tuple[int, int], state: dict[str, Any] | None, on: list[int], off: list[int]
) -> dict[str, Any]:
    """A point that is set by writing one of the `codes`, and that reports `on` or `off` in the `state` register."""
    target = {"register": number(entity, "address"), "register_type": _table(entity, key, "holding")}
    how = {"write_function": 16} if entity.get(key) in ("holdings", "coils") else {}
    written = _two_states(target["register_type"], [codes[0]], [codes[1]])
    if state is None:
        return target | how | written | {"write": "only"}
    point = state | how | _two_states(state["register_type"], on, off) | {"write": True}
    if state != target or codes != (on[0], off[0]):
        if target["register_type"] == "coil":
            codes = bool(codes[0]), bool(codes[1])
        point["writes"] = [target | {"expr": f"{codes[0]} if value == {on[0]} else {codes[1]}"}]
    return point


def _switch(kind: str) -> Callable[[Entity], Points]:
    def convert(entity: Entity) -> Points:
        codes = number(entity, "command_on", 1), number(entity, "command_off", 0)
        verify = entity.get("verify") or {}
        if not isinstance(verify, dict):
            raise Unconvertible("verify: expected settings, such as {address: 10, delay: 1}")
        require_known(verify, {"address", "input_type", "state_on", "state_off", "delay"})
        table = _table(verify, "input_type", _table(entity, "write_type", "holding"))
        state = {"register": number(verify, "address", number(entity, "address")), "register_type": table}
        on, off = _codes(verify, "state_on", codes[0]), _codes(verify, "state_off", codes[1])
        point = _commanded(entity, "write_type", codes, state if "verify" in entity else None, on, off)
        yield "", point | {"kind": kind}

    return convert


def _codes(given: Entity, key: str, default: int) -> list[int]:
    return [number({key: code}, key) for code in listed(given.get(key, default))]


def _climate(entity: Entity) -> Points:
    unit = {"unit": "°F"} if entity.get("temperature_unit") == "F" else {}
    if str(entity.get("temperature_unit", "C")).upper().removeprefix("°") != "C" and not unit:
        raise Unconvertible("its temperature_unit is neither C nor F")
    yield ".temperature", _number(entity, "current_temp_") | {"kind": "temperature"} | unit
    if isinstance(entity.get("target_temp_register"), list):
        raise Unconvertible("it has a target_temp_register for each mode")
    target = _number(entity, "target_temp_")
    target |= {"register": number(entity, "target_temp_register"), "register_type": "holding"}
    target |= {"min": number(entity, "min_temp", 5), "max": number(entity, "max_temp", 35), "write": True}
    target |= {"write_function": 16} if flag(entity, "target_temp_write_registers") else {}
    yield ".setpoint", target | {"kind": "setpoint"} | unit


def _cover(entity: Entity) -> Points:
    """A cover is open until it has closed, also while it moves."""
    state = {"register": number(entity, "address"), "register_type": _table(entity, "input_type", "holding")}
    if "status_register" in entity:
        table = _table(entity, "status_register_type", "holding")
        state = {"register": number(entity, "status_register"), "register_type": table}
    codes, moving = (1, 0), []
    if state["register_type"] != "coil":
        codes = number(entity, "state_open", 1), number(entity, "state_closed", 0)
        moving = [number(entity, "state_opening", 2), number(entity, "state_closing", 3)]
    on = [codes[0], *(code for code in moving if code not in codes)]
    yield "", _commanded(entity, "input_type", codes, state, on, [codes[1]]) | {"kind": "open"}


class Platform(NamedTuple):
    """A list of a hub: the domain of its entities, their converter, and the keys that it understands."""

    domain: str
    convert: Callable[[Entity], Points]
    keys: set[str]


PLATFORMS: Final = {
    "sensors": Platform("sensor", _sensor, _NUMBER | _LIMITS | {"unit_of_measurement", "state_class"}),
    "binary_sensors": Platform("binary_sensor", _binary_sensor, {"input_type"}),
    "switches": Platform("switch", _switch("switch"), _SWITCH),
    "lights": Platform("light", _switch("light"), _SWITCH),
    "fans": Platform("fan", _switch("fan"), _SWITCH),
    "climates": Platform("climate", _climate, _NUMBER | _CLIMATE),
    "covers": Platform("cover", _cover, _COVER),
}
