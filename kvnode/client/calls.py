"""Tracks a session's calls from request to reply; see :mod:`.session`. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from kvnode.codec import client_messages as p
from kvnode.codec.client import AnyRequest
from kvnode.transport.wakeups import Completion

from .errors import NOT_DONE, UNKNOWN, KvError, ProtocolError, error, unavailable


class Call(msgspec.Struct, eq=False):
    """A call: the request, its encoded bytes, and its progress.

    `limit` is its deadline on the event loop's clock, and `ended` completes when the call does. A `read` changes
    nothing. `again` means that the call is safe to resend, and `resent` that a connection broke while it was in flight.
    `suspended_s` is how long the machine had been suspended when the call began. A call with a `run` is sent to
    no other run of a node.
    """

    request: AnyRequest
    frame: bytes
    limit: float
    ended: Completion
    read: bool
    again: bool
    sent: bool = False
    resent: bool = False
    answer: p.Answer | None = None
    refusal: p.Fail | None = None
    error: KvError | None = None
    suspended_s: float = 0.0
    run: str = ""

    @property
    def id(self) -> int:
        """The request's ID."""
        return self.request.id

    @property
    def outcome(self) -> str:
        """The outcome to report if no reply arrives."""
        return UNKNOWN if (self.sent or self.resent) and not self.read else NOT_DONE

    def succeed(self, answer: p.Answer) -> None:
        """Complete the call with a reply."""
        self.answer = answer
        if not self.ended.done():
            self.ended.set_result(None)

    def fail(self, err: KvError) -> None:
        """Fail the call with an error."""
        self.error = err
        if not self.ended.done():
            self.ended.set_result(None)


class Calls:
    """The pending calls, oldest first. A call that has been sent gets `grace_s` beyond its deadline."""

    def __init__(self, grace_s: float) -> None:
        self._grace_s: Final = grace_s
        self.by_id: Final[dict[int, Call]] = {}
        """The calls by request ID. The code that completes a call must remove it."""
        self._bytes = 0
        """At least the size of the calls. Those that have ended are subtracted only when the limit is reached."""

    def reserve(self, size: int, most_bytes: int) -> bool:
        """Count a new call of this size, or return False if the calls would exceed `most_bytes`."""
        if self._bytes + size > most_bytes:
            self._bytes = sum(len(call.frame) for call in self.by_id.values())
            if self._bytes + size > most_bytes:
                return False
        self._bytes += size
        return True

    def __iter__(self) -> Iterator[Call]:
        return iter(list(self.by_id.values()))

    def unsent(self) -> Iterator[Call]:
        """Return the calls that are waiting for a connection, or for room in its queue."""
        return (call for call in self.by_id.values() if not call.sent and call.refusal is None)

    def broken(self, where: str, why: str) -> None:
        """Handle a lost connection. Calls in flight are resent if safe; otherwise their outcome is unknown."""
        for call in self:
            if call.sent and call.again:
                call.sent, call.resent = False, True
            elif call.sent:
                del self.by_id[call.id]
                call.fail(unavailable(f"the connection to {where} broke before the answer arrived ({why})", UNKNOWN))

    def fail(self, err: KvError) -> None:
        """Fail all calls with an error."""
        for call in self:
            call.fail(err)
        self.by_id.clear()

    def next_limit(self) -> float:
        """Return the earliest deadline."""
        return min(map(self.limit_of, self.by_id.values()), default=float("inf"))

    def overdue(self, now: float, suspended_s: float = 0.0) -> list[Call]:
        """Remove and return the calls that have timed out. The time that the machine slept during a call counts."""
        late = [call for call in self.by_id.values() if self.limit_of(call) <= now + (suspended_s - call.suspended_s)]
        for call in late:
            del self.by_id[call.id]
        return late

    def limit_of(self, call: Call) -> float:
        """Return the deadline of a call."""
        return call.limit + (self._grace_s if call.sent else 0.0)


def result_of(call: Call) -> p.Answer:
    """Return the reply to a finished call, or raise its error."""
    if call.error is not None:
        raise call.error
    answer = call.answer
    assert answer is not None
    if isinstance(answer, p.Fail):
        if call.resent and answer.code == "cas_failed":
            # The first attempt may have changed the entry.
            raise unavailable("the connection broke, and the write could not be repeated", UNKNOWN)
        raise error(answer.code, answer.message, answer.fields)
    return answer


def done_value(answer: p.Answer) -> Any:
    """Return the value of a Done reply. Raises ProtocolError for any other reply."""
    if not isinstance(answer, p.Done):
        raise unexpected(answer)
    return answer.value


def unexpected(answer: p.Answer) -> ProtocolError:
    """Build the error for a reply of the wrong type."""
    return ProtocolError("protocol_error", f"the node answered with {type(answer).__name__}")
