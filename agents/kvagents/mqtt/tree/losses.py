"""Records the topics at which a broker has lost messages, so that agents stop trusting the values there (R12)."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

import msgspec

from kvagents.framework.toolbox.topics import EXACT
from kvnode.client import Change, Put
from kvnode.core.path import Path

from .node import Node, WriteResult
from .presence import BROKERS
from .state import BrokerState
from .wills import Problem

MESSAGES_LOST: Final = "messages_lost"
MAX_TOPICS: Final = 10_000
"""The number of topics that are remembered until the node is back."""
MAX_RECORD_BYTES: Final = 64 << 10
_BYTES_PER_TOPIC: Final = 16
_LOST: Final = "lost"


class LossRecord(msgspec.Struct, frozen=True):
    """The time of the last lost message of each topic. `others` stands for the topics that found no room."""

    topics: dict[str, datetime] = {}
    others: datetime | None = None

    def merged(self, newer: LossRecord) -> LossRecord:
        """Add newer losses. The oldest topics make room for them."""
        topics = {}
        others = [time for time in (self.others, newer.others) if time is not None]
        size = 0
        for topic, time in sorted((self.topics | newer.topics).items(), key=lambda pair: pair[1], reverse=True):
            size += len(topic.encode()) + _BYTES_PER_TOPIC
            if size <= MAX_RECORD_BYTES:
                topics[topic] = time
            else:
                others.append(time)
        return LossRecord(topics, max(others, default=None))


def is_record(path: Path) -> bool:
    """Return True for the path of a broker's record of losses. It must be below :data:`BROKERS`."""
    return path[len(BROKERS) + 1 :] == (_LOST,)


def record_in(value: Any) -> LossRecord:
    """Parse a record. Anything else counts as an empty one."""
    try:
        return msgspec.convert(value, LossRecord)
    except msgspec.ValidationError:
        return LossRecord()


class Losses:
    """The losses of one broker. Times without a type are on its steady clock."""

    def __init__(self, state: BrokerState, problem: Problem) -> None:
        self._state: Final = state
        self._problem: Final = problem
        self._recorded = LossRecord()
        self.unrecorded: Final[dict[str, float]] = {}
        """The losses that are not yet in the tree. The empty topic stands for those beyond :data:`MAX_TOPICS`."""
        self._is_writing = False

    def note(self, topic: str, received_at: float) -> None:
        """Note that a message is lost."""
        if topic not in self.unrecorded and len(self.unrecorded) >= MAX_TOPICS:
            topic = ""
        self.unrecorded[topic] = max(received_at, self.unrecorded.get(topic, received_at))

    def on_record(self, change: Change) -> None:
        """Take a record from the tree. This broker's own may be from an earlier run."""
        if change.path[-2] == self._state.host:
            self._recorded = record_in(change.value)

    def write(self, node: Node, now: float) -> None:
        """Add the new losses to the record, and report them."""
        if not self.unrecorded or self._is_writing or not self._state.is_caught_up:
            return
        wall = self._state.view.typed.wall()
        times = {topic: wall - timedelta(seconds=now - lost_at) for topic, lost_at in self.unrecorded.items()}
        others = times.pop("", None)
        self._recorded = self._recorded.merged(LossRecord(times, others))
        self._is_writing = True
        value = msgspec.to_builtins(self._recorded, builtin_types=(datetime,))
        write = Put(BROKERS / (self._state.host, _LOST), value)
        node.write([write], EXACT, partial(self._on_written, dict(self.unrecorded)))

    def _on_written(self, written: Mapping[str, float], outcome: WriteResult, why: str) -> None:
        self._is_writing = False
        if outcome is WriteResult.LOST:
            return
        for topic, lost_at in written.items():
            if self.unrecorded[topic] == lost_at:
                del self.unrecorded[topic]
        example = next(iter(written))[:200] or "some topics"
        where = example if len(written) == 1 else f"{example} and other topics"
        cause = "too many were waiting for the node, or the broker could not keep them across its restart"
        self._problem(MESSAGES_LOST, MESSAGES_LOST, f"messages to {where} are lost: {cause}")
