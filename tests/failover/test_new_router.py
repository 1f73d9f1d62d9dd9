"""The hosts of a house find each other after DHCP has moved them: ``make proof-new_router``."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.failover.test_real_hosts import run_apart
from tests.support.releases import unpacked

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(900),
    pytest.mark.needs("unshare", "nsenter", "ip", "dhcpcd", "dnsmasq"),
]


@pytest.mark.parametrize("way", ["by_name", "by_mdns", "among_bridges"])
def test_one_host_moves_and_then_all(way: str, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.new_router", way)


@pytest.mark.needs("git:history")
@pytest.mark.parametrize("release", ["0.9.0", "1.0.0rc1"])
def test_an_upgrade_heals_a_split(release: str, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, "tests.failover.new_router", "after_an_upgrade", str(unpacked(release, tmp_path)))
