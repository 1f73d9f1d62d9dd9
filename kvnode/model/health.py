"""The health report of a host, at ``@.house.health.HOST``. Pure.

``kv up`` writes it whenever it changes, and once a minute. It also keeps an open error for each of its problems. The
node derives its readiness, its metrics, its fitness to lead and the findings of ``kv doctor`` from it. Times are
seconds since 1970.
"""

from __future__ import annotations

from typing import Any, Final, Self

import msgspec

from kvnode.core.path import Path
from kvnode.data.text.plural import counted

HEALTH: Final = Path(("@", "house", "health"))
PROGRAM_FAILED: Final = "program_failed"
"""The code of the errors about programs, which are below ``@.errors.host.HOST``."""
STALE_FILES: Final = "stale_files"
"""The key at ``@.house.hosts.HOST`` that says that the host's own files differ from those of the last apply."""
REPORT_EVERY_S: Final = 60.0
OVERDUE_S: Final = 2.5 * REPORT_EVERY_S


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
