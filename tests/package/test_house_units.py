"""``kv up --install`` from the Debian package, under systemd in containers that can reach only each other."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable
from pathlib import Path

from tests.package.hosts import ADDRESSES, HOUSE_ADDRESS, PYTHON, Host, check_rule
from tests.package.podman import PROOF, eventually
from tests.package.test_deb import copy_packages
from tests.support.nodes import wait_for

pytestmark = PROOF


def test_one_host_is_changed_rebooted_and_restored(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    series, secrets = tmp_path / "house/series.yaml", tmp_path / "house/secrets.yaml"
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    wanted = {"gpio/house", "rules/house", "series/house"}
    attic = new_host("attic")
    assert "kvnode attic up" in attic("kv up /mnt/house --install")
    check_rule(attic, attic)
    assert attic.programs() == wanted - {"series/house"}

    processes = attic.processes()
    series.write_text("agents: {series: {keep: 400d}}\n")
    secrets.write_text("series: {db.lan: {password: words}}\n")
    assert "started series/house" in attic("kv apply /mnt/house --yes 2>&1")
    check_rule(attic, attic)
    eventually(attic, "kv series list | grep home.contact", timeout_s=60)
    assert attic.programs() == wanted

    assert "wrote" not in attic("kv up /mnt/house --install")
    assert attic.processes() == processes

    attic.pulse(7)
    assert attic("kv get home.pulses || true") != "7"
    attic.power_off()
    attic.boot()
    attic.until("home.pulses", "7")
    check_rule(attic, attic)
    assert attic.programs() == wanted

    attic("kv set home.note kept; kv backup /mnt/attic.tar")
    attic.power_off()
    spare = new_host("attic")
    spare("kv restore /mnt/attic.tar; kv up /mnt/house --install")
    assert spare("kv get home.note") == "kept"
    assert spare("kv plan /mnt/house") == "no changes"
    spare("grep words /var/lib/kvagents/series-house/secrets.yaml")
    eventually(spare, "kv series list | grep home.contact", timeout_s=60)
    check_rule(spare, spare)
    assert spare.programs() == wanted
    spare.pulse(5)
    spare("kv agent restart gpio house")
    spare.until("home.pulses", "12")

    series.unlink()
    secrets.unlink()
    assert "stopped series/house" in spare("kv apply /mnt/house --yes 2>&1")
    check_rule(spare, spare)
    assert spare.programs() == wanted - {"series/house"}


HEALTH = f"""{PYTHON} -c 'import urllib.request as u; u.urlopen("http://127.0.0.1:27580/healthz")'"""


def test_what_hangs_is_restarted(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install")
    check_rule(attic, attic)
    eventually(attic, "kv doctor | grep 'attic has no backup yet'")
    eventually(attic, f"kv doctor; {HEALTH}")
    for name in ("house", "gpio/house", "web"):
        others = {other: pid for other, pid in attic.processes().items() if other != name}
        attic.freeze(name)
        eventually(attic, f"kv errors | grep 'host.attic.{name.replace('/', '.')} .*made no progress'", timeout_s=20)
        assert attic.processes().items() >= others.items()
        attic(f"if kv doctor || {HEALTH}; then false; fi")
        check_rule(attic, attic)
    eventually(attic, f"kv doctor && {HEALTH}")

    attic("kill -STOP $(systemctl show --property=MainPID --value kvhouse-attic)")
    eventually(attic, "systemctl show --property=NRestarts,SubState kvhouse-attic | grep -cE '=1|=running' | grep -x 2")
    check_rule(attic, attic)


def test_a_hung_holder_of_the_address_is_restarted(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    (tmp_path / "house/hosts.yaml").write_text(f"hosts: {{attic: {{}}}}\naddress: {HOUSE_ADDRESS}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install")
    is_held = f"grep -F {HOUSE_ADDRESS} /proc/net/fib_trie"
    eventually(attic, is_held)
    attic.freeze("address")
    eventually(attic, "kv errors | grep 'host.attic.address .*made no progress'", timeout_s=20)
    eventually(attic, is_held, timeout_s=20)


MQTT_LOGIN = r"""
import socket, sys
fields = b"".join(len(text).to_bytes(2, "big") + text.encode() for text in ("test", "homeassistant", sys.argv[1]))
body = b"\0\4MQTT\4\xc2\0\x3c" + fields
with socket.create_connection((sys.argv[2], 1883), 10) as broker:
    broker.sendall(bytes([0x10, len(body)]) + body)
    assert broker.recv(4) == b"\x20\2\0\0"
    broker.sendall(b"\x82\x14\0\1\0\x0fhomeassistant/#\0")
    while b"/config" not in (received := broker.recv(65536)):
        assert received
"""


def test_the_years_of_a_house(new_host: Callable[[str], Host], dist: Path, tmp_path: Path) -> None:
    """Home Assistant's login, a reboot, the journal, a backup, an upgrade, and removal."""
    copy_packages(dist, tmp_path)
    (tmp_path / "login.py").write_text(MQTT_LOGIN)
    hosts = tmp_path / "house/hosts.yaml"
    hosts.write_text("hosts: {attic: {}}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install")
    check_rule(attic, attic)
    said = attic("kv hass setup 2>&1")
    hosts.write_text(re.search(r"write (hosts: .*) and run kv apply", said)[1])
    attic("kv apply /mnt/house --yes")
    password = re.search(r"Password +(\S+)", said)[1]
    log_in = f"{PYTHON} /mnt/login.py {password} {ADDRESSES['attic']}"
    eventually(attic, log_in)
    attic.power_off()
    attic.boot()
    eventually(attic, log_in)
    programs = attic.programs()
    assert "hass/house" in programs

    attic("systemctl stop chip")
    warning = "journalctl --no-pager --priority=warning --identifier=kvagent-gpio-house --output=cat | grep ^gpio/house"
    eventually(attic, warning)
    attic("systemctl start chip; if journalctl --output=cat --unit='kv*' | grep '^{'; then false; fi")
    attic("kv backup - | tar --list | grep checksums.json")

    pids = set(attic.processes().values())
    assert "the house restarts" in attic("dpkg -i /mnt/later.deb")
    eventually(attic, "kv status | grep -x 'version 99.0.0'")
    eventually(attic, "kv get @.house.health.attic --format json | grep -o 99.0.0 | wc -l | grep -x 7")
    eventually(attic, "kv doctor")
    assert pids.isdisjoint(attic.processes().values())
    assert attic.programs() == programs

    running = "systemctl list-units --no-legend --state=active,activating,failed 'kv*'"
    attic("kv set home.note kept; kv up --stop")
    assert attic(running) == ""
    attic("kv up /mnt/house --install; dpkg --remove kvnode")
    assert attic(running) == ""
    attic("dpkg -i /mnt/later.deb")
    attic.until("home.note", "kept")
    eventually(attic, log_in)
    attic("kv up --uninstall")
    assert attic(f"{running}; find /etc/systemd -name 'kv*'") == ""
    attic("kv up /mnt/house --install")
    attic.until("home.note", "kept")


def test_two_hosts_agree_and_one_makes_up_for_a_missed_backup(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    """The cellar has a copy of the folder, which goes stale. A backup is first considered ten minutes after a start."""
    hosts = {"attic": {"rules": {}, "gpio": {}}, "cellar": {"node": {"peer": f"{ADDRESSES['attic']}:27590"}}}
    file, secrets = tmp_path / "house/hosts.yaml", tmp_path / "house/secrets.yaml"
    file.write_text(json.dumps({"hosts": hosts, "agents": {"series": {}}}))
    secrets.write_text("series: {db.lan: {password: first}}\n")
    attic, cellar = new_host("attic"), new_host("cellar")
    attic("kv up /mnt/house --install; kv cluster invite cellar --file /mnt/cellar.invitation")
    cellar("cp -r /mnt/house /srv; kv up /srv/house --install --invitation /mnt/cellar.invitation")
    check_rule(cellar, attic)

    (tmp_path / "nas").mkdir()
    hosts["cellar"]["web"] = {"listen": "127.0.0.1:27581"}
    file.write_text(json.dumps({"hosts": hosts, "agents": {"series": {}}, "backup": "/mnt/nas"}))
    secrets.write_text("series: {db.lan: {password: second}}\n")
    cellar("touch --date='2 days ago' /var/lib/kvnode/cellar/key.pem")
    attic("kv apply /mnt/house --yes")
    eventually(attic, "kv doctor | grep 'cellar has other secrets for series/house'")
    eventually(cellar, HEALTH.replace("27580", "27581"))
    eventually(attic, "sleep 20; kv doctor | grep 'last good backup of cellar .* in /mnt/nas'", timeout_s=720)
    cellar("tar --list --file /mnt/nas/cellar-*.tar | grep node/key.pem")


def test_two_hosts_share_a_rule_and_reboot(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    hosts = {"attic": {"rules": {}}, "cellar": {"node": {"peer": f"{ADDRESSES['attic']}:27590"}, "gpio": {}}}
    (tmp_path / "house/hosts.yaml").write_text(json.dumps({"hosts": hosts}))
    attic, cellar = new_host("attic"), new_host("cellar")
    attic("kv up /mnt/house --install; kv cluster invite cellar --file /mnt/cellar.invitation")
    cellar("kv up /mnt/house --install --invitation /mnt/cellar.invitation")

    def check_all() -> None:
        check_rule(attic, cellar)
        assert attic.programs() == {"rules/house"}
        assert cellar.programs() == {"gpio/house"}

    check_all()
    cellar.pulse(7)
    assert cellar("kv get home.pulses || true") != "7"
    cellar.power_off()
    cellar.boot()
    attic.until("home.pulses", "7")
    check_all()

    attic.power_off()
    cellar.pulse(5)
    cellar.power_off()
    cellar.boot()
    cellar.until("home.pulses", "12")  # without its peer
    attic.boot()
    attic.until("home.pulses", "12")
    check_all()

    cellar("kv backup /mnt/cellar.tar")
    cellar.power_off()
    cellar = new_host("cellar")
    cellar("kv restore /mnt/cellar.tar; kv up /mnt/house --install")
    check_all()
    cellar.until("home.pulses", "12")


def test_a_host_gets_a_new_agent_and_reboots(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install --compact")
    check_rule(attic, attic)
    attic("""kv set agent.series.house '{"pattern": "home.#"}'""")
    eventually(attic, "kv series list | grep home.contact", timeout_s=90)
    attic.power_off()
    attic.boot()
    eventually(attic, "kv series list | grep home.contact", timeout_s=90)
    check_rule(attic, attic)
    assert attic.programs() == {"gpio/house", "rules/house", "series/house"}


# The image has no logins, which would start this.
USER_MANAGER = """
[Service]
User=eva
Type=notify
Delegate=yes
KillMode=mixed
RuntimeDirectory=user/1500
Environment=XDG_RUNTIME_DIR=/run/user/1500
ExecStart=/lib/systemd/systemd --user
"""


def log_in_eva(host: Host, shared: Path) -> Callable[[str], str]:
    """Add a user with a service manager and a copy of the house, and return her shell."""
    (shared / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    (shared / "user@1500.service").write_text(USER_MANAGER)
    host("useradd --create-home --uid 1500 eva; cp -r /mnt/house /home/eva; chown -R eva /home/eva")
    host("cp /mnt/user@1500.service /etc/systemd/system; systemctl start user@1500")

    def eva(script: str) -> str:
        return host(f"runuser -u eva -- env XDG_RUNTIME_DIR=/run/user/1500 sh -ec {shlex.quote(f'cd; {script}')}")

    return eva


def check_rule_of(user: Callable[[str], str]) -> None:
    for value in ("true", "false"):
        eventually(user, f"kv set home.wet {value}; test $(kv get home.contact) = {value}", timeout_s=60)


def test_a_user_installs_a_house_without_root(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    attic = new_host("attic")
    eva = log_in_eva(attic, tmp_path)
    assert "kvnode attic up" in eva("kv up house --install")
    check_rule_of(eva)
    assert "started series/house" in eva("echo 'agents: {series: {}}' > house/more.yaml; kv apply house --yes 2>&1")
    attic("systemctl stop user@1500; touch /run/stopped; systemctl start user@1500")
    check_rule_of(eva)
    stopped_at = float(attic("stat --format=%Y /run/stopped"))
    wait_for(lambda: json.loads(eva("kv get @.house.health.attic"))["seen"] > stopped_at + 1, "a new health report")
    attic("journalctl --identifier=kvagent-series-house --output=cat | grep '^series/house  started'")

    attic.freeze("gpio/house")
    eventually(eva, "kv errors >&2; kv errors | grep 'host.attic.gpio.house .*made no progress'", timeout_s=20)
    check_rule_of(eva)


def test_a_users_services_follow_the_package(new_host: Callable[[str], Host], dist: Path, tmp_path: Path) -> None:
    """An upgrade, a removal, a login without the package, and a new installation."""
    copy_packages(dist, tmp_path)
    attic = new_host("attic")
    eva = log_in_eva(attic, tmp_path)
    eva("kv up house --install; kv set home.note kept")

    def running() -> set[str]:
        rows = eva("systemctl --user list-units --plain --no-legend --state=active,activating,failed 'kv*'")
        return {row.split()[0] for row in rows.splitlines()}

    units = running()
    assert "the house of eva restarts" in attic("apt-get install -y /mnt/later.deb")
    eventually(eva, "kv status | grep -x 'version 99.0.0'")
    eventually(eva, "kv get @.house.health.attic --format json | grep -o 99.0.0 | wc -l | grep -x 6")
    check_rule_of(eva)

    eva("systemd-run --user --unit=kvnode-from-pip sleep infinity")
    attic.pulse(7)
    attic("apt-get remove -y kvnode; test ! -e /opt/kvnode")
    assert running() == {"kvnode-from-pip.service"}
    attic("systemctl restart user@1500")
    eventually(eva, "systemctl --user is-active default.target")
    assert running() == set()

    attic("apt-get install -y /mnt/later.deb")
    check_rule_of(eva)
    wait_for(lambda: running() == units, "the service")
    assert eventually(eva, "kv get home.note") == "kept"
    assert eventually(eva, "kv get home.pulses") == "7"
