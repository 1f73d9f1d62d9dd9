"""Reads the folder ``.storage``, where Home Assistant keeps whatever was set up in its user interface.

The folder also holds passwords and tokens. Only the files that are named here are opened.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.rules.home_assistant.definitions import HELPERS, Definitions

MAX_BYTES: Final = 64 << 20


def add_stored(definitions: Definitions, folder: FilePath) -> list[str]:
    """Add the helpers, their last states, the registry and the unit system. Return the problems with files."""
    names: dict[tuple[str, str], str] = {}
    readers: dict[str, Callable[[Any], None]] = {
        "core.config": partial(_add_core, definitions),
        "core.entity_registry": partial(_add_registry, definitions, names),
        "core.restore_state": partial(_add_states, definitions),
        **{domain: partial(_add_helpers, definitions, names, domain) for domain in HELPERS},
    }
    problems = []
    for name, add in readers.items():
        file = folder / ".storage" / name
        try:
            with file.open("rb") as stream:
                add(json.loads(stream.read(MAX_BYTES))["data"])
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError as error:
            problems.append(f"{file} is left out: {error.strerror}")
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            problems.append(f"{file} is left out: it has an unknown format, or more than {MAX_BYTES >> 20} MiB")
    return problems


def _add_core(definitions: Definitions, data: Any) -> None:
    definitions.add_location(data)
    definitions.degrees = "°C" if data.get("unit_system_v2", "metric") == "metric" else "°F"


def _add_registry(definitions: Definitions, names: dict[tuple[str, str], str], data: Any) -> None:
    for one in data["entities"]:
        entity = str(one["entity_id"])
        definitions.registry[one["id"]] = names[one["platform"], str(one["unique_id"])] = entity
        chosen = (one.get("options") or {}).get(entity.partition(".")[0], {})
        if unit := chosen.get("unit_of_measurement") or one.get("unit_of_measurement"):
            definitions.units[entity] = unit.replace("\u03bc", "\u00b5")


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
