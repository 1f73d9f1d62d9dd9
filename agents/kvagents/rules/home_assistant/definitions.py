"""The scripts, scenes, groups and helpers that a configuration defines."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework.toolbox.text import underscored
from kvagents.rules.home_assistant.schedules import has_data, week_of
from kvagents.rules.home_assistant.syntax import Unreadable, is_number, is_on, listed, number

_INPUTS: Final = ("input_boolean", "input_number", "input_select", "input_text", "input_button", "input_datetime")
HELPERS: Final = (*_INPUTS, "counter", "timer", "schedule")
_LETTERS: Final = str.maketrans(
    {"ø": "o", "æ": "ae", "œ": "oe", "ł": "l", "đ": "d", "ð": "d", "þ": "th", "\u0131": "i"}
)
_ONLY_LISTING: Final = ("history", "influxdb", "logbook", "logger", "lovelace", "prometheus", "recorder")
"""Integrations that name entities without depending on them."""
GROUPED: Final = ("light", "switch", "binary_sensor", "fan")
DEFAULT_HOST: Final = "homeassistant.local"


@dataclass(slots=True)
class Definitions:
    """Definitions by entity id. `degrees` is the unit in which the house shows temperatures, if that is known."""

    scripts: dict[str, Any] = field(default_factory=dict)
    scenes: dict[str, Any] = field(default_factory=dict)
    groups: dict[str, dict[str, Any]] = field(default_factory=dict)
    helpers: dict[str, dict[str, Any]] = field(default_factory=dict)
    degrees: str | None = None
    titles: dict[str, str] = field(default_factory=dict)
    """The friendly names that the configuration gives."""
    restored: dict[str, str] = field(default_factory=dict)
    """The last states of helpers."""
    turned_off: set[str] = field(default_factory=set)
    """The automations that are off: by id, or else by entity id and by name."""
    staying: dict[str, str] = field(default_factory=dict)
    """The helpers that Home Assistant goes on owning, each with the reason."""
    other_users: list[tuple[str, Any]] = field(default_factory=list)
    """The title and the configuration of each integration that is not imported, such as ``template``."""
    units: dict[str, str] = field(default_factory=dict)
    """The units in which entities are shown."""
    registry: dict[str, str] = field(default_factory=dict)
    """Entity ids by their id in the registry."""
    places: dict[tuple[str, str], list[str]] = field(default_factory=dict)
    """The entities that an action addresses with each ``area_id``, ``device_id``, ``floor_id`` and ``label_id``."""
    areas: dict[str, str] = field(default_factory=dict)
    """The name of each entity's area."""
    classes: dict[str, str] = field(default_factory=dict)
    """The device class of each entity."""
    lacking: dict[str, set[str]] = field(default_factory=dict)
    """The parts that each light is known not to have."""
    everyday: dict[str, list[str] | None] = field(default_factory=dict)
    """The persons, and the entities of devices and areas that are neither hidden nor auxiliary, with their options."""
    url: str | None = None
    """The address of Home Assistant in its own network, if its owner has entered one."""
    default_url: str | None = None
    """Its address under its default name, if the settings of its web server are known."""
    blueprints: dict[str, Any] = field(default_factory=dict)
    """The blueprints in use, by their path below ``blueprints``."""
    location: dict[str, Any] = field(default_factory=dict)
    """The house's ``zone`` and ``place``, as far as they are known."""

    def add(self, document: Any) -> None:
        """Add those of a configuration or a package."""
        for domain, section in sections(document):
            named = section if isinstance(section, dict) else {}
            if domain == "script":
                self.scripts |= {f"script.{name}": one for name, one in named.items()}
            elif domain == "group":
                for name, one in named.items():
                    self.groups[f"group.{object_id(name)}"] = one if isinstance(one, dict) else {"entities": one}
            elif domain in HELPERS:
                for name, one in named.items():
                    self.add_helper(f"{domain}.{name}", one if isinstance(one, dict) else {})
            elif domain == "person":
                for one in (one for one in listed(section) if isinstance(one, dict) and "name" in one):
                    self.add_person(f"person.{object_id(one['name'])}", one)
            elif domain == "homeassistant":
                self._add_core(named)
            elif domain == "http":
                self.add_web_server(named)
            elif domain not in ("automation", *_ONLY_LISTING):
                self._add_items(domain, section)

    def _add_items(self, domain: str, section: Any) -> None:
        for one in listed(section):
            if isinstance(one, dict) and domain == "scene":
                self._add_scene(f"scene.{object_id(one.get('name'))}", one.get("entities"))
            elif isinstance(one, dict) and domain in GROUPED and one.get("platform") == "group":
                self.groups[f"{domain}.{object_id(one.get('name'))}"] = one
            else:
                self.other_users.append((domain, one))

    def add_helper(self, entity: str, helper: dict[str, Any]) -> None:
        """Add a helper."""
        self.helpers[entity] = helper
        if entity.startswith("schedule.") and has_data(helper):
            self.staying[entity] = "its blocks have data, such as a temperature"

    def moves(self, helper: str) -> bool:
        """Return True for a helper that becomes a value of this house."""
        return helper in self.helpers and helper not in self.staying

    def add_web_server(self, settings: dict[str, Any]) -> None:
        """Take the port and the scheme from the first settings that name a port."""
        port = str(settings.get("server_port"))
        if self.default_url is not None or not port.isdecimal():
            return
        scheme, usual_port = ("https", "443") if settings.get("ssl_certificate") else ("http", "80")
        self.default_url = f"{scheme}://{DEFAULT_HOST}" + ("" if port == usual_port else f":{port}")

    def add_location(self, section: dict[str, Any]) -> None:
        """Take the address, the time zone and the coordinates from the core configuration."""
        if isinstance(section.get("internal_url"), str):
            self.url = section["internal_url"].rstrip("/")
        if isinstance(section.get("time_zone"), str):
            self.location["zone"] = section["time_zone"]
        place = [section.get("latitude"), section.get("longitude")]
        if all(map(is_number, place)):
            self.location["place"] = [number(one) for one in place]

    def add_person(self, entity: str, person: dict[str, Any]) -> None:
        """Add a person, whose state Home Assistant goes on to report."""
        self.titles.setdefault(entity, str(person["name"]))
        self.everyday[entity] = None

    def _add_scene(self, scene: str, entities: Any) -> None:
        if self.scenes.setdefault(scene, entities) != entities:
            self.scenes[scene] = Unreadable(f"several scenes are called {scene}: rename one")

    def _add_core(self, section: dict[str, Any]) -> None:
        self.add_location(section)
        if "unit_system" in section:
            self.degrees = "°C" if section["unit_system"] == "metric" else "°F"
        for entity, given in section["customize"].items() if isinstance(section.get("customize"), dict) else ():
            if isinstance(given, dict) and isinstance(given.get("friendly_name"), str):
                self.titles[entity.lower()] = given["friendly_name"]

    def has_date(self, helper: str) -> bool:
        """Return True for an ``input_datetime`` that is more than a time of day."""
        return is_on(self.helpers.get(helper, {}).get("has_date", False))

    def initial(self, helper: str) -> Any:
        """Return the value that a helper has when Home Assistant starts, or None if that is not known."""
        domain, given = helper.partition(".")[0], self.helpers.get(helper, {})
        if domain == "schedule":
            return week_of(given) if helper in self.helpers else None
        value = given.get("initial")
        if value is None or (domain == "counter" and is_on(given.get("restore", True))):
            value = self.restored.get(helper, value)
        if isinstance(value, Unreadable | list | dict) or domain == "input_button":
            return None
        if domain == "input_datetime":
            is_plain = helper in self.helpers and not self.has_date(helper)
            found = re.fullmatch(r"\d\d:\d\d(:\d\d)?", str(value or "00:00").zfill(5)) if is_plain else None
            return found and (found[0][:5] if found[1] == ":00" else found[0])
        if domain == "timer":
            return "idle"
        if domain == "input_boolean":
            return value is not None and is_on(value)
        if domain in ("input_number", "counter"):
            value = given.get("min", 0 if domain == "counter" else None) if value is None else value
            return number(value) if is_number(value) else None
        if domain == "input_select" and value is None:
            value = next(iter(listed(given.get("options"))), None)
        if value is None and domain == "input_text" and helper in self.helpers:
            return ""
        return str(value) if isinstance(value, str | int | float) else None


def sections(document: Any) -> Iterator[tuple[str, Any]]:
    """Yield the domain and content of each section, also in packages. ``automation old`` has the domain automation."""
    for key, section in document.items() if isinstance(document, dict) else ():
        yield key.split(" ")[0], section
        packages = section.get("packages") if key == "homeassistant" and isinstance(section, dict) else None
        if isinstance(packages, Unreadable):
            yield "automation", packages
        for package in packages.values() if isinstance(packages, dict) else ():
            yield from [("automation", package)] if isinstance(package, Unreadable) else sections(package)


def object_id(name: Any) -> str:
    """Return the id that Home Assistant derives from a name. It transliterates other scripts, which stay here."""
    letters = unicodedata.normalize("NFKD", str(name)).casefold().translate(_LETTERS)
    plain = re.sub(r"(?<=[a-z])[\u0300-\u036f]+", "", letters)
    return underscored(unicodedata.normalize("NFC", plain))[:200] or "unknown"
