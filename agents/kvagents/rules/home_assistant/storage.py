"""Reads the folder ``.storage``, where Home Assistant keeps whatever was set up in its user interface.

The folder also holds passwords and tokens. Only the files that are named here are opened.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.rules.home_assistant.definitions import GROUPED, HELPERS, Definitions
from kvagents.rules.home_assistant.registries import Records, add_registries
from kvnode.data.system.small_files import read_at_most

MAX_BYTES: Final = 64 << 20
VERSIONS: Final = {
    "core.config": (1, 4),
    "core.area_registry": (1, 9),
    "core.device_registry": (3, 4),
    "core.entity_registry": (1, 24),
    "core.config_entries": (1, 5),
    "http": (3, 1),
    "person": (2, 1),
    "input_select": (1, 2),
}
"""The newest known version of each file, as of Home Assistant 2026.11. That of any other is 1.1."""
NEWER: Final = "is newer than this importer knows"


def read_limited(file: FilePath) -> bytes:
    """Read a whole file. Raises OSError, also if it is too large."""
    return read_at_most(file, MAX_BYTES)


def add_stored(definitions: Definitions, folder: FilePath) -> list[str]:
    """Add the registries, helpers, groups, persons, last states, units and the port. Return the problems with files."""
    names: dict[tuple[str, str], str] = {}
    versions: dict[str, tuple[int, int]] = {}
    areas: list[Any] = []
    devices: list[Any] = []
    readers: dict[str, Callable[[Any], None]] = {
        "core.config": partial(_add_core, definitions),
        "core.area_registry": lambda data: areas.extend(data["areas"]),
        "core.device_registry": lambda data: devices.extend([*data["devices"], *data.get("child_devices", ())]),
        "core.entity_registry": partial(_add_entities, definitions, names, devices, areas, versions),
        "core.config_entries": partial(_add_groups, definitions, names),
        "core.restore_state": partial(_add_states, definitions),
        "http": lambda data: definitions.add_web_server(data.get("stable", data)),  # version 1 has only one set
        "person": partial(_add_persons, definitions, names),
        **{domain: partial(_add_helpers, definitions, names, domain) for domain in HELPERS},
    }
    problems = []
    for name, add in readers.items():
        file = folder / ".storage" / name
        try:
            stored = json.loads(read_limited(file))
            major = stored.get("version", 1)
            minor = stored.get("minor_version", 1)
            versions[name] = major, minor
            if versions[name] > VERSIONS.get(name, (1, 1)):
                problems.append(f"{file} has version {major}.{minor}, which {NEWER}: check what came from it")
            add(stored["data"])
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError as error:
            problems.append(f"{file} is left out: {error.strerror}")
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            problems.append(f"{file} is left out: it has an unknown format")
    return problems


def _add_core(definitions: Definitions, data: Any) -> None:
    definitions.add_location(data)
    definitions.degrees = "°C" if data.get("unit_system_v2", "metric") == "metric" else "°F"


def _add_entities(
    definitions: Definitions,
    names: dict[tuple[str, str], str],
    devices: Records,
    areas: Records,
    versions: dict[str, tuple[int, int]],
    data: Any,
) -> None:
    names.update({(one["platform"], str(one["unique_id"])): str(one["entity_id"]) for one in data["entities"]})
    add_registries(definitions, data["entities"], devices, areas, versions["core.entity_registry"])
    for record in data["entities"]:
        if record["platform"] == "automation" and record.get("disabled_by"):
            definitions.turned_off.add(str(record["unique_id"]))


def _add_groups(definitions: Definitions, names: dict[tuple[str, str], str], data: Any) -> None:
    for entry in data["entries"]:
        entity = names.get(("group", entry.get("entry_id")), "")
        if entry.get("domain") == "group" and entity.partition(".")[0] in GROUPED:
            members = [definitions.registry.get(member, member) for member in entry["options"]["entities"]]
            definitions.groups[entity] = {"entities": members, "all": entry["options"].get("all", False)}
        elif entry.get("options") and not entry.get("disabled_by"):
            definitions.other_users.append((str(entry.get("title") or entry.get("domain")), entry["options"]))


def _add_persons(definitions: Definitions, names: dict[tuple[str, str], str], data: Any) -> None:
    for one in data["items"]:
        definitions.add_person(names.get(("person", one["id"]), f"person.{one['id']}"), one)


def _add_states(definitions: Definitions, data: Any) -> None:
    for saved in (one["state"] for one in data):
        entity, state = saved["entity_id"], str(saved["state"])
        if entity.startswith("automation.") and state == "off":
            attributes = saved["attributes"]
            keys = [attributes["id"]] if "id" in attributes else [entity, f"name {attributes.get('friendly_name')}"]
            definitions.turned_off.update(map(str, keys))
        elif entity.partition(".")[0] in HELPERS and state not in ("unknown", "unavailable"):
            definitions.restored[entity] = state


def _add_helpers(definitions: Definitions, names: dict[tuple[str, str], str], domain: str, data: Any) -> None:
    for one in data["items"]:
        definitions.add_helper(names.get((domain, one["id"]), f"{domain}.{one['id']}"), one)
