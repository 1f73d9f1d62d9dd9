"""Chooses whose folder of plug-ins a command writes, so that this host's agents find what it adds."""

from __future__ import annotations

import os
import shlex

from kvnode.data.system.user_folders import sandbox
from kvnode.service.errors import REFUSED, ServiceError
from kvnode.service.install import Places
from kvnode.service.installation import Installation
from kvnode.service.whereabouts import sudo


def places_for(user: bool | None, words: list[str]) -> Places:
    """Return the requested places, or those of this host's programs. Raises ServiceError if that takes root.

    `words` is the invoking command.
    """
    places = Places.chosen(user)
    if user is not None:
        return places
    if _needs_root(places):
        way = f"run {sudo(*words)}, or add --user for your own programs"
        raise ServiceError(f"this host's services could not read your own plug-ins; {way}", REFUSED)
    if not places.user and os.environ.get("XDG_STATE_HOME") and not Installation(places).units:
        return Places.chosen(True)  # root's own house, as in a container, where only that folder lasts
    return places


def add_command(file: str) -> str:
    """Return the command with which this user adds an agent's file."""
    words = ["plugins", "add", file]
    return sudo(*words) if _needs_root(Places.chosen(None)) else shlex.join(["kv", *words])


def _needs_root(places: Places) -> bool:
    """Return True if `places` are a user's, while all services of the host are the system's."""
    if not places.user or places.compose_node or sandbox(os.environ):
        return False
    return bool(Installation(Places.chosen(False)).units) and not Installation(places).units
