"""Plays many scripts in lockstep against mosquitto and our brokers, and compares after each step.

    python -m tests.agents.mqtt.comparison.play HOSTS FIRST_SEED COUNT

A script does the same whichever others run beside it, so a count of 1 repeats a seed that has failed.
"""

from __future__ import annotations

import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

from kvagents.mqtt.tree.presence import GRACE_S, LEASE_S
from tests.agents.mqtt.comparison.script import Script
from tests.agents.mqtt.comparison.systems import Hosts, Login, Mosquitto
from tests.agents.mqtt.comparison.wire import drain

STEPS = 12
"""The number of ordinary steps between two changes of the brokers."""


class Comparison:
    """`failures` has the log of each script that has differed, up to that step."""

    def __init__(self, folder: Path, stack: ExitStack, hosts: int, seeds: Sequence[int]) -> None:
        self.mosquitto = Mosquitto(folder / "mosquitto", stack)
        self.hosts = Hosts(folder / "hosts", stack, hosts)
        self.scripts = [Script(seed, self.mosquitto, self.hosts) for seed in seeds]
        self.failures: list[str] = []

    def play(self) -> None:
        everywhere = list(range(len(self.hosts.ports)))
        self._set_logins()
        self._ordinary_steps()
        self._ordinary_steps()
        self._change_logins(Script.change_right)
        self._ordinary_steps()
        if len(everywhere) > 1:
            self._restart([1], kill=False)
        # mosquitto 2.0.11 loses the ACL of a session whose password no longer fits, until it restarts.
        self._change_logins(Script.withdraw_login)
        self._change_logins(Script.add_namesake)
        self._restart(everywhere, kill=False)
        self._restart([0], kill=True)
        self._all(Script.read_all_retained)

    def outwait_old_wills(self) -> None:
        time.sleep(LEASE_S + GRACE_S)
        self._all(Script.wake_all)

    def _all(self, step: Callable[[Script], None]) -> None:
        for script in self.scripts:
            step(script)
        wires = [wire for script in self.scripts for wire in script.reading_wires()]
        drain(*wires)
        self.mosquitto.settle()
        self.hosts.settle()
        drain(*wires)
        for script in list(self.scripts):
            if differences := list(script.differences()):
                self.failures.append("\n".join([*script.log, *differences]))
                self.scripts.remove(script)

    def _ordinary_steps(self) -> None:
        for _ in range(STEPS):
            self._all(Script.step)
        self._all(Script.wake_all)

    def _set_logins(self) -> None:
        logins = {"auditor": Login("#")}
        for script in self.scripts:
            logins |= {client.name: client.login for client in script.clients if not client.is_removed}
        self.mosquitto.set_logins(logins)
        self.hosts.set_logins(logins)

    def _change_logins(self, change: Callable[[Script], None]) -> None:
        self._all(change)
        self._set_logins()
        self._all(Script.wake_all)

    def _restart(self, hosts: list[int], *, kill: bool) -> None:
        self.hosts.stop(hosts, kill=kill)
        self._all(lambda script: script.lose_brokers(hosts))
        if len(hosts) == len(self.hosts.ports):
            self.mosquitto.stop()
            self.mosquitto.start()
        self._all(Script.publish_elsewhere)
        self.hosts.start(hosts)
        for _ in range(3):
            self._all(Script.reconnect_one)
        self._ordinary_steps()


def main(hosts: int, first: int, count: int) -> bool:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        comparison = Comparison(Path(folder), stack, hosts, range(first, first + count))
        comparison.play()
    for failure in sorted(comparison.failures, key=len):
        sys.stdout.write(f"{failure}\n\n")
    compared = sum(script.compared for script in comparison.scripts)
    sys.stdout.write(f"{len(comparison.failures)} of {count} scripts differ; the others got {compared} messages\n")
    return bool(comparison.failures)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
