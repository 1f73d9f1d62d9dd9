"""Computes the ``@.about`` updates for a value or room that moves to another path. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.hass.devices import identity_of
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import About


def moved(abouts: Mapping[Path, Any], old: Path, new: Path) -> dict[Path, Any]:
    """Return the entries to write by path; ABSENT deletes. `abouts` has the current ``@.about`` entries by subject.

    Annotations of `old` and its descendants move to `new`, which keeps its identity in Home Assistant.
    """
    identity = identity_of(old, {path: About.from_value(value) for path, value in abouts.items()})
    entries: dict[Path, Any] = {}
    for path, value in abouts.items():
        if path.is_below(old) and isinstance(value, Mapping):
            entries[ABOUT / path] = ABSENT
            place = new / path[len(old) :]
            entries[ABOUT / place] = {**value, **_map(abouts.get(place))}
    top = {key: value for key, value in _map(entries.get(ABOUT / new, abouts.get(new))).items() if key != "id"}
    if identity != new:
        top["id"] = identity
    entries[ABOUT / new] = top or ABSENT
    return entries


def _map(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}
