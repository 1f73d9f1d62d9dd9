"""A house stops in order however its processes are signalled, and restarts as a whole for a new version."""

from __future__ import annotations

import os
import signal
from importlib.metadata import distribution
from pathlib import Path

import pytest

from bench.house.usage import family
from tests.cli.test_upgrade_command import install
from tests.house.plugs import plugs_at
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

HEATER = """
values:
  home.heater:
    kind: switch
    set: true
    mqtt: {topic: zigbee2mqtt/heater, command_topic: zigbee2mqtt/heater/set, fail_safe: false}
"""


@pytest.mark.slow
def test_fail_safe_arrives_when_all_processes_get_sigterm_at_once(real_house: RealHouse) -> None:
    real_house.write(HEATER)
    with real_house.up() as process, plugs_at(real_house) as plugs:
        plugs.announce("0x1", "heater")
        real_house.until("home.heater", False)
        real_house.kv("set", "home.heater", "true")
        for pid in reversed(list(family([process.pid]))):
            os.kill(pid, signal.SIGTERM)
        assert process.wait() == 0
        wait_for(lambda: plugs.commands[-2:] == [b"true", b"false"], "the fail_safe value")


def install_as(site: Path, version: str) -> None:
    install(site, version)
    entry_points = distribution("kvnode").read_text("entry_points.txt")
    (site / f"kvnode-{version}.dist-info/entry_points.txt").write_text(entry_points)


@pytest.mark.proof
def test_kv_cluster_upgrade_restarts_a_house_with_the_new_version(
    real_house: RealHouse, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    install_as(tmp_path / "site", "7.0.0")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"))
    real_house.write("")
    with real_house.up():
        assert "restarted" in real_house.kv("cluster", "upgrade", "--force")
        install_as(tmp_path / "site", "7.1.0")
        assert "7.1.0" in real_house.kv("cluster", "upgrade")
        real_house.until("@.house.health.house", lambda report: report["programs"]["web"]["version"] == "7.1.0")
