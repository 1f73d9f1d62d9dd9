"""SunSpec: the chain of models in a device, and where each model keeps its values. Pure.

After the marker ``SunS`` come the models, each with its number and length. Makers choose which models they offer and
in which order, so addresses differ even between firmware versions. A value is named ``MODEL:POINT``, as in ``103:W``,
or ``160:2:DCW`` for the second tracker. Names and offsets are those of the SunSpec Alliance's information models.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from kvagents.modbus.cells import Cell
from kvagents.modbus.registers import Register

MARKER: Final = [0x5375, 0x6E53]
BASES: Final = (40000, 0, 50000)
MAX_MODELS: Final = 100
TRACKERS: Final = 160
_TRACKER_SIZE: Final = 20
_NAME: Final = re.compile(r"(\d{1,5}):(?:(\d{1,2}):)?(\w+)")
_NOT_IMPLEMENTED: Final = {
    "u16": (0xFFFF,),
    "s16": (-0x8000,),
    "u32": (0xFFFF_FFFF,),
    "acc32": (0, 0xFFFF_FFFF),
    "u64": (0xFFFF_FFFF_FFFF_FFFF,),
    "f32": (),
}


class Model(NamedTuple):
    """A model in a device. `register` holds its number, and `length` registers follow its two-register head."""

    number: int
    register: int
    length: int


class _Place(NamedTuple):
    offset: int
    type: str
    factor: int | None


def _run(names: str, offset: int, type: str, factor: int | None = None) -> dict[str, _Place]:
    """Consecutive values of one type that share a scale factor."""
    size = {"32": 2, "64": 4}.get(type[-2:], 1)
    return {name: _Place(offset + size * index, type, factor) for index, name in enumerate(names.split())}


_CURRENTS: Final = "A AphA AphB AphC"
_POWERS: Final = "W WphA WphB WphC"
_INVERTER: Final = {
    **_run(_CURRENTS, 2, "u16", 6),
    **_run("PhVphA PhVphB PhVphC", 10, "u16", 13),
    **_run("W", 14, "s16", 15),
    **_run("Hz", 16, "u16", 17),
    **_run("WH", 24, "acc32", 26),
    **_run("DCA", 27, "u16", 28),
    **_run("DCV", 29, "u16", 30),
    **_run("DCW", 31, "s16", 32),
    **_run("TmpCab TmpSnk", 33, "s16", 37),
    **_run("St", 38, "u16"),
}
_FLOAT_INVERTER: Final = {
    **_run(_CURRENTS, 2, "f32"),
    **_run("PhVphA PhVphB PhVphC W Hz", 16, "f32"),
    **_run("WH DCA DCV DCW TmpCab TmpSnk", 32, "f32"),
    **_run("St", 48, "u16"),
}
_METER: Final = {
    **_run(_CURRENTS, 2, "s16", 6),
    **_run("PhV PhVphA PhVphB PhVphC", 7, "s16", 15),
    **_run("Hz", 16, "s16", 17),
    **_run(_POWERS, 18, "s16", 22),
    **_run("TotWhExp", 38, "acc32", 54),
    **_run("TotWhImp", 46, "acc32", 54),
}
_FLOAT_METER: Final = {
    **_run(f"{_CURRENTS} PhV PhVphA PhVphB PhVphC", 2, "f32"),
    **_run(f"Hz {_POWERS}", 26, "f32"),
    **_run("TotWhExp", 60, "f32"),
    **_run("TotWhImp", 68, "f32"),
}
_MODELS: Final[Mapping[int, Mapping[str, _Place]]] = {
    **dict.fromkeys((101, 102, 103), _INVERTER),
    **dict.fromkeys((111, 112, 113), _FLOAT_INVERTER),
    **dict.fromkeys((201, 202, 203, 204), _METER),
    **dict.fromkeys((211, 212, 213, 214), _FLOAT_METER),
    124: {
        **_run("WChaMax", 2, "u16", 18),
        **_run("StorCtl_Mod", 5, "u16"),
        **_run("MinRsvPct", 7, "u16", 21),
        **_run("ChaState", 8, "u16", 22),
        **_run("InBatV", 10, "u16", 24),
        **_run("ChaSt", 11, "u16"),
        **_run("OutWRte InWRte", 12, "s16", 25),
        **_run("InOutWRte_RvrtTms", 15, "u16"),
        **_run("ChaGriSet", 17, "u16"),
    },
    TRACKERS: {
        **_run("N", 8, "u16"),
        **_run("DCA", 19, "u16", 2),
        **_run("DCV", 20, "u16", 3),
        **_run("DCW", 21, "u16", 4),
        **_run("DCWH", 22, "acc32", 5),
    },
    701: {
        **_run("W", 10, "s16", 116),
        **_run("A", 14, "s16", 113),
        **_run("Hz", 17, "u32", 115),
        **_run("TotWhInj TotWhAbs", 19, "u64", 120),
        **_run("TmpCab TmpSnk", 36, "s16", 122),
        **{f"AL{phase}": _Place(22 + 23 * phase, "s16", 113) for phase in (1, 2, 3)},
        **{f"VL{phase}": _Place(24 + 23 * phase, "u16", 114) for phase in (1, 2, 3)},
    },
    713: _run("SoC SoH", 4, "u16", 8),
    802: {
        **_run("WChaRteMax WDisChaRteMax", 4, "u16", 54),
        **_run("SoC", 11, "u16", 56),
        **_run("SoH", 13, "u16", 58),
        **_run("V", 34, "u16", 59),
        **_run("A", 44, "s16", 61),
        **_run("W", 47, "s16", 63),
    },
}
_FAMILIES: Final = {
    "inverter": (101, 102, 103, 111, 112, 113),
    "meter": (201, 202, 203, 204, 211, 212, 213, 214),
}
"""Names that stand for whichever of these models a device has."""


@dataclass(frozen=True, slots=True)
class Name:
    """A value of a model. `tracker` counts from 1."""

    model: int
    point: str
    tracker: int = 1

    def __str__(self) -> str:
        return f"{self.model}:{self.tracker}:{self.point}" if self.model == TRACKERS else f"{self.model}:{self.point}"


def parse_names(given: str | Iterable[str]) -> tuple[Name, ...]:
    """Parse one name or a list of alternatives. Raises ValueError."""
    names = []
    for text in [given] if isinstance(given, str) else given:
        family, _, rest = text.partition(":")
        for one in [f"{model}:{rest}" for model in _FAMILIES.get(family, ())] or [text]:
            match = _NAME.fullmatch(one)
            if match is None or int(match[1]) not in _MODELS:
                raise ValueError(f"expected MODEL:POINT with one of the models {sorted(_MODELS)}, not {text!r}")
            model, tracker = int(match[1]), int(match[2] or 0)
            if match[3] not in _MODELS[model]:
                raise ValueError(f"{text}: the known points of this model are {', '.join(_MODELS[model])}")
            if (model == TRACKERS) != (tracker > 0):
                raise ValueError(f"{text}: model {TRACKERS}, and no other, needs the number of a tracker: 160:1:DCW")
            names.append(Name(model, match[3], max(tracker, 1)))
    return tuple(names)


def find(names: Sequence[Name], chain: Sequence[Model], like: Register) -> Cell | None:
    """Locate the first of these values that the chain has. Unit, table and write function are taken from `like`."""
    for name in names:
        model = next((model for model in chain if model.number == name.model), None)
        if model is None:
            continue
        offset, type, factor = _MODELS[name.model][name.point]
        address = model.register + offset + (name.tracker - 1) * _TRACKER_SIZE
        register = replace(like, address=address, type=type.replace("acc", "u"), order="abcd")
        scale = None if factor is None else Register(like.unit, like.table, model.register + factor, "s16")
        if max(register.end, scale.end if scale else 0) <= model.register + 2 + model.length:
            return Cell(register, scale, _NOT_IMPLEMENTED[type])
    return None
