"""Names the devices that a driver finds, and offers them for adoption.

An entry ``{adopt_device: ID, dest: PATH}`` asks for a device. The agent lists the others below
``@.KIND.discovered.AGENT``, where the page and the commands of ``cli.adoption`` find them.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from kvagents.framework.toolbox.text import snake_case
from kvnode.client import ABSENT, Change, Reading
from kvnode.core.path import Path, PathError, typed
from kvnode.model.device_model.functions import FUNCTIONS
from kvnode.model.outcomes import unmarked
from kvnode.model.sources import PartOf

if TYPE_CHECKING:
    from kvagents.framework.link import Link

MOST_LISTED: Final = 2_000
USUAL_DEST: Final = Path(("home",))
_MAX_NAME_CHARS: Final = 80
_BETWEEN: Final = r"[\W_]+"
_MISSED_WAKE_UPS: Final = 2.1


def element_of(text: str) -> str:
    """Turn a name into a path element."""
    return snake_case(text.strip(), _MAX_NAME_CHARS).strip("_") or "value"


def without_device(name: str, device: str) -> str:
    """Strip the device's name from the start of an entity's name."""
    words = (re.escape(word) for word in re.split(_BETWEEN, typed(device)) if word)
    return re.sub(f"(?i)^(?:{_BETWEEN})?{_BETWEEN.join(words)}(?:{_BETWEEN}|$)", "", typed(name))


def free_path(parent: Path, name: str, taken: Container[object]) -> Path:
    """Return the path with this name below `parent`, with a number if it is taken."""
    path, count = parent / name, 1
    while path in taken:
        count += 1
        path = parent / f"{name}_{count}"
    return path


def expiry_of_sleeper(period_s: object) -> int:
    """Return the age at which a device has missed two wake-ups. A period that is not known counts as a day."""
    return round(_MISSED_WAKE_UPS * (period_s if isinstance(period_s, int) and period_s > 0 else 86_400))


def device_of(whole: PartOf, platform: str | None, dest: Path, part: str) -> PartOf | None:
    """Return a point's device. A light, cover, thermostat or fan is one of its own. Its main `part` has no name."""
    type_ = "climate" if platform == "water_heater" else platform
    if not part and dest[1:2] == ("cover",) and dest[3:] == ("position",):  # where imported rules have a cover
        part = "position"
    if type_ in FUNCTIONS and (not part or (len(dest) > 1 and dest[-1] == part)):
        path, name = dest.parent if part else dest, whole.name
        if name and str(path[-1]) != platform and path[1:-1] != (platform,):
            name = f"{name} {str(path[-1]).replace('_', ' ')}"
        is_inside = bool(whole.path) and path.is_below(whole.path)
        return replace(whole, path=path, type=type_, name=name, whole=whole.path if is_inside else None)
    return whole if whole.path and dest.is_below(whole.path) else None


def is_by_its_agent(entry: Reading | Change) -> bool:
    """Return True for an entry that the agent which it configures has written itself, as when it adopts a device."""
    path = entry.path
    if len(path) < 3 or path[0] != "agent":
        return False
    if entry.principal is not None:
        return entry.principal == f"{path[1]}-{path[2]}"
    return unmarked(entry.author) == f"{path[1]}/{path[2]}"


def dests_in(entries: Mapping[Path, Any]) -> set[Path]:
    """Return the places of the adopted devices."""
    return {Path.parse(str(one["dest"])) for one in entries.values() if "dest" in one and one.get("enabled", True)}


def requested_places(entries: Mapping[Path, Any], *, enabled: bool = True) -> set[Path]:
    """Return the paths of the devices that any of these entries ask for, or else of those that they have removed."""
    places = set()
    for entry in entries.values():
        if (
            isinstance(entry, dict)
            and entry.keys() >= {"adopt_device", "dest"}
            and entry.get("enabled", True) == enabled
        ):
            with suppress(PathError):  # its agent reports that
                places.add(Path.parse(str(entry["dest"])))
    return places


def offers_for(found: Iterable[dict[str, Any]], top: Path, root: Path, entries: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return the list of the devices that are not adopted. Each has an ``id``, a ``name`` and its ``attributes``."""
    homes = {entry.get("adopt_device"): path for path, entry in entries.items()}
    taken, offers = {*entries, *dests_in(entries)}, {}
    for row in found:
        home = homes.get(row["id"]) or free_path(root, element_of(row["id"]), taken)
        if home not in entries or not entries[home].get("enabled", True):
            dest = free_path(USUAL_DEST, element_of(row["name"]), taken)
            taken |= {home, dest}
            request = {"adopt_device": row["id"], "dest": str(dest), **row["attributes"]}
            offers[top / (root[2], row["id"])] = {**row, "adopt": {"path": str(home), "value": request}}
    return offers


def tell_offers(link: Link, old: Mapping[Path, Any], new: dict[Path, Any]) -> dict[Path, Any]:
    """Bring the list in the tree up to date, and return it."""
    for path in old.keys() | new.keys():
        if old.get(path) != new.get(path):
            link.tell(path, new.get(path, ABSENT))
    return new
