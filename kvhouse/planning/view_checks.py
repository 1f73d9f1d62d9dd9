"""Finds the agents that cannot work within the view of their host. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from kvagents.framework.planning.config import Problem
from kvagents.framework.running.survey import Survey
from kvhouse.files.model import House
from kvhouse.files.providers import outside
from kvhouse.host.view import view_of
from kvnode.core.path import Path, PathError
from kvnode.node.config.view import expand_view


def outside_views(house: House, found: Survey) -> Iterator[Problem]:
    """Yield a problem for each entry that needs a path which its host does not hold."""
    for host in house.hosts.values():
        try:
            view = expand_view(host.name, view_of(host))
        except PathError:
            continue  # reported with the host's options
        if view is None:
            continue
        lacking: dict[Path, str] = {}
        for use in found.uses:
            if use.entry[:3] in host.agents and (path := outside(view, use)) is not None:
                lacking.setdefault(use.entry, str(path))
        for entry, text in lacking.items():
            yield Problem(entry, f"this runs on {host.name}, whose view lacks {text}; add that to the view")
