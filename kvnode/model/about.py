"""Users' annotations of a path: entries below ``@.about``. Pure.

An annotation gives a name, an area or the meaning of a value. It overrides the description that the value's agent
publishes below ``@.sources``::

    @.about.home.attic         {"name": "Loft", "area": "Upstairs"}
    @.about.home.attic.temp    {"kind": "temperature"}
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from kvnode.core.path import Path, PathError
from kvnode.data.text.scalars import unpadded
from kvnode.data.text.times import DurationError, parse_duration

HELPERS: Final = Path(("home", "helpers"))
"""The page makes its helpers below this path."""
MARKS: Final = ("adults", "confirm", "entrance")
"""The keys of an annotation that protect a device."""


@dataclass(frozen=True, slots=True)
class About:
    """The annotations of one path. Unset fields are None.

    `hass` is whether Home Assistant shows it. `id` is the path by which it was known before it was moved. `options` are
    the texts of a choice. `min`, `max` and `step` limit a number.

    The rest corrects what is known about a device: its `type`, whether it is an `entrance` to the house, the `members`
    of a group, and the `role` of a part. Pages show it with its `icon`, and with `confirm` they ask before each
    command. With `adults`, children and guests cannot use it. A door that a relay moves has `contacts`, and takes
    `travel` seconds from one end to the other. A device that is `hidden` has no tile in its room.
    """

    name: str | None = None
    kind: str | None = None
    unit: str | None = None
    digits: int | None = None
    area: str | None = None
    hass: bool | None = None
    id: Path | None = None
    options: tuple[str, ...] = ()
    min: float | None = None
    max: float | None = None
    step: float | None = None
    type: str | None = None
    entrance: bool | None = None
    members: tuple[Path, ...] = ()
    role: str | None = None
    icon: str | None = None
    confirm: bool = False
    adults: bool = False
    contacts: tuple[Path, ...] = ()
    travel: float | None = None
    hidden: bool = False

    @property
    def describes_a_value(self) -> bool:
        """True if its path is a point even without an agent. The name of a room does not make it one."""
        return bool(self.kind or self.unit or self.options) or (self.min, self.max, self.step) != (None, None, None)

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Parse an entry, treating invalid fields as unset."""
        if not isinstance(value, Mapping):
            return cls()
        digits = unpadded(value.get("digits"))
        options = value.get("options")
        step = _number(value.get("step"))
        return cls(
            name=_text(value.get("name")),
            kind=_text(value.get("kind")),
            unit=_text(value.get("unit")),
            digits=digits if type(digits) is int and 0 <= digits <= 12 else None,
            area=_text(value.get("area")),
            hass=_flag(value.get("hass")),
            id=_path(value.get("id")),
            options=tuple(map(str, options)) if isinstance(options, list) else (),
            min=_number(value.get("min")),
            max=_number(value.get("max")),
            step=step if step is not None and step > 0 else None,
            type=_text(value.get("type")),
            entrance=_flag(value.get("entrance")),
            members=_paths(value.get("members")),
            role=_text(value.get("role")),
            icon=_text(value.get("icon")),
            confirm=value.get("confirm") is True,
            adults=value.get("adults") is True,
            contacts=_paths(value.get("contacts")),
            travel=_seconds(value.get("travel")),
            hidden=value.get("hidden") is True,
        )


def _flag(value: Any) -> bool | None:
    return value if isinstance(value, bool) else None


def _number(value: Any) -> float | None:
    number = unpadded(value)
    return number if type(number) is int or (type(number) is float and math.isfinite(number)) else None


def _text(value: Any) -> str | None:
    return value.strip() or None if isinstance(value, str) else None


def _seconds(value: Any) -> float | None:
    try:
        seconds = parse_duration(value) if isinstance(value, str) else _number(value)
    except DurationError:
        return None
    return seconds if seconds is not None and seconds > 0 else None


def _paths(value: Any) -> tuple[Path, ...]:
    return tuple(filter(None, map(_path, value))) if isinstance(value, list) else ()


def _path(value: Any) -> Path | None:
    if isinstance(value, Path):
        return value
    try:
        return Path.parse(value) if isinstance(value, str) else None
    except PathError:
        return None
