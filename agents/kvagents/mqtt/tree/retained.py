"""An index of retained messages that matches filters without a full scan."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kvagents.mqtt.session import Message


class _Node:
    __slots__ = ("below", "message")

    def __init__(self) -> None:
        self.message: Message | None = None
        self.below: dict[str, _Node] = {}


class RetainedIndex:
    """A trie of messages, keyed by topic level."""

    def __init__(self) -> None:
        self._top: Final = _Node()
        self.count = 0

    def get(self, topic: str) -> Message | None:
        """Return a topic's message, if any."""
        node: _Node | None = self._top
        for level in topic.split("/"):
            node = node.below.get(level) if node is not None else None
        return node.message if node is not None else None

    def put(self, message: Message) -> None:
        """Store a message under its topic."""
        node = self._top
        for level in message.topic.split("/"):
            found = node.below.get(level)
            if found is None:
                found = node.below[level] = _Node()
            node = found
        self.count += node.message is None
        node.message = message

    def update(self, message: Message) -> bool:
        """Store a message, or remove its topic if it is empty. Return False if the payload is unchanged."""
        old = self.get(message.topic)
        if message.payload == (b"" if old is None else old.payload):
            return False
        if message.payload:
            self.put(message)
        else:
            self.remove(message.topic)
        return True

    def remove(self, topic: str) -> None:
        """Remove a topic's message, if any."""
        way = [self._top]
        levels = topic.split("/")
        for level in levels:
            found = way[-1].below.get(level)
            if found is None:
                return
            way.append(found)
        self.count -= way[-1].message is not None
        way[-1].message = None
        for level, parent, node in zip(reversed(levels), reversed(way[:-1]), reversed(way[1:]), strict=True):
            if node.message is not None or node.below:
                return
            del parent.below[level]

    def matching(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        """Lazily yield the current messages that match a filter, and None for each matching node without one."""
        return _matching(self._top, levels, 0, is_top=True)


def _matching(node: _Node, levels: tuple[str, ...], at: int, *, is_top: bool = False) -> Iterator[Message | None]:
    if at == len(levels):
        yield node.message
        return
    level = levels[at]
    if level == "#":
        yield node.message
    elif level != "+":
        found = node.below.get(level)
        if found is not None:
            yield from _matching(found, levels, at + 1)
        return
    for name in list(node.below):  # the trie may change between yields
        found = node.below.get(name)
        if found is not None and (not is_top or not name.startswith("$")):
            yield from _matching(found, levels, at if level == "#" else at + 1)
