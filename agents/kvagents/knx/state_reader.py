"""Reads the state of a point at intervals, and reports the loss of a device that has stopped answering.

For example, a thermometer has answered a read request, so its address is among the bus's ``answers``. An hour later it
is unplugged. The next request gets no answer, nor do two more. The point then has an error and is ``lost``, until an
answer or a telegram of the thermometer arrives.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvagents.framework import Failed, Link
from kvagents.knx.answers import Answers
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import address_text
from kvnode.model.needs import Need

ANSWER_S: Final = 2.0
TRIES: Final = 3
"""An address is lost when this many requests in a row have each gone unanswered for `ANSWER_S`."""


class StateReader:
    """Requests the value at `address` for a point. Without `answers`, silence means nothing."""

    __slots__ = (
        *("_address", "_answers", "_bus", "_link", "_point"),
        *("_end_poll", "_failures", "_is_known_alive", "_unanswered", "is_lost"),
    )

    def __init__(
        self,
        point: KnxPoint,
        link: Link,
        bus: KnxConnection,
        address: int,
        answers: Answers | None,
        need: Callable[[], Need],
    ) -> None:
        self._point: Final = point
        self._link: Final = link
        self._bus: Final = bus
        self._address: Final = address
        self._answers: Final = answers
        self._failures = 0
        self._unanswered = 0
        self._is_known_alive = False
        """True from a telegram that has ended a loss until the next answer."""
        self.is_lost = False
        self._end_poll: Callable[[], None] | None = bus.keep_reading(address, self._next_read_s, need=need)

    def end(self) -> None:
        """Stop reading."""
        self.read_in(None)
        self._end_poll = None

    def read_in(self, delay_s: float | None) -> None:
        """Move the next request. With None, there is none."""
        if self._end_poll is not None:
            self._end_poll()
            self._end_poll = self._bus.keep_reading(self._address, self._next_read_s, delay_s)

    def heard_device(self, *, is_answer: bool) -> None:
        """Note a telegram that only the point's device can have sent."""
        if self._answers is None:
            return
        was_lost = self.is_lost
        was_awaited = self._unanswered > 0
        self.is_lost = False
        self._unanswered = 0
        if was_lost:
            self._link.works(self._point.path)
        if is_answer:
            self._is_known_alive = False
            self._answers.add(self._address, self._link)
            self.read_in(self._interval_s())
        elif was_lost:
            self._is_known_alive = True
            self.read_in(0.0)
        elif was_awaited and not self._is_known_alive:
            self.read_in(self._interval_s())

    def _next_read_s(self, error: Failed | None) -> float | None:
        """Note that a request has been sent, or has failed, and return the time until the next."""
        link = self._link
        if error is not None:
            self._failures += 1
            link.failed(self._point.path, error.code, error.message, error.severity)
            return link.policy.delay_s(self._failures, link.random)
        self._failures = 0
        if self._answers is None:
            return self._interval_s()
        if self._address in self._answers:
            return self._await_answer(self._answers)
        if not self._answers.is_loaded:
            self._answers.when_loaded(self._ask_again_if_silent)
            self._unanswered = 1
        return self._interval_s()

    def _await_answer(self, answers: Answers) -> float | None:
        self._unanswered += 1
        if self._unanswered <= TRIES:
            return ANSWER_S
        if self._is_known_alive:  # so its read flag has been cleared
            self._is_known_alive = False
            self._unanswered = 0
            answers.discard(self._address, self._link)
            return self._interval_s()
        self.is_lost = True
        message = f"{address_text(self._address)} has stopped answering read requests"
        self._link.failed(self._point.path, "no_answer", message)
        return max(ANSWER_S, self._link.policy.delay_s(self._unanswered, self._link.random))

    def _ask_again_if_silent(self) -> None:
        if self._answers is None or self._address not in self._answers:
            self._unanswered = 0
        elif self._unanswered:
            self.read_in(ANSWER_S)

    def _interval_s(self) -> float | None:
        every_s = self._point.read_s
        return every_s * (0.9 + 0.2 * self._link.random()) if every_s else None
