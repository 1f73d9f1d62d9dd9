"""The record of the last ``kv apply``: a hash of each entry that came from the files of a house. Pure.

The hashes are grouped by parent path, which keeps the record of a large house within the size of one value::

    @.house    {"format": 1, "entries": {"agent.rules.house": {"hall": "5d41402abc4b"}}, "hosts": {...}}

``hosts`` lists the agents of each host, such as ``rules/house``. Release 0.3 neither writes nor reads it. ``zone`` is
the time zone, if the files have one. ``provided`` has patterns for the paths that exist even without a declaration.
For ``options`` and ``fingerprints``, see ``kvhouse.host.agreeing``.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from kvnode.codec.values import to_json
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT

RECORD: Final = Path(("@", "house"))
FILES: Final = Path(("@", "files"))
"""The texts of the files; see ``kvhouse.files.revisions``."""
FORMAT: Final = 1
PAUSED: Final = "paused"
"""The attribute that ``kv rules pause`` writes. It is state rather than configuration, so it is not hashed."""
PROVIDED: Final = "provided"
_RULES: Final = ("agent", "rules")
_canonical: Final = json.JSONEncoder(sort_keys=True).encode


def without_state(path: Path, value: Any) -> Any:
    """Return an entry without the attributes that running programs maintain."""
    if path[:2] == _RULES and isinstance(value, dict) and PAUSED in value:
        return {key: item for key, item in value.items() if key != PAUSED}
    return value


def digest(path: Path, value: Any) -> str:
    """Hash an entry. The order of keys does not matter."""
    value = without_state(path, value)
    try:
        text = _canonical(value)
    except TypeError:  # times, bytes, or keys of mixed types
        text = _canonical(to_json(value))
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def record_of(entries: Mapping[Path, Any]) -> dict[str, Any]:
    """Return the value of :data:`RECORD` for these entries."""
    return record_with({path: digest(path, value) for path, value in entries.items()})


def record_with(hashes: Mapping[Path, str]) -> dict[str, Any]:
    """Return the value of :data:`RECORD` for these hashes."""
    groups: dict[str, dict[str, str]] = {}
    for path, found in hashes.items():
        parent, _, name = str(path).rpartition(".")
        groups.setdefault(parent, {})[name] = found
    return {"format": FORMAT, "entries": groups}


def hashes_in(record: Any) -> dict[Path, str]:
    """Return the hashes in a value of :data:`RECORD`, by path. Raises ValueError for an unknown format."""
    match record:
        case {"format": 1, "entries": dict(groups)} if all(isinstance(group, dict) for group in groups.values()):
            return {
                Path.parse(f"{parent}.{name}" if parent else name): found
                for parent, group in groups.items()
                for name, found in group.items()
            }
    raise ValueError(f"{RECORD} has an unknown format; upgrade kvnode, or delete that entry and apply with --force")


def annotations_in(record: Any) -> list[Path]:
    """Return the paths below ``@.about`` in a value of :data:`RECORD`. There are none if its format is unknown."""
    match record:
        case {"entries": dict(groups)}:
            annotations = {parent: group for parent, group in groups.items() if str(parent).startswith(str(ABOUT))}
            with suppress(ValueError):
                return list(hashes_in(record | {"entries": annotations}))
    return []


def provided_in(record: Any) -> frozenset[str] | None:
    """Return the patterns in ``provided`` of a value of :data:`RECORD`, or None if it has none."""
    provided = record.get(PROVIDED) if isinstance(record, dict) else None
    return frozenset(map(str, provided)) if isinstance(provided, list) else None


def differs(hashes: Mapping[Path, str], path: Path, value: Any) -> bool:
    """Return True if the entry came from the files, and has been changed by other means since."""
    return path in hashes and hashes[path] != digest(path, value)
