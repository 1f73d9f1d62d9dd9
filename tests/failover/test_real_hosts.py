"""Real hosts die in turn, under real devices: ``make proof-failover``. RUNS sets how often each fault strikes."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.failover.losses import SET_UPS
from tests.support.releases import LAST_RELEASE, unpacked
from tests.support.zigbee2mqtt import NEEDS


def run_apart(capfd: pytest.CaptureFixture[str], *words: str) -> None:
    """Run a module in namespaces of its own, and show the steps that it reports."""
    apart = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    with capfd.disabled():
        done = subprocess.run([*apart, sys.executable, "-m", *words], stderr=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium")
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("hosts", [2, 3])
def test_any_one_host_can_die(hosts: int, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.tour", str(hosts), os.environ.get("RUNS", "5"))


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium")
@pytest.mark.timeout(1200)
def test_rules_on_adopted_devices_go_on(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.adopted", os.environ.get("RUNS", "5"))


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium")
@pytest.mark.timeout(600)
def test_a_host_without_a_cable_stops_trusting_its_readings(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.cut_off")


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium", "mkfs.ext4", "fsfreeze")
@pytest.mark.timeout(1200)
def test_a_lead_whose_disk_fails_gives_way(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.failing_disks", os.environ.get("RUNS", "5"))


@pytest.mark.proof
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "git:history")
@pytest.mark.timeout(900)
def test_a_running_house_is_upgraded_host_by_host(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.upgrade", LAST_RELEASE, str(unpacked(LAST_RELEASE, tmp_path)))


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.timeout(900)
def test_the_owner_is_told_what_the_loss_of_a_host_costs(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.advice")


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium", "nft", "dhcpcd", "dnsmasq")
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("part", ["programs", "links", "routers", "dhcp", "load"])
def test_a_host_that_is_ill_gives_way(part: str, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.ill_hosts", part, os.environ.get("RUNS", "5"))


@pytest.mark.proof
@pytest.mark.needs("unshare", "nsenter", "ip", "chromium")
@pytest.mark.timeout(900)
@pytest.mark.parametrize("set_up", SET_UPS)
def test_what_is_said_to_stop_with_a_host_stops_and_all_else_goes_on(set_up: str, capfd) -> None:
    run_apart(capfd, "tests.failover.losses", set_up)


@pytest.mark.proof
@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.timeout(900)
def test_the_rehearsal_leaves_all_clients_online_and_nothing_to_resolve(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.rehearsal")


@pytest.mark.proof
@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("part", ["founder", "dead", "hasty"])
def test_a_host_can_leave(part: str, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.leaving", part)


@pytest.mark.proof
@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.timeout(1200)
def test_a_planned_handover_changes_nothing(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.handover", "planned")


@pytest.mark.proof
@pytest.mark.needs("unshare", "nsenter", "ip", "git:history")
@pytest.mark.timeout(900)
@pytest.mark.parametrize("older", ["none", "attic", "cabin"])
def test_a_metered_host_leads_last(older: str, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.handover", "metered", older, str(unpacked(LAST_RELEASE, tmp_path)))
