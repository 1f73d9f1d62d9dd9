"""A small Debian with systemd, in a container that shares this process's network and its Python. Needs root."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Final

from bench.server import Missing
from tests.agents.hass.proof.install import CACHE
from tests.package.debian import small_debian
from tests.package.podman import BASE, Podman, eventually

_GROUPS: Final = Path("/sys/fs/cgroup")
_INIT: Final = f"""
for top in {_GROUPS}/cpu {_GROUPS}/cpuacct; do
    mount -o remount,bind,rw $top && mkdir -p $top$(sed -n 's/.*name=systemd://p' /proc/self/cgroup)
done
cat /proc/sys/kernel/random/uuid >/run/boot_id && mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
for sandboxed in /run/systemd/system/kvnode-.service.d /run/systemd/system/kvagent-.service.d \\
    /run/systemd/system/kvhouse-.service.d; do
    mkdir -p $sandboxed
    printf '%s\\n' [Service] BindReadOnlyPaths=/run/boot_id:/proc/sys/kernel/random/boot_id >$sandboxed/boot.conf
done
exec /lib/systemd/systemd
"""
"""As on a real machine, each boot has its own ID, and systemd can set CPU weights, even in control groups version 1."""
_UNIT: Final = """\
[Service]
ExecStart={command}
WorkingDirectory={folder}
Environment=HOME=/root
[Install]
WantedBy=multi-user.target
"""


def prepare_debian() -> None:
    """Build Debian, once. Raises Missing if it cannot run here."""
    if os.geteuid() or not all(map(shutil.which, ("podman", "runc", "mmdebstrap"))):
        raise Missing("systemd runs in a container, which needs root, podman, runc and mmdebstrap")
    small_debian()


class Machine:
    """A running machine that sees `folder` at the same path. With `cores`, such as "0", it runs only on those."""

    def __init__(self, folder: Path, cores: str = "") -> None:
        self._folder: Final = folder
        self._podman: Final = Podman(CACHE / "podman", os.getpid())
        if not self._podman("images", "--quiet", BASE):
            self._podman("import", small_debian(), BASE)
        # systemd needs SYS_ADMIN to set up the sandboxes of the services.
        options = ("--systemd=always", "--cap-add=SYS_ADMIN", "--network=host", f"--cpuset-cpus={cores}")
        programs = [f"--volume={binaries.parent}:{binaries.parent}:ro" for binaries in CACHE.glob("*/bin")]
        files = (f"--volume={folder}:{folder}", f"--workdir={folder}")
        self._id: Final = self._podman("create", *options, *programs, *files, BASE, "sh", "-c", _INIT)
        self.boot()
        self.wait_for_boot()
        self.run("chmod", "a+rx", *map(str, CACHE.parents))

    def run(self, *command: str) -> str:
        """Run a command as root, and return its output."""
        return self._podman("exec", self._id, *command)

    def add_service(self, name: str, *command: str) -> None:
        """Run a program now and at each boot, without a sandbox."""
        unit = self._folder / f"{name}.service"
        unit.write_text(_UNIT.format(command=" ".join(command), folder=self._folder))
        self.run("systemctl", "enable", "--now", str(unit))

    def boot(self) -> None:
        """Switch it on, without waiting for its services."""
        self._podman("start", self._id)
        self._pid = int(self._podman("inspect", "--format={{.State.Pid}}", self._id))

    def wait_for_boot(self) -> None:
        """Wait until systemd has started all services."""
        eventually(self.run, "systemctl", "is-active", "multi-user.target")

    def shut_down(self) -> None:
        """Stop all services, and switch it off."""
        self._podman("stop", "--time=120", self._id)

    def cut_power(self) -> None:
        """Kill all its processes at once."""
        self._podman("kill", self._id)
        self._podman("wait", self._id)

    def remove(self) -> None:
        """Remove it with its disk."""
        self._podman("rm", "--force", "--time=0", self._id)

    def services(self) -> dict[str, int]:
        """Return the main process of each service that runs Python, by the service's name."""
        pids = {}
        for pid in Path(f"/proc/{self._pid}/task/{self._pid}/children").read_text().split():
            if Path(f"/proc/{pid}/exe").readlink().is_relative_to(CACHE):
                groups = Path(f"/proc/{pid}/cgroup").read_text().split()
                pids[next(Path(group).stem for group in groups if group.endswith(".service"))] = int(pid)
        return pids

    def cpu_s(self) -> float:
        """Return the CPU time since the boot, including that of systemd and of processes that have ended."""
        group = f"libpod_parent/libpod-{self._id}"
        if (_GROUPS / "cpuacct").exists():  # control groups of version 1
            return int((_GROUPS / "cpuacct" / group / "cpuacct.usage").read_text()) / 1e9
        return int((_GROUPS / group / "cpu.stat").read_text().split()[1]) / 1e6
