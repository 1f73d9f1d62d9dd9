"""A private Podman for the proofs, with a small Debian as its only image. It needs root, but no image registry."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from distribution.commands import ROOT, run
from tests.package.debian import Debian
from tests.package.hosts import new_host  # noqa: F401  # a fixture
from tests.package.podman import Podman


@pytest.fixture(scope="session")
def podman() -> Iterator[Podman]:
    """Images stay in build/ as a cache; containers, volumes and the network namespace go."""
    assert os.geteuid() == 0, "the container proofs need root"
    with subprocess.Popen(["unshare", "--net", "sh", "-c", "ip link set lo up; echo; cat"], **_PIPES) as namespace:
        namespace.stdout.readline()
        engine = Podman(ROOT.joinpath("build/podman").resolve(), namespace.pid)  # its store remembers the path
        Debian(engine, "12").import_image()
        try:
            yield engine
        finally:
            engine("rm", "--all", "--force", "--time=0")
            engine("volume", "prune", "--force")


_PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}


@pytest.fixture(scope="module")
def debian(podman: Podman) -> Debian:
    """The release that the package's proofs run on. test_debian_13.py replaces it."""
    return Debian(podman, "12")


@pytest.fixture(scope="session")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The output of `make dist` for Debian 12 on this architecture."""
    out = tmp_path_factory.mktemp("dist")
    arch = run("dpkg", "--print-architecture")
    run(sys.executable, "-m", "distribution.dist", "--out", out, "--debian", "12", "--arch", arch)
    return out
