"""A house in the making. Each entity gets the id that it has in Home Assistant, and the path ``home.DOMAIN.NAME``."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.moved_in import HOME
from kvagents.rules.home_assistant.definitions import object_id
from kvagents.rules.home_assistant.syntax import Unsupported, listed, require_readable
from kvhouse.importing.source import Source
from kvnode.core.path import Path

STATE: Final = "state"
"""The part that is at the entity's own path."""
_ENTRANCES: Final = ("garage", "gate", "door")


class DraftPart(NamedTuple):
    """A value of an entity. `own` has its kind, its unit and ``set``. Home Assistant shows it in `shown_unit`."""

    name: str
    own: dict[str, Any]
    agent: str
    binding: dict[str, Any]
    shown_unit: str | None = None
    is_write_only: bool = False


@dataclass(slots=True)
class Entity:
    """A converted entity. `about` has its name and area, and `notes` its differences from the original."""

    section: str
    id: str
    about: dict[str, Any]
    parts: list[DraftPart]
    notes: list[str]

    @property
    def path(self) -> Path:
        """The place of the entity in the tree."""
        return HOME / tuple(self.id.split("."))

    def path_of(self, part: DraftPart) -> Path:
        """Return the path of one of its parts."""
        return self.path if part.name == STATE else self.path / (part.name,)


Convert = Callable[[str, Mapping[str, Any]], tuple[Iterable[DraftPart], Iterable[str]]]
"""Returns the parts of an entity of a domain, and the features that they lack. Raises ValueError."""


@dataclass
class Draft:
    """The agents and entities so far. `to_do` and `left` are lines of the report."""

    source: Source
    agents: dict[str, dict[str, Any]] = field(default_factory=dict)
    entities: list[Entity] = field(default_factory=list)
    to_do: list[str] = field(default_factory=list)
    left: list[str] = field(default_factory=list)
    pending: dict[str, str] = field(default_factory=dict)
    """For each agent key, what has to be done before its devices work."""
    secrets: dict[str, dict[str, Any]] = field(default_factory=dict)
    secret_files: dict[str, bytes] = field(default_factory=dict)
    """The files that the secrets name, such as a keyring."""
    board_entities: dict[str, tuple[str, str, Mapping[str, Any]]] = field(default_factory=dict)
    """For each entity of an ESPHome board, the board's agent key and title, and its record in the registry."""
    staying_hubs: dict[str, str] = field(default_factory=dict)
    """The Modbus hubs that Home Assistant goes on owning, each with the reason."""
    board_labels: dict[Path, dict[str, str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._taken = {str(one.get("entity_id")) for one in self.source.registry}
        self._matched = set[str]()
        self._registered = defaultdict[tuple[str, ...], list[dict[str, Any]]](list)
        for one in self.source.registry:
            domain = str(one.get("entity_id")).partition(".")[0]
            for key in ("unique_id", "original_name"):
                self._registered[str(one.get("platform")), domain, key, str(one.get(key))].append(one)

    def add_all(self, section: str, domain: str, entities: Any, convert: Convert) -> None:
        """Convert the entities of a domain. One that is left out still takes its id, as it does in Home Assistant."""
        for given in listed(entities):
            id, about = self.identify(section, domain, given if isinstance(given, dict) else {})
            try:
                require_readable(given)
                if not isinstance(given, dict):
                    raise ValueError("expected a map")
                if isinstance(given.get("device_class"), str):  # Home Assistant takes it in any case
                    given = given | {"device_class": given["device_class"].lower()}
                parts, notes = convert(domain, given)
                if domain == "cover" and given.get("device_class") in _ENTRANCES:
                    about["entrance"] = True
                self.entities.append(Entity(section, id, about, list(parts), list(notes)))
            except (ValueError, Unsupported) as error:
                self.left.append(f"{section}: {id if isinstance(given, dict) else domain}: {error}")

    def identify(self, section: str, domain: str, given: Mapping[str, Any]) -> tuple[str, dict[str, Any]]:
        """Return an entity's id, and its name and area. The registry knows if it has been renamed."""
        device = given["device"].get("name") if isinstance(given.get("device"), dict) else None
        name = " ".join(str(word) for word in (device, given.get("name")) if isinstance(word, (str, int)))
        if registered := self._registered_as(section, domain, name, given):
            title = self.source.folder.definitions.titles.get(str(registered["entity_id"]))
            about = {
                "name": name if registered.get("name") is None else title,
                "area": self.source.folder.definitions.areas.get(str(registered["entity_id"])),
            }
            return str(registered["entity_id"]), {key: text for key, text in about.items() if text}
        chosen = str(given.get("default_entity_id", "")).partition(".")[2] or given.get("object_id")
        id = first = f"{domain}.{object_id(chosen or name or f'{section} {domain}')}"
        count = 1
        while id in self._taken:
            count += 1
            id = f"{first}_{count}"
        self._taken.add(id)
        return id, {"name": name} if name else {}

    def _registered_as(self, section: str, domain: str, name: str, given: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the entity's record in the registry, if there is exactly one. A KNX id starts with an address."""
        found = self._registered.get((section, domain, "unique_id", str(given.get("unique_id"))))
        if found is None and (section == "knx" or "unique_id" not in given):
            found = self._registered.get((section, domain, "original_name", name))
        if found and len(found) > 1:
            found = [one for one in found if str(one.get("unique_id")).partition("_")[0] in map(str, given.values())]
        if not found or len(found) > 1 or found[0]["entity_id"] in self._matched:
            return {}
        self._matched.add(found[0]["entity_id"])
        return found[0]

    def unmatched(self, section: str) -> list[str]:
        """Return the registered entities of an integration that were not in its sections."""
        own = (one for one in self.source.registry if one.get("platform") == section and not one.get("disabled_by"))
        return sorted({str(one.get("entity_id")) for one in own} - self._matched)
