"""A private Podman for the proofs, with a small Debian as its only image. It needs root, but no image registry."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from distribution.commands import ROOT, run
from tests.package.hosts import new_host  # noqa: F401  # a fixture
from tests.package.podman import BASE, Podman


def small_debian() -> Path:
    """Debian 12 with systemd and the package's dependencies, without pip. It trusts the same CAs as this machine."""
    archive = ROOT / "build/debian-12.tar"
    if not archive.exists():
        archive.parent.mkdir(exist_ok=True)
        hooks = (
            "sync-in /usr/local/share/ca-certificates /usr/local/share/ca-certificates",
            'chroot "$1" update-ca-certificates',
            r'printf "[global]\ncert = /etc/ssl/certs/ca-certificates.crt\n" > "$1/etc/pip.conf"',
        )
        options = ("--variant=apt", "--include=ca-certificates,python3.11,systemd,tzdata")
        partial = archive.with_stem("partial")
        run("mmdebstrap", *options, *(f"--customize-hook={hook}" for hook in hooks), "bookworm", partial)
        partial.rename(archive)
    return archive


@pytest.fixture(scope="session")
def podman() -> Iterator[Podman]:
    """Images stay in build/ as a cache; containers, volumes and the network namespace go."""
    assert os.geteuid() == 0, "the container proofs need root"
    with subprocess.Popen(["unshare", "--net", "sh", "-c", "ip link set lo up; echo; cat"], **_PIPES) as namespace:
        namespace.stdout.readline()
        engine = Podman(ROOT.joinpath("build/podman").resolve(), namespace.pid)  # its store remembers the path
        if not engine("images", "--quiet", "--filter", f"reference={BASE}"):
            engine("import", "--change", f"ENV PATH={_PATH}", small_debian(), BASE)
        try:
            yield engine
        finally:
            engine("rm", "--all", "--force", "--time=0")
            engine("volume", "prune", "--force")


_PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@pytest.fixture(scope="session")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The output of `make dist` for Debian 12 on this architecture."""
    out = tmp_path_factory.mktemp("dist")
    arch = run("dpkg", "--print-architecture")
    run(sys.executable, "-m", "distribution.dist", "--out", out, "--debian", "12", "--arch", arch)
    return out
