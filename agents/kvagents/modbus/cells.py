"""A number in a device: its register, its scale factor and its marks for "not available". Pure.

Inverters change a value and its scale factor together, so the two must come from one reply. They are therefore
requested as a single block, which no request is ever split across.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from kvagents.modbus.reads import MAX_REGISTERS
from kvagents.modbus.registers import Register, ValueProblem

MAX_EXPONENT: Final = 10

Words = Mapping[Register, Sequence[int]]


@dataclass(frozen=True, slots=True)
class Cell:
    """A register, multiplied by ten to the power of `factor`. Raw values in `missing` mean "not available"."""

    register: Register
    factor: Register | None = None
    missing: tuple[Any, ...] = ()

    @property
    def parts(self) -> list[Register]:
        """The register and its factor, for reading them separately."""
        return [self.register] if self.factor is None else [self.register, self.factor]

    def needs(self, most: int = MAX_REGISTERS) -> list[Register]:
        """Return what to read: one block, unless that would have more than `most` registers."""
        if self.factor is None:
            return [self.register]
        first, end = min(part.address for part in self.parts), max(part.end for part in self.parts)
        if end - first > most:
            return self.parts
        return [Register(self.register.unit, self.register.table, first, "text", length=end - first)]

    def exponent(self, words: Words) -> int:
        """Decode the scale factor."""
        return 0 if self.factor is None else int(self._decode(self.factor, words))

    def value(self, words: Words) -> Any:
        """Decode and scale the value. Return None if the device has none."""
        value, exponent = self._decode(self.register, words), self.exponent(words)
        if value is None or value in self.missing or abs(exponent) > MAX_EXPONENT:
            return None
        if self.factor is None:
            return value
        return value * 10**exponent if exponent >= 0 else value / 10**-exponent

    def encode(self, value: Any, words: Words) -> list[int]:
        """Encode a value by the scale factor in `words`. Raises :class:`ValueProblem`."""
        exponent = self.exponent(words)
        if abs(exponent) > MAX_EXPONENT:
            raise ValueProblem(f"{self.factor}: {exponent} cannot be a power of ten to scale by")
        is_scaled = self.factor is not None and isinstance(value, (int, float))
        return self.register.encode(value / 10.0**exponent if is_scaled else value)

    def _decode(self, part: Register, words: Words) -> Any:
        block = self.needs()[0]
        if block not in words:
            return part.decode(words[part])
        return part.decode(words[block][part.address - block.address : part.end - block.address])
