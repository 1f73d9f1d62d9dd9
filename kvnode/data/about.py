"""Users' annotations of a path: entries below ``@.about``. Pure.

An annotation gives a name, an area or the meaning of a value. It overrides the description that the value's agent
publishes below ``@.sources``::

    @.about.home.attic         {"name": "Loft", "area": "Upstairs"}
    @.about.home.attic.temp    {"kind": "temperature"}
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from kvnode.core.path import Path, PathError

ABOUT: Final = Path(("@", "about"))


@dataclass(frozen=True, slots=True)
class About:
    """The annotations of one path. Unset fields are None.

    `hass` is whether Home Assistant shows it. `id` is the path by which it was known before it was moved. `options` are
    the texts of a choice.
    """

    name: str | None = None
    kind: str | None = None
    unit: str | None = None
    digits: int | None = None
    area: str | None = None
    hass: bool | None = None
    id: Path | None = None
    options: tuple[str, ...] = ()

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Parse an entry, treating invalid fields as unset."""
        if not isinstance(value, Mapping):
            return cls()
        texts = {key: found for key in ("name", "kind", "unit", "area") if (found := _text(value.get(key)))}
        digits, hass, options = value.get("digits"), value.get("hass"), value.get("options")
        return cls(
            **texts,
            digits=digits if type(digits) is int and 0 <= digits <= 12 else None,
            hass=hass if isinstance(hass, bool) else None,
            id=_path(value.get("id")),
            options=tuple(map(str, options)) if isinstance(options, list) else (),
        )


def _text(value: Any) -> str | None:
    return value.strip() or None if isinstance(value, str) else None


def _path(value: Any) -> Path | None:
    if isinstance(value, Path):
        return value
    try:
        return Path.parse(value) if isinstance(value, str) else None
    except PathError:
        return None
