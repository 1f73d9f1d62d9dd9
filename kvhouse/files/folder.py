"""Reads the files of a house and merges their sections. A name may occur once."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any, Final, NamedTuple

from kvhouse.files.documents import MAX_BYTES, decoded, parse
from kvhouse.files.errors import Invalid, Where
from kvnode.cli.errors import usage
from kvnode.data.system.private_files import rewrite
from kvnode.data.text.encodings import encoding_of
from kvnode.data.text.spelling import did_you_mean
from kvnode.data.text.yaml_text import Map

SECTIONS: Final = ("hosts", "agents", "values", "rules", "entries")
ZONE: Final = "zone"
ADDRESS: Final = "address"
BACKUP: Final = "backup"
ON_TRIAL: Final = "trial"
IN_LOCALE: Final = "locale"
SETTINGS: Final = (ZONE, IN_LOCALE, ADDRESS, BACKUP, ON_TRIAL)
SECRETS: Final = "secrets.yaml"
_SUFFIXES: Final = (".yaml", ".yml")


class Item(NamedTuple):
    """A named item of a section, and where it is."""

    value: Any
    where: Where

    def place_of(self, *keys: str | None) -> Where:
        """Return the place of the innermost of these nested keys that the item has."""
        value, where = self.value, self.where
        for key in keys:
            if key is not None and isinstance(value, Map) and key in value:
                where = Where(where.file, value.lines[key], f"{where.key}: {key}")
                value = value[key]
        return where


@dataclass
class Sections:
    """The merged files: the items of each section by name, and the settings of the whole house."""

    items: dict[str, dict[str, Item]] = field(default_factory=lambda: {name: {} for name in SECTIONS})
    settings: dict[str, Item] = field(default_factory=dict)
    texts: Mapping[str, str] = field(default_factory=dict)


def is_house_file(name: str) -> bool:
    """Return True for the name of a file of a house. Hidden files, such as an editor's locks, are not part of it."""
    file = FilePath(name)
    is_visible = file.name == name and not name.startswith(".") and "\0" not in name
    return is_visible and file.suffix.lower() in _SUFFIXES and file.stem.lower() != "secrets"


def files_in(folder: FilePath) -> list[FilePath]:
    """List the files that make up a house."""
    if not folder.is_dir():
        return []
    return sorted(file for file in folder.iterdir() if is_house_file(file.name))


def read_text(file: FilePath) -> str:
    """Read one file. Raises Invalid."""
    try:
        with file.open("rb") as source:
            return decoded(str(file), source.read(MAX_BYTES + 1))
    except OSError as error:
        raise Invalid([f"{file}: {(error.strerror or str(error)).lower()}"]) from None


def read_texts(folder: FilePath) -> dict[str, str]:
    """Return the text of each file of a house. Raises CliError if there are none."""
    if folder.is_file():
        raise usage(f"{folder}: expected the folder of a house, such as {folder.parent}")
    files = files_in(folder)
    if not files:
        raise usage(f"{folder}: no *.yaml files; kv init {folder} starts a house, and kv export writes a running one")
    return {str(file): read_text(file) for file in files}


def write_texts(texts: Mapping[str, str], originals: dict[FilePath, bytes]) -> None:
    """Replace files, each in its own encoding, and note what they held."""
    for name, text in texts.items():
        file = FilePath(name).resolve()
        data = file.read_bytes()
        rewrite(file, text.encode(encoding_of(data)), keep_mode=True)
        originals[file] = data


def merge(texts: Mapping[str, str]) -> Sections:
    """Parse and merge files. Pure. Raises Invalid."""
    sections = Sections(texts=texts)
    problems: list[str] = []
    for file, text in texts.items():
        for document in parse(file, text):
            if isinstance(document, Map):
                for name, value in document.items():
                    problems += _add(sections, Item(value, Where(file, document.lines[name], name)))
            elif document is not None:
                problems.append(Where(file, 1).says(f"expected sections: {', '.join((*SETTINGS, *SECTIONS))}"))
    if problems:
        raise Invalid(problems)
    return sections


def _add(sections: Sections, section: Item) -> list[str]:
    """Add a section, and return its problems."""
    name, where = section.where.key, section.where
    if name in SETTINGS:
        first = sections.settings.setdefault(name, section)
        return [] if first.value == section.value else [_twice(where, first.where)]
    if name not in SECTIONS:
        known = (*SETTINGS, *SECTIONS)
        return [where.says(f"unknown section{did_you_mean(name, known) or '; known are ' + ', '.join(known)}")]
    if section.value is None:
        return []
    if not isinstance(section.value, Map):
        return [where.says("expected a map of names, each on an indented line of the form name: settings")]
    problems = []
    for key, value in section.value.items():
        item = Item(value, Where(where.file, section.value.lines[key], key))
        first = sections.items[name].setdefault(key, item)
        if first is not item:
            problems.append(_twice(item.where, first.where))
    return problems


def _twice(where: Where, first: Where) -> str:
    return where.says(f"it is in {first.file}, line {first.line}, already")
