"""Finds agent kinds through the entry point group ``kvnode.agents``, in any installed package.

An entry point's name is the agent's kind, its object a subclass of
:class:`~kvagents.framework.kind.AgentKind`. A package adds an agent with::

    [project.entry-points."kvnode.agents"]
    weather = "my_weather.agent:Weather"

An agent that is one file, from ``kv plugins add FILE.py``, is found in the same way.
"""

from __future__ import annotations

from importlib import import_module
from importlib.metadata import EntryPoint
from importlib.util import find_spec
from typing import Any, Final

from kvagents.framework.kind import AgentKind
from kvnode.data.system.entry_points import AGENTS, complaint, installed

GROUP: Final = AGENTS


class RegistryError(LookupError):
    """There is no such agent, or its package does not load; the message is one line and names the package."""


def known() -> dict[str, EntryPoint]:
    """The entry points by kind; nothing is imported."""
    return {entry.name: entry for entry in installed(GROUP)}


def load(kind: str, *, to_plan: bool = False) -> AgentKind[Any]:
    """Load and instantiate an agent kind. It takes fewer modules `to_plan`. Raises :class:`RegistryError`."""
    found = known()
    entry = found.get(kind)
    if entry is None:
        kinds = ", ".join(found) or "none"
        raise RegistryError(f"there is no agent {kind!r}; kv plugins add installs a plug-in; installed are: {kinds}")
    try:
        loaded = entry.load()
        for library in getattr(loaded, "libraries", ()):
            if find_spec(library) is None:
                raise ModuleNotFoundError(f"No module named {library!r}", name=library)
        for module in () if to_plan else getattr(loaded, "running_modules", ()):
            import_module(module)
    except Exception as error:
        # A third-party package may raise anything on import.
        why = complaint(entry, error)
        raise RegistryError(f"the agent {kind!r} of package {_package(entry)!r} does not load: {why}") from error
    if not (isinstance(loaded, type) and issubclass(loaded, AgentKind)):
        raise RegistryError(f"the agent {kind!r} of package {_package(entry)!r} is not an AgentKind: {entry.value}")
    made: AgentKind[Any] = loaded()
    return made


def _package(entry: EntryPoint) -> str:
    """This parses the package's metadata, so only messages ask for it."""
    return entry.dist.name if entry.dist else entry.module
