"""Encodes and decodes discovery messages, which describe a device and its entities. Pure.

In the *device* form, one message holds all entities of a device. Releases before 2024.11 support only the
*component* form, with one message per entity.

Since 2027.1, Home Assistant deletes every entity that a device's message omits, so a message always holds the whole
device. Older releases keep such an entity, so a removed one leaves a *stub* with its platform, ``{"p": "sensor"}``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from importlib.metadata import version
from typing import Any, Final

from kvagents.hass.components import Config
from kvagents.hass.devices import HassDevice
from kvnode.core.path import Path

ORIGIN: Final = "kvnode"
DEVICE: Final = "device"


@dataclass(frozen=True, slots=True)
class DiscoveryMessage:
    """The content of one discovery topic: a device and its entities by key."""

    topic: str
    device: Config
    entities: Mapping[str, Config]
    origin: str = ""
    """The kvnode version that wrote the message."""

    @property
    def live(self) -> dict[str, Config]:
        """The entities that are not removed."""
        return {key: config for key, config in self.entities.items() if is_live(config)}

    @property
    def is_device(self) -> bool:
        """True for the device form."""
        return self.topic.split("/")[-3] == DEVICE

    def payload(self) -> str:
        """Encode the message deterministically. In the component form, a removal is an empty payload."""
        about = {"dev": self.device, "o": {"name": ORIGIN, "sw": self.origin}}
        if self.is_device:
            return _text({**about, "cmps": self.entities})
        (config,) = self.entities.values()
        return _text({**_without_platform(config), **about}) if is_live(config) else ""


def is_live(config: Config) -> bool:
    """Return True for an entity, False for the stub of a removed one."""
    return len(config) > 1


def entity_key(config: Config | None) -> tuple[str, str] | None:
    """Return the key by which Home Assistant identifies an entity."""
    return None if config is None else (config["p"], config["uniq_id"])


def messages_of(devices: Iterable[HassDevice], prefix: str, *, form: str) -> dict[str, DiscoveryMessage]:
    """Build the messages for these devices, by topic."""
    messages = []
    for device in devices:
        entities = {entity.key: entity.config for entity in device.entities}
        if form == DEVICE:
            messages.append(
                DiscoveryMessage(f"{prefix}/{DEVICE}/{device.key}/config", device.config, entities, _release())
            )
            continue
        for key, config in entities.items():
            topic = f"{prefix}/{config['p']}/{device.key}/{key}/config"
            messages.append(DiscoveryMessage(topic, device.config, {key: config}, _release()))
    return {message.topic: message for message in messages}


def read_message(path: Path, payload: Any) -> DiscoveryMessage | None:
    """Parse our own message at `path`, an entry below ``mqtt``. Return None for other publishers' messages."""
    levels = [str(level) for level in path[1:]]
    if len(levels) < 4 or levels[-1] != "config" or not isinstance(payload, str):
        return None
    try:
        found = json.loads(payload)
        origin, device = found.pop("o"), found.pop("dev")
        if origin["name"] != ORIGIN or not str(device["ids"][0]).startswith("kv"):
            return None
        entities = found["cmps"] if levels[-3] == DEVICE else {levels[-2]: {"p": levels[-4], **found}}
        return DiscoveryMessage(
            "/".join(levels), device, {key: dict(config) for key, config in entities.items()}, origin["sw"]
        )
    except (ValueError, LookupError, TypeError, AttributeError):
        return None


def _without_platform(config: Config) -> Config:
    return {key: value for key, value in config.items() if key != "p"}


def _text(content: Any) -> str:
    return json.dumps(content, ensure_ascii=False, separators=(",", ":"), sort_keys=True)


@cache
def _release() -> str:
    return version("kvnode")
