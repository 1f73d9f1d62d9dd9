"""Groups: registers of a device that are read together, used in calculations, and written together. Pure.

A point is one register and one path. Controlling an inverter takes more: power is the difference of two registers, a
limit in W becomes a percentage of a third, and mode, limits and time-out are only valid as a set.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, Input, Output, read_input, read_output
from kvagents.framework.planning.expression import Expression, ExpressionError
from kvagents.modbus.config import Line, read_line, read_missing, read_register, read_sunspec
from kvagents.modbus.plausible import is_screened, marks_of
from kvagents.modbus.reads import DEFAULT_GAP, MAX_REGISTERS, Limits
from kvagents.modbus.registers import Register
from kvagents.modbus.sunspec import Name
from kvnode.core.path import Path, PathError

INHERITED: Final = frozenset(
    {"dest", "src", "turn", "renew_within", "command_age", "fail_safe_after", "heartbeat", "stale_after", "delta"}
)
HABITS: Final = frozenset({"max_registers", "gap", "write_function"})
DEFAULT_PACE: Final = {"interval": 2, "heartbeat": 5, "stale_after": 15}
"""Defaults that are fast enough for a control loop."""


@dataclass(frozen=True, slots=True)
class Group:
    """A group of the description of one device; ``schema/modbus-device.schema.json`` explains the parts."""

    line_path: Path
    line: Line
    limits: Limits
    interval_s: float
    read: Mapping[str, Register]
    check: Expression | None
    values: tuple[tuple[Input, Expression], ...]
    contested: Input | None
    commands: Mapping[str, Output]
    write: tuple[tuple[Register, Expression], ...]
    missing: Mapping[str, tuple[Any, ...]] = field(default_factory=dict)
    sunspec: Mapping[str | int, tuple[Name, ...]] = field(default_factory=dict)
    """The SunSpec names that stand in for registers, by name in `read` or by index in `write`."""
    optional: frozenset[str] = frozenset()


def read_group(
    config: Config, path: Path, given: Mapping[str, Any], defaults: Mapping[str, Any] | None = None
) -> Group:
    """The group at `path`, just below the entry of its device. Raises :class:`AttributeProblem`.

    Of the description's `defaults` it takes those that say what the device can do.
    """
    top = Path(path[:-1])
    habits = {key: value for key, value in (defaults or {}).items() if key in HABITS}
    attributes = {**DEFAULT_PACE, **habits, **config.inherited(path)}
    unit = config.own(path).get("unit_id", given.get("unit_id", attributes.get("unit_id", 1)))
    above = {place: {k: v for k, v in config.own(place).items() if k in INHERITED} for place in config.chain(top)}
    pace = {key: attributes[key] for key in DEFAULT_PACE}

    def entry(text: str, own: Mapping[str, Any], without: str) -> tuple[Config, Path]:
        """A value or command as if it had an entry. It is only one of the two, so dest and src may share a base."""
        entries = {place: {k: v for k, v in one.items() if k != without} for place, one in above.items()}
        place = top / Path.parse(text)
        return Config(config.root, {**entries, place: {**pace, **own, **config.own(place)}}), place

    def value(text: str, own: Mapping[str, Any]) -> Input | None:
        found = read_input(*entry(text, {key: own[key] for key in own if key != "expr"}, "src"))
        return found and replace(found, path=path / text)

    def command(name: str, text: str) -> Output | None:
        repeat = {"repeat": given["device_timeout"] / 3} if given["device_timeout"] else {}
        found = read_output(*entry(text, {"fail_safe": None, **repeat}, "dest"))
        return found and replace(found, path=path / name)

    shared = {"unit_id": unit, "write_function": attributes.get("write_function")}
    reads, writes = given.get("read", {}), given.get("write", ())
    read = {name: read_register({**shared, **one}) for name, one in reads.items()}
    marks = {name: marks_of(read[name]) if is_screened(one) else () for name, one in reads.items()}
    names: Collection[str] = (*read, *given.get("commands", {}))
    try:
        values = [(value(text, one), Expression(one["expr"], read)) for text, one in given.get("values", {}).items()]
        commands = {name: command(name, text) for name, text in given.get("commands", {}).items()}
        return Group(
            *read_line(config, top),
            limits=Limits(attributes.get("max_registers", MAX_REGISTERS), attributes.get("gap", DEFAULT_GAP)),
            interval_s=attributes["interval"],
            read=read,
            check=Expression(given["check"], read) if "check" in given else None,
            values=tuple((input, expression) for input, expression in values if input),
            contested=value(given["contested"], {"kind": "problem"}) if "contested" in given else None,
            commands={name: output for name, output in commands.items() if output},
            write=tuple((read_register({**shared, **one}), Expression(str(one["expr"]), names)) for one in writes),
            missing={name: read_missing(one) + marks[name] for name, one in reads.items()},
            sunspec={key: read_sunspec(one) for key, one in (*reads.items(), *enumerate(writes)) if "sunspec" in one},
            optional=frozenset(name for name, one in reads.items() if one.get("optional")),
        )
    except (ExpressionError, PathError) as error:
        raise AttributeProblem("device", f"{path[-1]}: {error}") from None
