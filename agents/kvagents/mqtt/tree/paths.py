"""Maps topics to tree paths and back, and to the patterns of grants.

=======================  ======================  ====================================================================
topic                    path                    payload
=======================  ======================  ====================================================================
any                      ``mqtt`` + its levels   stored verbatim
``kv/home/attic/temp``   ``home.attic.temp``     a typed value; all paths but those below ``@``, ``agent``, ``mqtt``
=======================  ======================  ====================================================================

A level below ``kv/`` is the text form of a path element, so ``kv/knx/:1`` is ``knx.:1``. Characters that a level
cannot contain are escaped as ``:u002f`` (slash), ``:u002b`` (plus) and ``:u0023`` (hash).
"""

from __future__ import annotations

import shlex
from functools import lru_cache
from typing import Final

from kvagents.framework.toolbox.topics import EXACT, NOT_TYPED, TYPED, value_topic
from kvnode.core.path import Path, PathError

STATUSES: Final = "$kv"
"""The first level of the topics on which the broker reports the quality of typed values."""
_REMEMBERED: Final = 256
_MAX_QUOTED: Final = 200
"""A longer topic is not quoted in an error."""


class TopicError(ValueError):
    """A topic that cannot be mapped to a path."""


def path_of(topic: str) -> Path:
    """Return the path of a topic. Raises :class:`TopicError`."""
    return _known(topic) if len(topic) <= _REMEMBERED else _path_of(topic)


def _path_of(topic: str) -> Path:
    if topic.startswith("$"):
        raise TopicError("topics that begin with $ are reserved for the broker")
    if _upsets_clients(topic) and not topic.startswith(TYPED):  # those are sent with escapes
        raise TopicError("a topic must not contain control characters or Unicode noncharacters")
    levels = topic.split("/")
    try:
        if not topic.startswith(TYPED):
            return Path((EXACT, *levels))
        path = Path([element for level in levels[1:] for element in _element(level)])
    except PathError as error:
        raise TopicError(str(error)) from None
    if path[0] in NOT_TYPED:
        raise TopicError(f"entries below {path[0]} are not available under {TYPED}")
    return path


_known: Final = lru_cache(maxsize=65_536)(_path_of)


def _element(level: str) -> Path:
    path = Path.parse(level)
    if len(path) != 1:
        raise PathError(f"the level {level!r} is not a single path element; levels are separated by slashes")
    return path


def topic_of(path: Path) -> str | None:
    """Return the topic of a path, or None if it has none."""
    if path[0] != EXACT:
        return value_topic(path)
    try:
        topic = "/".join(path[1:])  # type: ignore[arg-type]  # a TypeError if one of the elements is an integer
    except TypeError:
        return None
    if topic.count("/") != len(path) - 2 or "+" in topic or "#" in topic or topic.startswith(("$", TYPED)):
        return None
    return topic if topic and not _upsets_clients(topic) else None


def _upsets_clients(topic: str) -> bool:
    """Return True if a subscriber may disconnect on receiving this topic (MQTT 5, section 1.5.4)."""
    return not topic.isprintable() and any(
        code < 0x20 or 0x7F <= code <= 0x9F or 0xFDD0 <= code <= 0xFDEF or code & 0xFFFE == 0xFFFE
        for code in map(ord, topic)
    )


def pattern_of(topic: str) -> str:
    """Return the path pattern for a valid topic filter. Raises ValueError."""
    path = path_of(topic)
    if topic.startswith(TYPED) and path[0] in ("+", "#"):
        raise ValueError("this would also cover agent and mqtt; name a branch of the tree")
    return ".".join(str(element if element in ("+", "#") else Path((element,))) for element in path)


def how_to_allow(user: str, mode: str, topic: str) -> str:
    """Return the end of an error that names the missing grant, or nothing if no grant is sure to help."""
    is_command = mode == "write" and topic.startswith(TYPED)  # the user's role may forbid it
    if not user or is_command or len(topic) > _MAX_QUOTED:
        return ""
    try:
        return f"; to allow it: {shlex.join(['kv', 'grant', user, mode, pattern_of(topic)])}"
    except ValueError:
        return ""
