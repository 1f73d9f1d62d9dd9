"""Two hosts that the Debian package of the last release has installed are upgraded as upgrade.md says."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from distribution.commands import ROOT, run, source_date
from tests.package.hosts import ADDRESSES, HOUSE_ADDRESS, Host, check_rule
from tests.package.podman import PROOF, eventually
from tests.package.test_deb import later_package, native
from tests.support.releases import COMMITS, LAST_RELEASE, upcoming_version

pytestmark = PROOF


def released_package(release: str, folder: Path) -> Path:
    """Build the package of a release with its own code and scripts."""
    folder.mkdir()
    run("git", "archive", "--output", folder / "source.tar", COMMITS[release])
    run("tar", "--extract", "--file", "source.tar", cwd=folder)
    build = (sys.executable, "-m", "distribution.dist", "--debian", "12", "--arch", native().arch)
    run(*build, cwd=folder, SOURCE_DATE_EPOCH=source_date(ROOT))
    return next(folder.glob(f"dist/kvnode_{release}-*.deb"))


@pytest.mark.needs("git:history")
def test_a_house_is_upgraded(new_host: Callable[[str], Host], dist: Path, tmp_path: Path) -> None:
    release = LAST_RELEASE
    shutil.copy(released_package(release, tmp_path / "released"), tmp_path / "kvnode.deb")
    upcoming = upcoming_version()
    shutil.copy(later_package(dist, upcoming), tmp_path / "later.deb")
    hosts = {"attic": {"gpio": {}}, "cellar": {"node": {"peer": f"{ADDRESSES['attic']}:27590"}}}
    (tmp_path / "house/hosts.yaml").write_text(json.dumps({"hosts": hosts, "address": HOUSE_ADDRESS}))
    attic, cellar = new_host("attic"), new_host("cellar")
    attic("kv up /mnt/house --install; kv cluster invite cellar --file /mnt/cellar.invitation")
    cellar("kv up /mnt/house --install --invitation /mnt/cellar.invitation")
    check_rule(cellar, attic)
    attic("kv set home.note kept; kv backup /mnt/attic.tar")
    attic.pulse(7)

    for host, other in ((cellar, attic), (attic, cellar)):
        units, pids = host.units(), host.pids()
        host(f"kv status | grep -x 'version {release}'")
        assert "the house restarts" in host("apt-get install -y /mnt/later.deb")
        eventually(host, f"kv status | grep -x 'version {upcoming}'")
        eventually(host, f"kv status | grep '{other.name}.*linked'")
        eventually(host, f"kv get @.house.health.{host.name}")
        eventually(other, f"kv status | grep '{host.name}.*linked.*{upcoming}'")
        eventually(host, "! systemctl list-jobs | grep kv")  # the rules start last
        assert host.pids().isdisjoint(pids)
        assert host.units() == units
        check_rule(cellar, attic)

    for host in (attic, cellar):
        eventually(host, "kv doctor")
        report = json.loads(host(f"kv get @.house.health.{host.name}"))
        assert {one["version"] for name, one in report["programs"].items() if name != "node"} == {upcoming}
    assert cellar("kv get home.note") == "kept"
    assert attic("kv plan /mnt/house").startswith("no changes")
    cellar.until("home.pulses", "7")

    attic.power_off()
    eventually(cellar, f"grep -F {HOUSE_ADDRESS} /proc/net/fib_trie")
    attic.boot()
    check_rule(cellar, attic)
