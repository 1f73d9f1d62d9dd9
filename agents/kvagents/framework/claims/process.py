"""Identifies the process behind a claim, so that a restarted agent need not wait for its old lease to run out."""

from __future__ import annotations

import os
import platform
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.claims.claim import Claim
from kvagents.framework.claims.life_lock import LifeLock, boot_id
from kvnode.service.compose import PROGRAM_VARIABLE


@dataclass(frozen=True, slots=True)
class Process:
    """The process of a session. A stand-in for a process, as in a simulation, has no `lock`."""

    host: str
    pid: int
    new_session: Callable[[], str] = field(default=lambda: secrets.token_hex(8), compare=False, repr=False)
    lock: LifeLock | None = field(default=None, compare=False, repr=False)

    @classmethod
    def own(cls, data: FilePath = FilePath("/")) -> Process:
        """Identify this process, and take its lock on the agent's `data` folder."""
        name = platform.node()
        if container := os.environ.get(PROGRAM_VARIABLE):  # earlier releases compare process IDs within one name
            name += f" ({container})"
        return cls(f"{name}/{boot_id()}", os.getpid(), lock=LifeLock(data))

    def signed(self, claim: Claim) -> Claim:
        """Return a claim that names this process."""
        return replace(claim, host=self.host, pid=self.pid, lock=None if self.lock is None else self.lock.id)

    def is_alive(self, claim: Claim) -> bool | None:
        """Return whether a claim's session still runs, or None if this process cannot tell."""
        if self._has_made(claim):
            return claim.session in _RUNNING
        if self.lock is None or claim.lock is None:
            return None
        return self.lock.is_held(claim.lock)

    def knows_dead(self, claim: Claim) -> bool:
        """Return True if a claim's session has certainly ended."""
        return self.is_alive(claim) is False

    def _has_made(self, claim: Claim) -> bool:
        if (claim.host, claim.pid) != (self.host, self.pid):
            return False
        if self.lock is None:
            return True
        return claim.lock is not None and claim.lock.byte == self.lock.id.byte

    def ran_before_boot(self, claim: Claim) -> bool:
        """Return True if a claim names this machine's host name and this data folder, with another boot."""
        (name, _, boot) = self.host.partition("/")
        (its_name, _, its_boot) = claim.host.partition("/")
        if not boot or not its_boot:
            return False
        if name != its_name or boot == its_boot:
            return False
        return self.lock is None or claim.lock is None or self.lock.has_folder_of(claim.lock)


_RUNNING: Final[set[str]] = set()
"""The live sessions of this process, which may run several agents."""


@contextmanager
def running(session: str) -> Iterator[None]:
    """Mark the session as alive within this process for the duration of the block."""
    _RUNNING.add(session)
    try:
        yield
    finally:
        _RUNNING.discard(session)
