"""Installs services as systemd units, of the system or of a user."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from kvnode.data.system.kind_files import servers_of
from kvnode.service import install
from kvnode.service.errors import USAGE, ServiceError
from kvnode.service.install import InstallPlan, is_below_home
from kvnode.service.installed_unit import InstalledUnit, typed, typed_systemctl
from kvnode.service.installer import Installer, Service
from kvnode.service.local_servers import StopGuard, in_user_session
from kvnode.service.unit import AgentUnit, Unit
from kvnode.service.whereabouts import code, sudo


class SystemdInstaller(Installer):
    """Writes units, and has systemctl start them."""

    def services(self) -> list[InstalledUnit]:
        """Read the units."""
        units = []
        for pattern in ("kvnode-*.service", "kvagent-*.service", "kvhouse-*.service"):
            for file in sorted(self.places.units.glob(pattern), key=lambda file: (file.name.count("-"), file.name)):
                with suppress(OSError):
                    units.append(InstalledUnit(self.places, file.name))
        return units

    def node_name(self, wanted: str | None) -> str | None:
        """Allow any name. The default is that of the only installed node."""
        nodes = self.nodes()
        return nodes[0].node if wanted is None and len(nodes) == 1 else wanted

    def check_node(self, *, is_secured: bool, has_own_files: bool, invites: bool) -> None:
        """Allow all options."""

    def check_file(self, service: Service, option: str, file: str) -> None:
        """Refuse a file outside the folder of a system service, which has a user of its own."""
        folder = self.places.agents / service.folder
        if not self.places.user and not Path(file).is_relative_to(folder):
            way = f"move {file} there, or add --user"
            raise ServiceError(f"{option}: a system service keeps its files in {folder}: {way}", USAGE)

    def check_can_start(self) -> None:
        """Refuse unless systemd is running."""
        if not install.RUNNING.is_dir():
            raise ServiceError("systemd is not running; use --no-start to only write the files", USAGE)

    def plan_node(self, name: str, config: Path, ports: Sequence[str], *, start: bool, restart: bool) -> InstallPlan:
        """Plan the node's unit."""
        devices = ["serial"] if ports else []
        command = _kv("node", "run", "--config", str(config.absolute()))
        unit = Unit(name, command, self.places.user, homes=_needs_homes(), devices=devices, groups=_groups())
        hints = [sudo("status", "--node", f"unix:/run/kvnode/{name}.sock")]
        if self.places.user:
            hints = ["loginctl enable-linger, to keep it running after you log out", "kv status"]
        return self._plan(unit, hints, start=start, restart=restart)

    def plan(self, service: Service, *, start: bool, hints: Sequence[str] = ()) -> InstallPlan:
        """Plan the unit of an agent or a server."""
        command = _kv(*service.words)
        if self.places.user or service.needs_data:
            command += ["--data", str(self.places.agents / service.folder)]
        servers = servers_of(service.kind) if service.name else []
        guard = StopGuard(service.folder, servers)
        unit = AgentUnit(
            service.kind,
            service.name,
            command,
            user=self.places.user,
            homes=_needs_homes(),
            devices=service.devices,
            groups=_groups(),
            by=service.by,
            after_start=guard.command(service.unit) if servers else (),
            environment={"XDG_STATE_HOME": self.places.state.parent} if self.places.user else {},  # for plug-ins
        )
        if self.places.user:
            hints = ["loginctl enable-linger: lets it run while you are not logged in", *hints]
            hints += guard.how_to_install(in_user_session())
        return self._plan(unit, hints, start=start, restart=True)

    def _plan(self, unit: Unit | AgentUnit, hints: Sequence[str], *, start: bool, restart: bool) -> InstallPlan:
        file = self.places.units / unit.file_name
        commands = self.places.starting(unit.file_name, start=start)
        if start and restart and file.exists():
            commands.append(self.places.systemctl("restart", unit.file_name))
        return InstallPlan([(file, unit.text())], commands, hints)

    async def carry_out(self, plan: InstallPlan, *, start: bool, words: Sequence[str]) -> InstallPlan:
        """Write the unit, and run systemctl."""
        install.carry_out(plan, self.places, start=start, words=words)
        return plan

    def remove(self, unit: str, what: str, keep: Sequence[Path]) -> tuple[dict[str, Any], str]:
        """Disable the unit, and remove it."""
        return install.remove(self.places, unit, what, keep)

    def how_to_start(self) -> str | None:
        """Return the command that starts the installed nodes."""
        names = [node.name for node in self.nodes()]
        return typed_systemctl(self.places, "start", *names) if names else None

    def how_to_add(self, kind: str, name: str) -> str:
        """Install the agent if the node is installed, and run it by hand otherwise."""
        if self.nodes():
            return typed(self.places, "agent", "install", kind, name)
        return shlex.join(["kv", "agent", "run", kind, name])


def _kv(*words: str) -> list[str]:
    return [sys.executable, "-m", "kvnode", *words]


def _needs_homes() -> bool:
    return is_below_home(sys.executable, code())


def _groups() -> set[str]:
    import grp  # Windows lacks it, and other commands import this module

    return {group.gr_name for group in grp.getgrall()}
