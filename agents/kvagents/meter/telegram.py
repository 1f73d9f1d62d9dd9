"""A meter's message in either dialect, and what its OBIS registers mean. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

Obis = tuple[int, int, int]
"""The groups C, D and E of an electricity register: quantity, kind of measurement, and tariff."""

KINDS: Final = {"exported": "energy"}
"""The kind of each part whose name is not its kind."""
_PHASES: Final = {"l1": 20, "l2": 40, "l3": 60}
"""The offset of each phase's quantities."""
_SINGLE_PHASE: Final = {"current.l1": 11, "voltage.l1": 12}
_NOT_USED: Final = 255
_TARIFFS: Final = range(1, 9)


class Garbled(ValueError):
    """A frame is damaged or not understood."""


@dataclass(frozen=True, slots=True)
class Telegram:
    """`registers` are in W, Wh, V, A and Hz. `others` has ``gas`` and ``water`` in m³, from meters attached to it."""

    dialect: str
    registers: Mapping[Obis, float]
    others: Mapping[str, float] = field(default_factory=dict)
    has_crc: bool = True
    layout: tuple[str, ...] = ()
    """The names and formats of its fields. Without a CRC, a change in them is the only sign of damage."""

    def readings(self, *, is_grid: bool = True) -> dict[str, float]:
        """The parts of the device type ``meter``. Power without a sign is left out for a grid meter."""
        get, power = self.registers.get, self._power(0)
        phases = [one for offset in _PHASES.values() if (one := self._power(offset)) is not None]
        if power is None and len(phases) == len(_PHASES) and (15, 7, 0) not in self.registers:
            power = sum(phases)
        found = {
            "power": get((15, 7, 0)) if power is None and not is_grid else power,
            "energy": self._total_kwh(1),
            "exported": self._total_kwh(2),
            "frequency": get((14, 7, 0)),
        }
        for phase, offset in _PHASES.items():
            found[f"power.{phase}"] = None if power is None else self._power(offset)
            found[f"current.{phase}"] = get((offset + 11, 7, 0))
            found[f"voltage.{phase}"] = get((offset + 12, 7, 0))
        for part, quantity in _SINGLE_PHASE.items():
            if found[part] is None:
                found[part] = get((quantity, 7, 0))
        return {name: round(value, 4) for name, value in {**found, **self.others}.items() if value is not None}

    def why_no_power(self) -> str:
        """The reason why :meth:`readings` has no power."""
        if (15, 7, 0) in self.registers:
            return (
                "the meter gives only absolute power, so import and export look the same; "
                "it cannot be a grid meter (for any other use, set grid to false)"
            )
        return (
            "the meter gives no power; get its PIN from the meter operator, enter it, and turn on the full data (InF)"
        )

    def _power(self, offset: int) -> float | None:
        get = self.registers.get
        if (signed := get((offset + 16, 7, 0))) is not None:
            return signed
        imported = get((offset + 1, 7, 0), get((offset + 1, 7, 1)))
        return None if imported is None else imported - get((offset + 2, 7, 0), 0)

    def _total_kwh(self, direction: int) -> float | None:
        if (total := self.registers.get((direction, 8, 0))) is not None:
            return total / 1000
        tariffs = [self.registers[direction, 8, one] for one in _TARIFFS if (direction, 8, one) in self.registers]
        return sum(tariffs) / 1000 if tariffs else None


def obis_of(quantity: int, measurement: int, tariff: int) -> Obis:
    """The name of a register. For one without a tariff, makers write either 0 or 255."""
    return quantity, measurement, 0 if tariff == _NOT_USED else tariff


def kind_of(part: str) -> str:
    """The kind of a reading, such as ``power`` for ``power.l1``."""
    return KINDS.get(part, part.partition(".")[0])
