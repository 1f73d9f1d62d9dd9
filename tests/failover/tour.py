"""Lets each host of a real house fail, and measures the outages: ``python -m tests.failover.tour HOSTS RUNS``."""

from __future__ import annotations

import http.client
import json
import logging
import os
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from kvnode.client import KvError, sync
from kvnode.model.hosts import Standing
from tests.failover.devices import HOUSE, PATIENCE_S, SECRETS, Api, Browser, Knxd, Modbus, Phone, Wallbox, Zigbee
from tests.failover.lan import DEVICES, ROUTER, Host, Machine, expect_content_doctor, ip, make_switch, until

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
QUIET_S = 4.0
"""After a return, nothing may move for this long."""
AWAY_S = 8.0
"""A standby or the router stays away for this long."""
UNDER_WAY_S = 0.5
"""A node hangs for this long before the rest of its host does."""
MODBUS_CONFIGURED = '"modbus/house", "logger": "kvagents.framework.running.bindings", "message": "configured"'
REST_S = 20.0
"""The period of one measurement at rest."""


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
        self.admin = self.hosts[0]
        """The host with the admin key."""
        self.bus, self.unit, self.phone = Knxd(folder), Modbus(), Phone()
        self.checks: dict[str, Callable[[], bool]] = {"KNX": self.bus.works, "Modbus": self.unit.works}

    def build(self) -> None:
        founder, *others = self.hosts
        file = founder.card / "house/house.yaml"
        lines = file.read_text().splitlines(keepends=True)
        file.write_text("".join(lines[:2] + lines[1 + len(self.hosts) :]))
        assert founder.up(), founder.log
        self.code = (founder.card / "kvnode/admin/recovery-code").read_text()
        for count, host in enumerate(others, 2):  # each new host is one more line, and one command on either side
            file.write_text("".join(lines[: 1 + count] + lines[1 + len(self.hosts) :]))
            founder.kv("apply", "house", "--yes", "--invite", host.name)
            assert host.up("--invitation", founder.card / f"{host.name}.invitation"), host.log
        founder.kv("user", "add", "zigbee")
        for mode in ("read", "write"):
            founder.kv("grant", "zigbee", mode, "mqtt.zigbee2mqtt.#", "mqtt.homeassistant.#")
        login = "zigbee", founder.kv("user", "token", "zigbee", "device", "--clear")
        self.wallbox = Wallbox(founder.card / "house/secrets.yaml")
        token = (founder.card / "kvnode/admin/login-link").read_text().strip().partition("#login=owner:")[2]
        self.lead()
        self.zigbee = Zigbee(self.folder, login, self.bus)
        self.api, self.browser = Api(token), Browser(token, self.unit)
        self.checks |= {"MQTT": self.zigbee.works, "wallbox": self.wallbox.works, "page": self.browser.works}
        self.recovery(lambda: None, without=others[0])
        self.bus.turn_dial()  # a first value is not a change
        self.zigbee.report_charge()

    def invite(self, host: Host) -> None:
        self.admin.kv("cluster", "invite", host.name, "--file", host.card / "invitation")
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

    def standbys(self) -> list[Host]:
        lead = self.lead()
        return [host for host in self.hosts if host is not lead]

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
        self.api.expect_login()
        return times

    def outputs(self) -> dict[str, int]:
        """Return the state of the outputs that the bell does not move."""
        addresses = {"chime": "1/0/2", "display": "1/0/3", "gauge": "1/0/4"}
        return {name: self.bus.writes[address] for name, address in addresses.items()} | {"heater": self.unit.heater}

    def longest_pause(self, change: Callable[[], object]) -> float:
        """Keep ringing during a change, and return the longest wait. Each press acts once, and nothing else moves."""
        self.unit.drain()
        self.zigbee.drain()
        self.bus.drain()
        presses, writes, outputs, longest_s = self.bus.presses, self.bus.writes["1/0/1"], self.outputs(), 0.0
        with ThreadPoolExecutor(1) as pool:
            changing = pool.submit(change)
            while not changing.done():
                began = time.monotonic()
                assert self.bus.works(PATIENCE_S), "a press was lost"
                longest_s = max(longest_s, time.monotonic() - began)
                assert self.outputs() == outputs, f"an output has moved: from {outputs} to {self.outputs()}"
                time.sleep(BETWEEN_S)
            changing.result()
        self.bus.drain()
        assert self.bus.writes["1/0/1"] - writes == self.bus.presses - presses, "a press has acted twice"
        return longest_s

    def let_return(self, host: Host, how: Callable[[Host], object]) -> float:
        """Bring a host back, and return the longest wait for a press meanwhile."""
        longest_s = self.longest_pause(lambda: (how(host), self.lead(), time.sleep(QUIET_S)))
        assert self.lead() is not host, "the host that returned has displaced the lead"
        until(lambda: self.zigbee.is_shown_at(host.node), "the true state of the window", PATIENCE_S)
        return longest_s

    def strike_lead(self, name: str) -> dict[str, float]:
        """Let the lead fail and return."""
        fault, end = FAULTS[name]
        victim = self.lead()
        times = self.recovery(lambda: fault(victim), without=victim)
        return times | {"return": self.let_return(victim, end)}

    def strike_standby(self, name: str, victim: Host) -> None:
        """Let a standby fail and return, which changes nothing."""
        fault, end = FAULTS[name]
        lead = self.lead()
        self.longest_pause(lambda: (fault(victim), time.sleep(AWAY_S)))
        self.let_return(victim, end)
        assert self.lead() is lead

    def reboot_router(self) -> None:
        lead, plug = self.lead(), self.router.plug
        self.longest_pause(lambda: (plug(False), time.sleep(AWAY_S), plug(True), time.sleep(QUIET_S)))
        assert self.lead() is lead

    def lose_last_writes(self) -> None:
        """The lead acts, and dies before the others hear of it. Nothing acts again when it brings them the news."""
        victim = self.lead()
        routes = [f"blackhole 10.77.0.{n}" for n, host in enumerate(self.hosts, 1) if host is not victim]
        for route in routes:
            ip(f"route add {route}", victim.enter)
        for name in ("MQTT", "KNX", "Modbus"):
            until(self.checks[name], name)
        victim.power_off()
        for route in routes:
            ip(f"route del {route}", victim.enter)
        self.recovery(lambda: None, without=victim)
        self.let_return(victim, Host.up)

    def write_into_a_cut(self) -> None:
        """The lead writes to a device just after its cable is pulled. TCP must not deliver that when it is back."""
        victim = self.lead()
        cut, mend = FAULTS["silent cut"]
        with sync.connect(victim.node) as client:
            cut(victim)
            client.set("home.heater.set", 0, author="rules/house.heater")
        self.recovery(lambda: None, without=victim)
        self.let_return(victim, mend)

    def hang_with_a_message(self) -> None:
        """The lead hangs between its broker and its node. When it wakes up, the old message does not count."""
        victim = self.lead()
        hang, wake = FAULTS["hang"]
        victim.freeze_node()
        self.zigbee.report_charge()
        time.sleep(UNDER_WAY_S)
        self.recovery(lambda: hang(victim), without=victim)
        self.let_return(victim, wake)

    def type_during_takeover(self) -> None:
        """Events and MQTT messages reach a standby while the lead is dead. Each acts once, and in order."""
        for path in ("home.keypad", "mqtt.remote"):
            victim = self.lead()
            with sync.connect(self.standbys()[0].node) as client:
                client.set("home.code", 0)
                victim.power_off()
                time.sleep(UNDER_WAY_S)  # only events after its last message count as missed
                for digit in (1, 2, 3, 4):
                    client.send(path, digit)
                self.recovery(lambda: None, without=victim)
                self.let_return(victim, Host.up)
                assert (code := client.get("home.code").value) == 1234, f"{path} has typed {code}"

    def split(self) -> None:
        """The lead keeps only the router, and the others open the door. It does not open again when they meet."""
        lead, others = self.lead(), self.standbys()
        addresses = [f"10.77.0.{self.hosts.index(host) + 1}" for host in others]
        cuts = [(lead, address) for address in (*addresses, DEVICES)] + [(host, ROUTER) for host in others]
        for host, address in cuts:
            ip(f"route add blackhole {address}", host.enter)
        time.sleep(AWAY_S)
        until(self.bus.works, "the door")
        self.bus.drain()
        openings = self.bus.writes["1/0/1"]
        for host, address in cuts:
            ip(f"route del blackhole {address}", host.enter)
        self.lead()
        time.sleep(QUIET_S)
        assert self.bus.writes["1/0/1"] == openings, "the door has opened again"
        self.recovery(lambda: None, without=lead)

    def show_roles(self) -> None:
        lead, standby = self.lead(), self.standbys()[0]
        rows = [line.split()[:2] for line in standby.kv("status").splitlines()]
        assert [lead.name, "lead"] in rows
        assert [standby.name, "standby"] in rows
        self.browser.expect_on_nodes_page(f"{lead.name} leads", f"{standby.name} stands by")

    def dial_standby(self) -> None:
        """A wallbox that dials a standby reaches the active agent, which asks for its password."""
        number = self.hosts.index(self.standbys()[0]) + 1
        connection = http.client.HTTPConnection(f"10.77.0.{number}", 8887, timeout=30)
        connection.request("GET", "/garage")
        assert connection.getresponse().status == 401

    def replace_card(self, victim: Host) -> None:
        """The documented walk for a new card without a backup."""
        other = next(host for host in self.hosts if host is not victim)
        had_admin_key = victim is self.admin
        self.recovery(victim.power_off, without=victim)
        victim.new_card()
        assert not victim.up(), "a second house was founded"
        assert "invit" in victim.log, victim.log
        if had_admin_key:
            other.kv("cluster", "recover", typed=self.code)
            self.admin = other
        self.admin.kv("cluster", "remove", victim.name)
        self.let_return(victim, self.invite)

    def restore_card(self, victim: Host) -> None:
        """A new card with a backup."""
        backup = self.folder / f"{victim.name}.tar"
        victim.kv("backup", backup)
        self.recovery(victim.power_off, without=victim)
        victim.new_card()
        victim.kv("restore", backup)
        self.let_return(victim, Host.up)

    def has_nothing_to_tell(self) -> bool:
        with sync.connect(self.hosts[0].node) as client:
            return not client.get("@.notify.house.phone").value["reported"]

    def time_to_message(self) -> float:
        """Switch the lead off until someone is told, in one message, and return how long that takes."""
        victim, messages = self.lead(), self.phone.messages
        until(self.has_nothing_to_tell, "the end of all reported errors")
        messages.clear()
        began = time.monotonic()
        victim.power_off()
        until(lambda: any(f"{victim.name} is down" in text for text in messages), "a message")
        took_s = time.monotonic() - began
        time.sleep(QUIET_S)
        assert len(messages) == 1, messages
        self.let_return(victim, Host.up)
        return took_s

    def rest(self, runs: int) -> list[float]:
        """Quieten the devices, and return the shares of a core that a standby uses."""
        lead, standby = self.lead(), self.standbys()[0]
        self.browser.close()
        self.wallbox.process.kill()
        rounds = lead.log.count(MODBUS_CONFIGURED)
        lead.kv("set", "agent.modbus.house", f'{{"host": "{DEVICES}:1502", "interval": 600}}')
        until(lambda: lead.log.count(MODBUS_CONFIGURED) > rounds, "the new interval")
        shares = []
        for _ in range(runs):
            before = standby.cpu_s()
            time.sleep(REST_S)
            shares.append((standby.cpu_s() - before) / REST_S)
        return shares

    def go(self, runs: int) -> None:
        """Take all steps, and report the medians."""

        def report(text: str) -> None:
            say(f"{len(self.hosts)} hosts, load {os.getloadavg()[0]:.1f}: {text}")

        self.build()
        steps = (
            self.show_roles,
            self.dial_standby,
            self.reboot_router,
            self.lose_last_writes,
            self.write_into_a_cut,
            self.hang_with_a_message,
            self.type_during_takeover,
            self.split,
        )
        for step in steps:
            step()
            report(f"passed {step.__name__}")
        for name in FAULTS:
            results = [self.strike_lead(name) for _ in range(runs)]
            medians = (f"{key} {statistics.median(one[key] for one in results):.1f} s" for key in results[0])
            for standby in self.standbys():
                self.strike_standby(name, standby)
            report(f"{name}: {', '.join(medians)}")
        for walk in (self.restore_card, self.replace_card):
            for host in self.hosts:
                walk(host)
            report(f"passed {walk.__name__}")
        report(f"one message after {statistics.median(self.time_to_message() for _ in range(runs)):.0f} s")
        assert not json.loads(self.lead().kv("conflicts", "list", "--format", "json")), "conflicts are left"
        shares = self.rest(max(runs, 3))  # the standby has only just started
        samples = ", ".join(f"{share:.2%}" for share in shares)
        report(f"a standby at rest uses {statistics.median(shares):.2%} of a core (samples: {samples})")


@contextmanager
def touring(count: int) -> Iterator[Tour]:
    """Provide a house with this many hosts. A failure prints their logs."""
    logging.getLogger("pymodbus").setLevel(logging.CRITICAL)  # it complains of each master that vanishes
    with tempfile.TemporaryDirectory(prefix="kv-") as folder:
        tour = Tour(Path(folder), count)
        try:
            yield tour
        except BaseException:
            for host in tour.hosts:
                with suppress(OSError):
                    sys.stderr.write(f"--- {host.name}\n{host.log[-20000:]}\n")
            raise
        finally:
            for host in tour.hosts:
                host.signal(signal.SIGKILL)


def main(count: int, runs: int) -> None:
    with touring(count) as tour:
        tour.go(runs)
        expect_content_doctor(tour.hosts, but=("garage has not connected",))  # the last step has ended the wallbox


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
