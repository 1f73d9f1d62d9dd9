"""Computes the changes from the current discovery messages to the desired ones. Pure.

Home Assistant needs some changes made in several steps:

* An entity must not be in two places at once, or directly replace another in the same place. The old one is removed
  first, and the new one is added in the next step. If a partition has left an entity in two places, Home Assistant
  may have loaded either, so it is moved in the same way.
* A removed entity leaves its platform behind for as long as the removal is remembered.
* After a configuration change, an entity that expires is unavailable until its next live value, so the value must
  be resent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

from kvagents.hass.components import Config
from kvagents.hass.messages import DiscoveryMessage, entity_key
from kvagents.hass.removed import KEPT, Removed

Place = tuple[str, str]
"""A topic, and the key of an entity there."""


@dataclass(frozen=True, slots=True)
class ChangeStep:
    """The writes of one step. None in `messages` clears a topic; `refresh` lists value topics to resend.

    Unless it is the last one, the next step is due when Home Assistant has dealt with this one.
    """

    messages: Mapping[str, str | None]
    remember: tuple[Removed, ...]
    forget: tuple[Removed, ...]
    refresh: frozenset[str]
    is_last: bool


def next_step(
    shown: Mapping[str, DiscoveryMessage],
    wanted: Mapping[str, DiscoveryMessage],
    removed: Iterable[Removed],
    now: datetime,
) -> ChangeStep:
    """Compute the next step by comparing the current and desired messages by topic."""
    present, future = _places(shown), _places(wanted)
    removed = tuple(removed)
    forget = tuple(item for item in removed if item.until <= now or _is_at(future, item))
    leaving = tuple(
        Removed(topic, shown[topic].device, key, config, now + KEPT)
        for (topic, key), config in present.items()
        if entity_key(future.get((topic, key))) != entity_key(config)
    )
    remains: dict[str, dict[str, Config]] = {}
    for item in (*removed, *leaving):
        if item not in forget:
            remains.setdefault(item.topic, {})[item.key] = {"p": item.config["p"]}

    leaving_entities = {entity_key(item.config) for item in leaving}
    possible = {
        place: config
        for place, config in future.items()
        if entity_key(config) not in leaving_entities and entity_key(present.get(place, config)) == entity_key(config)
    }
    messages: dict[str, str | None] = {}
    refresh: set[str] = set()
    for topic in sorted({*shown, *wanted}):
        before, after = shown.get(topic), _message(topic, wanted, possible, remains)
        payload = after.payload() if after else None
        if payload != (before.payload() if before else None):
            messages[topic] = payload
            refresh.update(_to_refresh(before, after))
    return ChangeStep(messages, leaving, forget, frozenset(refresh), len(possible) == len(future))


def _message(
    topic: str,
    wanted: Mapping[str, DiscoveryMessage],
    possible: Mapping[Place, Config],
    remains: Mapping[str, Mapping[str, Config]],
) -> DiscoveryMessage | None:
    """Return the message that a topic should hold now, or None if it has no live entity."""
    message = wanted.get(topic)
    if message is None:
        return None
    living = {key: possible[topic, key] for key in message.entities if (topic, key) in possible}
    if not living:
        return None
    gone = remains.get(topic, {}) if message.is_device else {}
    return DiscoveryMessage(topic, message.device, {**gone, **living}, message.origin)


def _to_refresh(before: DiscoveryMessage | None, after: DiscoveryMessage | None) -> Iterator[str]:
    """Return the topics of expiring values that are in both messages but differ between them."""
    if before is None or after is None:
        return
    is_same = (before.device, before.origin) == (after.device, after.origin)
    for key, config in after.live.items():
        if "exp_aft" in config and key in before.live and not (is_same and before.entities[key] == config):
            yield config["stat_t"]


def _places(messages: Mapping[str, DiscoveryMessage]) -> dict[Place, Config]:
    return {(topic, key): config for topic, message in messages.items() for key, config in message.live.items()}


def _is_at(places: Mapping[Place, Config], item: Removed) -> bool:
    return entity_key(places.get((item.topic, item.key))) == entity_key(item.config)
