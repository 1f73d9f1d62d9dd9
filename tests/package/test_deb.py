"""The Debian package from installation to removal, under systemd in a small Debian without a network."""

from __future__ import annotations

import json
import re
import shutil
import sys
from functools import cache, partial
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, build_python, run, source_date
from distribution.deb import Target, build_deb
from tests.package.debian import Debian
from tests.package.podman import PROOF, eventually

pytestmark = PROOF


def native() -> Target:
    return Target("12", run("dpkg", "--print-architecture"))


def wheel_with_version(source: Path, version: str, out: Path) -> Path:
    project = source / "pyproject.toml"
    project.write_text(re.sub(r'(?m)^version = ".*"', f'version = "{version}"', project.read_text(), count=1))
    run(sys.executable, "-m", "build", "--wheel", "--no-isolation", "--outdir", out, source)
    return next(out.glob(f"*-{version}-*.whl"))


@cache
def later_package(dist: Path, version: str = "99.0.0", target: Target | None = None) -> Path:
    """Build the same code with a later version."""
    folder = dist / version
    folder.mkdir(exist_ok=True)
    run("tar", "--extract", "--file", next(dist.glob("*[0-9].tar.gz")), cwd=folder)
    wheel = wheel_with_version(next(folder.glob("kvnode-*")), version, folder)
    return build_deb(wheel, target or native(), folder, source_date(ROOT))


@cache
def first_package(dist: Path, target: Target) -> Path:
    """Return the package from `dist`, or build one from its wheel for another release."""
    if target == native():
        return next(dist.glob("*.deb"))
    folder = dist / f"debian-{target.release}"
    folder.mkdir()
    return build_deb(next(dist.glob("*.whl")), target, folder, source_date(ROOT))


def copy_packages(dist: Path, folder: Path, target: Target | None = None) -> None:
    """Provide first.deb, and the same code with version 99.0.0 as later.deb."""
    target = target or native()
    shutil.copy(first_package(dist, target), folder / "first.deb")
    shutil.copy(later_package(dist, target=target), folder / "later.deb")


def test_a_second_build_has_the_same_checksums(dist: Path, tmp_path: Path) -> None:
    _, wheel = build_python(ROOT, tmp_path)
    build_deb(wheel, native(), tmp_path, source_date(ROOT))
    assert run("sha256sum", "--check", "--ignore-missing", dist / "SHA256SUMS", cwd=tmp_path).count("OK") == 3


def test_install_extend_upgrade_and_remove(debian: Debian, dist: Path, tmp_path: Path) -> None:
    copy_packages(dist, tmp_path, debian.target)
    sh = partial(debian.podman, "exec", debian.boot(debian.image, tmp_path), "sh", "-ec")

    with pytest.raises(BuildError, match="installation made with pip"):
        sh("mkdir /opt/kvnode; touch /opt/kvnode/pyvenv.cfg; dpkg -i /mnt/first.deb")
    assert "kv node install" in sh("rm -r /opt/kvnode; apt-get install -y /mnt/first.deb")
    sh("kv plugins --check; kv demo")
    sh("kv node install --name attic; kv set home.temp 21.5")

    sh("cd /mnt; kv agent new boiler")
    for version in ("1.0.0", "1.1.0"):
        plugin = wheel_with_version(tmp_path / "kvnode-agent-boiler", version, tmp_path)
        assert f"kvnode-agent-boiler {version}" in sh(f"umask 077; kv plugins add /mnt/{plugin.name}")
    assert sh("find /opt/kvnode -name '*boiler*'; find /usr/local/lib/kvnode -name '*-1.0.0*'") == ""
    sh("kv agent install boiler house")
    eventually(sh, "kv plugins --cluster | grep 'boiler/house.*running.*1.1.0'")

    assert "kv cluster upgrade" in sh("apt-get install -y /mnt/later.deb")
    (row,) = json.loads(sh("kv cluster upgrade --format json"))
    assert (row["after"], row["state"]) == ("99.0.0", "restarted")
    assert sh("kv get home.temp") == "21.5"
    pid = sh("systemctl show --property=MainPID --value kvagent-boiler-house")
    eventually(sh, f"kv get @.status.agent.boiler.house --format json | grep -w {pid}")

    sh("apt-get remove -y kvnode; apt-get install -y /mnt/later.deb")
    assert sh("systemctl is-enabled kvnode-attic kvagent-boiler-house").split() == ["enabled", "enabled"]
    assert eventually(sh, "kv get home.temp") == "21.5"

    assert "boiler" not in sh("kv plugins remove kvnode-agent-boiler >/dev/null; kv plugins")
    sh("apt-get purge -y kvnode")
    assert sh("systemctl list-units --no-legend --state=active,activating 'kv*'") == ""
    sh("test ! -e /opt/kvnode; test ! -L /usr/bin/kv; test ! -e /usr/local/lib/kvnode")
    sh("test -s /var/lib/kvnode/attic/kv.sqlite; test -s /etc/kvnode/attic.yaml")
