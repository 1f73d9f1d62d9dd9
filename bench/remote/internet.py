"""A private internet of network namespaces: hubs with public addresses, and sites behind NAT routers. Needs root.

As on a mobile network, a router lets nothing in unasked, and forgets an idle connection without telling either end.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from typing import Any, Final

from kvnode.transport.address import DEFAULT_PORT
from tests.harness.torture.namespaces import entering, held_namespace

PUBLIC: Final = "198.51.100"
FORGETS_AFTER_S: Final = 90
PATIENCE_S: Final = 240
POLL_S: Final = 0.5
_ROUTER_RULES: Final = """
table ip router {
    counter line {}
    counter dials {}
    chain translate { type nat hook postrouting priority srcnat; oifname "wan" masquerade; }
    chain sent { type filter hook postrouting priority 0; oifname "wan" counter name line; }
    chain received { type filter hook prerouting priority 0; iifname "wan" counter name line; }
    chain input { type filter hook input priority 0; iifname "wan" drop; }
    chain forward {
        type filter hook forward priority 0; policy drop;
        ct state established accept
        iifname "lan" ct state new counter name dials accept
    }
}
"""


def until(check: Callable[[], object], what: str) -> None:
    """Poll until `check` returns something true. Raises TimeoutError."""
    deadline = time.monotonic() + PATIENCE_S
    while not check():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {PATIENCE_S} s: {what}")
        time.sleep(POLL_S)


class Namespace:
    """A network namespace without IPv6, which ends with `stack`."""

    def __init__(self, stack: ExitStack) -> None:
        self.pid: Final = stack.enter_context(held_namespace())
        self.configure("ipv6/conf/default/disable_ipv6", 1)
        self.ip("link set lo up")

    def run(self, *words: str, typed: str = "") -> str:
        """Run a command in it, and return the output."""
        return subprocess.check_output([*entering(self.pid), *words], input=typed, text=True)

    def ip(self, *lines: str) -> None:
        """Run ``ip`` for each line."""
        self.run("ip", "-batch", "-", typed="\n".join(lines))

    def configure(self, setting: str, value: int) -> None:
        """Change a network setting of its kernel."""
        self.run("tee", f"/proc/sys/net/{setting}", typed=str(value))


class Router(Namespace):
    """A site's NAT router."""

    def __init__(self, stack: ExitStack, forgets_after_s: int) -> None:
        super().__init__(stack)
        self.run("nft", "-f", "-", typed=_ROUTER_RULES)
        self.configure("ipv4/ip_forward", 1)
        self.configure("netfilter/nf_conntrack_tcp_loose", 0)
        self.configure("netfilter/nf_conntrack_tcp_timeout_established", forgets_after_s)

    def line_bytes(self) -> int:
        """Count the IP bytes that have crossed its line, in both directions."""
        return int(self._counter("line")["bytes"])

    def dials(self) -> int:
        """Count the packets with which the site has tried to open a connection."""
        return int(self._counter("dials")["packets"])

    def _counter(self, name: str) -> Any:
        return json.loads(self.run("nft", "-j", "list", "counter", "ip", "router", name))["nftables"][-1]["counter"]


class Host(Namespace):
    """A machine that runs ``kv``, with `home` as its home folder."""

    def __init__(self, stack: ExitStack, home: Path, ip: str) -> None:
        super().__init__(stack)
        self.name: Final = home.name
        self.home: Final = home
        self.address: Final = f"{ip}:{DEFAULT_PORT}"
        self.socket: Final = f"unix:{home}/kvnode/{self.name}.sock"
        self.environment: Final = {
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "XDG_RUNTIME_DIR": str(home),
            "KV_NODE": self.socket,
        }
        self._programs: Final[list[subprocess.Popen[bytes]]] = []
        home.mkdir(mode=0o700, parents=True)
        (home / "data").mkdir(mode=0o700)
        stack.callback(self.kill)

    def _command(self, words: tuple[str, ...]) -> list[str]:
        named = ("unshare", "--uts", "sh", "-c", 'hostname "$0"; exec "$@"', self.name)
        return [*entering(self.pid), *named, sys.executable, "-m", "kvnode", *words]

    def kv(self, *words: str, check: bool = True) -> str:
        """Run a command, and return all that it prints. With `check`, a failure raises RuntimeError."""
        command = self._command(words)
        done = subprocess.run(
            command, env=self.environment, cwd=self.home, input="", capture_output=True, text=True, check=False
        )
        if check and done.returncode:
            raise RuntimeError(f"kv {' '.join(words)} on {self.name}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def start(self, *words: str, ready: str) -> None:
        """Start a program, and wait until it prints `ready`. Its log is named after its first word."""
        log = self.home / f"{words[0]}.log"
        with log.open("w") as out:
            program = subprocess.Popen(
                self._command(words),
                env=self.environment,
                cwd=self.home,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
            )
        self._programs.append(program)
        until(lambda: ready in log.read_text() or program.poll() is not None, f"kv {words[0]} on {self.name}")
        if program.poll() is not None:
            raise RuntimeError(log.read_text())

    def start_node(self, *options: str) -> None:
        """Start its node."""
        listen = f"0.0.0.0:{DEFAULT_PORT}"
        self.start("node", "run", "--name", self.name, "--data", "data", "--listen", listen, *options, ready="ready on")

    def found_cluster(self) -> None:
        """Start the first node of a secured cluster."""
        self.start_node("--insecure")
        self.kv("cluster", "secure", "--yes")
        self.kv("cluster", "lock")

    def join(self, hubs: list[Host], *options: str) -> None:
        """Start a node that dials the `hubs`, with an invitation from the first."""
        hubs[0].kv("cluster", "invite", self.name, "--file", str(self.home / "data/invitation"))
        self.start_node(*(f"--peer={hub.address}" for hub in hubs), *options)

    def start_agent(self, *options: str) -> None:
        """Start an HTTP agent that has the host's name."""
        self.start("agent", "run", "http", self.name, "--data", "agent", *options, ready="driving")

    def kill(self) -> None:
        """Kill its programs."""
        while self._programs:
            program = self._programs.pop()
            program.kill()
            program.wait()


class Internet:
    """The network, which ends with `stack`. The hosts' files are below `folder`."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self._stack: Final = stack
        self._folder: Final = folder
        self._numbers: Final = count(2)
        self._core: Final = Namespace(stack)
        self._core.configure("ipv4/ip_forward", 0)  # so packets for private addresses vanish
        self._core.ip("link add core address 02:00:00:00:00:01 up type bridge", f"addr add {PUBLIC}.1/24 dev core")
        self.routers: Final[dict[str, Router]] = {}

    def hub(self, name: str) -> Host:
        """Add a host with a public address."""
        number = next(self._numbers)
        host = Host(self._stack, self._folder / name, f"{PUBLIC}.{number}")
        self._connect(host, name, number)
        return host

    def site(self, name: str, forgets_after_s: int = FORGETS_AFTER_S) -> Host:
        """Add a host behind a router of its own."""
        number = next(self._numbers)
        lan = f"192.168.{number}"
        host = Host(self._stack, self._folder / name, f"{lan}.2")
        self.routers[name] = router = Router(self._stack, forgets_after_s)
        self._connect(router, name, number)
        router.ip(f"link add lan up type veth peer name eth0 netns {host.pid}", f"addr add {lan}.1/24 dev lan")
        host.ip(f"addr add {lan}.2/24 dev eth0", "link set eth0 up", f"route add default via {lan}.1")
        return host

    def _connect(self, machine: Namespace, name: str, number: int) -> None:
        self._core.ip(f"link add name {name} master core up type veth peer name wan netns {machine.pid}")
        machine.ip(f"addr add {PUBLIC}.{number}/24 dev wan", "link set wan up", f"route add default via {PUBLIC}.1")

    def power_off(self, host: Host) -> None:
        """Let a host die without a last packet."""
        self._core.ip(f"link set dev {host.name} nomaster")
        host.kill()
