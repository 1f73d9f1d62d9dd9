"""Checks logins against a password file. Keys are derived in a worker thread, and guessing is throttled."""

from __future__ import annotations

import logging
import os
from collections import OrderedDict
from collections.abc import Callable
from hashlib import blake2b
from pathlib import Path as FilePath
from typing import Final

from anyio import CapacityLimiter, to_thread

from kvagents.mqtt.codec import Connect
from kvagents.mqtt.files import read_logins
from kvagents.mqtt.passwords import SALT_BYTES, Hash, PasswordFileError, parse_password_file
from kvnode.data.system.backoff import backoff_s

log: Final = logging.getLogger(__name__)

FREE_TRIES: Final = 5
"""Consecutive failures allowed per address and user before logins are throttled."""
FIRST_WAIT_S: Final = 1.0
LONGEST_WAIT_S: Final = 60.0
MOST_REMEMBERED: Final = 10_000
MOST_WAITING: Final = 100
"""Maximum number of logins queued for the worker. Further ones are refused."""


class PasswordFile:
    """A password file that is reloaded when it changes. Not thread-safe."""

    def __init__(self, path: FilePath) -> None:
        self._path: Final = path
        self._stamp: tuple[int, int] | None = None
        self._users: dict[str, Hash] = {}
        self._dummy: Final = Hash.of(b"", os.urandom(SALT_BYTES))
        self._secret: Final = os.urandom(32)
        self._verified: set[bytes] = set()
        """Keyed hashes of verified logins, so that a wave of reconnects needs no key derivation."""

    def load(self) -> dict[str, Hash]:
        """Return the current users. Raises OSError or PasswordFileError."""
        found = self._path.stat()
        stamp = (found.st_mtime_ns, found.st_size)
        if stamp != self._stamp:
            self._verified.clear()
            self._users = parse_password_file(read_logins(self._path))
            self._stamp = stamp
        return self._users

    def check(self, name: str, password: bytes) -> bool:
        """Verify a user's password. Takes just as long for an unknown user."""
        try:
            users = self.load()
        except (OSError, PasswordFileError) as error:
            log.error("cannot read the password file, keeping the previous users: %s", error)
            users = self._users
        key = blake2b(name.encode() + b"\0" + password, key=self._secret).digest()
        if key in self._verified:
            return True
        found = users.get(name)
        is_valid = (found or self._dummy).fits(password) and found is not None
        if is_valid and len(self._verified) < MOST_REMEMBERED:
            self._verified.add(key)
        return is_valid


class Logins:
    """Authenticates clients by user name and password. `check` verifies them and may block."""

    def __init__(self, check: Callable[[str, bytes], bool], clock: Callable[[], float]) -> None:
        self._check: Final = check
        self._clock: Final = clock
        self._worker: Final = CapacityLimiter(1)
        self._waiting = 0
        self._failures: OrderedDict[tuple[str, str], tuple[int, float]] = OrderedDict()
        """Consecutive failures and the earliest time of the next attempt, by address and user."""

    async def __call__(self, packet: Connect, peer: str, *, overheard: bool = False) -> str | None:
        """See :class:`~.server.Login`."""
        name, password = packet.username, packet.password or b""
        if not name:
            return None
        place = (peer.rpartition(":")[0], name)
        count, until = self._failures.get(place, (0, 0.0))
        if self._clock() < until or self._waiting >= MOST_WAITING:
            return None
        self._waiting += 1
        try:
            is_valid = await to_thread.run_sync(self._check, name, password, limiter=self._worker)
        finally:
            self._waiting -= 1
        if not is_valid:
            self._failed(place, count + 1)
            return None
        self._failures.pop(place, None)
        return name

    def _failed(self, place: tuple[str, str], count: int) -> None:
        wait_s = backoff_s(count - FREE_TRIES, FIRST_WAIT_S, LONGEST_WAIT_S) if count >= FREE_TRIES else 0.0
        self._failures[place] = (count, self._clock() + wait_s)
        self._failures.move_to_end(place)
        if len(self._failures) > MOST_REMEMBERED:
            self._failures.popitem(last=False)
        log.warning("login refused", extra={"peer": place[0], "user": place[1], "failures": count})
