"""Turns the versions offered to a link into messages, and estimates their size."""

from __future__ import annotations

from collections.abc import Sequence
from operator import is_
from typing import Final

import msgspec

from .entry import Version
from .messages import Versions

ENVELOPE_BYTES: Final = 64
"""The approximate overhead of a version in a message, excluding its body."""


class Offer(msgspec.Struct, frozen=True, gc=False):
    """The versions offered to a link in one wake-up, and the messages that were made of them."""

    versions: list[Version]
    prompt: bool
    chunk_bytes: int
    messages: list[Versions]

    def fits(self, versions: list[Version], prompt: bool, chunk_bytes: int) -> bool:
        """Return whether another link would get the same messages."""
        return prompt == self.prompt and chunk_bytes == self.chunk_bytes and _are_same(versions, self.versions)


def messages_of(versions: list[Version], prompt: bool, chunk_bytes: int) -> list[Versions]:
    """Divide versions into messages of about `chunk_bytes` that take effect together."""
    messages: list[Versions] = []
    start = size = 0
    for at, version in enumerate(versions):
        if size >= chunk_bytes:
            messages.append(Versions(tuple(versions[start:at]), prompt, more=True))
            start = at
            size = 0
        size += len(version.body) + ENVELOPE_BYTES
    if versions:
        messages.append(Versions(tuple(versions[start:]), prompt))
    return messages


def size_of(version: Version) -> int:
    """Estimate the size of a version in a message."""
    return len(version.body) + ENVELOPE_BYTES


def size_of_all(versions: Sequence[Version]) -> int:
    """Return the sum of :func:`size_of`."""
    return sum([len(version.body) for version in versions]) + ENVELOPE_BYTES * len(versions)


def _are_same(some: Sequence[Version], others: Sequence[Version]) -> bool:
    """Return whether these are the same objects. Versions that are merely equal may have different vectors."""
    return len(some) == len(others) and all(map(is_, some, others))
