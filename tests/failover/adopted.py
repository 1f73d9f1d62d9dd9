"""Rules on adopted Zigbee devices go on when the lead fails: ``python -m tests.failover.adopted RUNS``.

Zigbee2MQTT retains no states, so the new lead has heard of neither the lamp nor the thermometer when the gate moves.
"""

from __future__ import annotations

import os
import statistics
import sys
import time
from functools import partial

from kvnode.client import sync
from tests.failover.devices import PATIENCE_S
from tests.failover.lan import expect_content_doctor, until
from tests.failover.tour import FAULTS, QUIET_S, Tour, say, touring
from tests.support.zigbee2mqtt import CONTACT, LAMP, THERMOMETER

GATE, TEMPERATURE, LIGHT = "home.gate.door", "home.probe.temperature", "home.lamp.light"
RULES = f"""
rules:
  porch: {{while: {GATE} and {TEMPERATURE} > 5, do: {{{LIGHT}: true}}, else: {{{LIGHT}: false}}}}
"""


class Porch:
    """A lamp that is on while a gate is open, unless it is cold."""

    def __init__(self, tour: Tour) -> None:
        self._tour = tour
        join = tour.zigbee.gateway.join
        self._lamp, self._gate, self._probe = join(LAMP, "lamp"), join(CONTACT, "gate"), join(THERMOMETER, "probe")
        until(lambda: "probe" in tour.admin.kv("mqtt", "discovered"), "the announcements")
        for name in ("lamp", "gate", "probe"):
            tour.admin.kv("mqtt", "adopt", "house", "#", "home", "--device", name)
        until(self._is_measured, "the temperature")
        (tour.admin.card / "house/porch.yaml").write_text(RULES)
        tour.admin.kv("apply", "house", "--yes")
        self._move_gate(patience_s=60)

    def _is_measured(self) -> bool:
        self._probe.report("msTemperatureMeasurement", measuredValue=2000)
        with sync.connect(self._tour.lead().node) as client:
            return client.point(TEMPERATURE).verdict.is_fresh

    def _move_gate(self, patience_s: float = PATIENCE_S) -> None:
        is_open = not self._lamp.is_on
        self._gate.sense(is_open)
        until(lambda: self._lamp.is_on == is_open, "the lamp", patience_s)

    def strike_lead(self, name: str) -> float:
        """Move the gate as soon as Zigbee2MQTT is back, and return the time from the fault to the lamp's reaction."""
        fault, end = FAULTS[name]
        victim = self._tour.lead()
        began = time.monotonic()
        self._tour.recovery(partial(fault, victim), without=victim)
        self._move_gate()
        took_s = time.monotonic() - began
        end(victim)
        self._tour.lead()
        time.sleep(QUIET_S)  # as in the tour, each fault is timed in a house at rest
        return took_s


def main(runs: int) -> None:
    with touring(2) as tour:
        tour.build()
        tour.browser.close()
        tour.checks = {"MQTT": tour.zigbee.works}
        porch = Porch(tour)
        for name in FAULTS:
            median_s = statistics.median(porch.strike_lead(name) for _ in range(runs))
            say(f"load {os.getloadavg()[0]:.1f}: {name}: a state rule on adopted devices {median_s:.1f} s")
        expect_content_doctor(tour.hosts)


if __name__ == "__main__":
    main(int(sys.argv[1]))
