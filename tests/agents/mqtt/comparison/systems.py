"""The two sides of the comparison, as processes on loopback: mosquitto, and linked nodes with a broker each."""

from __future__ import annotations

import getpass
import signal
import socket
import sqlite3
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from kvagents.mqtt.codec import Connect, Publish, Subscribe, Subscription
from kvagents.mqtt.passwords import Hash, password_file
from kvnode.data.system.private_files import rewrite
from kvnode.testing.processes import NodeProcess, free_port
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.comparison.wire import Wire, drain
from tests.support.nodes import wait_for

LONGEST_CHAIN = 4
"""A step causes at most this many messages that wait for each other's way through the tree."""


@dataclass
class Login:
    topics: str
    password: bytes = b"first"
    right: str = "readwrite"


class System:
    """Brokers that share a password file and an ACL file. A probe at each one finds out when all is quiet."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        folder.mkdir()
        self.folder = folder
        self.ports: list[int] = []
        self._stack = stack
        self._probes: dict[int, Wire] = {}
        self._serial = 0
        self._write_files({})

    def dial(self, host: int, connect: Connect) -> Wire:
        wire = Wire(self.ports[host % len(self.ports)], connect)
        self._stack.callback(wire.close)
        return wire

    def settle(self) -> None:
        """Send markers from each broker to all, behind whatever is on its way."""
        for _ in range(LONGEST_CHAIN):
            self._serial += 1
            for host, probe in self._probes.items():
                probe.messages.clear()
                probe.request(Publish(f"marker/{host}", b"%d" % self._serial, 1, True))
            for probe in self._probes.values():
                probe.read_until(partial(self._has_markers, probe))
                assert probe.is_open

    def _has_markers(self, probe: Wire) -> bool:
        topics = {message.topic for message in probe.messages if message.payload == b"%d" % self._serial}
        return len(topics) == len(self._probes)

    def set_logins(self, logins: Mapping[str, Login]) -> None:
        """Change the files, and wait until a topic is accepted that only the new ACL allows."""
        self._write_files(logins)
        self._reload()

        def is_in_force(probe: Wire) -> bool:
            probe.answers.clear()
            probe.request(Publish(f"edition/{self._serial}", b"?", 1))
            drain(probe)
            return not probe.answers

        for host, probe in self._probes.items():
            wait_for(partial(is_in_force, probe), "the new ACL")
            self.dial(host, Connect(5, "", username=f"edition{self._serial}", password=b"first")).leave()

    def _write_files(self, logins: Mapping[str, Login]) -> None:
        self._serial += 1
        logins = {**logins, f"edition{self._serial}": Login("nothing"), "probe": Login("marker/#")}
        hashes = {name: Hash.of(login.password, b"%12d" % self._serial, 0) for name, login in logins.items()}
        rules = "pattern write unheard/#\n"
        rules += "".join(f"user {name}\ntopic {login.right} {login.topics}\n" for name, login in logins.items())
        rewrite(self.folder / "users", password_file(hashes).encode())
        rewrite(self.folder / "acl", f"{rules}topic write edition/{self._serial}\n".encode())

    def _reload(self) -> None:
        """Tell the brokers of new files, if they need that."""

    def _listen_to_markers(self, host: int, client: str, *, clean: bool) -> Wire:
        wire = self.dial(host, Connect(5 if clean else 4, client, clean, username="probe", password=b"first"))
        wire.request(Subscribe(0, (Subscription("marker/#", 0 if clean else 1),)))
        drain(wire)
        return wire


class Mosquitto(System):
    def __init__(self, folder: Path, stack: ExitStack) -> None:
        super().__init__(folder, stack)
        self.ports = [free_port()]
        settings = {
            "listener": f"{self.ports[0]} 127.0.0.1",
            "user": getpass.getuser(),
            "password_file": "users",
            "acl_file": "acl",
            "persistence": "true",
            "set_tcp_nodelay": "true",
            "log_dest": "none",
            "check_retain_source": "false",  # Accepted.RETAINED_OUTLIVES_RIGHT
            "allow_duplicate_messages": "true",  # Accepted.ONE_COPY; otherwise the first match decides on the QoS
        }
        (folder / "mosquitto.conf").write_text("".join(f"{key} {value}\n" for key, value in settings.items()))
        self.start()
        stack.callback(self.stop)

    def start(self) -> None:
        self._process = subprocess.Popen(
            ["mosquitto", "-c", "mosquitto.conf"], cwd=self.folder, stderr=subprocess.DEVNULL
        )
        wait_for(self._listens, "mosquitto")
        self._probes[0] = self._listen_to_markers(0, "probe", clean=True)

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait()

    def _listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.ports[0])) == 0

    def _reload(self) -> None:
        self._process.send_signal(signal.SIGHUP)


class Hosts(System):
    def __init__(self, folder: Path, stack: ExitStack, count: int) -> None:
        super().__init__(folder, stack)
        self.nodes: list[NodeProcess] = []
        self._brokers: list[BrokerProcess] = []
        for host in range(count):
            peers = [node.address for node in self.nodes]
            node = stack.enter_context(NodeProcess(f"host{host}", folder, peers=peers, args=["--no-discover"]))
            files = ("--users", f"{folder}/users", "--acl", f"{folder}/acl", "--data", f"{folder}/broker{host}")
            broker = BrokerProcess(node, folder, *files)
            stack.push(broker)
            self.nodes.append(node)
            self._brokers.append(broker)
            self.ports.append(broker.port)
        self.start(range(count))

    def start(self, hosts: Sequence[int]) -> None:
        for host in hosts:
            self._brokers[host].start()
            self._probes[host] = self._listen_to_markers(host, f"probe{host}", clean=True)
        self.settle()

    def stop(self, hosts: Sequence[int], *, kill: bool) -> None:
        for host in hosts:
            if kill:
                self._wait_for_save(host)  # Accepted.LAST_SECOND
                self._brokers[host].kill()
            else:
                assert self._brokers[host].stop() == 0
            del self._probes[host]

    def _wait_for_save(self, host: int) -> None:
        client = f"saved{self._serial}-{host}"
        self._listen_to_markers(host, client, clean=False).leave()
        with closing(sqlite3.connect(self.folder / f"broker{host}/sessions.db")) as db:
            wait_for(lambda: (client,) in db.execute("SELECT client FROM clients").fetchall(), "a saved session")
