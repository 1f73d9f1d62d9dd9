"""Limits a host's processes to a share of one core, with a Linux control group. Needs root."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

PERIOD_US: Final = 25_000
"""Short, so that a limited host is slow rather than stopped: on a fifth of a core, it pauses for 20 ms at a time."""
SLOW_WEIGHT: Final = 8
"""A host with less than a core has this many times the usual weight, so that other work cannot reduce its share."""
_VERSION_1: Final = Path("/sys/fs/cgroup/cpu")


class Quota:
    """A new control group, without a limit at first."""

    def __init__(self, name: str) -> None:
        top = _VERSION_1 if _VERSION_1.exists() else _VERSION_1.parent
        self._folder: Final = top / f"kv-hotel-{os.getpid()}-{name}"
        self._folder.mkdir()

    def limit(self, share: float) -> None:
        """Set the share of a core that its processes get together."""
        quota_us = round(share * PERIOD_US)
        weight = SLOW_WEIGHT if share < 1 else 1
        if _VERSION_1.exists():
            (self._folder / "cpu.shares").write_text(str(1024 * weight))
            (self._folder / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (self._folder / "cpu.cfs_quota_us").write_text(str(quota_us))
        else:
            (self._folder / "cpu.weight").write_text(str(100 * weight))
            (self._folder / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")

    def enter(self, command: Sequence[str]) -> list[str]:
        """Return the command line that runs `command` in the group."""
        return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self._folder / "cgroup.procs"), *command]

    def kill(self) -> None:
        """Kill its processes, and wait until they have ended."""
        while pids := (self._folder / "cgroup.procs").read_text().split():
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            self.limit(1.0)  # freeing their memory takes CPU time too
            time.sleep(0.01)  # most are not our children, so they cannot be waited for

    def remove(self) -> None:
        """Remove the group, with any processes that are left."""
        self.kill()
        self._folder.rmdir()
