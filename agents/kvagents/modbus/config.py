"""Parses points (entries with a ``register``, one device value each) and their connections. Pure.

A point inherits unset attributes from the entries above it, notably the connection and the unit.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, Input, Output, attribute_errors, read_input, read_output
from kvagents.framework.planning.expression import Expression, ExpressionError
from kvagents.modbus.cells import Cell
from kvagents.modbus.fields import read_bits
from kvagents.modbus.plausible import is_screened, marks_of
from kvagents.modbus.reads import DEFAULT_GAP, MAX_REGISTERS, Limits
from kvagents.modbus.registers import LAST_ADDRESS, Register, Table
from kvagents.modbus.sunspec import BASES, Name, parse_names
from kvnode.core.path import Path
from kvnode.data.text.host_port import join_host, split_host

DEFAULT_PORT: Final = 502
DEFAULT_TLS_PORT: Final = 802
DEFAULT_BAUD: Final = 19200
DEFAULT_TIMEOUT_S: Final = 1.0
DEFAULT_INTERVAL_S: Final = 5.0
SLOW_BAUD: Final = 4800
"""Below this speed the default timeout grows in proportion, so that the longest reply fits into it."""
FRAME_GAP_BITS: Final = 3.5 * 11
FRAME_GAP_MARGIN_S: Final = 0.003
"""Covers the standard's minimum of 1.75 ms, on an event loop that counts whole milliseconds."""
_FOR_NUMBERS: Final = ("scale_register", "min", "max")


@dataclass(frozen=True, slots=True)
class Line:
    """Connection parameters: a TCP port with its `framing` (``tcp``, ``rtu`` or ``tls``), or a serial line."""

    host: str | None = None
    tcp_port: int = DEFAULT_PORT
    framing: str = "tcp"
    serial: str | None = None
    baud: int = DEFAULT_BAUD
    parity: str = "N"
    stop_bits: int = 1
    timeout_s: float = DEFAULT_TIMEOUT_S
    pause_s: float = 0.0
    connect_delay_s: float = 0.0

    @property
    def silence_s(self) -> float:
        """The wait between a reply and the next request. Units on a serial line need it to tell frames apart."""
        return max(self.pause_s, 0.0 if self.serial is None else FRAME_GAP_BITS / self.baud + FRAME_GAP_MARGIN_S)

    def __str__(self) -> str:
        return self.serial or join_host(self.host or "", self.tcp_port)


@dataclass(frozen=True, slots=True)
class Expect:
    """A register that must hold one of these values, or else the device is not the one described."""

    register: Register
    values: tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class ModbusPoint:
    """One value of a device: its location, polling interval and mapping to the tree.

    `line_path` and `unit_path` are the entries that configure the connection and the unit. The register `factor` holds
    a power of ten by which the value is multiplied. Raw values in `missing` mean "not available". Commands outside
    `range`, which is in the tree's units, are refused.

    With `sunspec`, the address is known only once the device has been asked; see :mod:`.layout`. If `writes` are given,
    they replace the write to `register`. `device_path` is the entry of its description.
    """

    path: Path
    line: Line
    line_path: Path
    unit_path: Path
    register: Register
    factor: Register | None
    missing: tuple[Any, ...]
    interval_s: float
    limits: Limits
    input: Input | None
    output: Output | None
    range: tuple[float | None, float | None] = (None, None)
    is_flash: bool = False
    may_be_flash: bool = False
    sunspec: tuple[Name, ...] = ()
    expect: Expect | None = None
    is_optional: bool = False
    writes: tuple[tuple[Register, Expression], ...] = ()
    device_path: Path | None = None
    is_screened: bool = True
    """True if readings that are impossible for their kind are refused."""

    @property
    def cell(self) -> Cell:
        """The registers of its value."""
        return Cell(self.register, self.factor, self.missing)


def read_point(config: Config, path: Path) -> ModbusPoint | None:
    """Parse the effective attributes at `path` as a point, or return None if they do not describe one."""
    attributes = _applicable(config, path)
    if "register" not in attributes and "sunspec" not in attributes:
        return None
    has_line = not config.own(path).keys().isdisjoint(("host", "port"))
    line_path, line = config.read_once(read_line, path if has_line else config.parent(path))
    register = read_register(attributes)
    is_writable = register.table.is_writable or "writes" in attributes
    is_text = register.type == "text"
    is_number = not is_text and register.type != "bit"
    input = read_input(config, path, is_number=is_number)
    output = read_output(config, path, takes_text=is_text, is_number=is_number) if is_writable else None
    if input is None and output is None:
        raise AttributeProblem(
            "register",
            "a register needs dest or src: the path of its value or of its commands, such as dest: home.grid.power",
        )
    low, high = attributes.get("min"), attributes.get("max")
    if output is not None and (low, high) != (None, None):
        details = replace(output.details, min=low, max=high)
        input, output = input and replace(input, details=details), replace(output, details=details)
    givers = [giver for key in ("unit_id", "device") if (giver := config.above(path, key)) is not None]
    factor = attributes.get("scale_register")
    has_type_marks = output is None and "sunspec" not in attributes and is_screened(attributes)
    marks = marks_of(register, input.kind) if input and has_type_marks else ()
    is_setting = output is not None and not output.rules.is_action and not register.table.has_bits
    return ModbusPoint(
        path=path,
        line=line,
        line_path=line_path,
        unit_path=max([line_path, *givers], key=len),
        register=register,
        factor=None if factor is None else Register(register.unit, register.table, factor, "s16"),
        missing=read_missing(attributes) + marks,
        interval_s=float(attributes.get("interval", DEFAULT_INTERVAL_S)),
        limits=Limits(attributes.get("max_registers", MAX_REGISTERS), attributes.get("gap", DEFAULT_GAP)),
        input=input,
        output=output,
        range=(low, high),
        is_flash=attributes.get("flash", False),
        may_be_flash=is_setting and "flash" not in attributes,
        sunspec=read_sunspec(attributes),
        expect=_read_expect(attributes["expect"], register) if "expect" in attributes else None,
        is_optional=attributes.get("optional", False),
        writes=_read_writes(attributes) if "writes" in attributes else (),
        is_screened=is_screened(attributes),
    )


def _applicable(config: Config, path: Path) -> dict[str, Any]:
    """Return the effective attributes of a point, without those that its device sets for points of other types."""
    own = config.own(path)
    has_bits = str(config.attribute(path, "register_type")).lower() in ("coil", "discrete")
    type = str(config.attribute(path, "type")).lower()
    is_one_bit = "bit" in own and read_bits(own["bit"])[1] == 1
    if has_bits:
        return config.inherited(path, (*_FOR_NUMBERS, "missing", "length", "type", "bit"))
    if is_one_bit or type == "bit":
        return config.inherited(path, (*_FOR_NUMBERS, "missing", "length", *(() if type == "bit" else ("type",))))
    return config.inherited(path, (*_FOR_NUMBERS, "bit", "order") if type == "text" else ("length",))


def read_missing(attributes: Mapping[str, Any]) -> tuple[Any, ...]:
    """Parse the raw values that mean "not available"."""
    missing = attributes.get("missing", ())
    return tuple(missing) if isinstance(missing, (list, tuple)) else (missing,)


def read_sunspec(attributes: Mapping[str, Any]) -> tuple[Name, ...]:
    """Parse the SunSpec names of a value. Raises :class:`AttributeProblem`."""
    if "sunspec" not in attributes:
        return ()
    if "register" in attributes:
        raise AttributeProblem("sunspec", "finds the register by itself, and cannot be combined with register")
    with attribute_errors("sunspec"):
        return parse_names(attributes["sunspec"])


def _read_expect(given: Mapping[str, Any], of: Register) -> Expect:
    register = read_register({"unit_id": of.unit, "register_type": of.table.value, **given})
    return Expect(register, tuple(given["values"]))


def _read_writes(attributes: Mapping[str, Any]) -> tuple[tuple[Register, Expression], ...]:
    shared = {key: attributes[key] for key in ("unit_id", "write_function") if key in attributes}
    try:
        return tuple((read_register(shared | one), Expression(str(one["expr"]))) for one in attributes["writes"])
    except ExpressionError as error:
        raise AttributeProblem("writes", str(error)) from None


def read_register(attributes: Mapping[str, Any]) -> Register:
    """Parse the value's location. Raises :class:`AttributeProblem`."""
    table = Table(attributes.get("register_type", "holding").lower())
    bit, width = read_bits(attributes["bit"]) if "bit" in attributes else (None, 1)
    is_one_bit = bit is not None and width == 1
    type = attributes.get("type", "bit" if table.has_bits or is_one_bit else "u16").lower()
    if table.has_bits and (type != "bit" or bit is not None):
        raise AttributeProblem("bit" if bit is not None else "type", f"a {table.value} is a single bit")
    if is_one_bit and type != "bit":
        raise AttributeProblem("bit", f"applies only to the type bit, not {type}")
    if width > 1 and type not in ("u16", "s16"):
        raise AttributeProblem("bit", f"a range applies only to the types u16 and s16, not {type}")
    if "length" in attributes and type != "text":
        raise AttributeProblem("length", f"applies only to the type text, not {type}")
    found = Register(
        unit=attributes.get("unit_id", 1),
        table=table,
        address=attributes.get("register", BASES[0]),
        type=type,
        order=attributes.get("order", "abcd").lower(),
        bit=bit,
        length=attributes.get("length", 1),
        needs_multiple=attributes.get("write_function") == 16,
        width=width,
    )
    if found.end > LAST_ADDRESS + 1:
        raise AttributeProblem("register", f"its {found.size} registers extend past the last address, {LAST_ADDRESS}")
    return found


def read_line(config: Config, path: Path) -> tuple[Path, Line]:
    """Return the nearest entry with ``host`` or ``port``, and the connection that it configures."""
    givers = [(giver, key) for key in ("host", "port") if (giver := config.above(path, key)) is not None]
    if not givers:
        raise AttributeProblem("register", "no connection is configured: give a host or a serial port")
    giver, key = max(givers, key=lambda found: len(found[0]))
    if len(givers) > 1 and givers[0][0] == givers[1][0]:
        raise AttributeProblem("port", "names a serial line and cannot be combined with host; try HOST:PORT")
    attributes = config.inherited(giver)  # points share the connection, so they cannot override its settings
    timeout_s, pause_s = float(attributes.get("timeout", DEFAULT_TIMEOUT_S)), float(attributes.get("pause", 0.0))
    delay_s = float(attributes.get("connect_delay", 0.0))
    if key == "port":
        baud = attributes.get("baud", DEFAULT_BAUD)
        if "timeout" not in attributes:
            timeout_s *= max(1, SLOW_BAUD / baud)
        return giver, Line(
            serial=attributes["port"],
            framing="rtu",
            baud=baud,
            parity=attributes.get("parity", "N")[0].upper(),
            stop_bits=attributes.get("stop_bits", 1),
            timeout_s=timeout_s,
            pause_s=pause_s,
            connect_delay_s=delay_s,
        )
    framing = attributes.get("framing", "tcp")
    with attribute_errors("host"):
        host, port = split_host(attributes["host"], DEFAULT_TLS_PORT if framing == "tls" else DEFAULT_PORT)
    return giver, Line(
        host=host, tcp_port=port, framing=framing, timeout_s=timeout_s, pause_s=pause_s, connect_delay_s=delay_s
    )
