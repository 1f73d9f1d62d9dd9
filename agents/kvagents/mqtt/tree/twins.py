"""Finds the connections, on all hosts, that have left the same will: *twins* (R7).

Home Assistant and Zigbee2MQTT take a new client id at each start, so only the will shows that a program is back.
Retained wills are the same if their topics are, since a topic has only one state. Others need the same payload too:
many clients may report their deaths at one topic.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, NamedTuple

from kvagents.mqtt.codec import Will
from kvagents.mqtt.session import Message

from .records import Entry

WillKey = tuple[str, bytes | None]


def key_of(will: Will | Message) -> WillKey:
    """Return the part of a will that twins share."""
    return will.topic, None if will.retain else will.payload


class Registration(NamedTuple):
    """A connection's first entry. All hosts agree on the order of stamps; `seen_at` is on this broker's clock."""

    stamp: int
    connection: str
    seen_at: float


@dataclass(slots=True)
class Twins:
    """The connections with one will."""

    newest: Registration
    """It may have ended."""
    current: dict[str, Registration] = field(default_factory=dict)
    """By connection, in the order in which they were seen."""

    def last_seen(self, but: str) -> Registration | None:
        """Return the current connection that was seen last, apart from one."""
        return next((twin for twin in reversed(self.current.values()) if twin.connection != but), None)


class TwinIndex:
    """Follows the entries of clients."""

    def __init__(self) -> None:
        self._twins: Final[dict[WillKey, Twins]] = {}

    def of(self, will: Will | Message) -> Twins | None:
        """Return the connections that have left this will."""
        return self._twins.get(key_of(will))

    def replace(self, old: Entry | None, new: Entry | None, now: float) -> None:
        """Note a change of a client's entry."""
        if old is not None and new is not None and old.change.value == new.change.value:
            return
        if old is not None and old.will is not None and (twins := self.of(old.will)) is not None:
            twins.current.pop(old.connection, None)
            if not twins.current:
                del self._twins[key_of(old.will)]
        if new is not None and new.will is not None:
            registration = Registration(new.since, new.connection, now)
            twins = self._twins.setdefault(key_of(new.will), Twins(registration))
            twins.current[new.connection] = registration
            twins.newest = max(twins.newest, registration)
