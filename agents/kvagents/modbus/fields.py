"""Values that take only some bits of a register, which a write must keep apart from the others. Pure."""

from __future__ import annotations

import re
from typing import Any, Final

from kvagents.framework import AttributeProblem, Converter, Failed, shown
from kvagents.modbus.registers import ALL_BITS, BITS, Register

_RANGE: Final = re.compile(r"([0-9]{1,2})(?: *- *([0-9]{1,2}))?")


def read_bits(given: int | str) -> tuple[int, int]:
    """Parse the attribute ``bit``, and return the lowest bit and the number of bits. Raises AttributeProblem."""
    match = _RANGE.fullmatch(str(given).strip())
    if match is not None:
        lowest, highest = sorted((int(match[1]), int(match[2] or match[1])))
        if highest < BITS:
            return lowest, highest - lowest + 1
    raise AttributeProblem("bit", f"expected a bit from 0 to 15, or a range such as 8-15, not {shown(given)}")


def bits_used(register: Register, converter: Converter) -> int:
    """Return the mask of the bits that an expression such as ``value % 256`` picks from a whole register.

    It is recognized by its results, whatever its spelling.
    """
    if register.bit is not None or register.type not in ("u16", "s16") or converter.expr is None:
        return ALL_BITS

    def value_of(word: int) -> Any:
        return converter.to_tree(register.decode([word]))

    try:
        at_zero = value_of(0)
        mask = sum(1 << bit for bit in range(BITS) if value_of(1 << bit) != at_zero)
        ignores_the_rest = value_of(ALL_BITS & ~mask) == at_zero and value_of(ALL_BITS) == value_of(mask)
    except Failed:
        return ALL_BITS
    return mask if mask and ignores_the_rest else ALL_BITS
