"""The package's proofs again, on Debian 13 under systemd 257, as on Raspberry Pi OS."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.package.debian import RIGHTS, Debian
from tests.package.podman import PROOF, Podman, eventually
from tests.package.test_deb import copy_packages, test_install_extend_upgrade_and_remove  # noqa: F401
from tests.package.test_deb_helper import *  # noqa: F403  # all its tests and fixtures, also future ones

pytestmark = PROOF


@pytest.fixture(scope="module")
def debian(podman: Podman) -> Debian:
    newer = Debian(podman, "13")
    newer.import_image()
    return newer


def test_a_container_without_sys_ptrace_is_noticed(debian: Debian, tmp_path: Path) -> None:
    rights = tuple(right for right in RIGHTS if right != "SYS_PTRACE")
    with pytest.raises(AssertionError, match="behaves as on Debian 12"):
        debian.boot(debian.image, tmp_path, rights)


def test_services_use_the_keys_that_root_puts_into_mapped_folders(debian: Debian, dist: Path, tmp_path: Path) -> None:
    copy_packages(dist, tmp_path, debian.target)
    sh = partial(debian.podman, "exec", debian.boot(debian.image, tmp_path), "sh", "-ec")
    sh("umask 077; apt-get install -y /mnt/first.deb; kv node install --name attic; kv set home.temp 21.5")
    sh("umask 077; kv cluster secure --yes; kv agent install rules house")
    for unit in ("kvnode-attic", "kvagent-rules-house"):
        sh(f"systemctl restart {unit}")
        pid = sh(f"systemctl show --property=MainPID --value {unit}")
        eventually(sh, f"grep idmapped /proc/{pid}/mountinfo")
    eventually(sh, f"kv get @.status.agent.rules.house --format json | grep -w {pid}")
    assert sh("kv get home.temp") == "21.5"

    sh("umask 077; cd /root; kv init house; kv up house --install")  # the house takes the mapped folders over
    assert sh("kv get home.temp; cd /etc/systemd/system; ls kv*.service").split() == ["21.5", "kvhouse-attic.service"]
    eventually(sh, "kv doctor")
