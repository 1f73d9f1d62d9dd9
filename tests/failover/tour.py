"""Lets each host of a real house fail, and measures the outages: ``python -m tests.failover.tour HOSTS RUNS``."""

from __future__ import annotations

import http.client
import logging
import os
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from kvnode.client import KvError, sync
from kvnode.data.hosts import Standing
from tests.failover.devices import HOUSE, SECRETS, Knxd, Modbus, Page, Phone, Wallbox, Zigbee
from tests.failover.lan import DEVICES, ROUTER, Host, Machine, make_switch, until

NAMES = ("attic", "cellar", "garage")
FAULTS: dict[str, tuple[Callable[[Host], object], Callable[[Host], object]]] = {
    "power loss": (Host.power_off, Host.up),
    "silent cut": (lambda host: host.plug(False), lambda host: host.plug(True)),
    "hang": (lambda host: host.signal(signal.SIGSTOP), lambda host: host.signal(signal.SIGCONT)),
    "planned stop": (Host.stop, Host.up),
}
"""Each fault, and its end."""
BETWEEN_S = 0.15
"""The pause between two checks. A rule that runs much more often is taken for a loop."""
PATIENCE_S = 5.0
"""While the house has to work without a pause, a press that has no effect within this time is lost."""


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def standing_of(host: Host) -> Standing:
    with suppress(KvError), sync.connect(host.node) as client:
        return Standing.from_value(client.get(f"@.hosts.{host.name}").value)
    return Standing()


class Tour:
    """A house, and the steps that it goes through."""

    def __init__(self, folder: Path, count: int) -> None:
        make_switch()
        self.folder = folder
        self.router = Machine("router", ROUTER)
        lines = "".join(f'  {name}: {{notify: {{allow: "{DEVICES}:8080"}}}}\n' for name in NAMES[:count])
        files = {"house.yaml": f"hosts:\n{lines}{HOUSE}", "secrets.yaml": SECRETS}
        self.hosts = [Host(name, f"10.77.0.{n}", folder / name, files) for n, name in enumerate(NAMES[:count], 1)]
        self.bus, self.phone = Knxd(folder), Phone()
        self.checks: dict[str, Callable[[], bool]] = {"KNX": self.bus.works, "Modbus": Modbus().works}

    def build(self) -> None:
        founder, *others = self.hosts
        assert founder.up(), founder.log
        self.code = (founder.card / "kvnode/admin/recovery-code").read_text()
        for host in others:
            self.invite(host, by=founder)
        founder.kv("user", "add", "zigbee")
        for mode in ("read", "write"):
            founder.kv("grant", "zigbee", mode, "mqtt.zigbee2mqtt.#", "mqtt.homeassistant.#")
        login = "zigbee", founder.kv("user", "token", "zigbee", "device", "--clear")
        self.wallbox = Wallbox(founder.card / "house/secrets.yaml")
        token = (founder.card / "kvnode/admin/login-link").read_text().strip().partition("#login=owner:")[2]
        self.lead()
        self.checks["MQTT"] = Zigbee(self.folder, login, self.bus).works
        self.checks |= {"wallbox": self.wallbox.works, "page": Page(token).works}
        self.recovery(lambda: None, without=others[0])
        say(founder.kv("status"))

    def invite(self, host: Host, by: Host) -> None:
        by.kv("cluster", "invite", host.name, "--file", host.card / "invitation")
        assert host.up("--invitation", "invitation"), host.log

    def lead(self) -> Host:
        """Wait until all hosts agree on one that runs everything, and return it."""
        found = set[str]()

        def is_settled() -> bool:
            views = [standing_of(host) for host in self.hosts]
            found.clear()
            found.update(name for view in views for name in (view.lead, *view.active.values()))
            is_ready = all(not view.unheard and set(view.covered) == set(view.agents) for view in views)
            return is_ready and len(found) == 1 and "" not in found

        until(lambda: time.sleep(0.3) or is_settled(), "one lead")
        return next(host for host in self.hosts if host.name in found)

    def recovery(self, fault: Callable[[], object], without: Host) -> dict[str, float]:
        """Cause a fault, and return the longest time for which each check did not pass."""
        self.wallbox.node = next(host.node for host in self.hosts if host is not without)
        began = time.monotonic()

        def outage(name: str) -> float:
            passed_at, longest_s = began, 0.0
            while True:
                has_struck = striking.done()
                until(self.checks[name], name)
                longest_s = max(longest_s, time.monotonic() - passed_at)
                if has_struck:
                    return longest_s
                time.sleep(BETWEEN_S)
                passed_at = time.monotonic()

        with ThreadPoolExecutor(1 + len(self.checks)) as pool:
            striking = pool.submit(fault)
            times = dict(zip(self.checks, pool.map(outage, self.checks), strict=True))
        striking.result()
        return times

    def longest_pause(self, change: Callable[[], object]) -> float:
        """Keep ringing the bell during a change. Each press must open the door once. Return the longest wait."""
        time.sleep(1)
        presses, writes, longest_s = self.bus.presses, self.bus.writes["1/0/1"], 0.0
        with ThreadPoolExecutor(1) as pool:
            changing = pool.submit(change)
            while not changing.done():
                began = time.monotonic()
                assert self.bus.works(PATIENCE_S), "a press was lost"
                longest_s = max(longest_s, time.monotonic() - began)
                time.sleep(BETWEEN_S)
            changing.result()
        assert self.bus.writes["1/0/1"] - writes == self.bus.presses - presses, "a press has acted twice"
        return longest_s

    def strike(self, name: str) -> dict[str, float]:
        """Let the lead fail and return."""
        fault, end = FAULTS[name]
        victim = self.lead()
        times = self.recovery(lambda: fault(victim), without=victim)
        times["return"] = self.longest_pause(lambda: (end(victim), self.lead(), time.sleep(3)))
        assert self.lead() is not victim, "the host that returned has displaced the lead"
        return times

    def reboot_router(self) -> None:
        lead = self.lead()
        self.longest_pause(lambda: (self.router.plug(False), time.sleep(8), self.router.plug(True), time.sleep(4)))
        assert self.lead() is lead

    def dial_standby(self) -> None:
        """A wallbox that dials a standby reaches the active agent, which asks for its password."""
        lead = self.lead()
        number = next(n for n, host in enumerate(self.hosts, 1) if host is not lead)
        connection = http.client.HTTPConnection(f"10.77.0.{number}", 8887, timeout=30)
        connection.request("GET", "/garage")
        assert connection.getresponse().status == 401

    def replace_founder(self) -> None:
        """The documented walk for a new card without a backup. Meanwhile, one message says what is wrong."""
        founder, other = self.hosts[:2]
        self.lead()
        self.phone.messages.clear()
        began = time.monotonic()
        self.recovery(founder.power_off, without=founder)
        until(lambda: any("attic is down" in text for text in self.phone.messages), "a message")
        say(f"told after {time.monotonic() - began:.0f} s: {self.phone.messages}")
        founder.new_card()
        assert not founder.up()
        assert "running already" in founder.log
        other.kv("cluster", "recover", typed=self.code)
        other.kv("cluster", "remove", founder.name)
        self.longest_pause(lambda: (self.invite(founder, by=other), self.lead()))

    def restore(self) -> None:
        """A new card with a backup."""
        victim, backup = self.lead(), self.folder / "backup.tar"
        victim.kv("backup", backup)
        self.recovery(victim.power_off, without=victim)
        victim.new_card()
        victim.kv("restore", backup)
        self.longest_pause(lambda: (victim.up(), self.lead()))

    def rest(self) -> None:
        lead = self.lead()
        standby = next(host for host in self.hosts if host is not lead)
        lead.kv("set", "agent.modbus.house", f'{{"host": "{DEVICES}:1502", "interval": 600}}')
        time.sleep(10)  # keeps the restart of the agent out of the measurement
        before = standby.cpu_s()
        time.sleep(30)  # the measured period
        say(f"all programs of a standby at rest: {(standby.cpu_s() - before) / 30:.2%} of a core")


def main(count: int, runs: int) -> None:
    logging.getLogger("pymodbus").setLevel(logging.CRITICAL)  # it complains of each master that vanishes
    with tempfile.TemporaryDirectory(prefix="kv-") as folder:
        tour = Tour(Path(folder), count)
        try:
            tour.build()
            for step in (tour.dial_standby, tour.reboot_router, tour.replace_founder, tour.restore):
                step()
                say(f"passed: {step.__name__}")
            for name in FAULTS:
                results = [tour.strike(name) for _ in range(runs)]
                medians = (f"{key} {statistics.median(one[key] for one in results):.1f}" for key in results[0])
                load = os.getloadavg()[0]
                say(f"{count} hosts, {name}, load {load:.0f}, median seconds of {runs}: {', '.join(medians)}")
            tour.rest()
        except BaseException:
            for host in tour.hosts:
                with suppress(OSError):
                    sys.stderr.write(f"--- {host.name}\n{host.log[-3000:]}\n")
            raise
        finally:
            for host in tour.hosts:
                host.signal(signal.SIGKILL)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
