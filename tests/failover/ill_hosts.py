"""Hosts that are alive but ill, on real networks: ``python -m tests.failover.ill_hosts PART RUNS``."""

from __future__ import annotations

import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from kvnode.client import sync
from tests.failover.dhcp import start_dhcpcd
from tests.failover.lan import ADDRESS, DEVICES, ROUTER, Host, expect_content_doctor, ip, until
from tests.failover.tour import QUIET_S, Tour, say, standing_of, touring

LOSS = "numgen random mod 100 < 30 drop"
"""On the way in and on the way out."""
OFF_S = 12.0
WITHOUT_CABLE_S = 36.0
"""Longer than a host without witnesses waits."""
LOAD = 20


@contextmanager
def firewall(enter: tuple[str, ...], incoming: str, outgoing: str = "") -> Iterator[None]:
    chains = "".join(
        f"chain {hook} {{\n type filter hook {hook} priority 0\n {rules}\n }}\n"
        for hook, rules in (("input", incoming), ("postrouting", outgoing))
    )
    subprocess.run([*enter, "nft", "-f", "-"], input=f"table ip fault {{\n{chains}}}\n", text=True, check=True)
    try:
        yield
    finally:
        subprocess.run([*enter, "nft", "delete table ip fault"], check=True)


def bad_wifi(host: Host):
    return firewall(host.enter, f"iifname eth0 {LOSS}", f"oifname eth0 {LOSS}")


def leads(host: Host) -> bool:
    return standing_of(host).lead == host.name


def takeovers(host: Host, seconds: float) -> int:
    """Watch a host, and count how often it becomes the lead."""
    count, led, end = 0, leads(host), time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(0.2)
        before, led = led, leads(host)
        count += led and not before
    return count


def open_errors(host: Host) -> str:
    with sync.connect(host.node) as client:
        records = [row.value for row in client.tree("@.errors")]
    return "\n".join(record["message"] for record in records if not record.get("resolved"))


def has_address(host: Host, interface: str = "eth0") -> bool:
    """Return True if the host holds the house's address."""
    return f"{ADDRESS}/32" in subprocess.check_output([*host.enter, "ip", "-4", "addr", "show", interface], text=True)


def build(tour: Tour) -> None:
    tour.build()
    tour.browser.close()
    tour.checks = {"KNX": tour.bus.works, "MQTT": tour.zigbee.works, "tap": tour.api.taps}


def at_rest(tour: Tour) -> tuple[Host, Host]:
    """Wait until no host has an error. Return the lead and the standby."""
    with suppress(AssertionError):
        until(lambda: time.sleep(1) or not any(map(open_errors, tour.hosts)), "the end of all errors")
    assert not (errors := "".join(map(open_errors, tour.hosts))), errors
    return tour.lead(), tour.standbys()[0]


def report_median(what: str, measure: Callable[[], float], runs: int) -> None:
    times = sorted(measure() for _ in range(runs))
    say(f"load {os.getloadavg()[0]:.1f}: {what}: {statistics.median(times):.1f} s, at most {times[-1]:.1f} s")


# -- programs --------------------------------------------------------------------------------------------------


def hang(host: Host, program: str) -> None:
    (pid,) = [pid for pid in host.pids() if Path(f"/proc/{pid}/comm").read_text().strip() == program]
    os.kill(pid, signal.SIGSTOP)


def hang_programs(tour: Tour) -> dict[str, float]:
    """Return the outage that each hung program causes."""
    lead, _ = at_rest(tour)
    outages = {}
    for program, check in (("web", "tap"), ("knx/house", "KNX")):
        began = time.monotonic()
        hang(lead, program)
        until(tour.checks[check], check)
        outages[program] = time.monotonic() - began
        until(lambda: "made no progress" in open_errors(lead), "an error")
    assert tour.lead() is lead, "a restart was enough"
    return outages


def programs(tour: Tour, runs: int) -> None:
    build(tour)
    results = [hang_programs(tour) for _ in range(runs)]
    medians = (f"{key} {statistics.median(one[key] for one in results):.1f} s" for key in results[0])
    say(f"load {os.getloadavg()[0]:.1f}: hung: {', '.join(medians)}")
    lead, standby = at_rest(tour)
    for _ in range(2):
        hang(lead, "knx/house")
        until(tour.checks["KNX"], "KNX")
    until(lambda: "@.claims.knx.house" in standby.log, "a takeover from the host whose driver keeps hanging", 15)
    until(tour.checks["KNX"], "KNX")
    say("passed a driver that hangs twice")
    lead, _ = at_rest(tour)
    began = time.monotonic()
    hang(lead, "house")
    until(tour.checks["MQTT"], "MQTT")
    say(f"hung: the shared process {time.monotonic() - began:.1f} s")


# -- links -----------------------------------------------------------------------------------------------------


def lose_gateway(tour: Tour) -> float:
    lead, standby = at_rest(tour)
    with firewall(lead.enter, f"ip saddr {DEVICES} drop"):
        began = time.monotonic()
        until(lambda: leads(standby) and tour.bus.works(), "the door")
        took_s = time.monotonic() - began
        until(lambda: f"{lead.name} does not reach {DEVICES}" in open_errors(standby), "an error")
    assert not takeovers(lead, 2 * QUIET_S)
    return took_s


def switch_gateway_off(tour: Tour) -> None:
    _, standby = at_rest(tour)
    with firewall((), "iifname switch drop"):
        assert not takeovers(standby, OFF_S)
    assert not takeovers(standby, OFF_S)
    until(tour.bus.works, "the door")


def lead_loses_packets(tour: Tour) -> float:
    lead, standby = at_rest(tour)
    with bad_wifi(lead):
        began = time.monotonic()
        until(lambda: leads(standby) and not leads(lead) and tour.bus.works(), "the door")
        took_s = time.monotonic() - began
        until(lambda: f"{lead.name} loses many packets" in open_errors(lead), "an error")
        assert leads(standby)
    assert not takeovers(lead, QUIET_S)
    return took_s


def links(tour: Tour, runs: int) -> None:
    build(tour)
    report_median("the lead loses its gateway", lambda: lose_gateway(tour), runs)
    switch_gateway_off(tour)
    say("passed a gateway that is off for all")
    report_median("the lead loses packets", lambda: lead_loses_packets(tour), runs)
    _, standby = at_rest(tour)
    with bad_wifi(standby):
        count = takeovers(standby, 120)
    say(f"a standby that loses packets has taken over {count} times in two minutes")
    assert count <= 1


# -- routers and the owner -------------------------------------------------------------------------------------


def behind_a_firewall(tour: Tour) -> float:
    lead, _ = at_rest(tour)
    with firewall(tour.router.enter, "drop"):
        took_s = tour.recovery(lead.power_off, without=lead)["KNX"]
        tour.let_return(lead, Host.up)
    return took_s


def proxy_arp(tour: Tour) -> None:
    """An access point goes on answering ARP for the dead lead."""
    lead, standby = at_rest(tour)
    with firewall(tour.router.enter, f"ip daddr {ADDRESS} drop"):
        lead.power_off()
        ip(f"addr add {ADDRESS}/32 dev eth0", tour.router.enter)
        until(lambda: has_address(standby), "the address", 15)
        ip(f"addr del {ADDRESS}/32 dev eth0", tour.router.enter)
    ip("neigh flush dev switch")
    tour.recovery(lambda: None, without=lead)
    tour.let_return(lead, Host.up)


def change_interface(tour: Tour) -> None:
    """The lead changes from Wi-Fi to a cable. The switch learns of it from the announcement alone."""
    lead, _ = at_rest(tour)
    own, hardware = f"10.77.0.{tour.hosts.index(lead) + 1}/24", "02:00:00:00:01:01"
    ip(f"link add cable master switch up type veth peer name eth1 address {hardware} netns {lead.pids()[0]}")
    for words in ("link set eth1 up", f"addr del {own} dev eth0", f"addr add {own} dev eth1"):
        ip(words, lead.enter)
    ip(f"route replace default via {ROUTER}", lead.enter)
    until(lambda: has_address(lead, "eth1"), "the address", 15)
    neighbour = ["ip", "neigh", "show", ADDRESS]
    until(lambda: hardware in subprocess.check_output(neighbour, text=True), "an announcement", 5)
    until(tour.checks["tap"], "the page")


def move_by_hand(tour: Tour) -> float:
    lead, standby = at_rest(tour)

    def move() -> None:
        """Return once the agents and the address have moved, so that the checks cover the whole move."""
        standby.kv("cluster", "lead", standby.name, "--for", "20s")
        assert tour.lead() is standby
        until(lambda: has_address(standby) and not has_address(lead), "the address")

    outages = tour.recovery(move, without=standby)
    time.sleep(QUIET_S)  # as in the tour, each move is timed in a house at rest
    return outages["KNX"]


def prefer(tour: Tour) -> None:
    _, standby = at_rest(tour)
    file = tour.admin.card / "house/house.yaml"
    file.write_text(file.read_text().replace(f"  {standby.name}: {{", f"  {standby.name}: {{lead: prefer, "))
    for host in tour.hosts:
        (host.card / "house/house.yaml").write_text(file.read_text())
    tour.admin.kv("apply", "house", "--yes")
    until(lambda: time.sleep(1) or leads(standby), "the preferred host")


def routers(tour: Tour, runs: int) -> None:
    with firewall((), "tcp dport 9 drop\n icmp type echo-request drop"):  # so that no device is a witness
        with firewall(tour.router.enter, "drop"):
            build(tour)
        report_median("a power loss behind a firewall", lambda: behind_a_firewall(tour), runs)
    report_median("the pause of a move by hand", lambda: move_by_hand(tour), runs)
    for step in (proxy_arp, prefer, change_interface):
        step(tour)
        say(f"passed {step.__name__}")


# -- DHCP ------------------------------------------------------------------------------------------------------


@contextmanager
def dnsmasq(tour: Tour) -> Iterator[None]:
    leases = [f"--dhcp-host={host.name},10.77.0.{number}" for number, host in enumerate(tour.hosts, 1)]
    words = ["--no-daemon", "--conf-file=/dev/null", "--port=0", "--dhcp-authoritative", "--leasefile-ro", *leases]
    command = [*tour.router.enter, "dnsmasq", *words, "--dhcp-range=10.77.0.0,static,255.255.255.0"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as server:
        try:
            yield
        finally:
            server.terminate()


def has_lease(host: Host) -> bool:
    return ROUTER in subprocess.check_output([*host.enter, "ip", "route"], text=True)


def pull_cables(hosts: list[Host]) -> None:
    for host in hosts:
        ip(f"link set {host.name} down")
    until(lambda: not any(map(has_lease, hosts)), "the loss of the routes")


def dhcp(tour: Tour, runs: int) -> None:
    with ExitStack() as router:
        router.enter_context(dnsmasq(tour))
        for host in tour.hosts:
            start_dhcpcd(host.enter, host.name)
        until(lambda: all(map(has_lease, tour.hosts)), "the leases")
        build(tour)
        lead, standby = at_rest(tour)
        pull_cables([standby])
        assert not takeovers(standby, 2 * QUIET_S)
        standby.kv("event", "send", "home.notify", "Water in the cellar")
        assert not takeovers(standby, WITHOUT_CABLE_S)
        ip(f"link set {standby.name} up")
        assert not takeovers(standby, 4 * QUIET_S)
        until(lambda: any("Water" in message for message in tour.phone.messages), "the message")
        say("passed a standby without a cable")

        assert at_rest(tour) == (lead, standby)
        router.close()
        pull_cables(tour.hosts)
        assert not takeovers(standby, WITHOUT_CABLE_S)
        router.enter_context(dnsmasq(tour))
        ip(f"link set {standby.name} up")
        assert not takeovers(standby, OFF_S)  # the lead has just missed the server, and pauses before it asks again
        ip(f"link set {lead.name} up")
        assert not takeovers(standby, WITHOUT_CABLE_S)
        assert tour.lead() is lead
        tour.recovery(lambda: None, without=standby)
        say("passed a router that reboots")


# -- load ------------------------------------------------------------------------------------------------------


def load(tour: Tour, runs: int) -> None:
    """Busy loops fill up what the machine's other work lacks of the load. It lasts two minutes for each run."""
    build(tour)
    lead, standby = at_rest(tour)
    logged = [len(host.log) for host in tour.hosts]
    count = LOAD - round(os.getloadavg()[0])
    burners = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(count)]
    try:
        assert not takeovers(standby, 120 * runs)
        say(f"load {os.getloadavg()[0]:.1f}: no takeover in {2 * runs} minutes")
    finally:
        for burner in burners:
            burner.kill()
    assert tour.lead() is lead
    for host, start in zip(tour.hosts, logged, strict=True):
        assert "restarting" not in host.log[start:]
        assert "no longer driving" not in host.log[start:]


PARTS = {part.__name__: part for part in (programs, links, routers, dhcp, load)}


def main(part: str, runs: int) -> None:
    with touring(2) as tour:
        PARTS[part](tour, runs)
        expect_content_doctor(tour.hosts)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
