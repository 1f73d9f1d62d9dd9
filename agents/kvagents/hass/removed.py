"""Remembers removed entities so that every Home Assistant instance drops them. Pure.

An instance that was down when an entity was removed keeps it as "unavailable" forever, and only removes entities that
it has loaded. So when an instance sends its birth message, every entity removed in the last 30 days is announced and
then removed again.

That never happens at the entity's former topic, where any message would replace the whole device. Sending the rest of
the device along would not be safe either: that copy is not retained, and could arrive after a newer message. Instead,
each entity gets a *removal topic* of its own. Home Assistant recognises it there by its unique id.

An instance that was only disconnected still has the entity loaded from its former topic, and ignores the duplicate.
If the device remains, its retained message removes the entity. Otherwise nothing is retained there, so the topic is
cleared once more.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final, Self

from kvagents.hass.components import Config
from kvagents.hass.messages import DiscoveryMessage, entity_key
from kvagents.hass.naming import slug
from kvnode.core.path import Path
from kvnode.data.text.times import aware_time

KEPT: Final = timedelta(days=30)
Sent = tuple[str, str]
"""A topic and a payload."""
REMOVED: Final = Path(("mqtt", "kvnode", "removed"))
_REMOVAL_NODE: Final = "kvnode-removed"
"""The level of a removal topic at which other topics have a device's key. No device has this key."""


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

    def removal_topic(self, prefix: str) -> str:
        """Return the topic at which the removal is repeated. It has the component form, which all releases know."""
        return f"{prefix}/{self.config['p']}/{_REMOVAL_NODE}/{slug(Path((self.config['uniq_id'],)))}/config"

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
            identity = {"p": config["p"], "uniq_id": str(config["uniq_id"])}
            if time is None or not isinstance(device["ids"][0], str):
                return None
            return cls(topic, dict(device), key, {**config, **identity}, time)
        except (ValueError, TypeError, LookupError):
            return None


def repeated_removals(
    removed: Collection[Removed], staying: Collection[DiscoveryMessage], prefix: str
) -> tuple[list[Sent], list[Sent]]:
    """Return two rounds of messages that make a newly connected Home Assistant drop the removed entities.

    `staying` has the current and the desired messages. Their entities were only moved, and are left alone. So are
    their former topics, from which a Home Assistant that has missed the move may still have them.
    """
    staying_entities = {entity_key(config) for message in staying for config in message.live.values()}
    used_topics = {message.topic for message in staying}
    gone = []
    for item in sorted(removed, key=lambda item: item.until):
        if entity_key(item.config) in staying_entities:
            used_topics.add(item.topic)
        else:
            gone.append(item)

    # An announcement also updates its device, so it must not carry a name that the device no longer has.
    devices = {message.device["ids"][0]: message.device for message in staying}
    announcements: dict[str, str] = {}
    for item in gone:
        topic = item.removal_topic(prefix)
        device = devices.get(item.device["ids"][0], item.device)
        announcements[topic] = DiscoveryMessage(topic, device, {item.key: item.config}).payload()

    clearings = _clearings(item for item in gone if item.topic not in used_topics)
    return [*clearings, *announcements.items()], [(topic, "") for topic in announcements]


def _clearings(removed: Iterable[Removed]) -> list[Sent]:
    """Return a message for each former topic that removes all of its entities.

    A device's message lists their stubs, because an empty one makes a newly started Home Assistant log a warning.
    """
    messages: dict[str, DiscoveryMessage] = {}
    for item in removed:
        earlier = messages[item.topic].entities if item.topic in messages else {}
        stubs = {**earlier, item.key: {"p": item.config["p"]}}
        messages[item.topic] = DiscoveryMessage(item.topic, item.device, stubs)
    return [(topic, message.payload()) for topic, message in messages.items()]
