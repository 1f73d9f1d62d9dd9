"""The files of a house, and the rights that ``kv up`` derives from them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from kvagents.framework.cli.into import flow_text, section_text
from kvagents.framework.kind import AgentKind
from kvagents.framework.running import registry
from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge
from kvhouse.files.model import House
from kvhouse.planning import roster
from kvhouse.planning.checks import check
from kvhouse.planning.tree import Tree
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT

Kinds = Mapping[str, Callable[[], AgentKind[Any]]]


@contextmanager
def installed(kinds: Kinds) -> Iterator[None]:
    """Within the block, these kinds count as installed plug-ins."""
    known, load = registry.known(), registry.load
    with (
        patch.object(registry, "known", lambda: dict.fromkeys(kinds) | known),
        patch.object(registry, "load", lambda name, **how: kinds[name]() if name in kinds else load(name, **how)),
    ):
        yield


def checked_house(texts: Mapping[str, str], others: Mapping[Path, Any]) -> House:
    """Compile and check files, given the `others` entries of the tree. Raises ValueError, which lists all mistakes."""
    try:
        house = compile_house(merge(texts))
        check(house, {path: value for path, value in others.items() if path not in house.entries}, is_complete=False)
    except Invalid as error:
        raise ValueError("\n".join(error.lines)) from None
    return house


def derived_rights(
    agents: Collection[Path], entries: Mapping[Path, Any], held: Mapping[str, Any] | None = None
) -> dict[str, Any]:
    """Return the rules of each agent's user, for a house file with these entries. They follow the `held` ones.

    Unlike ``kv apply``, this accepts mistakes, so that a test can build its house step by step, or misconfigure it.
    """
    own = {path: value for path, value in entries.items() if path[:3] in agents}
    host = flow_text({"house": {str(Path(root[1:])): {} for root in agents}})
    house = compile_house(merge({"house.yaml": f"hosts: {host}\n{section_text('entries', own)}"}))
    tolerated = {root: dict[str, Any]() for root in agents} | own  # mistakes in these entries are only warnings
    tolerated |= {path: value for path, value in entries.items() if path.is_below(ABOUT)}
    tree = Tree(rows={}, record=None, records=[], held=dict(held or {}), lacks_servers=False)
    return roster.rights(check(house, tolerated, is_complete=False).survey, tree, house.agents)
