"""Machines with Docker that have no clone, and install kvnode from the Debian package and the Compose archive."""

from __future__ import annotations

import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest

from distribution.commands import run
from distribution.dist import pack, write_building_compose
from tests.package.docker_files import CACHE
from tests.package.docker_machines import USER_ID, Machine, Switch
from tests.package.docker_user import User
from tests.package.test_deb import later_package


class Downloads(NamedTuple):
    package: Path
    archive: Path

    @classmethod
    def in_folder(cls, dist: Path) -> Downloads:
        return cls(next(dist.glob("*.deb")), next(dist.glob("*-compose.tar.gz")))


def later_downloads(dist: Path, version: str, work: Path) -> Downloads:
    """Build the same code with a later version, as `make dist` does without a registry."""
    package = later_package(dist, version)
    (source,) = (folder for folder in package.parent.glob("kvnode-*") if folder.is_dir())
    run(sys.executable, "-m", "build", "--sdist", "--no-isolation", "--outdir", work, source)
    write_building_compose(work / "kvnode-compose", work / f"kvnode-{version}.tar.gz")
    return Downloads(package, pack(work / "kvnode-compose", work / f"kvnode-{version}-compose.tar.gz", "0"))


@pytest.fixture
def switch() -> Iterator[Switch]:
    with ExitStack() as stack:
        yield Switch(stack)


def new_machine(name: str, switch: Switch) -> Machine:
    """Boot a machine whose engine has no image."""
    disk = Path(tempfile.mkdtemp(prefix="disk-", dir=CACHE))
    switch.stack.callback(run, "rm", "--recursive", disk)
    machine = Machine(name, switch, disk)
    machine.install_system()
    machine.boot()
    machine.allow_installing()
    machine.allow_sudo()
    return machine


def install_downloads(user: User, downloads: Downloads) -> None:
    """Take the guide's first two steps, in a folder that has only these files."""
    user.machine.sh("rm -rf ./*")
    for file in downloads:
        shutil.copy(file, user.machine.clone)
    run("chown", "--recursive", f"{USER_ID}:{USER_ID}", user.machine.clone)
    user.machine.sh("sudo apt install ./kvnode_*.deb", input="y\n")
    user.type("tar -xf kvnode-*-compose.tar.gz -C ~")
    user.project = user.machine.home / "kvnode-compose"
