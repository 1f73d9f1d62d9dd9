"""How the processes of a host are doing, according to whatever runs them, and what that means. Pure but for the files.

The supervisor, the shared process and the upkeep each keep a small file for the watcher beside the node's socket.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvnode.data.system.private_files import replace_file
from kvnode.model.health import BackupHealth

SETTLED_S: Final = 30.0
"""A restarted program counts as sound once it has run for this long."""
SUPERVISED: Final = ".processes.json"
GUESTS: Final = ".guests.json"
UPKEEP: Final = ".upkeep.json"
HUNG: Final = "made no progress"


class Process(msgspec.Struct, frozen=True):
    """A process, or a task in a shared one. `pid` is 0 while it is down, and `started` is on the monotonic clock."""

    pid: int = 0
    started: float = 0.0
    restarts: int = 0
    failure: str = ""
    """How its last run ended, such as "exited with 1". Empty if none has failed."""
    version: str = ""

    def trouble(self, now: float) -> str:
        """Return what is wrong with it, as the rest of a sentence, or an empty text."""
        if not self.failure or (self.pid and now >= self.started + SETTLED_S):
            return ""
        return f"{self.failure}, and was restarted" if self.pid else f"{self.failure}, and is not running"


class Upkeep(msgspec.Struct):
    """The state of a host's backups and keys. After a `failure`, no backup is tried until `retry_at` (monotonic)."""

    backup: BackupHealth | None = None
    failure: str = ""
    retry_at: float = 0.0
    has_admin_key: bool = False
    has_recovery_code: bool = False


_DECODER: Final = msgspec.json.Decoder(dict[str, Process])


def ending(status: int, reason: str = "") -> str:
    """Describe an exit code, or minus the number of a signal. `reason` is what the program itself has said."""
    if reason:
        return f"failed ({reason})"
    return f"was ended by signal {-status}" if status < 0 else f"exited with {status}"


def save(socket: str, suffix: str, note: Mapping[str, Process] | Upkeep) -> None:
    """Replace a file. It is not synced, and a full disk is left for the node to report."""
    with suppress(OSError):
        replace_file(_file(socket, suffix), msgspec.json.encode(note), mode=0o644, is_synced=False)


def load(socket: str, suffix: str) -> dict[str, Process]:
    """Read a file of processes. The result is empty if there is none."""
    try:
        return _DECODER.decode(_file(socket, suffix).read_bytes())
    except (OSError, msgspec.DecodeError):
        return {}


def load_upkeep(socket: str) -> Upkeep:
    """Read the file of the upkeep."""
    try:
        return msgspec.json.decode(_file(socket, UPKEEP).read_bytes(), type=Upkeep)
    except (OSError, msgspec.DecodeError):
        return Upkeep()


def forget(socket: str, suffix: str) -> None:
    """Remove a file."""
    with suppress(OSError):
        _file(socket, suffix).unlink()


@cache
def _file(socket: str, suffix: str) -> FilePath:
    return FilePath(socket).with_suffix(suffix)
