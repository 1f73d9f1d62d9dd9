"""Reads the folder of a Home Assistant.

Of its secrets, only those in ``knx:`` and ``modbus:``, and the keys of ESPHome boards, are used.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any

from kvagents.rules.home_assistant.definitions import sections
from kvagents.rules.home_assistant.folder import MAIN, Folder, load_folder
from kvagents.rules.home_assistant.loading import load_data
from kvagents.rules.home_assistant.storage import read_limited
from kvagents.rules.home_assistant.syntax import Secret, Unreadable, listed
from kvnode.cli.errors import usage


@dataclass(frozen=True, slots=True)
class Source:
    """A configuration, with the `integrations` and the `registry` of entities that its user interface stored."""

    folder: Folder
    secrets: Mapping[str, Any]
    integrations: list[dict[str, Any]]
    registry: list[dict[str, Any]]
    used_secrets: set[str] = field(default_factory=set)
    place: FilePath | None = None

    def stored_file(self, name: str) -> bytes:
        """Return a file below ``.storage``, or nothing if it is not there. Raises CliError."""
        if self.place is None:
            return b""
        storage = (self.place / ".storage").resolve()
        file = (storage / name).resolve()
        return _bytes_of(file) if file.is_relative_to(storage) else b""

    def items(self, integration: str) -> Iterator[tuple[str, Any]]:
        """Yield each key and value of an integration's sections, and its entities in the older ``platform:`` form."""
        for domain, section in sections(self.folder.config):
            for item in listed(section):
                if domain == integration:
                    yield from item.items() if isinstance(item, dict) else [(integration, item)]
                elif isinstance(item, dict) and item.get("platform") == integration:
                    yield domain, {key: value for key, value in item.items() if key != "platform"}

    def revealed(self, given: Any) -> Any:
        """Replace each ``!secret`` with its value, as far as that is known."""
        if isinstance(given, Secret):
            self.used_secrets.add(given.name)
            return self.secrets.get(given.name, Unreadable(f"secrets.yaml has no {given.name}"))
        if isinstance(given, dict):
            return {key: self.revealed(item) for key, item in given.items()}
        return [self.revealed(item) for item in given] if isinstance(given, list) else given


def read_source(place: FilePath) -> Source:
    """Read the folder that has ``configuration.yaml``. Raises CliError."""
    place = place.parent if place.name == MAIN else place
    if not (place / MAIN).is_file():
        raise usage(f"{place}: expected the folder of Home Assistant, which has {MAIN}")
    folder = load_folder(place)
    if not isinstance(folder.config, dict):
        expected = f"{place / MAIN}: expected Home Assistant's sections, such as automation: !include automations.yaml"
        raise usage(folder.config.reason if isinstance(folder.config, Unreadable) else expected)
    secrets = load_data(_bytes_of(place / "secrets.yaml"), place / "secrets.yaml")
    return Source(
        folder,
        secrets if isinstance(secrets, dict) else {},
        _stored(place, "core.config_entries", "entries"),
        _stored(place, "core.entity_registry", "entities"),
        place=place,
    )


def _bytes_of(file: FilePath) -> bytes:
    try:
        return read_limited(file)
    except (FileNotFoundError, NotADirectoryError):
        return b""
    except OSError as error:
        raise usage(f"{file}: {error.strerror}") from None


def _stored(place: FilePath, name: str, key: str) -> list[dict[str, Any]]:
    """Without an intact registry, automations could be matched to the wrong entities."""
    file = place / ".storage" / name
    data = _bytes_of(file)
    try:
        return [dict(one) for one in json.loads(data)["data"][key]] if data else []
    except (ValueError, LookupError, TypeError, RecursionError):
        raise usage(f"{file}: it has an unknown format; remove it to import without it") from None
