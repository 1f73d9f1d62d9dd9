"""Identifies the process behind a claim, so that a restarted agent need not wait for its old lease to run out."""

from __future__ import annotations

import os
import platform
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.claims.claim import Claim
from kvnode.service.compose import PROGRAM_VARIABLE

_BOOT_ID: Final = FilePath("/proc/sys/kernel/random/boot_id")


@dataclass(frozen=True, slots=True)
class Process:
    """The process of a session. Other sessions on the same machine use it to detect a dead holder."""

    host: str
    pid: int
    new_session: Callable[[], str] = field(default=lambda: secrets.token_hex(8), compare=False, repr=False)

    @classmethod
    def own(cls) -> Process:
        """Identify this process. The host name includes the boot, because process IDs restart with each one."""
        boot = _BOOT_ID.read_text().strip() if _BOOT_ID.exists() else ""
        name = platform.node()
        if container := os.environ.get(PROGRAM_VARIABLE):  # containers share that name, but not their process IDs
            name += f" ({container})"
        return cls(f"{name}/{boot}", os.getpid())

    def runs_here(self, claim: Claim) -> bool:
        """Return True if the claim was made by this process."""
        return (claim.host, claim.pid) == (self.host, self.pid)

    def ran_before_boot(self, claim: Claim) -> bool:
        """Return whether a claim names this machine's host name, with another boot."""
        (name, _, boot) = self.host.partition("/")
        (its_name, _, its_boot) = claim.host.partition("/")
        if not boot or not its_boot:
            return False
        return name == its_name and boot != its_boot

    def knows_dead(self, claim: Claim) -> bool:
        """Return whether a claim's process is certainly dead: a local one that has exited, or had our PID."""
        if claim.host != self.host or not claim.pid:
            return False
        if claim.pid == self.pid:
            return claim.session not in _RUNNING
        return not _pid_exists(claim.pid)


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


def _pid_exists(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
