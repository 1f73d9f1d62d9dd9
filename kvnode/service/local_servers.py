"""Keeps the servers of a machine, such as owserver, running at a shutdown until the agents have sent ``fail_safe``.

systemd stops a unit before those that it starts after. Ordering an agent, or Docker, after a server would delay its
start, and can close a cycle. So a separate unit, the *stop guard*, is ordered after the servers. It runs no program,
and nothing waits for it to start. At a shutdown, it gives the agents the last call of :mod:`kvnode.service.stop_order`.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

from kvnode.service import install
from kvnode.service.unit import command_text

_MODULE: Final = ("-P", "-m", "kvnode.service.stop_order")
_TRANSIENT_UNITS: Final = Path("/run/systemd/transient")
_NODE_CONTAINER: Final = "kvhost-node-1"


class Manager(NamedTuple):
    """The system service that runs the agents, and the start of a command that runs Python beside them."""

    unit: str
    python: Sequence[str]


DOCKER: Final = Manager("docker.service", ("docker", "exec", _NODE_CONTAINER, "python3"))


def in_user_session() -> Manager:
    """Return the manager of the current user's services."""
    as_user = ("setpriv", f"--reuid={os.geteuid()}", f"--regid={os.getegid()}", "--clear-groups")
    return Manager(f"user@{os.geteuid()}.service", (*as_user, sys.executable))


@dataclass(frozen=True)
class StopGuard:
    """The stop guard of the agent with this `folder`. Units among the `servers` that do not exist are ignored."""

    folder: str
    servers: Sequence[str]

    @property
    def unit(self) -> str:
        """The systemd unit name."""
        return f"kvstop-{self.folder}.service"

    @property
    def is_running(self) -> bool:
        """True if :meth:`command` has been run."""
        return (_TRANSIENT_UNITS / self.unit).exists()

    def command(self, service: str) -> list[str]:
        """Return the command with which root starts the guard of a system `service`, for as long as that runs."""
        settings = (f"PartOf={service}", *self._order(), *_service_lines([sys.executable]))
        options = [f"--property={setting}" for setting in settings]
        return ["systemd-run", "--quiet", "--no-block", "--collect", f"--unit={self.unit}", *options, "true"]

    def how_to_install(self, manager: Manager) -> list[str]:
        """Return the command that installs the guard for good, unless it exists or none of the servers is enabled."""
        file = install.SYSTEM_UNITS / self.unit
        enabled = [server for server in self.servers if any(install.SYSTEM_UNITS.glob(f"*.wants/{server}"))]
        if file.exists() or not enabled:
            return []
        # With the default dependencies, the target would wait for it.
        shutdown = ("DefaultDependencies=no", "Conflicts=shutdown.target", "Before=shutdown.target")
        unit = ("[Unit]", *self._order("basic.target", manager.unit), *shutdown)
        lines = (*unit, "[Service]", *_service_lines(manager.python), "[Install]", "WantedBy=multi-user.target")
        write = f"printf '%s\\n' {shlex.join(lines)} | sudo install -m 644 /dev/stdin {file}"
        why = f"keeps {', '.join(enabled)} up for fail_safe at a shutdown"
        return [f"{write} && sudo systemctl enable --now {self.unit}  # {why}"]

    def _order(self, *others: str) -> list[str]:
        units = dict.fromkeys((*self.servers, *others))
        return [f"Description=kvnode stops {self.folder} before its servers", f"After={' '.join(units)}"]


def _service_lines(python: Sequence[str]) -> list[str]:
    script = f"systemctl is-system-running | grep -qx stopping && {shlex.join([*python, *_MODULE])}"
    return ["Type=oneshot", "RemainAfterExit=yes", f"ExecStop=-{command_text(['/bin/sh', '-c', script])}"]


def ordering_drop_ins() -> Iterator[Path]:
    """Yield the drop-ins that release 1.0.0 advised, which delay the start of Docker or of the users' services."""
    for manager in ("docker", "user@"):
        for file in sorted(install.SYSTEM_UNITS.glob(f"{manager}.service.d/after-*.conf")):
            server = file.stem.removeprefix("after-")
            if os.access(file, os.R_OK) and file.read_bytes() == f"[Unit]\nAfter={server}.service\n".encode():
                yield file
