"""The helper of the Debian package under real systemd, sudo, cron and ssh, and through an upgrade and the removal."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.package.debian import Debian
from tests.package.podman import PROOF, Podman, eventually, image_with
from tests.package.test_deb import copy_packages

pytestmark = PROOF
HELPER = "kvnode.cli.launcher.[h]elper"
"""A pattern for pgrep that does not match the shell that contains it."""
IS_WARM = """#!/bin/sh
# Succeeds if a helper runs the command: the launcher then imports no parser.
! PYTHONPROFILEIMPORTTIME=1 kv "$@" 2>&1 | grep -q asyncclick
"""
WARM_UP = """#!/bin/sh
until is-warm get home.temp; do :; done
"""
SET_UP = """
install /mnt/is-warm /mnt/warm-up /usr/local/bin
apt-get install -y /mnt/first.deb
kv node install --name attic
KV_HELPER=0 kv set home.temp 21.5
useradd --create-home --password '*' eva
echo 'eva ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/eva
runuser -u eva -- sh -ec 'cd; mkdir .ssh; ssh-keygen -q -N "" -f .ssh/id_rsa; cp .ssh/id_rsa.pub .ssh/authorized_keys'
"""
SSH = "runuser -u eva -- ssh -o StrictHostKeyChecking=accept-new -o LogLevel=error"
WITH_SPY = "PYTHONPROFILEIMPORTTIME=1"
"""The variable of is-warm. A command needs it to get the same helper."""


class Machine:
    """A container with systemd and a node, which has only a loopback interface."""

    def __init__(self, podman: Podman, container: str) -> None:
        self._podman = podman
        self._container = container

    def __call__(self, script: str) -> str:
        return self._podman("exec", self._container, "sh", "-ec", script)

    def as_eva(self, script: str, *options: str) -> str:
        """Run a script in a login session of its own."""
        return self(f"{SSH} {' '.join(options)} eva@127.0.0.1 {shlex.quote(script)}")

    def wait_for_no_helper(self) -> None:
        eventually(self, f"! pgrep -af {HELPER}", timeout_s=60)


@pytest.fixture(scope="module")
def installed(debian: Debian, dist: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    podman = debian.podman
    folder = tmp_path_factory.mktemp("helper")
    packages = ("sudo", "cron", "openssh-server", "libpam-systemd", "dbus", "procps")
    image = image_with(podman, folder, *packages, base=debian.image)
    copy_packages(dist, folder, debian.target)
    (folder / "is-warm").write_text(IS_WARM)
    (folder / "warm-up").write_text(WARM_UP)
    container = debian.boot(image, folder)
    machine = Machine(podman, container)
    eventually(machine, "systemctl is-active ssh cron")
    machine(SET_UP)
    yield machine
    podman("rm", "--force", "--time=0", container)


@pytest.fixture
def machine(installed: Machine) -> Machine:
    installed("rm -rf /tmp/kvnode-helper-* /run/user/*/kvnode-helper-*")
    installed.wait_for_no_helper()
    return installed


def test_a_unit_has_its_own_helper_which_ends_with_it(machine: Machine) -> None:
    run = "systemd-run --wait --pipe --quiet --collect"
    for _ in range(3):  # as from a timer
        assert machine(f"{run} --unit=single sh -c 'kv get home.temp; ! pgrep -f {HELPER}'") == "21.5"
    script = f"warm-up; grep -l /loop.service /proc/$(pgrep -of {HELPER})/cgroup"
    assert machine(f"{run} --unit=loop sh -ec {shlex.quote(script)}")
    machine(f"! pgrep -af {HELPER}")


@pytest.mark.parametrize("setting", ["ExitType=cgroup", "KillMode=process", "KillMode=mixed"])
def test_a_helper_does_not_outlast_a_unit_of_any_kind(machine: Machine, setting: str) -> None:
    machine(f"timeout 100 systemd-run --wait --collect --property={setting} warm-up")
    machine.wait_for_no_helper()


def test_a_service_stops_cleanly_although_it_runs_commands_meanwhile(machine: Machine) -> None:
    trap = "kv set home.state stopping; kv set home.state stopped; exit 0"
    script = f"trap '{trap}' TERM; warm-up; env {WITH_SPY} kv watch home.state & wait"
    machine(f"systemd-run --unit=follower --property=TimeoutStopSec=60 sh -c {shlex.quote(script)}")
    eventually(machine, "journalctl --unit=follower | grep 'up to date'")
    assert machine(f"pgrep -cf {HELPER}") == "2"
    machine(f"systemctl stop follower; ! systemctl is-failed follower && ! pgrep -af {HELPER}")
    assert machine("kv get home.state") == "stopped"


def test_a_sandboxed_unit_uses_no_helper(machine: Machine) -> None:
    script = f"for n in 1 2 3; do kv get home.temp; done; ! pgrep -f {HELPER}"
    output = machine(f"systemd-run --wait --pipe --quiet --property=DynamicUser=yes sh -c {shlex.quote(script)}")
    assert output.split() == ["21.5"] * 3


def test_sudo_gets_a_helper_of_root_and_lends_no_rights(machine: Machine) -> None:
    machine("kv set home.note --string hello")
    script = f"""set -e
        sudo warm-up; warm-up
        ps -o user= -p "$(pgrep -d, -f {HELPER})" | sort -u
        sudo env {WITH_SPY} kv get home.note --file /etc/by-root 2>/dev/null
        env {WITH_SPY} kv get home.note --file by-eva 2>/dev/null
        stat -c %U /etc/by-root by-eva
        env {WITH_SPY} kv get home.note --file /etc/by-eva 2>&1 | grep '^kv:'
        sudo -u nobody sh -c 'for n in 1 2 3; do kv get home.temp; done'
    """
    lines = machine.as_eva(script, "-tt").splitlines()
    assert lines == ["eva", "root", "root", "eva", "kv: /etc/by-eva: Permission denied", *["21.5"] * 3]
    machine.wait_for_no_helper()


def test_ctrl_c_reaches_a_worker_through_ssh_and_sudo(machine: Machine) -> None:
    remote = f"sudo warm-up; trap : INT; sudo env {WITH_SPY} kv watch home.temp 2>/dev/null; echo code $?"
    typist = f"until grep -qs 'up to date' /tmp/screen; do sleep 0.1; done; pgrep -cf {HELPER} >/tmp/count"
    keys = f"{typist}; printf '\\003'; until grep -q code /tmp/screen; do sleep 0.1; done"
    machine(f"({keys}) | {SSH} -tt eva@127.0.0.1 {shlex.quote(remote)} >/tmp/screen")
    assert "code 0" in machine("cat /tmp/screen")
    assert machine("cat /tmp/count") == "2"


def test_ssh_returns_at_once_and_its_session_closes(machine: Machine) -> None:
    for _ in range(3):
        assert machine.as_eva("kv get home.temp") == "21.5"
        machine(f"! pgrep -af {HELPER}")
    assert machine.as_eva("warm-up; ls $XDG_RUNTIME_DIR/kvnode-helper-*").endswith(".sock\nlast")
    machine.wait_for_no_helper()
    eventually(machine, 'test -z "$(loginctl list-sessions --no-legend)"', timeout_s=60)


def test_the_jobs_of_cron_share_a_helper_that_does_not_delay_their_end(machine: Machine) -> None:
    job = "if is-warm get home.temp; then echo warm; else echo cold; warm-up; fi >>log"
    machine(f"echo '* * * * * eva PATH=/usr/local/bin:/usr/bin; {job}' >/etc/cron.d/reader")
    eventually(machine, "grep warm ~eva/log", timeout_s=200)
    machine("rm /etc/cron.d/reader")
    assert machine("head -2 ~eva/log").split() == ["cold", "warm"]
    eventually(machine, 'test "$(pgrep -cix cron)" = 1', timeout_s=30)
    machine("systemctl stop cron")  # it leaves the processes of its jobs alone
    machine.wait_for_no_helper()


def test_an_upgrade_and_the_removal_end_the_helpers(machine: Machine) -> None:
    def start_helper() -> None:
        machine("systemd-run --uid=eva --working-directory=/ sh -c 'warm-up; exec sleep infinity'")
        eventually(machine, "grep '00010000.*kvnode-helper-1000' /proc/net/unix")

    start_helper()
    machine("apt-get install -y /mnt/later.deb")
    machine.wait_for_no_helper()
    assert machine("warm-up; kv --version") == "kvnode 99.0.0"
    start_helper()
    machine("apt-get remove -y kvnode")
    machine.wait_for_no_helper()
    machine("test ! -e /opt/kvnode; apt-get install -y /mnt/later.deb")
