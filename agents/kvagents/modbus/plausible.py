"""Catches the "not available" that a description does not list. Pure.

Most makers mark it with an end of the register's range. Those with other habits pick a value that cannot occur.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.framework import Input
from kvagents.modbus.registers import Register, ValueProblem
from kvnode.model.kinds import kinds

RANGES: Final = {
    "temperature": (-200, 2000),
    "setpoint": (-200, 2000),
    "humidity": (-10, 110),
    "battery": (-10, 110),
    "power": (-1e8, 1e8),
    "energy": (0, 1e8),
    "gas": (0, 1e8),
    "water": (0, 1e8),
    "voltage": (-1e5, 1e5),
    "current": (-1e5, 1e5),
    "frequency": (0, 1e5),
    "power_factor": (-1.1, 1.1),
}
"""All that can occur in a building, in the kind's unit. The catalogue's ranges, being for plots, are too narrow."""
_F32_MAX: Final = float.fromhex("0x1.fffffep127")
_NEVER_VALUES: Final = {
    "s32": (0x7FFF_FFFF, -0x8000_0000),
    "s64": (0x7FFF_FFFF_FFFF_FFFF, -0x8000_0000_0000_0000),
    "f32": (_F32_MAX, -_F32_MAX),
}
_NEVER_MEASURED: Final = {
    "u16": (0xFFFF,),
    "s16": (0x7FFF, -0x8000),
    "u32": (0xFFFF_FFFF, 0x7FFF_FFFF, 0x8000_0000),
    "u64": (0xFFFF_FFFF_FFFF_FFFF,),
}
"""These are proper values of a bit mask or of an analogue input at full scale, so they depend on the kind."""


def marks_of(register: Register, kind: str | None = None) -> tuple[float, ...]:
    """The raw values that mean "not available" in a register of this type."""
    return _NEVER_VALUES.get(register.type, ()) + (_NEVER_MEASURED.get(register.type, ()) if kind in RANGES else ())


def is_screened(attributes: Mapping[str, Any]) -> bool:
    """False if an empty list in ``missing`` declares every value real."""
    return attributes.get("missing") not in ([], ())


def check_plausible(input: Input, raw: Any) -> None:
    """Raises :class:`ValueProblem` if a reading is impossible for its kind, and :class:`Failed` if it is invalid."""
    if input.kind is None or input.kind not in RANGES or input.unit != kinds()[input.kind].unit:
        return
    value, (low, high) = input.converter.to_tree(raw), RANGES[input.kind]
    if isinstance(value, (int, float)) and not low <= value <= high:
        amount = f"{value:g} {input.unit or ''}".strip()
        raise ValueProblem(f"{amount} is not a plausible {input.kind}; check type, order, scale and missing")
