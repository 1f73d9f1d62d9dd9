"""Display names, and keys restricted to the characters that Home Assistant allows. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from hashlib import blake2s
from typing import Final

from kvagents.hass.values import Abouts, Value
from kvnode.core.path import Element, Path
from kvnode.model.about import About

_PLAIN: Final = re.compile(r"[A-Za-z0-9_]+")
_OTHERS: Final = re.compile(r"[^A-Za-z0-9]+")
_NOTHING: Final = About()


def slug(path: Path) -> str:
    """Encode a path uniquely, using only characters allowed in discovery topics."""
    if all(isinstance(element, str) and _PLAIN.fullmatch(element) for element in path):
        return "_".join(str(element).replace("_", "-") for element in path)
    plain = "_".join(_OTHERS.sub("-", str(element)).strip("-") for element in path)
    return f"{plain}-{blake2s(path.key, digest_size=4).hexdigest()}"


def readable(elements: Sequence[Element]) -> str:
    """Format path elements for display: ``hot_water`` becomes "Hot water"."""
    text = " ".join(" ".join(str(element).replace("_", " ").split()) for element in elements).strip()
    return text[:1].upper() + text[1:] if text else "kvnode"


def device_names(places: Iterable[Path], abouts: Abouts) -> dict[Path, str]:
    """Name places as the user did, or else by the last path element plus any needed to disambiguate."""
    names = {path: abouts.get(path, _NOTHING).name or "" for path in places}
    open_, size = [path for path, name in names.items() if not name], 1
    while open_:
        tried = {path: readable(path[-size:]) for path in open_}
        used = Counter([*(name for name in names.values() if name), *tried.values()])
        names |= {path: name for path, name in tried.items() if used[name] == 1 or size >= len(path)}
        open_, size = [path for path in open_ if not names[path]], size + 1
    return names


def entity_names(place: Path, values: Sequence[Value]) -> dict[Path, str | None]:
    """Name the values of one device, preferring user-assigned names.

    Otherwise a measurement is named after its kind, if it is the only one of that kind or its path says the same.
    Other values are named after their path. None means the device's name.
    """
    used = Counter(value.kind.name for value in values)
    names: dict[Path, str | None] = {}
    for value in values:
        kind, path = value.kind, value.path
        below = path[len(place) :] if path.is_below(place) else path[-2:]
        if not below:
            names[path] = None
            continue
        name = readable(below)
        is_measured = kind.type == "number" and kind.hass is not None and kind.hass.component in {"sensor", "number"}
        if is_measured and (used[kind.name] == 1 or kind.name.startswith(str(below[-1]).lower())):
            name = readable((*below[:-1], kind.title.lower()))
        names[path] = value.about.name or name
    return names
