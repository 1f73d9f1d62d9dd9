"""The channels of notify agents and their messages, as far as a sender needs to know them. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path, PathError, Pattern

CHANNELS: Final = Path(("agent", "notify"))
DEFAULT_EVENTS: Final = Path(("home", "notify"))
METHODS: Final = ("ntfy", "mail", "webhook", "telegram", "pushover", "gotify")
PRIORITIES: Final = ("low", "default", "high", "urgent")
MESSAGE_KEYS: Final = ("message", "title", "priority")
QUESTION_KEYS: Final = ("actions", "expires")
WITH_BUTTONS: Final = ("ntfy", "telegram")


class ConfiguredChannel(NamedTuple):
    """A channel's entry, how it delivers, and the events that it takes."""

    path: Path
    method: str
    events: tuple[Pattern, ...]

    @property
    def name(self) -> str:
        """Its name without the agent's."""
        return str(self.path[-1])

    @property
    def message_keys(self) -> tuple[str, ...]:
        """The keys of a message that it uses."""
        return (*MESSAGE_KEYS, *QUESTION_KEYS) if self.method in WITH_BUTTONS else MESSAGE_KEYS

    def takes(self, path: Path) -> bool:
        """Return True if it delivers the events at `path`."""
        return any(pattern.matches(path) for pattern in self.events)


def channels_in(entries: Mapping[Path, Any]) -> list[ConfiguredChannel]:
    """Return the enabled channels among entries of the tree. Their own agent reports their mistakes."""
    own = {path: value for path, value in entries.items() if path[:2] == CHANNELS and isinstance(value, dict)}
    channels = []
    for path in sorted(own, key=lambda path: path.key):
        attributes: dict[str, Any] = {}
        for size in range(len(CHANNELS) + 1, len(path) + 1):
            attributes |= own.get(Path(path[:size]), {})
        method = next((key for key in METHODS if key in own[path]), None)
        if method is None or not attributes.get("enabled", True):
            continue
        given = attributes.get("events", DEFAULT_EVENTS)
        with suppress(PathError):
            events = tuple(Pattern(str(one)) for one in (given if isinstance(given, list) else [given]))
            channels.append(ConfiguredChannel(path, method, events))
    return channels
