"""Checks passwords and tokens without letting one client stall the others.

Passwords are checked one at a time in a thread, from a bounded queue. A correct password is remembered for ten
minutes, as a keyed hash. Failures slow down the pair of address and name, never a name alone: nobody can lock
others out.
"""

from __future__ import annotations

import secrets
from collections import OrderedDict
from collections.abc import Callable, Mapping
from hashlib import blake2b
from typing import Any, Final

import anyio
import anyio.to_thread

from kvnode.data.clock import SYSTEM, Clock
from kvnode.data.system.backoff import backoff_s
from kvnode.security.logins import find_password, find_token, logins_of
from kvnode.security.trustset import TrustSet

MAX_WAITING: Final = 16
REMEMBERED_S: Final = 600.0
MAX_REMEMBERED: Final = 1024
FIRST_PAUSE_S: Final = 0.5
LONGEST_PAUSE_S: Final = 30.0

Login = Mapping[str, Any]


class TooManyLogins(Exception):
    """The queue of passwords is full, so this one was not checked."""


class Logins:
    """Authenticates logins. `trust` returns the current trust set."""

    def __init__(self, trust: Callable[[], TrustSet | None], clock: Clock = SYSTEM) -> None:
        self._clock: Final = clock
        self._trust: Final = trust
        self._key: Final = secrets.token_bytes(16)
        self._verified: Final[OrderedDict[bytes, tuple[float, Login]]] = OrderedDict()
        self._failures: Final[OrderedDict[tuple[str, str], int]] = OrderedDict()
        self._lock: Final = anyio.Lock()
        self._waiting = 0

    async def check(self, name: str, secret: str, address: str) -> Login | None:
        """Find the user's password or token that matches the secret. Raises TooManyLogins."""
        trust = self._trust()
        if trust is None:
            return None
        place = address.rpartition(":")[0], name
        failures = self._failures.get(place, 0)
        if failures:
            await anyio.sleep(backoff_s(failures - 1, FIRST_PAUSE_S, LONGEST_PAUSE_S))
        try:
            found = await self._check(trust, name, secret)
        except TooManyLogins:
            self._note_failure(place, failures + 1)  # it may have been a guess at a token or a remembered password
            raise
        if found:
            self._failures.pop(place, None)
        else:
            self._note_failure(place, failures + 1)
        return found

    def _note_failure(self, place: tuple[str, str], count: int) -> None:
        self._failures[place] = count
        self._failures.move_to_end(place)
        if len(self._failures) > MAX_REMEMBERED:
            self._failures.popitem(last=False)

    async def _check(self, trust: TrustSet, name: str, secret: str) -> Login | None:
        logins = logins_of(trust, name)
        if token := find_token(logins, secret):
            return token
        mark = blake2b(repr((name, secret, trust.hash)).encode("utf-8", "replace"), key=self._key).digest()
        remembered = self._verified.get(mark)
        if remembered is not None and remembered[0] > self._clock.steady():
            return remembered[1]
        if self._waiting >= MAX_WAITING:
            raise TooManyLogins
        self._waiting += 1
        try:
            async with self._lock:
                found = await anyio.to_thread.run_sync(find_password, logins, secret)
        finally:
            self._waiting -= 1
        if found:
            self._verified[mark] = self._clock.steady() + REMEMBERED_S, found
            if len(self._verified) > MAX_REMEMBERED:
                self._verified.popitem(last=False)
        return found
