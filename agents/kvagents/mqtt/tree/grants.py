"""Says which grant covers a topic. Pure."""

from __future__ import annotations

import shlex
from typing import Final

from kvagents.mqtt.session.topics import parse_filter
from kvnode.core.path import Path

from .paths import TYPED, path_of

MAX_TOPIC: Final = 200
"""A longer topic is not quoted in an error."""


def pattern_of(topic: str) -> str:
    """Return the path pattern for a topic filter. Raises ValueError."""
    parse_filter(topic)
    path = path_of(topic)
    if topic.startswith(TYPED) and path[0] in ("+", "#"):
        raise ValueError("this would also cover agent and mqtt; name a branch of the tree")
    return ".".join(str(element if element in ("+", "#") else Path((element,))) for element in path)


def how_to_allow(user: str, mode: str, topic: str) -> str:
    """Return the end of an error that names the missing grant, or nothing if no grant is sure to help."""
    is_command = mode == "write" and topic.startswith(TYPED)  # the user's role may forbid it
    if not user or is_command or len(topic) > MAX_TOPIC:
        return ""
    try:
        return f"; to allow it: {shlex.join(['kv', 'grant', user, mode, pattern_of(topic)])}"
    except ValueError:
        return ""
