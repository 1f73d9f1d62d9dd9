"""Words the error for an availability topic that says "offline", so that one cause is one sentence. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final, NamedTuple

from kvagents.mqtt.adoption.gateways import gateway_of


class Outage(NamedTuple):
    """The points with the same `cause` share one error."""

    cause: object
    message: str


class Outages:
    """Knows the devices behind each availability topic of an agent."""

    def __init__(self) -> None:
        self._devices: Final[dict[str, Counter[str]]] = {}

    @contextmanager
    def following(self, topics: Sequence[str], device: str) -> Iterator[None]:
        """Note that a point of this device depends on these topics, until the block ends."""
        for topic in topics:
            self._devices.setdefault(topic, Counter())[device] += 1
        try:
            yield
        finally:
            for topic in topics:
                self._devices[topic] -= Counter([device])
                if not self._devices[topic]:
                    del self._devices[topic]

    def describe(self, topics: Sequence[str], device: str) -> Outage:
        """Describe the widest cause among the topics that call a device offline. Without any, it is the device."""
        if not topics:
            return Outage(device, f"{device} is disabled in its gateway")
        for topic in topics:
            if gateway := gateway_of(topic):
                return Outage((gateway, _prefix(topic)), f"{gateway} is offline, according to {topic}")
        topic = max(topics, key=lambda topic: len(self._devices.get(topic, ())))
        count = len(self._devices.get(topic, ()))
        subject = f"the gateway of {device} and {count - 1} more is offline" if count > 1 else f"{device} is offline"
        return Outage(topic, f"{subject}, according to {topic}")


def _prefix(topic: str) -> str:
    """Z-Wave JS UI has one topic for itself, and one for its driver."""
    return topic.partition("/_CLIENTS/")[0].removesuffix("/driver/status")
