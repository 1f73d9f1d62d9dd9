"""Decides which dropped clients are logged, and which are reported as errors. Pure: times are on a steady clock.

Every drop is worth a line, but a client that reconnects at once must not fill the log. An error needs a pattern that
healthy devices do not show. For example, a sensor in deep sleep never says goodbye: at each wake-up, its old connection
has timed out or is taken over.
"""

from __future__ import annotations

import math
from collections import OrderedDict, deque
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session.drop import TAKEN_ELSEWHERE, Drop
from kvnode.model.dialling import host_in

REPEATED: Final = 3
"""This many drops within one of the following times open an error."""
FAULT_S: Final = 3600.0
"""For a client that breaks the protocol or exceeds a limit."""
TWO_ADDRESSES_S: Final = 600.0
"""For an id that moves between addresses."""
BURST_S: Final = 60.0
"""For timeouts, for an id that is taken over from the same address, and for strangers, such as port scanners."""
LOG_EVERY_S: Final = 60.0
"""A client gets one line for each reason in this time."""
MAX_LINES: Final = 30
"""All clients together get this many lines in that time."""
MAX_REMEMBERED: Final = 1_000
MAX_NAME: Final = 100

_ADVICE: Final = {
    Reason.SESSION_TAKEN_OVER: "give each device a client id of its own",
    Reason.PACKET_TOO_LARGE: "make it send smaller messages",
    Reason.KEEP_ALIVE_TIMEOUT: "check its network, or raise its keep-alive interval",
}
_INTENDED: Final = (Reason.ADMINISTRATIVE_ACTION, Reason.SERVER_UNAVAILABLE, Reason.BAD_USER_OR_PASSWORD)
"""These are not the client's doing, or have an error of their own."""


class Verdict(NamedTuple):
    """The line to log and the error to report for a drop. Either may be empty."""

    line: str
    error: str


@dataclass(slots=True)
class _History:
    """One client's drops for one reason."""

    latest: deque[tuple[float, str]] = field(default_factory=lambda: deque(maxlen=REPEATED))
    """Each with its time and the client's address."""
    logged_at: float = -math.inf
    unlogged: int = 0


class Drops:
    """The recent drops of one broker. `address` is the house's, which moves between hosts."""

    def __init__(self, address: str = "") -> None:
        self._address: Final = address
        self._histories: Final[OrderedDict[tuple[str, str], _History]] = OrderedDict()
        self._period_began_at = -math.inf
        self._lines = 0

    def judge(self, drop: Drop, now: float) -> Verdict:
        """Count a drop, and say what to do about it."""
        host = host_in(drop.peer)
        kind_of_reason = drop.why.partition(":")[0]
        key = drop.client or host, kind_of_reason
        history = self._histories.setdefault(key, _History())
        self._histories.move_to_end(key)
        if len(self._histories) > MAX_REMEMBERED:
            self._histories.popitem(last=False)
        is_at_address = bool(self._address) and host_in(drop.dialled) == self._address
        has_followed_address = is_at_address and drop.why.endswith(TAKEN_ELSEWHERE)
        if not has_followed_address:
            history.latest.append((now, host))
        name = f"the client {drop.client[:MAX_NAME]!r}" if drop.client else "a client"
        subject = f"{name} at {host}" if host else name
        error = ""
        if not has_followed_address and _is_repeated(drop, history, now):
            error = f"the broker keeps dropping {subject}: {drop.why}"
            if drop.reason in _ADVICE:
                error += f"; {_ADVICE[drop.reason]}"
        return Verdict(self._line(f"dropped {subject}: {drop.why}", history, now), error)

    def _line(self, line: str, history: _History, now: float) -> str:
        if now - self._period_began_at >= LOG_EVERY_S:
            self._period_began_at = now
            self._lines = 0
        if now - history.logged_at < LOG_EVERY_S or self._lines > MAX_LINES:
            history.unlogged += 1
            return ""
        self._lines += 1
        if self._lines > MAX_LINES:
            history.unlogged += 1
            return f"more than {MAX_LINES} clients were dropped within a minute; the others are not logged"
        if history.unlogged:
            line += f" (and {history.unlogged} more that were not logged)"
        history.logged_at = now
        history.unlogged = 0
        return line


def _is_repeated(drop: Drop, history: _History, now: float) -> bool:
    if len(history.latest) < REPEATED or drop.reason in _INTENDED or drop.is_explained:
        return False
    if drop.reason == Reason.SESSION_TAKEN_OVER:
        addresses = {host for _, host in history.latest}
        within_s = TWO_ADDRESSES_S if len(addresses) > 1 else BURST_S
    elif drop.reason == Reason.KEEP_ALIVE_TIMEOUT or not (drop.client or drop.was_admitted):
        within_s = BURST_S
    else:
        within_s = FAULT_S
    first_at, _ = history.latest[0]
    return now - first_at <= within_s
