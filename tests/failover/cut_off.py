"""Pulls cables until readings are lost, and plugs them in again: ``python -m tests.failover.cut_off``."""

from __future__ import annotations

import time

from kvnode.client import Change, sync
from tests.failover.devices import SKYLIGHT
from tests.failover.lan import Host, expect_content_doctor, until
from tests.failover.tour import Tour, say, touring

STATUS = "@.status.agent.modbus.house"
STORM = f"""
  home.skylight: {{set: true, modbus: {{register: {SKYLIGHT}, register_type: holding}}}}
rules:
  storm: {{in: home, while: surplus > 0, do: {{skylight: 0}}, else: {{skylight: 100}}}}
"""


def quality_at(host: Host) -> str:
    with sync.connect(host.node) as client:
        return client.point("home.heater").verdict.quality


def cut_off(tour: Tour, victim: Host) -> float:
    """Return the time until the victim's readings are lost. On the other host, their agent runs throughout."""
    (other,) = [host for host in tour.hosts if host is not victim]
    with sync.connect(other.node) as client:
        changes = client.watch(STATUS)
        next(changes)  # this opens the watch
        began = time.monotonic()
        tour.recovery(lambda: victim.plug(False), without=victim)
        until(lambda: quality_at(victim) == "lost", "a lost reading")
        took_s = time.monotonic() - began
        assert '"lost"' in victim.kv("get", STATUS, "--format", "json")
        assert quality_at(other) == "fresh"
        tour.let_return(victim, lambda host: host.plug(True))
        until(lambda: quality_at(victim) == "fresh", "a fresh reading")
        marker = client.set(STATUS, client.get(STATUS).value)
        for change in (item for item in changes if isinstance(item, Change)):
            assert change.value["state"] == "running"
            if change.dot == marker.dot:
                break
    return took_s


def restart_switch_in_a_storm(tour: Tour) -> None:
    """The rule loses its sensor, and wants the skylight open. When the network is back, that must not happen."""
    file = tour.admin.card / "house/house.yaml"
    file.write_text(file.read_text().replace("\nrules:\n", STORM))
    tour.admin.kv("apply", "house", "--yes")
    until(lambda: tour.unit.skylight[-1] == 0, "a shut skylight")
    with sync.connect(tour.lead().node) as client:
        for host in tour.hosts:
            host.plug(False)
        until(lambda: client.get("home.skylight.set").value == 100, "the end of the rule", 120)
    before = len(tour.unit.skylight)
    for host in tour.hosts:
        host.plug(True)
    until(lambda: 0 in tour.unit.skylight[before:], "the return of the rule")
    assert 100 not in tour.unit.skylight[before:], "the skylight has opened"


def main() -> None:
    with touring(2) as tour:
        tour.build()
        say(f"readings are lost after {cut_off(tour, tour.standbys()[0]):.0f} s on a standby without a cable")
        say(f"readings are lost after {cut_off(tour, tour.lead()):.0f} s on a lead without a cable")
        tour.browser.close()
        restart_switch_in_a_storm(tour)
        say("passed restart_switch_in_a_storm")
        expect_content_doctor(tour.hosts)


if __name__ == "__main__":
    main()
