"""Finds what imported rules lack and Home Assistant can supply: entities, events, device triggers and messages."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any, Final, Self

from kvagents.framework import SECRETS, Failed, Machine
from kvagents.framework.toolbox.moved_in import UNCONNECTED, Awaited
from kvagents.hass.adopted.config import CALLS, EVENTS, NOTIFY, TRIGGERS
from kvagents.hass.adopted.parts import PARTS
from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT
from kvnode.data.system.small_files import read_text
from kvnode.data.text import yaml_text
from kvnode.data.text.encodings import NotText
from kvnode.model.channels import channels_in

_LABELS: Final = {"name", "area", "options"}


@dataclass(slots=True)
class Gaps:
    """The paths of each entity, the types of events, and the names of device triggers and of notify services."""

    entities: dict[str, set[Path]] = field(default_factory=dict)
    events: set[str] = field(default_factory=set)
    triggers: set[str] = field(default_factory=set)
    notify: set[str] = field(default_factory=set)
    has_calls: bool = False

    @property
    def adoptable(self) -> set[str]:
        """The entities of the domains that can be adopted. Any other path may be a room and its device."""
        return {entity for entity in self.entities if entity.partition(".")[0] in PARTS}

    def __bool__(self) -> bool:
        return bool(self.adoptable or self.events or self.triggers or self.notify or self.has_calls)

    @classmethod
    def of(cls, awaited: Awaited) -> Self:
        """Sort the paths by what they stand for."""

        def names_below(top: Path) -> set[str]:
            return {str(path[-1]) for path in awaited.paths if path[:-1] == top}

        has_calls = any(path.is_below(CALLS) for path in awaited.paths)
        entities = {
            name: paths for name, paths in awaited.by_entity.items() if not name.startswith(("hass.", "notify."))
        }
        return cls(entities, names_below(EVENTS), names_below(TRIGGERS), names_below(NOTIFY), has_calls)


@dataclass(frozen=True, slots=True)
class HouseFiles:
    """The `entries` of a house's files with those that label its values, and the paths that await a device."""

    entries: dict[Path, Any]
    awaited: Awaited


def read_house(folder: FilePath) -> HouseFiles:
    """Read the files of a house, as far as an adoption needs them. Raises Failed."""
    house = HouseFiles({}, Awaited())
    for file in sorted(folder.glob("*.y*ml")):
        if file.stem == "secrets" or file.name.startswith("."):
            continue
        try:
            for document in yaml_text.load_all(read_text(file)):
                _add_document(house, document or {}, is_awaited=file.name == UNCONNECTED)
        except OSError as error:
            raise Failed("file", f"{file}: {error.strerror}") from None
        except (NotText, yaml_text.YamlTextError) as error:
            raise Failed("file", f"{file}: {error}") from None
        except (ValueError, AttributeError, PathError):
            raise Failed("file", f"{file} cannot be read; kv plan {folder} says why") from None
    return house


def _add_document(house: HouseFiles, document: Mapping[str, Any], *, is_awaited: bool) -> None:
    house.entries.update({Path.parse(str(text)): value for text, value in (document.get("entries") or {}).items()})
    for text, value in (document.get("values") or {}).items():
        path = Path.parse(str(text))
        if value:
            house.entries[ABOUT / path] = value
        if is_awaited and (value or {}).keys() <= _LABELS:
            house.awaited.paths.add(path)


def token_in_house(folder: FilePath, url: str) -> Mapping[str, Any]:
    """Return the entry for an address in the secrets of a house. Raises Failed."""
    secrets = Machine(folder).secret("hass")
    entry = secrets.get(url) or secrets.get(f"{url}/")
    if not isinstance(entry, dict) or not isinstance(entry.get("token"), str):
        raise Failed("secrets", f'there is no token; add hass: {{"{url}": {{token: TOKEN}}}} to {folder / SECRETS}')
    return entry


def without_channels(names: Collection[str], entries: Mapping[Path, Any]) -> set[str]:
    """Return the notify services whose messages no channel among these entries delivers."""
    channels = channels_in(entries)
    return {name for name in names if not any(channel.takes(NOTIFY / (name,)) for channel in channels)}
