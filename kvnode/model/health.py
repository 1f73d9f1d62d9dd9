"""The health report of a host, at ``@.house.health.HOST``. Pure.

``kv up`` writes it whenever it changes, and once a minute. It also keeps an open error for each of its problems. The
node derives its readiness, its metrics, its fitness to lead and the findings of ``kv doctor`` from it. Times are
seconds since 1970.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any, Final, Self

import msgspec

from kvnode.core.path import Path
from kvnode.data.text.plural import counted

HEALTH: Final = Path(("@", "house", "health"))
PROGRAM_FAILED: Final = "program_failed"
"""The code of the errors about programs, which are below ``@.errors.host.HOST``."""
STALE_FILES: Final = "stale_files"
"""The key at ``@.house.hosts.HOST`` that says that the host's own files differ from those of the last apply."""
OWN_MACHINE: Final = "to keep such a program running, move it to a separate machine"
REPORT_EVERY_S: Final = 60.0


class ProgramHealth(msgspec.Struct, frozen=True):
    """One program. `problem` is a sentence while it is down, or has only just been restarted."""

    problem: str = ""
    restarts: int = 0
    version: str = ""
    """The release that it runs, if that is known."""
    keeps_failing: bool = False
    """True if a restart has not helped. The election then moves its work to another host."""


class BackupHealth(msgspec.Struct, frozen=True):
    """The nightly backups. `last` is the time of the newest good one, or 0."""

    folder: str
    last: float = 0.0
    is_beside_data: bool = False
    """True if the folder is on the same disk as the host's data."""
    problem: str = ""


class Gateway(msgspec.Struct, frozen=True):
    """A program such as Zigbee2MQTT that runs on a host, with the numbers of devices and rules that need it."""

    name: str
    devices: int
    rules: int

    def __str__(self) -> str:
        return f"{self.name} (with {counted(self.devices, 'device')} and {counted(self.rules, 'rule')})"


class Cause(StrEnum):
    """The reason for which something stops with a host."""

    PINNED = "pinned"
    RUNS_THERE = "runs_there"
    DIALS = "dials"
    UNSERVED = "unserved"
    LAST_HOLDER = "last_holder"


_BECAUSE: Final[dict[str, tuple[str, str]]] = {
    Cause.PINNED: ("no other host runs it", "no other host runs them"),
    Cause.RUNS_THERE: ("it runs there", "they run there"),
    Cause.DIALS: ("it connects to that host's own address", "they connect to that host's own address"),
    Cause.UNSERVED: ("the next broker would not admit it", "the next broker would not admit them"),
    Cause.LAST_HOLDER: ("no other host can take the house's address", "no other host can take the house's address"),
}


class Loss(msgspec.Struct, frozen=True):
    """The things that stop with a host for one :class:`Cause`, such as "Home Assistant" and "20 devices"."""

    names: tuple[str, ...]
    cause: str
    remedy: str

    def sentence(self, host: str) -> str:
        """Say what stops without `host`, and why."""
        *others, last = self.names
        subject = f"{', '.join(others)} and {last}" if others else last
        of_one, of_several = _BECAUSE.get(self.cause, ("it needs that host", "they need that host"))
        if others or last.endswith(" devices"):
            return f"without {host}, {subject} stop, because {of_several}"
        return f"without {host}, {subject} stops, because {of_one}"


class HostHealth(msgspec.Struct, frozen=True):
    """A host's programs by name, the release that is installed there, and its backups unless they are turned off."""

    seen: float
    installed: str
    programs: dict[str, ProgramHealth]
    backup: BackupHealth | None = None
    gateways: tuple[Gateway, ...] = ()
    """Those that stop with the host. A house of one host lists none."""
    has_admin_key: bool = False
    has_recovery_code: bool = False
    """True while the file with the recovery code is still on the host."""
    losses: tuple[Loss, ...] = ()
    """All that stops with the host, including its gateways."""
    lacking: tuple[str, ...] = ()
    """The programs that run without one of their files. The election avoids them, like those that keep failing."""
    every: float = REPORT_EVERY_S
    """The interval of reports, which is longer if they cross a metered link."""

    def what_stops(self) -> tuple[Loss, ...]:
        """Return the losses. Up to release 0.8, a report has only gateways."""
        if self.losses or not self.gateways:
            return self.losses
        return (Loss(tuple(map(str, self.gateways)), Cause.RUNS_THERE, OWN_MACHINE),)

    def value(self) -> dict[str, Any]:
        """Return the value of the entry."""
        value: dict[str, Any] = msgspec.to_builtins(self)
        return value

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse the value of an entry. Return None for anything else."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return None

    def problems(self) -> list[str]:
        """Return a sentence for each process that does not work."""
        return list(dict.fromkeys(one.problem for one in self.programs.values() if one.problem))

    def outdated(self) -> dict[str, str]:
        """Return the release of each program that does not run the installed one."""
        return {name: one.version for name, one in self.programs.items() if one.version not in ("", self.installed)}
