"""The topics under which MQTT brokers expose the tree. Pure."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from kvnode.core.path import Element, Path

EXACT: Final = "mqtt"
"""The subtree that holds the verbatim payloads of retained messages."""
TYPED: Final = "kv/"
"""The topic prefix for typed values."""
AVAILABILITY: Final = "kvnode"
"""The first level of the topics on which Home Assistant learns if an agent is online."""
NOT_TYPED: Final = frozenset({"@", "agent", EXACT})
_ESCAPES: Final = str.maketrans({"/": ":u002f", "+": ":u002b", "#": ":u0023"})


def value_topic(path: Path) -> str | None:
    """Return the topic of a value, such as ``kv/home/attic/temp``, or None if brokers do not expose it."""
    return None if not path or path[0] in NOT_TYPED else TYPED + levels(path)


def levels(path: Path) -> str:
    """Convert path elements to topic levels."""
    return "/".join(map(_level, path))


@lru_cache(maxsize=10_000)
def _level(element: Element) -> str:
    return str(Path((element,))).translate(_ESCAPES)


def message_path(topic: str) -> Path:
    """Return the path of the retained message for `topic`."""
    return Path((EXACT, *topic.split("/")))
