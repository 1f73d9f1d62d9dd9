"""Reads the folder of a Home Assistant: its configuration, its blueprints, and what its user interface has stored."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.rules.home_assistant.automation import automations_in
from kvagents.rules.home_assistant.blueprints import blueprint_path
from kvagents.rules.home_assistant.definitions import Definitions
from kvagents.rules.home_assistant.loading import load_file
from kvagents.rules.home_assistant.storage import add_stored
from kvagents.rules.home_assistant.syntax import Unreadable

MAIN: Final = "configuration.yaml"


@dataclass(frozen=True, slots=True)
class Folder:
    """`config` is the main file with all that it includes, or Unreadable. `warnings` name other unreadable files."""

    config: Any
    definitions: Definitions
    warnings: tuple[str, ...] = ()


def load_folder(folder: FilePath) -> Folder:
    """Read the folder that has ``configuration.yaml``."""
    config = load_file(folder / MAIN)
    definitions, warnings = definitions_around(config, folder / MAIN, folder / MAIN)
    return Folder(config, definitions, tuple(warnings))


def definitions_around(document: Any, file: FilePath | None, main: FilePath | None) -> tuple[Definitions, list[str]]:
    """Collect the definitions of a document and of the configuration that it belongs to. Also return warnings.

    `file` is None for standard input. Without `main`, the configuration is looked for beside the file and above it.
    """
    definitions = Definitions()
    warnings = []
    places = [] if file is None else file.absolute().parents[:2]
    main = main or next((place / MAIN for place in places if (place / MAIN).is_file()), None)
    if anchor := main or file:
        warnings += add_stored(definitions, anchor.parent)
    if main is None and file is not None:
        beside = {domain: file.parent / f"{domain}s.yaml" for domain in ("script", "scene", "group")}
        definitions.add({domain: load_file(one) for domain, one in beside.items() if one.is_file()})
    elif main is not None and (file is None or main.resolve() != file.resolve()):
        found = load_file(main)
        if isinstance(found, Unreadable):
            warnings.append(found.reason)
        definitions.add(found)
    if automations_in(document) != [document]:
        definitions.add(document)
    homes = [main.parent] if main else places
    used = {blueprint_path("automation", one) for one in automations_in(document) or ()}
    used |= {blueprint_path("script", one) for one in definitions.scripts.values()}
    for path in filter(None, used):
        place = path.partition("//config/")[2] or f"blueprints/{path}"  # Home Assistant sees its folder as /config
        files = [home / place.lstrip("/") for home in homes if ".." not in FilePath(path).parts]
        if found := next(filter(os.path.isfile, files), None):
            definitions.blueprints[path] = load_file(found)
    return definitions, warnings
