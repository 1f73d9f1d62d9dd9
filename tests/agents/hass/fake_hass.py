"""How Home Assistant takes discovery messages, as its ``mqtt/discovery.py`` and ``mqtt/entity.py`` do it.

Since 2027.1, a device's message is its whole state, and an entity that it omits is deleted. Older releases keep such
an entity. All releases ignore an entity with the unique id of another, and never clean up what was removed while they
were off.
"""

from __future__ import annotations

import json
from typing import Any


class FakeHass:
    """`registry` has what people see, by platform and unique id: present, or "unavailable" for ever."""

    def __init__(self, *, deletes_omitted: bool = True) -> None:
        self._deletes_omitted = deletes_omitted
        self.registry: set[tuple[str, str]] = set()
        self.deleted: set[tuple[str, str]] = set()
        """Every entity that has left the registry, even if it has returned."""
        self.device_names: dict[str, str] = {}
        self.complaints: list[str] = []
        self.loaded: dict[tuple[str, str, str], dict[str, Any]] = {}
        """By topic, key and platform."""

    def start(self, retained: dict[str, str]) -> None:
        """Start anew, with what stands at the broker."""
        self.loaded = {}
        for topic, payload in retained.items():
            self.receive(topic, payload)

    def receive(self, topic: str, payload: str) -> None:
        """A message at a discovery topic."""
        levels = topic.split("/")
        is_device = levels[1] == "device"
        if not payload:
            for place in [place for place in self.loaded if place[0] == topic]:
                self._remove(place)
            return
        message = json.loads(payload)
        if is_device and self._deletes_omitted:
            named = {(topic, key, config["p"]) for key, config in message["cmps"].items()}
            for place in [place for place in self.loaded if place[0] == topic and place not in named]:
                self._remove(place)
        if is_device:
            shared = {"dev": message["dev"], "o": message["o"]}
            for key, config in message["cmps"].items():
                platform = config.pop("p")
                self._entity((topic, key, platform), config and {**config, **shared})
        else:
            self._entity((topic, levels[-2], levels[1]), message)

    def _entity(self, place: tuple[str, str, str], config: dict[str, Any]) -> None:
        if not config:
            self._remove(place)
            return
        self.device_names[config["dev"]["ids"][0]] = config["dev"]["name"]
        if place in self.loaded:
            if self.loaded[place]["uniq_id"] != config["uniq_id"]:
                self.complaints.append(f"{place}: an entity cannot become another one")
            self.loaded[place] = config
        elif any(self._id(other) == (place[2], config["uniq_id"]) for other in self.loaded):
            self.complaints.append(f"{place}: the unique id {config['uniq_id']} is there already")
        else:
            self.loaded[place] = config
            self.registry.add(self._id(place))

    def _id(self, place: tuple[str, str, str]) -> tuple[str, str]:
        return place[2], self.loaded[place]["uniq_id"]

    def _remove(self, place: tuple[str, str, str]) -> None:
        if place in self.loaded:
            self.registry.discard(self._id(place))
            self.deleted.add(self._id(place))
            del self.loaded[place]
