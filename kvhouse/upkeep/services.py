"""Asks systemd how the services of a host are doing."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from typing import Final

import anyio

from kvhouse.upkeep.processes import HUNG, Process, ending
from kvnode.service.manager import version_in

ASK_EVERY_S: Final = 60.0
"""While all processes live, systemd is asked this rarely."""
ANSWER_S: Final = 20.0
STOPPED_S: Final = 5.0
"""A service that is stopped for a shorter time is being restarted or removed."""
_PROPERTIES: Final = (
    "Id,LoadState,ActiveState,Result,MainPID,NRestarts,StatusText,ExecMainStatus,ExecMainStartTimestampMonotonic"
)


class Services:
    """The services in `units`, which has the unit of each process. `systemctl` is the start of that command."""

    def __init__(self, systemctl: Sequence[str], units: Mapping[str, str]) -> None:
        self._systemctl: Final = systemctl
        self._names: Final = {unit: name for name, unit in units.items()}
        self._known: dict[str, Process] = {}
        self._stopped_at: Final[dict[str, float]] = {}
        self._ask_at = 0.0

    async def look(self) -> dict[str, Process]:
        """Return the processes by name. If systemd does not answer, they are as they last were."""
        now = time.monotonic()
        if now >= self._ask_at or not all(_lives(one.pid) for one in self._known.values()):
            with anyio.move_on_after(ANSWER_S):
                command = [*self._systemctl, "show", f"--property={_PROPERTIES}", *self._names]
                self.take((await anyio.run_process(command, check=False)).stdout.decode(errors="replace"), now)
        return self._known

    def take(self, shown: str, now: float) -> dict[str, Process]:
        """Take the output of ``systemctl show``, and return the processes."""
        known = {}
        for block in shown.split("\n\n"):
            unit = {key: value for key, _, value in (line.partition("=") for line in block.splitlines())}
            name = self._names.get(unit.get("Id", ""))
            if name is not None and unit.get("LoadState") != "not-found":
                known[name] = self._process(name, unit, now)
        self._known = known
        self._ask_at = now + ASK_EVERY_S
        return known

    def _process(self, name: str, unit: Mapping[str, str], now: float) -> Process:
        is_active = unit.get("ActiveState") == "active"
        restarts, status = int(unit.get("NRestarts") or 0), unit.get("StatusText", "")
        failure = _failure(unit)
        if not failure and restarts:  # systemd forgets the result at the next start
            failure = self._known.get(name, Process()).failure or "ended"
        if unit.get("ActiveState") != "inactive":
            self._stopped_at.pop(name, None)
        elif now >= self._stopped_at.setdefault(name, now) + STOPPED_S:
            failure = "was stopped"
        return Process(
            pid=int(unit.get("MainPID") or 0) if is_active else 0,
            started=int(unit.get("ExecMainStartTimestampMonotonic") or 0) / 1e6,
            restarts=restarts,
            failure=failure,
            version=version_in(status),
        )


def _failure(unit: Mapping[str, str]) -> str:
    code, status = int(unit.get("ExecMainStatus") or 0), unit.get("StatusText", "")
    match unit.get("Result", "success"):
        case "success":
            return ""
        case "watchdog":
            return HUNG
        case "exit-code":
            return ending(code, "" if version_in(status) else status)
        case "signal" | "core-dump":
            return ending(-code)
        case "oom-kill":
            return "ran out of memory"
        case other:
            return ending(code, other)


def _lives(pid: int) -> bool:
    return bool(pid) and os.path.exists(f"/proc/{pid}")
