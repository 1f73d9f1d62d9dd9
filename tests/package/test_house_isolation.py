"""Under systemd, the programs of a house's one service are kept apart, and it starts although its steward fails."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable
from pathlib import Path

from tests.package.hosts import HOUSE_ADDRESS, PYTHON, Host, check_rule
from tests.package.podman import PROOF, eventually

pytestmark = PROOF

PROBE = """
import os, socket

def works(attempt, *arguments):
    try:
        attempt(*arguments)
    except OSError:
        return False
    return True

def connect(path):
    with socket.socket(socket.AF_UNIX) as line:
        line.connect(path)

def write(path):
    with open(path, "w"):
        os.unlink(path)

tried = {path: works(connect, path) for path in (
    "/run/kvhouse/sockets/job-house/node.sock", "/run/kvhouse/sockets/gpio-house/node.sock",
    "/run/kvhouse/sockets/house-broker/node.sock", "/run/kvnode/attic.sock", "/run/kvnode/attic.wake",
)}
tried |= {path: works(os.listdir, path) for path in (
    "/var/lib/kvnode/attic", "/var/lib/kvagents/web", "/var/lib/kvagents/rules-house",
    os.path.expanduser("~root/.config/kvnode"),
    "/run/kvhouse/private/host", "/home/eva/house", "/proc/1",
)}
tried |= {path: works(write, path) for path in ("/var/lib/kvagents/job-house/new", "/srv/open/new")}
tried["root"] = works(os.setuid, 0)
print(*(what for what, did in tried.items() if did))
"""


def status_of(host: Host, pid: int | str) -> dict[str, str]:
    rows = (line.partition(":") for line in host(f"cat /proc/{pid}/status").splitlines())
    return {key: value.strip() for key, _, value in rows}


def test_each_process_has_only_its_own_user_socket_and_folder(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    """The house is in a home folder, and a job reports what its agent's user can reach."""
    programs = "/var/lib/kvagents/job-house/programs"
    more = {
        "address": HOUSE_ADDRESS,
        "hosts": {"attic": {"gpio": {}, "job": {"programs": programs}, "rules": {}, "broker": {"log-level": "debug"}}},
        "values": {"home.go": {}},
        "agents": {"job.house.probe": {"program": "probe", "when": "home.go", "result": "home.reached"}},
    }
    (tmp_path / "house/more.yaml").write_text(json.dumps(more))
    attic = new_host("attic")
    attic("mount --make-rshared /")  # as on a real machine, so that services see later mounts
    attic("groupadd --system gpio; install -d -m 777 /srv/open; install -d -m 755 /home/eva")
    attic("cp -r /mnt/house /home/eva; chmod -R a+rX /home/eva")
    attic(f"echo {shlex.quote(f'#!{PYTHON}{PROBE}')} | install -D -m 755 /dev/stdin {programs}/probe")
    attic("kv up /home/eva/house --install")
    check_rule(attic, attic)

    reached = eventually(attic, "kv set home.go $(date +%s) >/dev/null; kv get home.reached | grep .")
    assert reached.split() == ["/run/kvhouse/sockets/job-house/node.sock", "/var/lib/kvagents/job-house/new"]

    states = {name: status_of(attic, pid) for name, pid in attic.processes().items()}
    users = {name: attic(f"id --name --user {state['Uid'].split()[0]}") for name, state in states.items()}
    assert users == {
        "house": "kvnode",
        "web": "kvagent-web",
        "address": "kvagent-address",
        "gpio/house": "kvagent-gpio-house",
        "job/house": "kvagent-job-house",
    }
    gpio = attic("getent group gpio").split(":")[2]
    assert {name: state["Groups"] for name, state in states.items() if state["Groups"]} == {"gpio/house": gpio}
    assert [name for name, state in states.items() if int(state["CapPrm"], 16)] == ["address"]
    assert {(state["NoNewPrivs"], state["Seccomp"]) for state in states.values()} == {("1", "2")}

    for service in ("kvagent-rules-house", "kvagent-gpio-house", "kvagent-mqtt"):
        lines = attic(f"journalctl --identifier={service} --output=cat").splitlines()
        assert len({line.split()[0] for line in lines}) == 1, service
    assert attic("journalctl --quiet --priority=debug..debug --identifier=kvagent-mqtt")  # the installer's probe
    assert not attic("journalctl --quiet --priority=debug..debug --identifier=kvnode-attic")

    attic("mkdir /srv/stick; mount -t tmpfs stick /srv/stick; touch /srv/stick/attic-2001-01-01.tar")
    attic("echo 'backup: /srv/stick' > /home/eva/house/backup.yaml; kv apply /home/eva/house --yes")
    eventually(attic, "kv doctor | grep 'last good backup of attic .* in /srv/stick'", timeout_s=30)


def test_the_house_boots_although_its_steward_fails(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install")
    steward = "/opt/kvnode/lib/python3.*/site-packages/kvhouse/runtime/steward.py"
    attic(f"sed -i 's/^        self._request: Final = request$/&; os.abort()/' {steward}; grep os.abort {steward}")
    attic.power_off()
    attic.boot()
    check_rule(attic, attic)
    attic(f"sed -i 's/; os.abort()//' {steward}; echo 'agents: {{series: {{}}}}' > /mnt/house/series.yaml")
    attic("kv apply /mnt/house --yes")
    eventually(attic, "kv series list | grep home.contact")


def test_a_taken_port_keeps_only_its_server_from_starting(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {}}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install; kv up --stop")
    attic(f"systemd-run --unit=other {PYTHON} -m http.server --bind 127.0.0.1 1883")
    eventually(attic, "grep 0100007F:075B /proc/net/tcp")
    attic("systemctl start kvhouse-attic")
    check_rule(attic, attic)
    eventually(attic, "kv errors | grep host.attic.broker; systemctl stop other")
    eventually(attic, "kv doctor")


def test_a_drop_in_of_the_house_reaches_its_programs(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    (tmp_path / "house/hosts.yaml").write_text("hosts: {attic: {web: {listen: '127.0.0.1:80'}}}\n")
    attic = new_host("attic")
    lines = "[Service]", "SupplementaryGroups=audio", "AmbientCapabilities=CAP_NET_BIND_SERVICE"
    text = shlex.quote("\n".join([*lines, "CapabilityBoundingSet=CAP_NET_BIND_SERVICE"]))
    attic(f"echo {text} | install -D -m 644 /dev/stdin /etc/systemd/system/kvhouse-attic.service.d/own.conf")
    assert "http://127.0.0.1:80/" in attic("kv up /mnt/house --install")
    page = status_of(attic, attic.processes()["web"])
    assert (page["Groups"], int(page["CapPrm"], 16)) == (attic("getent group audio").split(":")[2], 1 << 10)
