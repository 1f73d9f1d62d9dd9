"""The paths that stand for entities of Home Assistant, until an adoption fills them.

An imported rule uses ``home.DOMAIN.NAME`` for an entity that no agent provides yet, with numbers in the unit that Home
Assistant shows. Each kind of adoption puts its points there, so that the rule works without an edit.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from kvagents.framework.toolbox.adoption import element_of
from kvagents.framework.tree.reads import value_at, values_below
from kvnode.client import Refused
from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.kinds import kinds
from kvnode.model.sources import Source
from kvnode.model.units import conversion

if TYPE_CHECKING:
    from kvnode.client import Client

HOME: Final = Path(("home",))
CALLED: Final = HOME / ("hass", "event", "called")
"""In a trial, Home Assistant's own calls of a service are events at ``DOMAIN.SERVICE`` below this path."""
STATE: Final = "state"
MAIN_BELOW: Final = {"cover": "position", "climate": "mode"}
"""The domains whose state is a part of their device."""
_TEMPERATURES: Final = {"temperature": "setpoint", "current_temperature": "temperature"}
_HUMIDITIES: Final = {"humidity": "target_humidity", "current_humidity": "humidity"}
_PARTS: Final = {
    "climate": {**_TEMPERATURES, **_HUMIDITIES, "hvac_action": "action", "preset_mode": "preset"},
    "cover": {"current_position": "position", "current_tilt_position": "tilt"},
    "fan": {"percentage": "speed", "preset_mode": "preset"},
    "humidifier": _HUMIDITIES,
    "light": {"color_temp_kelvin": "colour_temp", "rgb_color": "colour"},
    "media_player": {
        "media_content_type": "content_type",
        "media_title": "title",
        "media_artist": "artist",
        "media_album_name": "album",
    },
    "valve": {"current_position": "position"},
    "water_heater": _TEMPERATURES,
}
"""For each domain, the attributes whose parts have other names."""
DEVICE_DOMAINS: Final = frozenset({
    "binary_sensor", "button", "climate", "cover", "event", "fan", "light", "lock", "number", "select", "sensor",
    "siren", "switch", "text", "valve", "water_heater",
})  # fmt: skip
"""The domains whose paths a device can take over from Home Assistant."""
REPORT: Final = "import-report.txt"
UNCONNECTED: Final = "unconnected.yaml"
"""The file of a house that lists such paths."""
READS: Final = ("agent.rules.#", "@.sources.#", "@.about.#")
"""The rights that :func:`load_awaited` needs."""
_RULES: Final = Path(("agent", "rules"))


def entity_path(entity: str, part: str = STATE) -> Path:
    """Return the path that stands for a part of an entity."""
    domain, _, name = entity.partition(".")
    below = MAIN_BELOW.get(domain) if part == STATE else part
    return HOME / ((domain, name) if below is None else (domain, name, below))


def part_of(domain: str, attribute: str) -> str:
    """Return the name of the part that stands for an attribute."""
    return _PARTS.get(domain, {}).get(attribute, attribute)


def attribute_of(domain: str, part: str) -> str:
    """Return the attribute that a part stands for."""
    return next((attribute for attribute, name in _PARTS.get(domain, {}).items() if name == part), part)


def entity_at(path: Path) -> str | None:
    """Return the entity id that a path would stand for."""
    return f"{path[1]}.{path[2]}" if len(path) in (3, 4) and path.is_below(HOME) else None


def trigger_name(trigger: Mapping[str, Any]) -> str:
    """Return the name that stands for a device trigger which belongs to no entity. It begins with the device's id."""
    return "_".join(element_of(str(trigger[key])) for key in ("device_id", "type", "subtype") if key in trigger)


def device_names(request: Mapping[str, Any]) -> set[str]:
    """Return the names of the device of an ``adopt_device`` entry."""
    return {element_of(str(request.get("adopt_device"))), str(request.get("dest")).rpartition(".")[2]}


def namesakes(path: Path) -> set[str]:
    """Return the names of the devices that may take over a path: those with which its entity id begins.

    An agent gets the rights for these paths only, so that a device cannot claim those of the front door.
    """
    if entity_at(path) is None or path[1] not in DEVICE_DOMAINS:
        return set()
    words = str(path[2]).split("_")
    return {"_".join(words[:count]) for count in range(1, len(words) + 1)}


@dataclass(frozen=True)
class Awaited:
    """The `paths` that no device of this house provides. `units` are those of the points that the hass agent has."""

    paths: set[Path] = field(default_factory=set)
    units: dict[Path, str | None] = field(default_factory=dict)

    @cached_property
    def by_entity(self) -> dict[str, set[Path]]:
        """The paths by the entity that they would stand for."""
        grouped: dict[str, set[Path]] = {}
        for path in self.paths:
            if entity := entity_at(path):
                grouped.setdefault(entity, set()).add(path)
        return grouped

    def named_after(self, request: Mapping[str, Any]) -> Awaited:
        """Return the part that the device of an ``adopt_device`` entry may take over."""
        names = device_names(request)
        return Awaited({path for path in self.paths if names & namesakes(path)}, self.units)

    def binding(self, entity: str, part: str, point: Mapping[str, Any], shown_unit: str | None) -> dict[str, Any]:
        """Return the attributes with which a device's `point` takes over a part of an entity, or nothing if it cannot.

        The limits of a point that is set are in the unit of its kind, so such a point must have that unit.
        """
        path = entity_path(entity, part)
        conversion = attributes_for_unit(point.get("kind"), point.get("unit"), self.units.get(path) or shown_unit)
        return {} if conversion and point.get("src") else {"dest": str(path), **conversion}


def attributes_for_unit(kind: str | None, unit: str | None, wanted: str | None) -> dict[str, Any]:
    """Return the attributes that turn the readings of a point into the `wanted` unit."""
    known = kinds().get(kind or "")
    convert = conversion(unit or (known.unit if known else None), wanted)
    if convert is None:
        return {}
    scale, offset = (convert(1000) - convert(0)) / 1000, convert(0)
    return {"unit": wanted, "scale": float(f"{scale:.12g}"), **({"offset": offset} if offset else {})}


async def load_awaited(kv: Client) -> Awaited:
    """Find the paths that rules use, or that have a name, but that only the hass agent provides. Raises KvError.

    A value with a kind is a helper of this house. Without the rights to look, nothing is found.
    """
    try:
        rules, abouts, declared = [await values_below(kv, top) for top in (_RULES, ABOUT / HOME, SOURCES / HOME)]
    except Refused:
        return Awaited()
    labels = {Path(path[len(ABOUT) :]): about for path, about in abouts.items() if isinstance(about, dict)}
    sources = {Path(path[len(SOURCES) :]): Source.from_value(value) for path, value in declared.items()}
    units = {path: one.unit for path, one in sources.items() if one and one.agent.startswith("hass/")}
    native = {entity_at(path) or path for path, one in sources.items() if one and path not in units}
    paths = set()
    for path in {*paths_in(rules.values()), *labels}:
        is_free = (entity_at(path) or path) not in native and "kind" not in labels.get(path, ())
        if is_free and (path in units or not await _is_helper(kv, path)):
            paths.add(path)
    return Awaited(paths, units)


async def _is_helper(kv: Client, path: Path) -> bool:
    domain = str(path[1]) if len(path) == 3 else ""
    if domain.startswith("input_") or domain in ("counter", "timer"):
        return await value_at(kv, path) is not None
    return domain == "script"  # an event there starts an imported script


def paths_in(values: Iterable[Any]) -> Iterator[Path]:
    """Yield the full paths below ``home`` that rules name, as keys or as values."""
    for value in values:
        if isinstance(value, Mapping):
            times = value.get("at", [])
            timed = [str(time).partition(" ")[0] for time in (times if isinstance(times, list) else [times])]
            yield from paths_in([*value, *timed, *(item for key, item in value.items() if key != "at")])
        elif isinstance(value, list):
            yield from paths_in(value)
        elif isinstance(value, str) and value.startswith("home."):
            with suppress(PathError):
                yield Path.parse(value)
