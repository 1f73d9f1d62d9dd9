"""Keeps the pattern of ``kv knx import --setpoints`` for later imports, as an attribute of the agent."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.data.text.encodings import NotText, decode_export
from kvnode.data.text.yaml_text import YamlTextError, load

SETPOINTS: Final = "setpoints"
ENTRY: Final = "ETS"
"""Below the agent's own entry, which may belong to a house file. Imported names are in lower case, so it is free."""


def pattern_in_tree(entries: Mapping[Path, Any], root: Path) -> str:
    """Return the pattern of the last import, or else the one in the agent's own entry."""
    for path in (root / ENTRY, root):
        match entries.get(path):
            case {"setpoints": str(pattern)}:
                return pattern
    return ""


def pattern_in_folder(folder: FilePath, root: Path) -> str:
    """Return the pattern of the last import into the folder of a house. Raises OSError."""
    for file in sorted(folder.glob("knx-*.yaml"), key=lambda file: file.stat().st_mtime, reverse=True):
        with suppress(NotText, YamlTextError):  # kv plan reports it
            match load(decode_export(file.read_bytes()).text):
                case {"entries": dict(entries)} if str(root / ENTRY) in entries:
                    return pattern_in_tree({root: entries[str(root / ENTRY)]}, root)
    return ""
