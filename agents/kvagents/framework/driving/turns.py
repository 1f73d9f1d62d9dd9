"""One writer for each device, decided by the device's agent. Pure.

A claim in an eventually consistent tree cannot exclude a second writer. The device's agent can, because every setpoint
passes through it. Every ten seconds it publishes a *turn*, a number scoped to its own session, at a path that writers
follow. A writer puts the newest turn it knows, and its own session, in the author of each setpoint. The agent obeys one
writer at a time, as long as that writer has answered a recent turn. After that, the device takes its fail-safe value
and another writer may take over.

A setpoint that was delayed too long, or meant for an earlier session of the agent, therefore has no effect, regardless
of clock skew. Only the agent's own monotonic clock matters.
"""

from __future__ import annotations

import math
import re
from typing import Any, Final, NamedTuple, Self

EVERY_S: Final = 10.0
"""The interval between turns."""
GOOD_S: Final = 29.4
"""How long after its turn a setpoint stays valid: thirty seconds, less an allowance for clock drift."""
_ANSWER: Final = re.compile(
    r"(?P<who>.*) \[(?P<writer>[\w.-]+) answers (?P<session>[\w.-]+):(?P<number>\d+)\]", re.DOTALL
)


def answers_a_turn(author: str) -> bool:
    """Return True if a setpoint by this author names a turn, valid or not."""
    return _ANSWER.fullmatch(author) is not None


class Turn(NamedTuple):
    """A turn: the session of the device's agent, and a number within that session."""

    session: str
    number: int

    def value(self, obeys: str | None) -> dict[str, Any]:
        """The turn as the value of an entry, with the writer that is obeyed at the moment."""
        return {"session": self.session, "turn": self.number, "obeys": obeys}

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse the output of :meth:`value`. Return None for anything else."""
        if not isinstance(value, dict):
            return None
        session = value.get("session")
        number = value.get("turn")
        return cls(session, number) if isinstance(session, str) and isinstance(number, int) else None

    def answered(self, who: str, writer: str) -> str:
        """The author of a setpoint by `who`, whose session is `writer`, that answers this turn."""
        return f"{who} [{writer} answers {self.session}:{self.number}]"


class Turns:
    """The turn state of a device's agent in `session`.

    The agent first sets the device to its fail-safe value. `now` is in monotonic seconds.
    """

    def __init__(self, session: str) -> None:
        self._session: Final = session
        self._given: Final[dict[int, float]] = {}
        self._newest = 0
        self._heard = 0
        self._until = math.inf
        self.writer: str | None = None
        """The session that is obeyed."""

    def give(self, now: float) -> Turn | None:
        """The next turn, if it is time for one."""
        if self._newest and now < self.next_at():
            return None
        self._newest += 1
        self._given[self._newest] = now
        for number in [number for number, at in self._given.items() if now >= at + GOOD_S]:
            del self._given[number]
        return Turn(self._session, self._newest)

    def next_at(self) -> float:
        """Return when the next turn is due."""
        return self._given[self._newest] + EVERY_S if self._newest else -math.inf

    def obeys(self, author: str, now: float) -> bool:
        """Return True if the setpoint that has just arrived from this author is to be carried out."""
        answer = _ANSWER.fullmatch(author)
        if answer is None or answer["session"] != self._session:
            return False
        number = int(answer["number"])
        writer = answer["writer"]
        given = self._given.get(number, -math.inf)
        if now >= given + GOOD_S or now >= self._until:
            return False
        if self.writer not in (None, writer) or (writer == self.writer and number < self._heard):
            return False
        self.writer = writer
        self._heard = number
        self._until = given + GOOD_S
        return True

    def ends(self) -> float:
        """Return when the device must take its fail-safe value; infinity if there is no current writer."""
        return self._until

    def released(self) -> None:
        """Record that the fail-safe value was applied. The next writer to answer is obeyed."""
        self.writer = None
        self._heard = 0
        self._until = math.inf
