"""Judges from an entity's availability topics whether its device can be reached."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.mqtt.fields import NOTHING

from .parts import EntitySettings, Parse, TopicReader, words


def availability_readers(values: Mapping[str, Any]) -> tuple[TopicReader, ...]:
    """Return a reader of true or false for each availability topic. Raises NotUnderstood."""
    settings, listed = EntitySettings(values), values.get("availability")
    found = settings.readers("availability_topic", "availability_template", _parser(settings))
    for item in listed if isinstance(listed, list) else [listed]:
        if isinstance(item, dict):
            found += EntitySettings(item).readers("topic", "value_template", _parser(EntitySettings(item)))
    return found


def _parser(settings: EntitySettings) -> Parse:
    offline, online = settings.text("payload_not_available", "offline"), settings.text("payload_available", "online")
    return words({"None": NOTHING, offline: False, online: True})


class Availability:
    """Combines the topics' last words by `mode`: ``all``, ``any`` or ``latest``. A silent topic does not count."""

    def __init__(self, mode: str) -> None:
        self._mode: Final = mode
        self._words: Final[dict[str, tuple[float, bool]]] = {}

    def note(self, topic: str, is_online: bool, time: float) -> None:
        """Record a message. `time` orders it among those of other topics."""
        self._words[topic] = (time, is_online)

    @property
    def offline_topics(self) -> list[str]:
        """The topics whose last word is "offline", oldest first."""
        return [
            topic for topic in sorted(self._words, key=lambda topic: self._words[topic][0]) if not self._words[topic][1]
        ]

    @property
    def offline(self) -> str | None:
        """The topic according to which the device is offline, or None if it is not."""
        topics = sorted(self._words, key=lambda topic: self._words[topic][0])
        offline = self.offline_topics
        if not offline or (self._mode == "any" and len(offline) < len(topics)):
            return None
        return offline[-1] if self._mode == "all" or offline[-1] == topics[-1] else None
