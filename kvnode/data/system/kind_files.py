"""Reads what a host must know of a kind of agent before it can import that kind.

A node holds the same view whichever libraries are installed, and the supervisor imports only what is safe to fork. So
a kind declares these in the file ``kind.toml`` beside its module, in a table with its name::

    [boiler]
    view = ["boilers.{name}.#"]
    servers = ["ebusd.service"]

A kind that declares no ``view`` there is imported, and its class is asked.
"""

from __future__ import annotations

import logging
import tomllib
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from kvnode.data.system.entry_points import AGENTS, agent_entry, complaint, installed, is_bundled
from kvnode.data.text.encodings import decode_text

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

FILE_NAME: Final = "kind.toml"

_log: Final = logging.getLogger(__name__)


class KindFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The table of one kind."""

    view: tuple[str, ...] | None = None
    """The patterns that a view gets with such an agent. ``{name}`` stands for the agent's name."""
    default_view: tuple[str, ...] = ()
    """Subtrees that a view gets whole, unless it names a part of them."""
    preload: bool = False
    """True if its import starts no thread and opens nothing, so that a host's programs can share a built-in kind."""
    own_process: bool = False
    """True if it never runs in the node's process of a house, even where it drives no bus."""
    servers: tuple[str, ...] = ()
    """The systemd units through which it may reach its devices. It stops before them, so ``fail_safe`` arrives."""


def kinds_to_preload(names: set[str]) -> list[str]:
    """Return those of these kinds that may be imported before a fork. A plug-in may be replaced meanwhile."""
    built_in = (entry for entry in installed(AGENTS) if entry.name in names and is_bundled(entry))
    return [entry.name for entry in built_in if read_kind_file(entry).preload]


def may_share_process(kind: str) -> bool:
    """Return True if a kind may run in the node's process of a house. No plug-in may."""
    entry = agent_entry(kind)
    return entry is not None and is_bundled(entry) and not read_kind_file(entry).own_process


def servers_of(*kinds: str) -> list[str]:
    """Return the units of the local servers that these kinds may need."""
    declared = (read_kind_file(entry) for entry in installed(AGENTS) if entry.name in kinds)
    return sorted({unit for file in declared for unit in file.servers})


def view_declarations(kind: str | None) -> list[KindFile]:
    """Return the declaration of a kind, or with None of each. Its `view` is None if the kind cannot be asked."""
    entries = [entry for entry in installed(AGENTS) if kind in (None, entry.name)]
    return [_with_view(entry) for entry in entries] or [KindFile()]


def read_kind_file(entry: EntryPoint) -> KindFile:
    """Return the table of a kind, or the defaults if it has none. No module is imported."""
    package, *modules = entry.module.split(".")
    spec = find_spec(package)
    if spec is None or spec.submodule_search_locations is None:
        return KindFile()
    for top in spec.submodule_search_locations:
        module = Path(top, *modules)
        file = (module if module.is_dir() else module.parent) / FILE_NAME
        try:
            return msgspec.convert(tomllib.loads(decode_text(file.read_bytes())).get(entry.name, {}), KindFile)
        except FileNotFoundError:
            continue
        except (OSError, ValueError, msgspec.ValidationError) as error:
            _log.warning("%s is ignored: %s", file, error)
    return KindFile()


def _with_view(entry: EntryPoint) -> KindFile:
    declared = read_kind_file(entry)
    if declared.view is not None:
        return declared
    try:
        return msgspec.structs.replace(declared, view=tuple(entry.load().in_view()))
    except Exception as error:  # a plug-in may raise anything on import, and the node must start
        _log.warning("the view may lack entries for the agent %s: %s", entry.name, complaint(entry, error))
        return declared
