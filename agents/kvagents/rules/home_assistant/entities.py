"""Finds the path in the tree for each entity."""

from __future__ import annotations

import keyword
import re
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, read_path
from kvagents.framework.planning.expression import FUNCTIONS
from kvagents.framework.toolbox.moved_in import HOME, entity_path, part_of
from kvagents.framework.toolbox.text import slug
from kvagents.rules.home_assistant.definitions import Definitions
from kvagents.rules.home_assistant.syntax import Unsupported, listed, literal, shown
from kvagents.rules.parsing import recent
from kvagents.rules.parsing.rule import CAUSE, OWN_NAMES, UNANSWERED
from kvnode.core.path import Path
from kvnode.model.about import About
from kvnode.model.kinds import kinds
from kvnode.model.point import describe
from kvnode.model.sources import Source
from kvnode.model.units import conversion

_ENTITY: Final = re.compile(r"[a-z_]+\.[a-z0-9_]+")
_QUOTED: Final = re.compile(r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\"""")
_RESERVED: Final = {*OWN_NAMES, CAUSE, *UNANSWERED, *FUNCTIONS, *recent.FUNCTIONS}
_DOMAINS: Final = ("binary_sensor", "button", "cover", "fan", "light", "lock", "siren", "switch", "valve")
"""Elements of a path that say what its point is."""


def words_in(expression: str) -> list[str]:
    """Return the names and keywords of an expression; of a name with dots, its first part."""
    return re.findall(r"(?<![\w.])\w+", _QUOTED.sub("", expression))


def entity_ids(value: Any) -> list[str]:
    """One or more entity ids, given as a list or separated by commas."""
    found = [part.strip().lower() for one in listed(value) for part in str(literal(one)).split(",")]
    if not found or not all(map(_ENTITY.fullmatch, found)):
        raise Unsupported(f"expected an entity id such as light.hall, not {shown(value)}")
    return found


@dataclass(frozen=True, slots=True)
class EntityPoint:
    """The point for a part of an entity. Home Assistant shows it in `unit`."""

    path: Path
    unit: str | None = None


@dataclass(slots=True)
class TreeFacts:
    """The facts of the tree that an import needs."""

    sources: Mapping[Path, Source] = field(default_factory=dict)
    adopted: dict[str, dict[str, EntityPoint]] = field(default_factory=dict)
    """The parts of each adopted entity."""
    registry: dict[str, str] = field(default_factory=dict)
    """Entity ids by their id in Home Assistant's registry."""
    allows: Sequence[str] = ()
    """Patterns of the services that a hass agent calls."""
    rescaled: set[Path] = field(default_factory=set)
    """The entries that convert an MQTT value, without saying in which unit Home Assistant shows it."""
    titles: dict[str, str] = field(default_factory=dict)
    """The names that Home Assistant shows."""
    places: dict[tuple[str, str], list[str]] = field(default_factory=dict)
    """The entities for each ``area_id`` and ``device_id``."""
    triggers: dict[str, Mapping[str, Any]] = field(default_factory=dict)
    """The adopted device triggers, by name."""
    valued: Container[Path] = frozenset()
    """The paths that have a value."""
    unread: Container[Path] = frozenset()
    """The points whose devices are not asked for their state."""
    has_knx: bool = False
    """True if the knx agent reports and takes single telegrams."""

    def adopt(self, config: Config, degrees: str | None = None) -> None:
        """Add the entities of an mqtt or hass agent. Home Assistant shows MQTT temperatures in `degrees`."""
        for path in config:
            if "part" not in config.own(path) and config.own(path).keys() & {"scale", "offset"}:
                self.rescaled.add(path)
            if isinstance(triggers := config.own(path).get("triggers"), dict):
                self.triggers |= {name: one for name, one in triggers.items() if isinstance(one, dict)}
            given = config.inherited(path) if "part" in config.own(path) else {}
            entity = given.get("entity_id", given.get("entity"))
            try:
                dest = given and (read_path(config, path, "dest") or read_path(config, path, "state"))
            except AttributeProblem:
                continue
            if not isinstance(entity, str) or not isinstance(dest, Path):
                continue
            announced = given["entity"] if isinstance(given.get("entity"), dict) else {}
            unit = given.get("hass_unit") or (given["part"] == "state" and announced.get("unit_of_measurement")) or None
            if announced and given.get("kind") in ("temperature", "setpoint"):
                unit = degrees or unit
            for key in ("area_id", "device_id") if entity not in self.adopted else ():
                if key in given:
                    self.places.setdefault((key, str(given[key])), []).append(entity)
            if "hass_name" in given:
                self.titles[entity] = str(given["hass_name"])
            self.adopted.setdefault(entity, {})[str(given["part"])] = EntityPoint(dest, unit)
            if "id" in given:
                self.registry[str(given["id"])] = entity


class Entities:
    """Maps entities to paths. An attribute is written ``light.hall.brightness``.

    An entity gets the path that is `given` for it, or the one at which it was adopted, or else the only `known` path
    of its kind that ends like its name, or else ``home.DOMAIN.NAME``, where an adoption will put it.
    """

    def __init__(
        self,
        given: Mapping[str, Path],
        known: Iterable[Path] = (),
        tree: TreeFacts | None = None,
        definitions: Definitions | None = None,
    ) -> None:
        self.given: Final = given
        self.tree: Final = tree or TreeFacts()
        self.definitions: Final = definitions or Definitions()
        self.paths: Final[dict[str, Path]] = {}
        """The entities that have been looked up."""
        self.names: Final[dict[str, Path]] = {}
        """The names that expressions use for them."""
        self.assumed: Final[dict[str, str]] = {}
        """The tree's units for entities whose own is not known, so that their numbers could not be converted."""
        self.notifiers: Final[set[Path]] = set()
        """The paths of the messages that a service of Home Assistant can deliver."""
        self._units: Final = {one.path: one.unit for parts in self.tree.adopted.values() for one in parts.values()}
        self._endings: Final[dict[str, list[Path]]] = {}
        self._matched: Final[set[Path]] = {*given.values(), *self._units}
        for path in known:
            for start in range(len(path)):
                self._endings.setdefault(slug("_".join(map(str, path[start:]))), []).append(path)

    def is_bound(self, entity: str) -> bool:
        """Return True if the entity is adopted or mapped, so that its definition does not matter."""
        return entity in self.given or entity in self.tree.adopted

    def path(self, entity: str) -> Path:
        """Return the path of an entity. Raises Unsupported."""
        if entity not in self.paths:
            self.paths[entity] = self.given.get(entity) or self._find(entity)
        return self.paths[entity]

    def is_helper(self, path: Path) -> bool:
        """Return True for a value of this house's own, which shows a new value at once."""
        helper = ".".join(map(str, path[1:]))
        return path.is_below(HOME) and self.definitions.moves(helper) and not self.is_bound(helper)

    def is_week(self, entity: str) -> bool:
        """Return True for a schedule that becomes a week."""
        return entity.startswith("schedule.") and self.definitions.moves(entity) and not self.is_bound(entity)

    def is_read_only(self, entity: str) -> bool:
        """Return True if an agent provides the entity's point, and takes no commands for it."""
        source = self.tree.sources.get(self.path(entity))
        return source is not None and source.set is None

    def lacks(self, entity: str, part: str) -> bool:
        """Return True if the entity's device is known not to have this part."""
        if entity in self.tree.adopted and entity not in self.given:
            return part not in self.tree.adopted[entity]
        return part in self.definitions.lacking.get(entity, ()) and not self.has_part(entity, part)

    def has_part(self, entity: str, part: str) -> bool:
        """Return True if the entity's device has this part."""
        if entity in self.tree.adopted and entity not in self.given:
            return part in self.tree.adopted[entity]
        return f"{entity}.{part}" in self.given or self.path(entity) / (part,) in self.tree.sources

    def title(self, entity: str) -> str | Unsupported:
        """Return an entity's friendly name, or the reason why it is not known."""
        title = self.tree.titles.get(entity) or self.definitions.titles.get(entity)
        title = title or self.definitions.helpers.get(entity, {}).get("name")
        return title if isinstance(title, str) else Unsupported(f"the name of {entity} is not known: kv hass adopt")

    def name(self, entity: str) -> str:
        """Return the name that expressions use for an entity."""
        return self.name_for(self.path(entity), *entity.split(".", 1))

    def name_of_path(self, path: Path) -> str:
        """Return the name for a path that may have none yet."""
        known = next((name for name, named in self.names.items() if named == path), None)
        entity = next((entity for entity, found in self.paths.items() if found == path), None)
        return known or (self.name(entity) if entity else self.name_for(path, "event", "_".join(map(str, path[-2:]))))

    def name_for(self, path: Path, domain: str, own: str) -> str:
        """Return the name that expressions use for a path."""
        name = slug(own)
        if not name.isidentifier() or keyword.iskeyword(name) or name in _RESERVED:
            name = slug(f"{domain}_{own}")
        while self.names.setdefault(name, path) != path:
            name = f"{domain}_{name}"
        return name

    def paths_in(self, expression: str) -> dict[str, Path]:
        """Return the names in an expression, with their paths."""
        return {word: self.names[word] for word in words_in(expression) if word in self.names}

    def kind(self, entity: str) -> str | None:
        """Return the kind of an entity's point, if an agent declares it."""
        source = self.tree.sources.get(self.path(entity))
        return None if source is None else source.kind

    def to_tree(self, entity: str, value: float) -> float:
        """Convert a number from the unit that Home Assistant shows to that of the tree."""
        convert = conversion(*self._both_units(entity))
        return value if convert is None else convert(value)

    def scaled(self, entity: str, expression: str, *, to_tree: bool) -> str:
        """Convert an expression between these units, in either direction."""
        there, here = self._both_units(entity)
        convert = conversion(there, here) if to_tree else conversion(here, there)
        if convert is None:
            return expression
        offset = f" + {convert(0):.12g}" if convert(0) else ""
        return f"round({expression} * {(convert(1000) - convert(0)) / 1000:.12g}{offset}, 6)"

    def _both_units(self, entity: str) -> tuple[str | None, str | None]:
        path = self.path(entity)
        source, there = self.tree.sources.get(path), self._units.get(path)
        if source is None:
            if there is not None:
                raise Unsupported(f"the unit of {path} is not known until its agent has run")
            return None, None
        here = describe(path, source, About()).unit
        # The registry learns of a new unit system only at a restart, whereas the hass agent has seen the state.
        is_followed = source.agent.startswith("hass/") and path in self._units
        if here is not None and not is_followed and (registered := self.definitions.units.get(entity)):
            if registered != here and conversion(registered, here) is None:
                raise Unsupported(f"{entity} is in {registered}, which cannot be converted to the {here} of {path}")
            return registered, here
        if source.config in self.tree.rescaled:
            raise Unsupported(f"Home Assistant's unit for {path} is not known; adopt {entity} again")
        if path not in self._units:
            there = self._unit_of_mapped(entity, here)
        return there, here

    def _unit_of_mapped(self, entity: str, here: str | None) -> str | None:
        """Return Home Assistant's unit for an entity whose point, in the unit `here`, was not adopted from it."""
        adopted = self.tree.adopted.get(entity, {}).get("state")
        if adopted is not None and (source := self.tree.sources.get(adopted.path)) is not None:
            return adopted.unit or describe(adopted.path, source, About()).unit
        if here in ("°C", "°F") and self.definitions.degrees:
            return self.definitions.degrees
        if here not in (None, "%", "K"):
            self.assumed[entity] = here
        return None

    def _find(self, entity: str) -> Path:
        domain, name, *attribute = entity.split(".", 2)
        whole = f"{domain}.{name}"
        part = part_of(domain, attribute[0]) if attribute else "state"
        if (domain, part) == ("cover", "position"):
            return self.path(whole)
        if whole in self.tree.adopted and whole not in self.given:
            parts = self.tree.adopted[whole]
            found = parts.get(part) or (parts.get("mode") if part == "state" else None)
            if found is None:
                raise Unsupported(f"{whole} was adopted without its {part}")
            return found.path
        if attribute and (main := self.given.get(whole) or self.paths.get(whole) or self._match(whole)):
            self.paths.setdefault(whole, main)
            if main / (part,) in self.tree.sources:
                return main / (part,)
        is_inlined = whole in self.definitions.scenes or domain in ("group", "automation", "script", "sun")
        if is_inlined or (domain == "timer" and entity not in self.definitions.helpers):
            raise Unsupported(f"{whole} is neither adopted nor defined in a way that can be imported")
        return self._match(entity) or entity_path(whole, part)

    def _match(self, entity: str) -> Path | None:
        """Find the only point that ends like the entity's name, and is of a kind that the entity can be."""
        found = self._endings.get(slug(entity.partition(".")[2]), [])
        found = [path for path in found if self._can_be(entity, path)]
        if len(found) != 1 or found[0] in self._matched:
            return None
        self._matched.add(found[0])
        return found[0]

    def _can_be(self, entity: str, path: Path) -> bool:
        domain, _, *attribute = entity.split(".", 2)
        source = self.tree.sources.get(path)
        if attribute or entity in self.definitions.helpers:
            return False  # an attribute is a part of its entity's device, and a helper is a value of its own
        if any(element in _DOMAINS and element != domain for element in path[:-1]):
            return False
        if source is None or source.kind is None:
            return True
        kind = kinds().get(source.kind)
        return kind is not None and kind.hass is not None and kind.hass.component == domain
