"""Remembers removed entities so that every Home Assistant instance drops them. Pure.

An instance that was down when an entity was removed keeps it as "unavailable" forever. So when an instance sends
its birth message, every entity removed in the last 30 days is announced and then removed again.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final, Self

from kvagents.hass.components import Config
from kvagents.hass.messages import DiscoveryMessage, entity_key
from kvnode.core.path import Path
from kvnode.data.text.times import aware_time

KEPT: Final = timedelta(days=30)
Sent = tuple[str, str]
"""A topic and a payload."""
REMOVED: Final = Path(("mqtt", "kvnode", "removed"))


@dataclass(frozen=True, slots=True)
class Removed:
    """A removed entity, its former topic, and how long to remember it."""

    topic: str
    device: Config
    key: str
    config: Config
    until: datetime

    @property
    def path(self) -> Path:
        """The path of this record. Each entity has only one."""
        return REMOVED / (*self.topic.split("/")[:-1], self.key, str(self.config["p"]))

    @property
    def message(self) -> DiscoveryMessage:
        """A discovery message with only this entity."""
        return DiscoveryMessage(self.topic, self.device, {self.key: self.config})

    def value(self) -> str:
        """Encode the record for its entry."""
        until = self.until.isoformat()
        return json.dumps([self.topic, self.device, self.key, self.config, until], ensure_ascii=False)

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Decode the result of :meth:`value`. Return None if it is invalid."""
        try:
            topic, device, key, config, until = json.loads(value)
            time = aware_time(until)
            return None if time is None else cls(topic, dict(device), key, {"p": config["p"], **config}, time)
        except (ValueError, TypeError, LookupError):
            return None


def show_again(removed: Iterable[Removed], shown: Iterable[DiscoveryMessage]) -> tuple[list[Sent], list[Sent]]:
    """Return the messages for a newly started Home Assistant: the entities, then their removal.

    Entities now `shown` elsewhere were only moved. Each entity gets its own message, because Home Assistant skips
    the rest of a message while it is still busy with one of its entities.
    """
    there = {entity_key(config) for message in shown for config in message.live.values()}
    last = {entity_key(item.config): item for item in sorted(removed, key=lambda item: item.until)}
    messages = [item.message for identity, item in last.items() if identity not in there]
    gone = [replace(m, entities={key: {"p": c["p"]} for key, c in m.entities.items()}) for m in messages]
    return [(m.topic, m.payload()) for m in messages], [(m.topic, m.payload()) for m in gone]
