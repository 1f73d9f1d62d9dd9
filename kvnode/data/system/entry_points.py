"""Agents, commands, demos and pages that installed packages add to kvnode, by their entry points."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from kvnode.data.system.extras import install_command

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint, EntryPoints

AGENTS: Final = "kvnode.agents"
COMMANDS: Final = "kvnode.commands"
DEMOS: Final = "kvnode.demos"
NEEDS: Final = "kvnode.needs"
PAGES: Final = "kvnode.pages"
_OWN: Final = "kvagents."


def installed(group: str) -> list[EntryPoint]:
    """List the entry points of a group, sorted by name. None of their modules is imported."""
    folders = tuple((folder, os.stat(folder).st_mtime_ns) for folder in sys.path if os.path.exists(folder))
    return sorted(_read(group, folders), key=lambda entry: entry.name)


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
