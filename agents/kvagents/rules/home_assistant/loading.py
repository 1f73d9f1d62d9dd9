"""Reads YAML as Home Assistant does: with ``!include`` and its relatives, any keys, and repeated keys.

Whatever cannot be read becomes an :class:`~.syntax.Unreadable`, which costs only the automation that uses it. Secrets
are never read, because rules are copied to all nodes.
"""

from __future__ import annotations

import re
import warnings
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.rules.home_assistant.syntax import Input, Secret, Unreadable, listed
from kvagents.rules.parsing.files import MAX_BYTES
from kvnode.data.text.encodings import NotText, decode_text
from kvnode.data.text.scalars import plain_scalar
from kvnode.data.text.yaml_text import CORE_TAGS, Node, YamlTextError, compose_all

MAX_ITEMS: Final = 2_000_000
"""The most values in all files together, with aliases expanded."""
_IRRELEVANT: Final = ("lovelace", "frontend", "recorder", "logbook", "history", "customize")
"""Top-level keys of a configuration whose includes are not worth reading."""
_DURATIONS: Final = ("delay", "for", "timeout", "duration", "offset", "after_offset", "before_offset")
_DATA: Final = ("variables", "trigger_variables", "input", "data", "data_template", "event_data")
"""Keys below which no schema says what a word means, so that it matters how YAML 1.1 reads it."""
_BOOLEANS: Final = {
    spelling: word in ("on", "yes")
    for word in ("on", "off", "yes", "no")
    for spelling in (word, word.title(), word.upper())
}
_SEXAGESIMAL: Final = re.compile(r"([+-]?)([1-9]\d{0,5}):([0-5]?\d)")


class _TooLarge(Exception):
    pass


def load_file(file: FilePath) -> Any:
    """Read a file, with all that it includes."""
    return _bounded(file, lambda loader: loader.file(file))


def load_data(data: bytes, file: FilePath) -> Any:
    """Read the contents of a file, with all that it includes."""
    return _bounded(file, lambda loader: loader.data(data, file))


def _bounded(file: FilePath, load: Any) -> Any:
    try:
        return load(_Loader())
    except (_TooLarge, RecursionError):
        return Unreadable(f"{file} has more than {MAX_ITEMS} values, or is nested too deeply")


def _sexagesimal(node: Node) -> int | None:
    """In Home Assistant's YAML 1.1, ``1:30`` without quotes is the number 90, whereas ``"1:30"`` is 90 minutes."""
    found = _SEXAGESIMAL.fullmatch(node.value) if node.id == "scalar" and not node.style else None
    return None if found is None else int(f"{found[1]}1") * (int(found[2]) * 60 + int(found[3]))


class _Loader:
    def __init__(self) -> None:
        self._items = 0
        self._open: list[FilePath] = []

    def file(self, file: FilePath) -> Any:
        if file.resolve() in self._open:
            return Unreadable(f"{file} includes itself")
        if not file.is_file() or file.name == "secrets.yaml":
            return Unreadable(f"{file} cannot be included")
        try:
            with file.open("rb") as stream:
                return self.data(stream.read(MAX_BYTES + 1), file)
        except OSError as error:
            return Unreadable(f"{file}: {error.strerror}")

    def data(self, data: bytes, file: FilePath) -> Any:
        if len(data) > MAX_BYTES:
            return Unreadable(f"{file} is larger than {MAX_BYTES >> 20} MiB")
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # an anchor may be defined twice
                nodes = compose_all(decode_text(data))
        except NotText as error:
            return Unreadable(f"{file}, {error}")
        except YamlTextError as error:
            return Unreadable(f"{error.place(file)}: not valid YAML{error.hint}")
        self._open.append(file.resolve())
        documents = [self._value(node, file.parent, is_top=len(self._open) == 1) for node in nodes]
        documents = [one for one in documents if one is not None]
        self._open.pop()
        return documents[0] if len(documents) == 1 else [item for one in documents for item in listed(one)]

    def _value(self, node: Node, folder: FilePath, *, is_top: bool = False, is_data: bool = False) -> Any:
        self._items += 1
        if self._items > MAX_ITEMS:
            raise _TooLarge
        if node.id == "sequence":
            return [self._value(item, folder, is_data=is_data) for item in node.value]
        if node.id == "mapping":
            return self._map(node, folder, is_top=is_top, is_data=is_data)
        if is_data and node.id == "scalar" and not node.style and node.value in _BOOLEANS:
            return _BOOLEANS[node.value]
        tag, text = str(node.tag), str(node.value)
        if tag.startswith("!"):
            return self._tagged(tag, text, folder)
        if tag in CORE_TAGS and re.fullmatch(r"0[0-7]{1,20}", text):
            return int(text, 8)
        try:
            return plain_scalar(text) if tag in CORE_TAGS else text
        except ValueError:
            return text

    def _map(self, node: Node, folder: FilePath, *, is_top: bool, is_data: bool) -> dict[str, Any]:
        """A map's own keys win over merged ones. Of several ``<<`` the last wins, and in a list the first."""
        inherited: dict[str, Any] = {}
        own: dict[str, Any] = {}
        for key, item in node.value:
            if key.value == "<<":
                for merged in reversed(listed(self._value(item, folder, is_data=is_data))):
                    inherited |= merged if isinstance(merged, dict) else {"<<": merged}
            elif key.value in _DURATIONS and (length_s := _sexagesimal(item)) is not None:
                own[key.value] = length_s
            elif is_top and key.value in _IRRELEVANT:
                own[key.value] = Unreadable(f"the section {key.value} is not read")
            else:
                own[str(key.value)] = self._value(item, folder, is_data=is_data or key.value in _DATA)
        return inherited | own

    def _tagged(self, tag: str, name: str, folder: FilePath) -> Any:
        if tag == "!include":
            return self.file(folder / name)
        if tag == "!input":
            return Input(f"the blueprint's input {name} has no value", name)
        if tag == "!secret":
            return Secret(f"{tag} {name} is not supported; the tree holds no secrets", name)
        if not tag.startswith("!include_dir_"):
            return Unreadable(f"{tag} {name} is not supported")
        top = folder / name
        files = [one for one in sorted(top.rglob("*.yaml")) if one.name != "secrets.yaml"]
        visible = [one for one in files if not any(part.startswith(".") for part in one.relative_to(top).parts)]
        found = [(file.stem, self.file(file)) for file in visible]
        if tag.endswith("_merge_named"):
            maps = (one if isinstance(one, dict) else {stem: one} for stem, one in found if one)
            return {key: value for one in maps for key, value in one.items()}
        if tag.endswith("_named"):
            return dict(found)
        return [item for _, one in found for item in listed(one)]
