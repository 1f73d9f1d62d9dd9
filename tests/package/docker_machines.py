"""Machines with a Docker Engine each, on a switch. All are namespaces, which end with the test that has made them."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path

import yaml

from distribution.commands import ROOT, run
from tests.failover.lan import until
from tests.package.docker_files import CACHE, avahi_files, base_image, engine_programs, wheels
from tests.package.podman import eventually

ROUTER = "10.78.0.254"
DEVICES = "10.78.0.100"
ADDRESSES = {"attic": "10.78.0.1", "shed": "10.78.0.2", "builder": "10.78.0.3"}
DEVICE_NAMES = "knx.lan meter.lan wago.lan akumuli.lan"
USER_ID = 1000
REGISTRY_HOST = "127.0.0.1:5000"
NEXT_VERSION = "+next"
"""The suffix that makes another version of this one."""
ENVIRONMENT = {
    "PATH": "/opt/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/home/eva",
    "DOCKER_HOST": "unix:///run/engine.sock",
    "XDG_RUNTIME_DIR": "/run/user",
    "COMPOSE_ANSI": "never",
    "BUILDKIT_PROGRESS": "plain",
    "PIP_NO_INDEX": "1",
    "PIP_FIND_LINKS": "/run/wheels",
    "TERM": "dumb",
}
BOOT = """
hostname {name}
mount -t tmpfs tmpfs /run
mkdir -m 1777 /run/user /run/disk /run/wheels
mount --bind {wheels} /run/wheels
mount --bind {disk} /run/disk
mount --bind {programs} /opt
mkdir /run/etc /run/etc-work /run/dev
cp /run/disk/hosts /run/disk/resolv.conf /run/etc
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work overlay /etc
[ ! -d /etc/systemd ] || mount -t tmpfs tmpfs /etc/systemd
mount -t tmpfs -o mode=755 tmpfs /run/dev
(cd /dev; cp --archive null zero full random urandom tty fd stdin stdout stderr /run/dev)
mknod -m 666 /run/dev/ptmx c 5 2
mkdir -m 1777 /run/dev/pts /run/dev/shm /run/dev/mqueue
mount --bind /dev/pts /run/dev/pts
mount --move /run/dev /dev
mount --bind /run/disk/home /home
mount --bind /home/eva/bin /usr/local/bin
ip link set lo up
echo
exec /opt/bin/tini-static -- cat
"""
AVAHI = r"""
id avahi || useradd --system --no-log-init avahi
printf '[server]\nenable-dbus=no\n' > /run/avahi.conf
export LD_LIBRARY_PATH=$(echo /run/avahi/lib/*-linux-* /run/avahi/usr/lib/*-linux-* | tr ' ' :)
/run/avahi/usr/sbin/avahi-daemon --daemonize --no-chroot --no-rlimits --file=/run/avahi.conf
"""
ACCOUNT = f"""
sed -i '/^[^:]*:[^:]*:{USER_ID}:/d' /etc/passwd
echo 'eva:*:{USER_ID}:{USER_ID}::/home/eva:/bin/sh' >> /etc/passwd
printf 'Defaults secure_path="{ENVIRONMENT["PATH"]}"\\neva ALL=(ALL) NOPASSWD: ALL\\n' > /etc/sudoers
ln -sf engine.sock /run/docker.sock
"""
OWN_SOFTWARE = """
for folder in opt usr var; do
    mkdir /run/$folder /run/$folder-work
    mount -t overlay -o lowerdir=/$folder,upperdir=/run/$folder,workdir=/run/$folder-work overlay /$folder
done
mount --bind /home/eva/bin /usr/local/bin
"""
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}


class Switch:
    """The network, with its router. Devices run in its namespace."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        holder = stack.enter_context(subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; cat"], **PIPES))
        assert holder.stdout.readline(), "no network namespace"
        self.enter = ("nsenter", f"--target={holder.pid}", "--net")
        run(*self.enter, "sysctl", "net.ipv4.ip_forward=1")
        self.ip("link set lo up")
        self.ip("link add switch address 00:00:5e:00:53:01 up type bridge")
        for address in (ROUTER, DEVICES):
            self.ip(f"addr add {address}/24 dev switch")

    def ip(self, words: str) -> str:
        return run(*self.enter, "ip", *words.split())

    def start(self, *command: str, enter: tuple[str, ...] = ()) -> None:
        """Run a device until the test ends, on the network or in the namespace that `enter` leads to."""
        device = subprocess.Popen([*(enter or self.enter), *command], stdout=subprocess.DEVNULL)
        self.stack.enter_context(device)
        self.stack.callback(device.kill)


class Machine:
    """A machine whose user has a clone in ~/kvnode. `disk` holds that home, and the engine's images."""

    def __init__(self, name: str, switch: Switch, disk: Path) -> None:
        self.name = name
        self.address = ADDRESSES[name]
        self.disk = disk
        self.home = disk / "home/eva"
        self.clone = self.home / "kvnode"
        self._switch = switch
        self._cgroup = f"kvtest-{os.getpid()}-{name}"
        self._holder: subprocess.Popen[bytes] | None = None
        self._engine: subprocess.Popen[bytes] | None = None
        switch.stack.callback(self.power_off)

    def install_system(self) -> None:
        """Write the machine's settings, and a new home with an empty ~/kvnode. The engine keeps its images."""
        shutil.rmtree(self.home, ignore_errors=True)
        self.clone.mkdir(parents=True)
        (self.home / "bin").mkdir()
        (self.home / ".docker").mkdir()
        (self.home / ".docker/cli-plugins").symlink_to("/opt/cli-plugins")
        (self.home / ".gitconfig").write_text("[user]\nname = test\nemail = test@example.org\n")
        run("chown", "--recursive", "--no-dereference", f"{USER_ID}:{USER_ID}", self.home)
        hosts = [f"{address} {name} {name}.lan" for name, address in ADDRESSES.items()]
        (self.disk / "hosts").write_text("\n".join(["127.0.0.1 localhost", f"{DEVICES} {DEVICE_NAMES}", *hosts, ""]))
        (self.disk / "resolv.conf").write_text(f"nameserver {ROUTER}\n")
        (self.disk / "daemon.json").write_text("{}")

    def new_disk(self, template: Path) -> None:
        """Copy a disk. The layers of its images never change, so they are linked."""
        run("rm", "--recursive", "--force", self.disk)
        (self.disk / "docker").mkdir(parents=True)
        layers = template / "docker/overlay2"
        run("cp", "--archive", *(set(template.iterdir()) - {layers.parent}), self.disk)
        run("cp", "--archive", *(set(layers.parent.iterdir()) - {layers}), self.disk / "docker")
        run("cp", "--archive", "--link", layers, self.disk / "docker")

    def boot(self, *, has_lease: bool = True) -> None:
        script = BOOT.format(name=self.name, disk=self.disk, programs=engine_programs(), wheels=wheels())
        namespaces = ("--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc")
        self._holder = subprocess.Popen(["unshare", *namespaces, "sh", "-ec", script], **PIPES)
        assert self._holder.stdout.readline(), f"{self.name} has not booted"
        self._init = int(run("pgrep", "--parent", str(self._holder.pid)))
        self.root = Path(f"/proc/{self._init}/root")
        self.network = ("nsenter", f"--target={self._init}", "--net")
        self.as_root = (*self.network, "--mount", "--uts", "--pid")
        self.as_user = (*self.as_root, f"--setuid={USER_ID}", f"--setgid={USER_ID}")
        card = f"eth0 address 00:00:5e:00:53:1{self.address[-1]} netns {self._init}"
        self._switch.ip(f"link add {self.name} master switch up type veth peer name {card}")
        run(*self.network, "ip", "link", "set", "eth0", "up")
        if has_lease:
            for words in (f"addr add {self.address}/24 dev eth0", f"route add default via {ROUTER}"):
                run(*self.network, "ip", *words.split())
        else:
            run(*self.as_root, "truncate", "--size=0", "/etc/resolv.conf")
        self.start_engine()

    def start_engine(self) -> None:
        options = (
            f"--config-file=/run/disk/daemon.json --data-root=/run/disk/docker --host={ENVIRONMENT['DOCKER_HOST']}"
        )
        command = [*self.as_root, "dockerd", *options.split(), f"--group={USER_ID}", f"--cgroup-parent=/{self._cgroup}"]
        with (self.disk / "engine.log").open("w") as log:
            self._engine = subprocess.Popen(command, env=ENVIRONMENT, stdout=log, stderr=log)

        def is_ready() -> bool:
            text = (self.disk / "engine.log").read_text()
            assert self._engine.poll() is None, text
            return "API listen on" in text

        until(is_ready, f"the engine of {self.name}", 300)

    def import_base_image(self, arch: str = "amd64") -> None:
        """Give the engine the image that the Dockerfile starts from, in place of a pull."""
        options = f"--platform linux/{arch} --change 'ENV PATH=/usr/sbin:/usr/bin'"
        with base_image(arch).open("rb") as archive:
            self.sh(f"docker import {options} - debian:12-slim", stdin=archive)

    def allow_installing(self) -> None:
        """Give the machine its own copy of the folders that apt and pip write to, until it is switched off."""
        run(*self.as_root, "sh", "-ec", OWN_SOFTWARE)

    def allow_sudo(self) -> None:
        """Give the user an account, and sudo. That drops DOCKER_HOST, so the engine gets its usual socket too."""
        run(*self.as_root, "sh", "-ec", ACCOUNT)

    def start_avahi(self) -> None:
        shutil.copytree(avahi_files(), self.root / "run/avahi", symlinks=True)
        run(*self.as_root, "sh", "-ec", AVAHI)

    def stop_engine(self) -> None:
        os.kill(int(run("pgrep", "--parent", str(self._engine.pid))), signal.SIGTERM)
        self._engine.wait(300)

    def plug(self, *, is_in: bool) -> None:
        self._switch.ip(f"link set {self.name} {'master switch' if is_in else 'nomaster'}")

    def power_off(self) -> None:
        if self._holder is None:
            return
        self._switch.ip(f"link delete {self.name}")
        os.kill(self._init, signal.SIGKILL)
        if self._engine is not None:
            self._engine.wait()
        self._holder.communicate()
        self._holder = None
        cgroups = Path("/sys/fs/cgroup")
        for top in (cgroups / self._cgroup, *cgroups.glob(f"*/{self._cgroup}")):
            for folder, _, _ in os.walk(top, topdown=False):
                with suppress(OSError):
                    os.rmdir(folder)

    def sh(self, script: str, **options) -> str:
        """Run a script as the user, in the clone, and return its standard output."""
        command = [*self.as_user, "sh", "-ec", f"cd ~/kvnode; {script}"]
        done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False, **options)
        assert done.returncode == 0, f"{self.name}$ {script}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def memory_mb(self) -> float:
        """Return the proportional set size of all processes in its containers."""
        total_kb = 0
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError, IndexError):
                if f"/{self._cgroup}/" in (process / "cgroup").read_text():
                    total_kb += int((process / "smaps_rollup").read_text().split("Pss:")[1].split()[0])
        return total_kb * 1024 / 1e6


def start_registry(switch: Switch, machine: Machine, folder: Path) -> None:
    """Serve the images in `folder` on a machine's loopback."""
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(folder)}},
        "http": {"addr": REGISTRY_HOST},
    }
    (folder / "config.yml").write_text(yaml.safe_dump(settings))
    switch.start("sh", "-c", f"exec docker-registry serve {folder}/config.yml 2>>{folder}/log", enter=machine.network)
    eventually(run, *machine.network, "curl", "--noproxy", "*", "--fail", f"http://{REGISTRY_HOST}/v2/")


PUBLISH_NEXT = f"""
sed -i 's/^\\(version = "[^"]*\\)"/\\1{NEXT_VERSION}"/' pyproject.toml
git commit --quiet --all --message 'Next version'
"""


def booted_builder(switch: Switch, *, arch: str = "amd64", has_containerd_store: bool = False) -> Machine:
    """Return a machine with a clone of this working tree, the base image for `arch`, and its cache of builds."""
    disk = base_image(arch).stem + ("-containerd" if has_containerd_store else "")
    builder = Machine("builder", switch, CACHE / disk)
    builder.install_system()
    if has_containerd_store:
        (builder.disk / "daemon.json").write_text('{"features": {"containerd-snapshotter": true}}')
    files = run("git", "ls-files", "--cached", "--others", "--exclude-standard", ":!tests", ":!bench").splitlines()
    for file in filter(lambda name: (ROOT / name).is_file(), files):
        (builder.clone / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / file, builder.clone / file)
    run("chown", "--recursive", f"{USER_ID}:{USER_ID}", builder.clone)
    builder.boot()
    if not builder.sh("docker images --quiet debian:12-slim"):
        builder.import_base_image(arch)
    builder.sh("git init --quiet --initial-branch=origin; git add --all; git commit --quiet --message 'This version'")
    return builder


def template_disk(switch: Switch, *builds: str, registry: Path | None = None) -> Path:
    """Return the disk of a new machine. Its engine has no image of kvnode, but these `builds` are in its cache.

    The clone is of this working tree, and ``git pull`` brings it a further version. The builds can push to a registry
    that keeps its images in the folder `registry`.
    """
    builder = booted_builder(switch)
    if registry is not None:
        start_registry(switch, builder, registry)
    builder.sh(f"git branch --track main origin; {PUBLISH_NEXT} git switch main")
    for build in builds:
        builder.sh(build)
    builder.sh("git switch main; docker image prune --force; docker builder prune --force --keep-storage=2gb")
    builder.sh("docker volume prune --force; make install")
    builder.stop_engine()
    builder.power_off()
    return builder.disk
