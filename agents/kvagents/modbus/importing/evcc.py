"""Converts the readings of an evcc meter template.

A template is rendered once for each usage (grid, pv, battery), which becomes the first part of the paths. A single
register becomes a point, and a calculation becomes a value of a group. evcc counts power as we do.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.framework.planning.expression import Expression, ExpressionError
from kvagents.modbus.descriptions import DescriptionError
from kvagents.modbus.importing.draft import Draft, Unconvertible, load, number, require_known, require_parameters
from kvagents.modbus.importing.go_template import render
from kvagents.modbus.sunspec import parse_names

MAX_TERMS: Final = 30
_DEFAULTS: Final = {"storageunit": 1}
"""The defaults that evcc keeps outside its templates, as far as they choose registers."""
_SINGLE: Final = {"power": "power", "energy": "energy", "returnenergy": "energy", "soc": "battery"}
_PHASES: Final = {"powers": "power", "currents": "current", "voltages": "voltage"}
_DECODE: Final = re.compile(r"(u?int|float)(16|32|64)(s?)(nan)?(s?)")
_TYPES: Final = {"int": "s", "uint": "u", "float": "f"}
_DURATION: Final = re.compile(r"(\d+(?:\.\d+)?)(ms|s)")
_TIMES: Final = {"timeout": "timeout", "delay": "pause", "connectdelay": "connect_delay"}
_SOURCE: Final = {"source", "id", "scale", "register", "value", "subdevice", "block", *_TIMES}
_CONNECTION: Final = {"uri", "rtu", "udp", "device", "baudrate", "comset"}


def from_evcc(data: Mapping[str, Any], name: str, choices: Mapping[str, str]) -> Draft:
    """Convert a template, with `choices` for its parameters. Raises :class:`DescriptionError`."""
    given = data.get("params")
    params = {one["name"]: one for one in given if _has_name(one)} if isinstance(given, list) else {}
    bus = params.get("modbus", {})
    require_parameters(name, choices.keys() - {"id"}, params)
    values = {key: one.get("default", _DEFAULTS.get(key, "")) for key, one in params.items()}
    values = {key: str(value).lower() if isinstance(value, bool) else value for key, value in values.items()}
    values |= {"id": values.get("id") or bus.get("id", 1), "host": "host", "modbus": "tcpip", **choices}
    offered = params.get("usage", {}).get("choice")
    usages = [str(usage) for usage in offered] if isinstance(offered, list) and offered else [""]
    if "usage" in choices and choices["usage"] not in usages:
        raise DescriptionError(f"{name}: usage: expected one of {', '.join(usages)}")
    usages = [choices["usage"]] if "usage" in choices else usages
    draft = Draft(str(data.get("template", name)), f"evcc's meter template {name}", _kind(usages))
    try:
        draft.line = _line(bus, number(values, "id"))
        for usage in usages:
            text = render(str(data["render"]), values | {"usage": usage}, _functions(draft.line["unit_id"]))
            _Usage(draft, f"{usage}." if len(usages) > 1 else "").convert(load(text, f"{name}, rendered"))
    except Unconvertible as error:
        raise DescriptionError(f"{name}: {error}") from None
    return draft


def _has_name(param: Any) -> bool:
    return isinstance(param, dict) and isinstance(param.get("name"), str)


def _kind(usages: list[str]) -> str:
    if len(usages) > 1:
        return "inverter"
    return {"pv": "inverter", "battery": "battery"}.get(usages[0], "meter")


def _functions(unit: int) -> dict[str, Any]:
    """The includes of evcc. Only that for the connection says anything about registers."""
    return {
        "include": lambda name, _values: f"\nid: {unit}" if name == "modbus" else "",
        "joinHostPort": lambda host, port: f"{host}:{port or 502}",
    }


def _line(bus: Mapping[str, Any], unit: int) -> dict[str, Any]:
    line: dict[str, Any] = {"unit_id": unit}
    if "rs485" in str(bus.get("choice")):
        line["baud"] = number(bus, "baudrate", 9600)
        given = str(bus.get("comset"))
        given = {"80.0": "8E1", "800.0": "8E2"}.get(given, given)  # YAML takes these two for numbers
        if comset := re.fullmatch(r"8([NEO])([12])", given):
            line |= {"parity": comset[1], "stop_bits": int(comset[2])}
    return line | _times(bus)


def _times(given: Mapping[str, Any]) -> dict[str, float]:
    found = {ours: _DURATION.fullmatch(str(given.get(theirs))) for theirs, ours in _TIMES.items()}
    return {key: float(time[1]) / (1000 if time[2] == "ms" else 1) for key, time in found.items() if time}


class _Usage:
    """Adds the readings of one usage to a draft."""

    def __init__(self, draft: Draft, prefix: str) -> None:
        self._draft: Final = draft
        self._prefix: Final = prefix
        self._terms = 0

    def convert(self, meter: Any) -> None:
        if not isinstance(meter, dict) or meter.get("type") != "custom":
            driver = meter.get("type") if isinstance(meter, dict) else None
            self._draft.left_out.append(f"{self._prefix}*: its registers are in evcc's driver {driver}")
            return
        for path, kind, source in self._readings(meter):
            try:
                self._add(self._prefix + path, kind, source, is_optional=path != "power")
            except Unconvertible as error:
                self._draft.left_out.append(f"{self._prefix}{path}: {error}")

    def _readings(self, meter: Mapping[str, Any]) -> Iterator[tuple[str, str, Any]]:
        for key, given in meter.items():
            if key in _SINGLE:
                yield "exported" if key == "returnenergy" else key, _SINGLE[key], given
            elif key in _PHASES and isinstance(given, list):
                for phase, source in enumerate(given[:3], 1):
                    yield f"{_PHASES[key]}.l{phase}", _PHASES[key], source
            elif key != "type" and given is not None:
                why = "only readings are converted" if isinstance(given, dict) else "it is a setting, not a register"
                self._draft.left_out.append(f"{self._prefix}{key}: {why}")

    def _add(self, path: str, kind: str, source: Any, *, is_optional: bool) -> None:
        if isinstance(source, dict) and source.get("source") == "cached":
            source = source.get("value")
        if isinstance(source, dict) and source.get("source") in ("modbus", "sunspec"):
            point, scale = self._register(source), number(source, "scale", 1)
            point |= {"optional": True} if is_optional and "sunspec" in point else {}
            self._draft.add(path, point | ({} if scale == 1 else {"scale": scale}) | {"kind": kind})
            return
        name = f"{self._prefix}computed".replace(".", "_")
        group = self._draft.groups.get(name, {"read": {}, "values": {}})
        read, self._terms = dict(group["read"]), 0
        expr = self._expression(source, read, is_term=False)
        try:
            Expression(expr, read)
        except ExpressionError:
            raise Unconvertible("the calculation is too long") from None
        values = group["values"] | {path: {"expr": expr, "digits": 3, "kind": kind}}
        self._draft.groups[name] = {"read": read, "values": values}

    def _expression(self, source: Any, read: dict[str, Any], *, is_term: bool) -> str:
        """Translate a calculation, adding its registers to `read`. In a sum, one that is not available counts as 0."""
        self._terms += 1
        if not isinstance(source, dict) or self._terms > MAX_TERMS:
            raise Unconvertible("it has no source, or too many")
        plugin = source.get("source")
        if plugin == "const":
            return str(number(source, "value"))
        if plugin == "cached":
            return self._expression(source.get("value"), read, is_term=is_term)
        if plugin in ("modbus", "sunspec"):
            register, scale = self._register(source), number(source, "scale", 1)
            register |= {"optional": True} if "sunspec" in register else {}
            name = next((name for name, known in read.items() if known == register), f"r{len(read) + 1}")
            read[name] = register
            term = f"({name} or 0)" if is_term and register.keys() & {"missing", "sunspec"} else name
            return term if scale == 1 else f"{term} * {scale}"
        if plugin != "calc":
            raise Unconvertible(f"the source {plugin} is not supported")
        require_known(source, {"source", "add", "mul", "div", "abs"})
        for key, sign in (("add", " + "), ("mul", " * "), ("div", " / ")):
            if isinstance(source.get(key), list):
                parts = [self._expression(part, read, is_term=key == "add") for part in source[key]]
                return f"({sign.join(f'({part})' if key == 'div' else part for part in parts)})"
        if "abs" in source:
            return f"abs({self._expression(source['abs'], read, is_term=is_term)})"
        raise Unconvertible("its calculation is empty")

    def _register(self, source: Mapping[str, Any]) -> dict[str, Any]:
        require_known(source, _SOURCE | _CONNECTION)
        line = self._draft.line
        line |= {key: max(time_s, line.get(key, 0)) for key, time_s in _times(source).items()}
        unit = number(source, "id", 1)
        found = _sunspec(source) if source["source"] == "sunspec" else _modbus(source.get("register"))
        return found if unit == line["unit_id"] else found | {"unit_id": unit}


def _sunspec(source: Mapping[str, Any]) -> dict[str, Any]:
    """A subdevice needs no counterpart: the first model of the number is taken, wherever it is in the chain."""
    given = source.get("value")
    names = [str(name).replace(":0:", ":") for name in (given if isinstance(given, list) else [given])]
    if number(source, "subdevice", 0) > 1:
        raise Unconvertible("only the first SunSpec model of each number can be read")
    try:
        parse_names(names)
    except ValueError as error:
        raise Unconvertible(str(error)) from None
    return {"sunspec": names}


def _modbus(register: Any) -> dict[str, Any]:
    if not isinstance(register, dict):
        raise Unconvertible("it has no register")
    require_known(register, {"address", "type", "decode", "encoding"})
    decode = str(register.get("encoding") or register.get("decode")).lower().replace("ieee754", "float32")
    match, table = _DECODE.fullmatch(decode), str(register.get("type")).lower()
    if match is None or table not in ("holding", "input"):
        raise Unconvertible(f"the register type {table} with {decode} is not supported")
    type, bits = _TYPES[match[1]], int(match[2])
    found = {"register": number(register, "address"), "register_type": table, "type": f"{type}{bits}"}
    if match[3] or match[5]:
        found["order"] = "cdab"
    if match[4]:
        largest = {"u": [2**bits - 1], "s": [-(2 ** (bits - 1)), 2 ** (bits - 1) - 1], "f": [-3.4028234663852886e38]}
        found["missing"] = largest[type]
    return found
