"""Follow three-hosts.md word for word, on three hosts with systemd, of which one has only a serial line.

The hosts borrow this machine's programs and this checkout, so they need no image. tests/package/test_deb.py installs
the package.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from tests.docs.console import unwrapped
from tests.harness.cable import Cable
from tests.package.podman import Podman, eventually

pytestmark = [pytest.mark.proof, pytest.mark.timeout(1800), pytest.mark.needs("podman", "runc", "script", "unshare")]

PAGE = (ROOT / "docs/how-to/three-hosts.md").read_text(encoding="utf-8")
STEPS = re.findall(r"(?m)^(\w+)\$ sudo (.*)\n((?:(?!\w+\$ |```).*\n)*)", unwrapped(PAGE))
"""The host, the command and the shown output of each step."""
ADDRESSES = {"attic": "10.78.0.11", "cellar": "10.78.0.12"}
SENSOR = "home.shed.28:.67452301EF00"
FILES = {
    "etc/passwd": "root:x:0:0::/root:/bin/sh\n",
    "etc/group": "root:x:0:\ndialout:x:20:\n",
    "etc/nsswitch.conf": "passwd: files systemd\ngroup: files systemd\nhosts: files\n",
    "etc/machine-id": "0123456789abcdef0123456789abcdef\n",  # without one, systemd would enable every service
}
ASK_KERNEL = """
import ctypes, struct
libc = ctypes.CDLL(None, use_errno=True)
print("reads" if libc.adjtimex(ctypes.create_string_buffer(512)) >= 0 else "blind")
status = open("/proc/self/status").read().split()
print("sets" if int(status[status.index("CapEff:") + 1], 16) >> 25 & 1 else "harmless")
"""
"""It may set the clock if it has CAP_SYS_TIME, which is capability 25."""


class Host:
    """A container with systemd, and `port` as its serial `device`."""

    def __init__(self, podman: Podman, folder: Path, device: str = "", port: Path | None = None) -> None:
        self.name, self.root, self._podman = folder.name, folder, podman
        self._line = device, port
        self._boot_new_system()

    def new_disk(self) -> None:
        self._podman("rm", "--force", "--time=0", self._id)
        shutil.rmtree(self.root)
        self._boot_new_system()
        eventually(self, "systemctl is-active multi-user.target")

    def _boot_new_system(self) -> None:
        podman, folder, (device, port) = self._podman, self.root, self._line
        for name in ("etc/systemd/system", "root", "var/log/journal", "var/tmp", "tmp", "opt/bin", "usr"):
            (folder / name).mkdir(parents=True)
        for name in ("bin", "sbin", "lib", "lib64"):
            (folder / name).symlink_to(f"usr/{name}")
        for name, text in FILES.items():
            (folder / name).write_text(text)
        for unit in ("console-getty", "getty@", "e2scrub_reap"):
            (folder / f"etc/systemd/system/{unit}.service").symlink_to("/dev/null")
        (folder / "opt/bin/kv").symlink_to(Path(sys.executable).with_name("kv"))
        options = [f"--volume={path}:{path}:ro" for path in {"/usr", "/etc/alternatives", ROOT, sys.base_prefix}]
        if port is not None:
            os.chown(port, 0, 20)
            port.chmod(0o660)
            options.append(f"--volume={port.resolve()}:{device}")
        options += [f"--add-host={name}:{address}" for name, address in ADDRESSES.items()]
        options += ["--network=three", f"--ip={ADDRESSES[self.name]}"] if self.name in ADDRESSES else ["--network=none"]
        # systemd needs SYS_ADMIN to set up the sandboxes of our services, and SYS_PTRACE is root's on a real host.
        options += ["--detach", "--systemd=always", "--cap-add=SYS_ADMIN,SYS_PTRACE", f"--hostname={self.name}"]
        self._id = podman("run", *options, "--env=PATH=/opt/bin:/usr/bin:/usr/sbin", "--rootfs", folder, "/sbin/init")

    def __call__(self, script: str) -> str:
        return self._podman("exec", "--workdir=/root", self._id, "sh", "-ec", script)

    def in_terminal(self, command: str) -> str:
        """Run a command at a terminal, which shows the file `screen`, and whose keyboard is the pipe `keys`."""
        return self(f"rm -f keys; mkfifo keys; script --quiet --flush --return --command '{command}' screen 0<>keys")

    def reboot(self) -> None:
        self._podman("restart", "--time=0", self._id)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Path]:
    """A folder for Podman, which refuses one on an overlay, such as /tmp in a container. It holds no image."""
    folder = tmp_path / "podman"
    folder.mkdir()
    run("mount", "-t", "tmpfs", "podman", folder)
    yield folder
    run("umount", "--lazy", folder)


@pytest.fixture
def hosts(tmp_path: Path, store: Path) -> Iterator[dict[str, Host]]:
    holder = ["unshare", "--net", "sh", "-c", "ip link set lo up; echo; cat"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(holder, **pipes) as namespace, Cable(tmp_path, baud=115_200) as cable:
        namespace.stdout.readline()
        podman = Podman(store, namespace.pid)
        podman("network", "create", "--disable-dns", "--subnet=10.78.0.0/24", "three")
        made = {}
        try:
            made["attic"] = Host(podman, tmp_path / "attic", "/dev/ttyUSB0", cable.ports[0])
            made["cellar"] = Host(podman, tmp_path / "cellar")
            made["shed"] = Host(podman, tmp_path / "shed", "/dev/serial0", cable.ports[1])
            for host in made.values():
                eventually(host, "systemctl is-active multi-user.target")
            yield made
        finally:
            try:
                for host in made.values():
                    sys.stdout.write(host("cat screen || true; journalctl --no-pager --lines=30 --unit='kv*'") + "\n")
            finally:
                podman("rm", "--all", "--force", "--time=0")
                podman("network", "rm", "--force", "--time=0", "three")


def walk(hosts: dict[str, Host], pool: ThreadPoolExecutor) -> dict[str, str]:
    """Type each command of the page, and return what each has printed."""
    printed: dict[str, str] = {}
    waiting: Future[str] | None = None
    code = ""
    for name, command, shown in STEPS:
        host = hosts[name]
        if command.startswith("apt install"):
            continue
        if "--secure" in command:
            waiting = pool.submit(host.in_terminal, command)
            last_group = eventually(host, r"grep -oP '(\w{6}-){4}\K\w{4}' screen")
            eventually(host, "grep 'last group' screen")
            host(f"echo {last_group} > keys")
            code = eventually(host, r"grep -oP -e '--join \K\S+' screen")
        elif command.startswith("kv agent install") and name != "attic":
            waiting = pool.submit(host.in_terminal, command)
            eventually(host, "grep 'kv agent admit' screen")
            eventually(hosts["attic"], "kv list @.newcomers --keys | grep shed")
        else:
            if "--invitation" in command:
                shutil.move(hosts["attic"].root / "root/shed.invitation", host.root / "root")
            typed = f"{command.replace('6PJ6GB-VXF8WV-5TSWJ8', code)} 2>&1"
            printed[command] = eventually(host, typed) if command == "kv doctor" else host(typed)
            assert " ".join(shown.split()) in " ".join(printed[command].split())  # the page wraps long lines
            if waiting is not None:
                printed[f"before {command}"], waiting = waiting.result(timeout=300), None
    return printed


def check_cluster(hosts: dict[str, Host], password: str) -> None:
    attic, cellar, _ = hosts.values()
    eventually(cellar, f"kv get {SENSOR}")
    cellar(f"kv delete {SENSOR}")
    eventually(cellar, f"kv get {SENSOR}")
    eventually(attic, f"kv series query {SENSOR} | grep -F {SENSOR}")
    login = f"KV_MQTT_PASSWORD='{password}' kv mqtt sub -h attic -u homeassistant"
    subscribe = f"{login} -W 20 -C 1 -t 'homeassistant/device/#'"
    assert "temperature" in eventually(cellar, subscribe)
    eventually(attic, 'errors=$(kv errors --format jsonl); echo "$errors"; test -z "$errors"')


def check_clock(host: Host) -> None:
    """Run a question to the kernel in the sandbox of each service."""
    (host.root / "opt/ask.py").write_text(ASK_KERNEL)
    for unit in host("cd /etc/systemd/system; ls kv*.service").split():
        kept = f"grep -vE '^(ExecStart|Type|Watchdog|Restart|State|Runtime|User)' /etc/systemd/system/{unit}"
        run = r"[Service]\nType=oneshot\nExecStart=/usr/bin/python3 /opt/ask.py\nStandardOutput=truncate:/run/said\n"
        host(f"({kept}; printf '{run}') > /etc/systemd/system/ask.service; systemctl daemon-reload")
        assert host("systemctl start ask; cat /run/said").split() == ["reads", "harmless"], unit


def check_doctor(shed: Host) -> None:
    """Give the serial port to a login prompt and the broker's port to another program, and mend both as told."""
    prompt = "[Service]\nExecStart=/bin/sh -c 'exec sleep 1000 < /dev/serial0'\n"
    (shed.root / "root/old-getty@.service").write_text(prompt)
    shed("mv old-getty@.service /run/systemd/system")
    old = "[Service]\nExecStart=/usr/bin/python3 -m http.server -b 127.0.0.1 -d /var/tmp 1883\n"
    (shed.root / "etc/systemd/system/old.service").write_text(old)
    shed("systemctl daemon-reload; systemctl start old old-getty@line")
    eventually(shed, f"grep :{1883:04X} /proc/net/tcp")
    assert "(old.service) listens" in shed("kv mqtt install --no-start 2>&1")
    with pytest.raises(BuildError):
        shed("kv doctor")
    remedies = re.findall(r"run sudo (systemctl \w+ --now [^\s,]+)", shed("kv doctor || true"))
    assert sorted(remedies) == [
        "systemctl disable --now old.service",
        "systemctl mask --now old-getty@line.service",
    ]
    shed("; ".join(remedies))
    assert "run sudo systemctl" not in shed("kv doctor || true")


def start_bus(shed: Host) -> None:
    bus = f"[Service]\nExecStart={sys.executable} -m kvagents.onewire.simulated --port 4304\n"
    (shed.root / "etc/systemd/system/bus.service").write_text(f"{bus}[Install]\nWantedBy=multi-user.target\n")
    shed("systemctl enable --now bus")


def set_up(hosts: dict[str, Host]) -> dict[str, str]:
    start_bus(hosts["shed"])
    pool = ThreadPoolExecutor()
    try:
        return walk(hosts, pool)
    finally:
        pool.shutdown(wait=False)  # a command that still waits ends with its host


def test_twelve_commands_set_up_three_hosts(hosts: dict[str, Host]) -> None:
    attic, _, shed = hosts.values()
    printed = set_up(hosts)
    assert [text for text in printed.values() if "warning" in text] == []
    assert not (shed.root / "root/shed.invitation").exists()
    password = re.search(r"Password +(\S+)", printed["kv hass setup"])[1]
    check_cluster(hosts, password)
    assert attic("kv may onewire-shed-shed write home.door || true").startswith("no")

    for host in hosts.values():
        host.reboot()
    check_cluster(hosts, password)
    check_clock(attic)
    check_doctor(shed)


def typed(host: Host, command: str, answer: str = "") -> str:
    output = host(f"echo {answer} | {command.removeprefix('sudo ')} 2>&1")
    sys.stdout.write(f"{host.name}$ {command}\n{output}\n")
    return output


def of_disk_page(word: str, dead: Host) -> str:
    """Return a command of replace-a-disk.md, for this host."""
    page = (ROOT / "docs/how-to/replace-a-disk.md").read_text(encoding="utf-8")
    return re.search(rf"\$ (sudo kv .*{word}.*)", page)[1].replace("attic", dead.name)


def install_commands(host: Host) -> list[str]:
    return [line for name, line, _ in STEPS if name == host.name and re.match(r"kv \w+ (install|setup)", line)]


def lose_disk(host: Host) -> None:
    host.new_disk()
    if host.name == "shed":
        start_bus(host)


def restore(host: Host, stick: Path, live_on: Callable[[], None]) -> None:
    typed(host, f"kv backup {host.name}.tar")
    backup = shutil.move(host.root / f"root/{host.name}.tar", stick)
    host.reboot()
    live_on()
    lose_disk(host)
    shutil.move(backup, host.root / "root")
    for command in re.findall("next: (.*)", typed(host, of_disk_page("restore", host))):
        typed(host, command)


def invite_again(host: Host, other: Host, recovery_code: str) -> None:
    lose_disk(host)
    if host.name == "attic":
        typed(other, of_disk_page("recover", host), recovery_code)
    typed(other, of_disk_page("remove", host))
    join = re.search("sudo .*", typed(other, of_disk_page("invite", host)))[0]
    shutil.move(other.root / f"root/{host.name}.invitation", host.root / "root")
    first, *services = install_commands(host)
    typed(host, " ".join([join, *re.findall(r"--peer serial:\S+", first)]))
    if host.name == "attic":
        with pytest.raises(BuildError, match="cluster recover"):
            host("kv hass setup")
    typed(host, of_disk_page("recover", host), recovery_code)
    for command in services:
        typed(host, command)


def test_each_disk_is_replaced_with_a_backup_and_without(hosts: dict[str, Host], tmp_path: Path) -> None:
    printed = "\n".join(set_up(hosts).values())
    password = re.search(r"Password +(\S+)", printed)[1]
    recovery_code = re.search(r"(\w{6}-){4}\w{4}", printed)[0]

    def check() -> None:
        check_cluster(hosts, password)
        for host in hosts.values():
            eventually(host, "kv doctor", timeout_s=180)

    for host in hosts.values():
        restore(host, tmp_path, check)
        check()
        for command in install_commands(host):
            typed(host, command)
    for host in hosts.values():
        invite_again(host, hosts["cellar" if host.name == "attic" else "attic"], recovery_code)
        check()


def test_a_house_takes_over_all_three(hosts: dict[str, Host]) -> None:
    password = re.search(r"Password +(\S+)", set_up(hosts)["kv hass setup"])[1]
    attic, cellar, shed = hosts.values()
    attic("mkdir house; echo 'hosts: {attic: {}, cellar: {}, shed: {lead: false}}' > house/house.yaml")
    for host, following in ((attic, cellar), (cellar, shed), (shed, attic)):
        typed(host, "kv up house --install")
        check_cluster(hosts, password)
        shutil.copytree(host.root / "root/house", following.root / "root/house", dirs_exist_ok=True)
    typed(attic, "kv apply house --yes")
    for host in hosts.values():
        eventually(host, """test -z "$(grep -L 'kv up' /etc/systemd/system/kv*.service)" && kv doctor""")
    check_cluster(hosts, password)
    assert "no changes" in typed(attic, "kv apply house --yes")
