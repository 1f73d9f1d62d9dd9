"""Converts a device description of MoaT, or one unit of its gateway's configuration.

Any map with a ``register`` is a point, and the keys above it are its path. As in MoaT, ``include`` is resolved first,
and then ``ref``, ``default`` and ``repeat``. A register takes commands only if it has a ``src``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import PurePath
from typing import Any, Final

from kvagents.framework.toolbox.text import snake_case
from kvagents.modbus.descriptions import DescriptionError
from kvagents.modbus.importing.draft import (
    MAX_POINTS,
    Draft,
    Tagged,
    Unconvertible,
    listed,
    load,
    number,
    require_known,
    require_parameters,
)
from kvnode.data.importing.moat_yaml import parse_path

MAX_MAPS: Final = 100_000
"""The most maps in a description, with all includes, references and repeats expanded."""
_TABLES: Final = {"c": "coil", "d": "discrete", "h": "holding", "i": "input"}
_TYPE: Final = re.compile(r"(s?)(uint|int|float)(16|32|64)?")
_TYPES: Final = {"uint": "u", "int": "s", "float": "f"}
_KINDS: Final = {
    "W": "power",
    "kW": "power",
    "Wh": "energy",
    "kWh": "energy",
    "V": "voltage",
    "A": "current",
    "Hz": "frequency",
    "°C": "temperature",
}
_KEYS: Final = {"register", "reg_type", "type", "len", "scale", "factor", "offset", "unit", "slot", "src", "_doc"}
_EXTRAS: Final = ("names", "values", "dest", "mirror")
"""Keys without which a register means the same."""

Include = Callable[[str, PurePath], tuple[PurePath, str]]
"""Returns the place and the text of a file that the other file includes. Raises :class:`DescriptionError`."""


def is_moat(data: Any) -> bool:
    """Return True if a file has a register or an include at any depth."""
    return isinstance(data, dict) and ("register" in data or "include" in data or any(map(is_moat, data.values())))


def from_moat(data: Mapping[Any, Any], file: PurePath, choices: Mapping[str, str], include: Include) -> Draft:
    """Convert a description. `choices` may name a ``unit``, and a path ``below``. Raises :class:`DescriptionError`."""
    require_parameters(file.name, choices, ("unit", "below"))
    try:
        whole = _Expander(include).run(data, file)
    except Unconvertible as error:
        raise DescriptionError(f"{file.name}: {error}") from None
    except RecursionError:
        raise DescriptionError(f"{file.name}: an include or a ref contains itself") from None
    draft, device = Draft(file.stem, f"MoaT's description {file.name}"), whole
    if units := dict(_units(whole)):
        chosen = [name for name in units if choices.get("unit", name) == name]
        if len(chosen) != 1:
            raise DescriptionError(f"{file.name}: choose one with --set unit=NAME; it has {', '.join(units)}")
        draft.line, device = units[chosen[0]]
    registers = [(_path(keys), given) for keys, given in _registers(device, ())]
    used = [(path, given) for path, given in registers if given.keys() & {"slot", "src", "dest"}]
    if units and 0 < len(used) < len(registers):
        draft.left_out.append(f"registers that the gateway does not use: {len(registers) - len(used)}")
        registers = used
    if "below" in choices:
        registers = [(path, given) for path, given in registers if f"{path}.".startswith(f"{choices['below']}.")]
    if len(registers) > MAX_POINTS:
        parts = ", ".join(sorted({path.partition(".")[0] for path, _ in registers}))
        advice = f"choose a part with --set below=PATH; it has {parts}"
        raise DescriptionError(f"{file.name}: it has more than {MAX_POINTS} registers, so {advice}")
    _add(draft, registers, _merged(_map(device, "slots"), _map(whole, "slots")))
    return draft


def _path(keys: tuple[Any, ...]) -> str:
    words = [snake_case(str(key)) for key in keys if key not in ("dev", "regs", "_")]
    return ".".join(words) or "value"


def _add(draft: Draft, registers: list[tuple[str, dict[Any, Any]]], slots: Mapping[Any, Any]) -> None:
    for path, given in registers:
        try:
            if path in draft.points:
                raise Unconvertible("another register has this name")
            draft.add(path, _point(given, _map(slots, given.get("slot"))))
        except Unconvertible as error:
            draft.left_out.append(f"{path}: {error}")
            continue
        if rest := [key for key in _EXTRAS if key in given]:
            draft.left_out.append(f"{path}: only its {', '.join(rest)}")


def _map(given: Mapping[Any, Any], key: Any) -> dict[Any, Any]:
    found = given.get(key) if isinstance(key, (str, int)) else None
    return found if isinstance(found, dict) else {}


def _merged(first: Any, second: Any) -> Any:
    """Merge maps at all depths. The first one wins."""
    if not (isinstance(first, dict) and isinstance(second, dict)):
        return first
    return second | {key: _merged(item, second.get(key)) for key, item in first.items()}


class _Expander:
    """Resolves the instructions of a file. Raises :class:`Unconvertible`."""

    def __init__(self, include: Include) -> None:
        self._include: Final = include
        self._maps = 0

    def run(self, data: Any, file: PurePath) -> dict[Any, Any]:
        root = self._included(data, file)
        found: dict[Any, Any] = self._expanded(root, root, {}, 0)
        return found

    def _count(self) -> None:
        self._maps += 1
        if self._maps > MAX_MAPS:
            raise Unconvertible(f"it expands to more than {MAX_MAPS} maps")

    def _included(self, given: Any, file: PurePath) -> Any:
        """A map that had an include keeps an empty one, because references below it start there."""
        if not isinstance(given, dict):
            return given
        self._count()
        found = {key: self._included(item, file) for key, item in given.items()}
        for name in reversed(listed(given.get("include"))):
            place, text = self._include(str(name), file)
            found = _merged(found, self._included(load(text, place.name), place)) | {"include": None}
        return found

    def _expanded(self, given: Any, root: Any, defaults: dict[Any, Any], offset: int) -> Any:
        if not isinstance(given, dict):
            return given
        self._count()
        root = given if "include" in given else root
        defaults = _merged(_map(given, "default"), defaults)
        found = {key: item for key, item in given.items() if key not in ("include", "default", "ref")}
        for reference in reversed(listed(given.get("ref"))):
            target = _referred(reference, root)
            root = target if "include" in target else root
            found = _merged(found, {key: item for key, item in target.items() if key != "include"})
        if found.keys() & {"default", "ref"}:
            return self._expanded(found, root, defaults, offset)
        repeat = _map(found, "repeat")
        if "register" in found:
            return _merged(found, defaults) | {"register": number(found, "register") + offset}
        repeated = {}
        for index in range(int(number(repeat, "n")) if repeat else 0):
            key, shift = number(repeat, "start", 0) + index, offset + index * number(repeat, "offset")
            repeated[key] = self._expanded(_merged(_map(found, key), _map(repeat, "data")), root, defaults, shift)
        own = (key for key in found if key not in repeated and key != "repeat")
        return {key: self._expanded(found[key], root, defaults, offset) for key in own} | repeated


def _referred(reference: Any, root: dict[Any, Any]) -> dict[Any, Any]:
    text, target = reference.name if isinstance(reference, Tagged) else str(reference), root
    try:
        for key in parse_path(text):
            target = _map(target, key)
    except ValueError as error:
        raise Unconvertible(f"ref {text}: {error}") from None
    if not target:
        raise Unconvertible(f"ref {text}: there is no such map")
    return target


def _units(whole: Mapping[Any, Any]) -> Iterator[tuple[str, tuple[dict[str, Any], Any]]]:
    """Yield the name of each unit of a gateway, with its line and its description."""
    lines = {str(name): line for key in ("ports", "hosts") for name, line in _map(whole, key).items()}
    for host in _map(whole, "hostports"):
        lines |= {f"{host}:{port}": line for port, line in _map(whole["hostports"], host).items()}
    for name, line in lines.items():
        for unit in line if isinstance(line, dict) else ():
            if isinstance(unit, int):
                names = {"baudrate": "baud", "parity": "parity", "stopbits": "stop_bits"}
                serial = {names[key]: item for key, item in _map(line, "serial").items() if key in names}
                yield f"{name}/{unit}", ({"unit_id": unit, **serial}, _map(line, unit))


def _registers(given: Any, keys: tuple[Any, ...]) -> Iterator[tuple[tuple[Any, ...], dict[Any, Any]]]:
    if isinstance(given, dict) and "register" in given:
        yield keys, given
    elif isinstance(given, dict):
        for key, item in given.items():
            yield from _registers(item, (*keys, key))


def _point(given: Mapping[str, Any], slot: Mapping[str, Any]) -> dict[str, Any]:
    require_known(given, {*_KEYS, *_EXTRAS})
    table = _TABLES.get(str(given.get("reg_type", "i"))[:1])
    if table is None:
        raise Unconvertible(f"the reg_type {given['reg_type']} is not known")
    point = {"register": given["register"], "register_type": table} | _encoding(given, table)
    if abs(exponent := number(given, "scale", 0)) > 30:
        raise Unconvertible("its scale is not a usual power of ten")
    if (scale := 10**exponent * number(given, "factor", 1)) != 1:
        point["scale"] = float(f"{scale:.12g}")
    if offset := number(given, "offset", 0):
        point["offset"] = offset
    if given.get("unit") not in (None, "x1"):  # that is a plain factor
        unit = str(given["unit"])
        point |= ({"kind": _KINDS[unit]} if unit in _KINDS else {}) | {"unit": unit}
    if "read_delay" in slot:
        point["interval"] = number(slot, "read_delay")
    if "src" in given:
        point["write"] = True if "dest" in given else "only"
        if "dest" not in given and given.get("slot", "write") != "write":
            point["repeat"] = number(slot, "write_delay")
    return point


def _encoding(given: Mapping[str, Any], table: str) -> dict[str, Any]:
    has_bits = table in ("coil", "discrete")
    type = str(given.get("type", "bit" if has_bits else "none"))
    if type in ("bit", "invbit"):
        if has_bits:
            return {} if type == "bit" else {"expr": "not value", "inverse": "not value"}
        on, off = (1, 0) if type == "bit" else (0, 1)
        return {"expr": "value != 0" if on else "value == 0", "inverse": f"{on} if value else {off}"}
    if type == "str":  # its len counts bytes
        return {"type": "text", "length": (number(given, "len") + 1) // 2}
    found = _TYPE.fullmatch(type.replace("double", "float64"))
    if found is None:
        raise Unconvertible(f"the type {type} is not supported")
    is_swapped, base, bits = found.groups()
    size = number(given, "len", int(bits) // 16 if bits else 2 if base == "float" else 1)
    if bits and int(bits) != 16 * size:
        raise Unconvertible(f"its len does not fit the type {type}")
    return {"type": f"{_TYPES[base]}{16 * size}"} | ({"order": "cdab"} if is_swapped and size > 1 else {})
