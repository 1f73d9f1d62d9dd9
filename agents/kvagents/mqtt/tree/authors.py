"""The marks that a broker adds to the author of a write or an event.

They carry what the value has no room for. A broker of an earlier release ignores a mark that it does not know, whereas
it would pass a new field of the value on to its subscribers.
"""

from __future__ import annotations

import re
from typing import Final

from kvagents.mqtt.session import Message

WILL: Final = "will"
"""The author of wills."""
MARKED_WILL: Final = "will ["
AT_MOST_ONCE: Final = " [at most once]"
"""Marks a message that must not wait for its device: it is published at QoS 0."""
QOS_MARKS: Final = (" [qos 0]", " [qos 1]", " [qos 2]")
RETAIN: Final = " [retain]"
"""Marks the event for an empty retained message that had nothing to delete."""
SETTLED: Final = " [settled]"
"""Marks a write that only ends a conflict. Subscribers have its payload already."""
LEASE_END: Final = "lease"
"""The author with which a node deletes a retained message that has expired."""
_STANDS: Final = re.compile(r" \[stands (\d{1,20})\]")


def event_marks(message: Message) -> str:
    """Return the marks for a live message. An event without any has QoS 1."""
    if message.qos == 1:
        marks = ""
    elif message.qos == 0 and not message.properties:  # up to 0.9, brokers read no properties beside this mark
        marks = AT_MOST_ONCE
    else:
        marks = QOS_MARKS[message.qos]
    return marks + RETAIN if message.retain else marks


def deletion_marks(message: Message) -> str:
    """Return the marks for an empty retained message. A deletion without any has QoS 0."""
    return QOS_MARKS[message.qos] if message.qos else ""


def qos_of(author: str, default: int) -> int:
    """Return the QoS that an author's marks name."""
    if AT_MOST_ONCE in author:
        return 0
    for qos, mark in enumerate(QOS_MARKS):
        if mark in author:
            return qos
    return default


def is_will(author: str) -> bool:
    """Return True for the author of a will."""
    return author == WILL or author.startswith(MARKED_WILL)


def stands_mark(stamp: int) -> str:
    """Return the mark of a will that the clients who registered up to this stamp must not undo (R8)."""
    return f" [stands {stamp}]"


def stands_until(author: str) -> int:
    """Return the stamp in a :func:`stands_mark`, or 0."""
    match = _STANDS.search(author)
    return int(match[1]) if match else 0
