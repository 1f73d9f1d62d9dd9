"""Agents, commands, demos and pages that installed packages add to kvnode, by their entry points.

An agent that is one file gets an entry point too; see :mod:`kvnode.data.system.agent_files`.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from kvnode.data.system.extras import install_command
from kvnode.data.system.user_folders import is_in_container, plugin_folders

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint, EntryPoints
    from pathlib import Path

AGENTS: Final = "kvnode.agents"
COMMANDS: Final = "kvnode.commands"
DEMOS: Final = "kvnode.demos"
NEEDS: Final = "kvnode.needs"
PAGES: Final = "kvnode.pages"
KIND_NAME: Final = r"[a-z][a-z0-9_]{0,29}"
"""The kinds that a file can have. A hyphen would end the kind in the name of an agent's folder."""
_OWN: Final = "kvagents."


def installed(group: str) -> list[EntryPoint]:
    """List the entry points of a group, sorted by name. None of their modules is imported."""
    if is_in_container(os.environ):
        _use_copied_packages()
    entries = on_module_path(group)
    if group == AGENTS and (files := agent_files()):
        from kvnode.data.system.agent_files import FileEntry

        taken = {entry.name for entry in entries}
        entries += [FileEntry(file, group) for file in files if file.stem not in taken]
    return sorted(entries, key=lambda entry: entry.name)


def on_module_path(group: str) -> list[EntryPoint]:
    """List the entry points of the packages in ``sys.path``. No variable and no folder of the user's is read."""
    folders = tuple((folder, os.stat(folder).st_mtime_ns) for folder in sys.path if os.path.exists(folder))
    return list(_read(group, folders))


def agent_entry(kind: str) -> EntryPoint | None:
    """Return the entry point of a kind of agent, if it is installed."""
    return next((entry for entry in installed(AGENTS) if entry.name == kind), None)


def agent_files() -> list[Path]:
    """Return the file of each agent that is one file. If several folders have a kind, the last to get it counts."""
    files = []
    for folder in plugin_folders(os.environ):
        with suppress(OSError):
            files += [(file.stat().st_mtime_ns, file) for file in folder.glob("*.py") if file.is_file()]
    newest = {file.stem: file for _, file in sorted(files)}
    return [file for kind, file in sorted(newest.items()) if re.fullmatch(KIND_NAME, kind)]


def _use_copied_packages() -> None:
    for folder in plugin_folders(os.environ):
        for copy in folder.glob("packages/*"):
            from kvnode.data.system.agent_files import use_package

            with suppress(OSError):  # it is being replaced
                use_package(copy, folder)


def code_stamp(kind: str) -> str:
    """Return a text that changes when the code of a plug-in's kind is replaced. None of that code is imported.

    It is empty for kvnode's own kinds, and for one that is not installed.
    """
    entry = agent_entry(kind)
    if entry is None or entry.dist is None or is_bundled(entry):
        return ""
    from zlib import crc32

    hashes = entry.dist.read_text("RECORD") or ""  # those of a package's files. The version of one file is its hash
    lines = sorted(line for line in hashes.splitlines() if "__pycache__" not in line)
    return f"{entry.dist.version}-{crc32(''.join(lines).encode()):08x}" if lines else entry.dist.version


@lru_cache(maxsize=16)
def _read(group: str, folders: tuple[tuple[str, int], ...]) -> EntryPoints:
    entries: EntryPoints = _read_all(folders).select(group=group)
    return entries


@lru_cache(maxsize=1)
def _read_all(folders: tuple[tuple[str, int], ...]) -> Any:
    """This opens every installed package, so the result is kept until one of their `folders` changes."""
    from importlib.metadata import entry_points

    return entry_points()


def is_bundled(entry: EntryPoint) -> bool:
    """Return True if it belongs to one of kvnode's own agents."""
    return entry.module.startswith(_OWN)


def complaint(entry: EntryPoint, error: Exception) -> str:
    """Explain why an entry point fails to load. A bundled agent's dependencies are in the extra of the same name."""
    text = " ".join(str(error).split()) or type(error).__name__
    if sys.platform != "linux" and isinstance(error, ImportError) and error.name in sys.stdlib_module_names:
        return "it needs Linux"
    if isinstance(error, ModuleNotFoundError) and is_bundled(entry):
        return f"{text}; install it with {install_command(entry.name)}"
    return text


def declared_kinds(name: str | None = None) -> Iterator[Any]:
    """Yield the class of each kind of agent that loads here, or of the one with this name."""
    for entry in installed(AGENTS):
        if name in (None, entry.name):
            with suppress(ImportError):  # it runs on a machine that has its libraries
                yield entry.load()
