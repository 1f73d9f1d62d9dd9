"""Each Debian package on its own release and architecture, with only its declared dependencies. QEMU emulates the CPU.

The packages are unpacked, not installed: their scripts would need QEMU to be registered with the kernel.
"""

from __future__ import annotations

import platform
import re
import shutil
from functools import partial
from pathlib import Path

import pytest

from distribution.commands import ROOT, run, source_date
from distribution.deb import MACHINES, PYTHON_MINOR, Target, build_deb
from tests.package.debian import SUITES
from tests.package.podman import PROOF, Podman, eventually

pytestmark = [*PROOF, pytest.mark.needs("qemu-aarch64-static")]

CPUS = {"amd64": "max", "arm64": "cortex-a72"}  # that of the Raspberry Pi 4
IMPORT_AGENTS = """
import importlib, pkgutil, platform, kvagents
for module in pkgutil.walk_packages(kvagents.__path__, "kvagents."):
    if not module.name.endswith("__main__"):
        importlib.import_module(module.name)
print(platform.machine(), platform.python_version())
"""


def unpack_system(deb: Path, target: Target, root: Path) -> None:
    depends = re.sub(r"\(.*?\)| ", "", run("dpkg-deb", "--field", deb, "Depends"))
    options = ("--variant=extract", f"--architectures={target.arch}", f"--include=base-files,{depends}")
    run("mmdebstrap", *options, SUITES[target.release], root)
    run("dpkg-deb", "--extract", deb, root)


@pytest.mark.parametrize("arch", MACHINES)
@pytest.mark.parametrize("release", PYTHON_MINOR)
def test_agents_load_and_nodes_replicate(podman: Podman, dist: Path, tmp_path: Path, release: str, arch: str) -> None:
    target, (machine, _), root = Target(release, arch), MACHINES[arch], tmp_path / "root"
    unpack_system(build_deb(next(dist.glob("*.whl")), target, tmp_path, source_date(ROOT)), target, root)
    shutil.copy(shutil.which(f"qemu-{machine}-static"), root / "qemu")
    emulator = () if machine == platform.machine() else ("/qemu", "-cpu", CPUS[arch])
    python = (*emulator, "/opt/kvnode/bin/python")
    node = (*python, "/usr/bin/kv", "node", "run")
    options = ("--detach", "--network=none", "--env=HOME=/tmp", "--rootfs")
    host = podman("run", *options, root, *node, "--name=attic", "--data=/tmp/attic")
    kv = partial(podman, "exec", host, *python, "/usr/bin/kv")
    try:
        assert podman("exec", host, *python, "-c", IMPORT_AGENTS).startswith(f"{machine} {target.python}.")
        eventually(kv, "set", "home.temp", "21.5")
        kv("cluster", "secure", "--yes")
        kv("cluster", "lock")
        (root / "tmp/shed").mkdir(mode=0o700)
        kv("cluster", "invite", "shed", "--file=/tmp/shed/invitation")
        shed = ("--name=shed", "--data=/tmp/shed", "--listen=127.0.0.1:27600", "--peer=127.0.0.1:27590")
        podman("exec", "--detach", host, *node, *shed)
        assert eventually(kv, "get", "home.temp", "--node=unix:/run/kvnode/shed.sock") == "21.5"
    finally:
        podman("rm", "--force", "--time=0", host)
