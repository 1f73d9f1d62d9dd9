"""A connection that the broker has ended."""

from __future__ import annotations

from typing import Final, NamedTuple

from kvagents.mqtt.codec import Reason

TAKEN_ELSEWHERE: Final = "a connection to another host has the same client id"


class Drop(NamedTuple):
    """A dropped client, and the reason. `client` is the id that it has given, if any: a user's text."""

    client: str
    peer: str
    reason: Reason
    why: str
    was_admitted: bool = False
    is_explained: bool = False
    """True if its cause has an error of its own."""
    dialled: str = ""
    """The broker's address that the client has dialled."""
