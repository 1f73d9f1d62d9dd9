"""A switch with hosts and a router. The caller is the first process of new network and process namespaces."""

from __future__ import annotations

import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from kvnode.store.sqlite import FILE_NAME
from kvnode.testing.processes import pidfd_of

ADDRESS = "10.77.0.10"
DEVICES = "10.77.0.100"
ROUTER = "10.77.0.254"


def ip(words: str, enter: tuple[str, ...] = ()) -> None:
    subprocess.run([*enter, "ip", *words.split()], check=True)


def until(check: Callable[[], Any], what: str, seconds: float = 90) -> None:
    end = time.monotonic() + seconds
    while not check():
        assert time.monotonic() < end, f"not within {seconds} s: {what}"
        time.sleep(0.05)


def cpu_s_of(pid: int) -> float:
    own_s = time.clock_gettime(~pid << 3 | 2)  # the ID that clock_getcpuclockid makes
    children = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    return own_s + sum(map(int, children)) / os.sysconf("SC_CLK_TCK")


def make_switch() -> None:
    assert os.getpid() == 1, "run this by its test"
    ip("link set lo up")
    ip("link add switch address 02:00:00:00:00:64 up type bridge")
    ip(f"addr add {DEVICES}/24 dev switch")
    ip("route add 224.0.0.0/4 dev switch")


class Machine:
    """A network namespace with a cable to the switch."""

    def __init__(self, name: str, address: str) -> None:
        self.name = name
        script = f"hostname {name}; echo; exec sleep infinity"
        self._holder = subprocess.Popen(["unshare", "--net", "--uts", "sh", "-c", script], stdout=subprocess.PIPE)
        self._holder.stdout.readline()
        self.pid = self._holder.pid
        self.enter = ("nsenter", "--target", str(self._holder.pid), "--net", "--uts")
        ip(f"link add {name} master switch up type veth peer name eth0 netns {self._holder.pid}")
        for words in ("link set lo up", f"addr add {address}/24 dev eth0", "link set eth0 up"):
            ip(words, self.enter)

    def plug(self, is_in: bool) -> None:
        """Take its port out of the switch, or put it back. The machine sees no change of its link."""
        ip(f"link set {self.name} {'master switch' if is_in else 'nomaster'}")

    def pids(self) -> list[int]:
        own, found = os.readlink(f"/proc/{self._holder.pid}/ns/net"), []
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if os.readlink(folder / "ns/net") == own and int(folder.name) != self._holder.pid:
                    found.append(int(folder.name))
        return found

    def signal(self, number: int) -> None:
        for pid in self.pids():
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self) -> None:
        """Kill its processes, and wait for their exit. A dying process leaves `pids` before its files are closed."""
        while pids := self.pids():
            with ExitStack() as stack:
                pidfds = []
                for pid in pids:
                    with suppress(ProcessLookupError):
                        pidfds.append(stack.enter_context(pidfd_of(pid)))
                self.signal(signal.SIGKILL)
                for pidfd in pidfds:
                    has_exited, _, _ = select.select([pidfd], [], [], 90)
                    assert has_exited, f"a killed process still runs on {self.name}"

    def cpu_s(self) -> float:
        """Return the CPU time of its processes, with that of threads and children that have ended."""
        return sum(map(cpu_s_of, self.pids()))


class Host(Machine):
    """A machine that runs ``kv up`` from a card, which is a folder."""

    def __init__(self, name: str, address: str, card: Path, files: dict[str, str]) -> None:
        super().__init__(name, address)
        ip(f"route add default via {ROUTER}", self.enter)
        self.card, self._files = card, files
        self.node = f"unix:{card}/kvnode/{name}.sock"
        places = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"), str(card))
        self.env = os.environ | places | {"KV_NODE": self.node}
        self.release: dict[str, str] = {}
        """The environment that makes it run an earlier release."""
        self.new_card()

    def new_card(self) -> None:
        shutil.rmtree(self.card, ignore_errors=True)
        (self.card / "house").mkdir(parents=True)
        for name, text in self._files.items():
            (self.card / "house" / name).write_text(text)
            (self.card / "house" / name).chmod(0o600)

    @property
    def log(self) -> str:
        return (self.card / "log").read_text()

    def _start(self, *words: object, **options: Any) -> subprocess.Popen[str]:
        command = [*self.enter, sys.executable, "-m", "kvnode", *map(str, words)]
        return subprocess.Popen(command, env=self.env | self.release, cwd=self.card, text=True, **options)

    def kv(self, *words: object, typed: str = "") -> str:
        process = self._start(*words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        out, problems = process.communicate(typed, 120)
        assert process.returncode == 0, f"kv {words}: {out}{problems}"
        return out.strip()

    def complaints(self) -> list[str]:
        """Return the doctor's warnings and errors."""
        process = self._start("doctor", "--format", "json", stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        findings = json.loads(process.communicate(timeout=120)[0])
        return [finding["what"] for finding in findings if finding["severity"] != "info"]

    def up(self, *options: object) -> bool:
        """Switch it on, and return whether it has come up."""
        self.plug(True)
        with (self.card / "log").open("w") as log:
            self._up = self._start("up", "house", *options, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        until(lambda: " up: " in self.log or self._up.poll() is not None, f"kv up on {self.name}", 180)
        return " up: " in self.log

    def freeze_node(self) -> None:
        """Let only its node hang."""
        (lock,) = (self.card / "kvnode" / self.name).rglob(f"{FILE_NAME}.lock")
        os.kill(int(lock.read_text()), signal.SIGSTOP)

    def stop(self) -> None:
        self._up.terminate()
        self._up.wait(60)

    def power_off(self) -> None:
        self.plug(False)
        self.kill()
        self._up.wait()


def expect_content_doctor(hosts: Iterable[Host], *, but: tuple[str, ...] = ()) -> None:
    """Wait until no doctor has anything left to say, `but` for warnings that the set-up deserves."""
    end = time.monotonic() + 120
    for host in hosts:
        while left := [text for text in host.complaints() if not any(words in text for words in but)]:
            assert time.monotonic() < end, f"{host.name}: {left}\n{host.kv('conflicts', 'list')}"
            time.sleep(2)
