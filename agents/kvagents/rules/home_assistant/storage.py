"""Reads the folder ``.storage``, where Home Assistant keeps whatever was set up in its user interface.

The folder also holds passwords and tokens. Only the files that are named here are opened.
"""

from __future__ import annotations

import errno
import json
from collections.abc import Callable
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.rules.home_assistant.definitions import GROUPED, HELPERS, Definitions
from kvagents.rules.home_assistant.registries import Records, add_registries

MAX_BYTES: Final = 64 << 20


def read_limited(file: FilePath) -> bytes:
    """Read a whole file. Raises OSError, also if it is too large."""
    with file.open("rb") as stream:
        data = stream.read(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise OSError(errno.EFBIG, f"it is too large; the limit is {MAX_BYTES >> 20} MiB")
    return data


def add_stored(definitions: Definitions, folder: FilePath) -> list[str]:
    """Add the registries, helpers, groups, persons, last states and the unit system. Return the problems with files."""
    names: dict[tuple[str, str], str] = {}
    areas: list[Any] = []
    devices: list[Any] = []
    readers: dict[str, Callable[[Any], None]] = {
        "core.config": partial(_add_core, definitions),
        "core.area_registry": lambda data: areas.extend(data["areas"]),
        "core.device_registry": lambda data: devices.extend([*data["devices"], *data.get("child_devices", ())]),
        "core.entity_registry": partial(_add_entities, definitions, names, devices, areas),
        "core.config_entries": partial(_add_groups, definitions, names),
        "core.restore_state": partial(_add_states, definitions),
        "person": partial(_add_persons, definitions, names),
        **{domain: partial(_add_helpers, definitions, names, domain) for domain in HELPERS},
    }
    problems = []
    for name, add in readers.items():
        file = folder / ".storage" / name
        try:
            add(json.loads(read_limited(file))["data"])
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
    definitions: Definitions, names: dict[tuple[str, str], str], devices: Records, areas: Records, data: Any
) -> None:
    names.update({(one["platform"], str(one["unique_id"])): str(one["entity_id"]) for one in data["entities"]})
    add_registries(definitions, data["entities"], devices, areas)


def _add_groups(definitions: Definitions, names: dict[tuple[str, str], str], data: Any) -> None:
    for entry in data["entries"]:
        entity = names.get(("group", entry.get("entry_id")), "")
        if entry.get("domain") == "group" and entity.partition(".")[0] in GROUPED:
            members = [definitions.registry.get(member, member) for member in entry["options"]["entities"]]
            definitions.groups[entity] = {"entities": members, "all": entry["options"].get("all", False)}


def _add_persons(definitions: Definitions, names: dict[tuple[str, str], str], data: Any) -> None:
    for one in data["items"]:
        definitions.add_person(names.get(("person", one["id"]), f"person.{one['id']}"), one)


def _add_states(definitions: Definitions, data: Any) -> None:
    for saved in (one["state"] for one in data):
        entity, state = saved["entity_id"], str(saved["state"])
        if entity.startswith("automation.") and state == "off" and "id" in saved["attributes"]:
            definitions.turned_off.add(str(saved["attributes"]["id"]))
        elif entity.partition(".")[0] in HELPERS and state not in ("unknown", "unavailable"):
            definitions.restored[entity] = state


def _add_helpers(definitions: Definitions, names: dict[tuple[str, str], str], domain: str, data: Any) -> None:
    for one in data["items"]:
        definitions.helpers[names.get((domain, one["id"]), f"{domain}.{one['id']}")] = one
