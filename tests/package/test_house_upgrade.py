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
from tests.package.test_house_units import check_rule_of, log_in_eva
from tests.support.releases import COMMITS, LAST_RELEASE, upcoming_version

pytestmark = [*PROOF, pytest.mark.needs("git:history")]
DROP_IN = "echo [Unit] | install -D -m 644 /dev/stdin /etc/systemd/system/kvnode-$(uname -n).service.d/override.conf"
ENTRIES = {
    "home.wet": False,
    "agent.gpio.attic.pump": {"line": "relay", "mode": "write", "dest": "home.pump", "src": True},
    "agent.gpio.attic.contact": {"line": "contact", "dest": "home.contact"},
    "agent.gpio.attic.pulses": {"line": "button", "mode": "count", "interval": 1, "dest": "home.pulses"},
    "agent.gpio.buttons.pump": {"line": "valve", "dest": "home.pump.set"},
    "agent.rules.house.drain": {"in": "home", "while": "wet", "do": {"pump": True}, "else": {"pump": False}},
}


def released_package(release: str, folder: Path, *options: str) -> Path:
    """Build the downloads of a release with its own code and scripts, and return the package."""
    folder.mkdir()
    run("git", "archive", "--output", folder / "source.tar", COMMITS[release])
    run("tar", "--extract", "--file", "source.tar", cwd=folder)
    build = (sys.executable, "-m", "distribution.dist", "--debian", "12", "--arch", native().arch)
    run(*build, *options, cwd=folder, SOURCE_DATE_EPOCH=source_date(ROOT))
    return next(folder.glob(f"dist/kvnode_{release}-*.deb"))


@pytest.fixture(scope="module")
def packages(dist: Path, tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    released = released_package(LAST_RELEASE, tmp_path_factory.mktemp("packages") / "released")
    return released, later_package(dist, upcoming_version())


@pytest.fixture
def old_host(new_host: Callable[[str], Host], packages: tuple[Path, Path], tmp_path: Path) -> Callable[[str], Host]:
    """Makes hosts with the last release, whose /mnt/later.deb is the upcoming one."""
    for package, name in zip(packages, ("kvnode.deb", "later.deb"), strict=True):
        shutil.copy(package, tmp_path / name)
    return new_host


def test_a_house_is_upgraded(old_host: Callable[[str], Host], tmp_path: Path) -> None:
    """The attic has a unit for each program, and the cellar is compact."""
    release, upcoming = LAST_RELEASE, upcoming_version()
    hosts = {"attic": {"gpio": {}}, "cellar": {"node": {"peer": f"{ADDRESSES['attic']}:27590"}}}
    (tmp_path / "house/hosts.yaml").write_text(json.dumps({"hosts": hosts, "address": HOUSE_ADDRESS}))
    attic, cellar = old_host("attic"), old_host("cellar")
    attic("kv up /mnt/house --install; kv cluster invite cellar --file /mnt/cellar.invitation")
    cellar("kv up /mnt/house --install --compact --invitation /mnt/cellar.invitation")
    check_rule(cellar, attic)
    attic("kv set home.note kept; kv backup /mnt/attic.tar")
    attic.pulse(7)

    for host, other in ((cellar, attic), (attic, cellar)):
        key = host(f"cat /var/lib/kvnode/{host.name}/key.pem")
        agents = json.loads(host(f"kv get @.house.hosts.{host.name}"))["agents"]
        host(DROP_IN)
        host(f"kv status | grep -x 'version {release}'")
        said = host("apt-get install -y /mnt/later.deb")
        assert "the house restarts" in said
        assert "override.conf" in said
        eventually(host, f"kv status | grep -x 'version {upcoming}'")
        eventually(host, f"kv status | grep '{other.name}.*linked'")
        eventually(host, f"kv get @.house.health.{host.name}")
        eventually(other, f"kv status | grep '{host.name}.*linked.*{upcoming}'")
        eventually(host, "! systemctl list-jobs | grep kv")
        assert host.programs() == {"address", *agents}
        assert host(f"cat /var/lib/kvnode/{host.name}/key.pem") == key
        eventually(host, "kv doctor | grep 'override.conf no longer applies'; rm -r /etc/systemd/system/kvnode-*.d")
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


@pytest.mark.parametrize("options", ["", "--compact"])
def test_a_house_in_a_terminal_is_upgraded(old_host: Callable[[str], Host], tmp_path: Path, options: str) -> None:
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    attic = old_host("attic")
    start = f"systemd-run --unit=terminal --property=KillMode=mixed --setenv=HOME=$HOME kv up /mnt/house {options}"

    def sh(script: str) -> str:
        return eventually(attic, f"export KV_NODE=unix:$HOME/.local/state/kvnode/attic.sock; {script}")

    attic(start)
    sh("kv set home.wet true; test $(kv get home.contact) = true; kv set home.note kept")
    keys = sh("cat ~/.local/state/kvnode/attic/key.pem ~/.config/kvnode/admin/key.pem")
    attic.pulse(7)
    attic(f"systemctl stop terminal; apt-get install -y /mnt/later.deb; {start}")
    sh(f"kv status | grep -x 'version {upcoming_version()}'; kv doctor")
    sh("kv set home.wet false; test $(kv get home.contact) = false")
    assert sh("kv get home.note; kv get home.pulses").split() == ["kept", "7"]
    assert sh("cat ~/.local/state/kvnode/attic/key.pem ~/.config/kvnode/admin/key.pem") == keys


def test_a_user_s_services_are_upgraded(old_host: Callable[[str], Host], tmp_path: Path) -> None:
    attic = old_host("attic")
    eva = log_in_eva(attic, tmp_path)
    eva("kv up house --install; kv set home.note kept")
    attic("apt-get install -y /mnt/later.deb")
    eventually(eva, f"kv status | grep -x 'version {upcoming_version()}'")
    check_rule_of(eva)
    assert eva("cd .config/systemd/user; ls *.service; kv get home.note").split() == ["kvhouse-attic.service", "kept"]


def test_services_without_a_house_are_upgraded(old_host: Callable[[str], Host]) -> None:
    """The attic has the pins and the admin key, and the cellar the rules. Both record, and the cellar goes first."""
    upcoming = upcoming_version()
    attic, cellar = old_host("attic"), old_host("cellar")
    attic("kv node install --secure --yes; kv cluster invite cellar --file /mnt/cellar.invitation")
    cellar(f"kv node install --invitation /mnt/cellar.invitation --peer {ADDRESSES['attic']}:27590")
    for path, value in ENTRIES.items():
        attic(f"kv set {path} '{json.dumps(value)}'")
    attic("for name in attic buttons; do kv agent install gpio $name --chip sim:127.0.0.1:21617; done")
    attic("kv agent install series house")
    for kind in ("rules", "series"):
        cellar(f"kv agent install {kind} house")
        eventually(attic, f"kv agent admit {kind} house | grep {kind}-house-cellar")
        cellar(f"kv agent install {kind} house")
    check_rule(cellar, attic)

    cellar("systemctl stop kvagent-series-house")
    for count, total in ((3, "3"), (4, "7")):
        attic.pulse(count)
        attic.until("home.pulses", total)
    assert "kv cluster upgrade" in cellar("apt-get install -y /mnt/later.deb; systemctl start kvagent-series-house")
    check_rule(cellar, attic)
    has_missed_point = "kv series query home.pulses --format csv | grep -E ',3(\\.0)?(,|$)'"
    eventually(attic, has_missed_point)

    attic("apt-get install -y /mnt/later.deb")
    rows = json.loads(attic("kv cluster upgrade --format json"))
    assert {(row["node"], row["before"], row["after"]) for row in rows} == {
        (name, LAST_RELEASE, upcoming) for name in ("attic", "cellar")
    }
    check_rule(cellar, attic)
    eventually(attic, "kv doctor | grep 'kv agent admit gpio buttons'", timeout_s=60)
    attic("kv agent admit gpio buttons")
    for host in (attic, cellar):
        eventually(host, "kv doctor")

    attic.power_off()
    eventually(cellar, has_missed_point)


def test_a_house_signs_the_new_right_of_a_wall_button(old_host: Callable[[str], Host], tmp_path: Path) -> None:
    buttons = {"chip": "sim:127.0.0.1:21617"}
    agents = {"gpio.buttons": buttons, "gpio.buttons.pump": ENTRIES["agent.gpio.buttons.pump"]}
    (tmp_path / "house/hosts.yaml").write_text(json.dumps({"hosts": {"attic": {}}, "agents": agents}))
    attic = old_host("attic")
    attic("kv up /mnt/house --install")
    has_right = "kv may gpio-buttons read @.sources.home.pump"
    assert attic(f"{has_right} || true").startswith("no")
    attic("apt-get install -y /mnt/later.deb")
    eventually(attic, f"kv status | grep -x 'version {upcoming_version()}'")
    eventually(attic, has_right)
    check_rule(attic, attic)
    eventually(attic, "kv doctor")
