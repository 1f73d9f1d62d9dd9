"""Upgrades a running two-host house, host by host: ``python -m tests.failover.upgrade RELEASE FOLDER``.

FOLDER holds the unpacked release.
"""

from __future__ import annotations

import json
import signal
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from tests.failover.devices import PATIENCE_S, Knxd
from tests.failover.lan import DEVICES, ROUTER, Host, Machine, expect_content_doctor, make_switch, until
from tests.failover.tour import AWAY_S, QUIET_S, say, standing_of
from tests.support.releases import environment_of

HOUSE = f"""
hosts:
  attic: {{node: {{listen: "[::]:27590"}}, knx: {{}}, rules: {{}}, series: {{}}}}
  cellar: {{node: {{listen: "[::]:27590", peer: "10.77.0.1:27590"}}, knx: {{}}, rules: {{}}}}
agents:
  knx: {{host: {DEVICES}}}
  series: {{pattern: "home.#"}}
values:
  home.bell: {{kind: button, knx: {{address: 3/0/1, dpt: "1.001"}}}}
  home.door: {{kind: button, set: true, knx: {{address: 1/0/1, dpt: "1.001", action: true}}}}
  home.dial: {{knx: {{address: 3/0/2, dpt: "5.010"}}}}
  home.display: {{set: true, knx: {{address: 1/0/3, dpt: "5.010"}}}}
  home.lamp: {{kind: light, set: true, knx: {{address: 1/0/4, dpt: "1.001"}}}}
  home.note: {{}}
rules:
  door: {{in: home, when: bell, do: {{door: true}}}}
  display: {{in: home, when: dial, do: {{display: {{expr: value}}}}}}
"""


class Upgrade:
    """A house whose hosts both run the agents of a KNX bus."""

    def __init__(self, folder: Path, release: str, unpacked: Path) -> None:
        make_switch()
        self.release = release
        self.router = Machine("router", ROUTER)
        self.bus = Knxd(folder)
        files = {"house.yaml": HOUSE}
        self.hosts = [Host(name, f"10.77.0.{n}", folder / name, files) for n, name in ((1, "attic"), (2, "cellar"))]
        for host in self.hosts:
            host.release = environment_of(unpacked)

    def expect_one_press(self, what: str) -> None:
        """Wait until the house works, and check that a press then opens the door once."""
        until(lambda: self.bus.works(1), what)
        self.bus.drain()
        before = self.bus.writes["1/0/1"]
        assert self.bus.works(PATIENCE_S), what
        self.bus.drain()
        assert self.bus.writes["1/0/1"] == before + 1, what
        say(f"passed: {what}")

    def has_first_dial_value(self) -> bool:
        """Turn the dial, and return True if the tree has a value for it. The rule acts only on later changes."""
        self.bus.turn_dial()
        return "home.dial" in self.hosts[0].kv("dump", "home")

    def go(self) -> None:
        attic, cellar = self.hosts
        assert attic.up(), attic.log
        attic.kv("cluster", "invite", "cellar", "--file", cellar.card / "invitation")
        assert cellar.up("--invitation", "invitation"), cellar.log
        assert self.release in attic.kv("--version")
        until(self.has_first_dial_value, "the dial's first value")
        self.expect_one_press(f"both hosts run {self.release}")
        attic.kv("hold", "home.lamp", "true", "--for", "1h")
        attic.kv("set", "home.note", "1", "--ack", "all")
        until(lambda: "home.note" in attic.kv("series", "list"), "the first record")
        lamp_writes = self.bus.writes["1/0/4"]

        for note, (host, other) in enumerate(((cellar, attic), (attic, cellar)), 2):
            host.stop()
            self.expect_one_press(f"{host.name} is stopped")
            other.kv("set", "home.note", note)
            host.release = {}
            assert host.up(), host.log
            until(lambda host=host, note=note: host.kv("get", "home.note") == str(note), "the note")
            self.expect_one_press(f"{host.name} is upgraded")
            if other.release:
                self.pull_cables()

        for host in self.hosts:
            assert "home.lamp" in host.kv("holds")
            assert not json.loads(host.kv("conflicts", "list", "--format", "json"))
        recorded = json.loads(attic.kv("series", "query", "home.note", "--format", "json"))
        assert [point["value"] for point in recorded] == [1, 2, 3], recorded
        assert self.bus.writes["1/0/4"] == lamp_writes, "the held lamp has moved"
        self.pull_cables()

    def pull_cables(self) -> None:
        """Without a change of the files, the standby is now as safe as that of a new house."""
        until(lambda: all(standing_of(host).covered for host in self.hosts), "a standby")
        lead = next(host for host in self.hosts if host.name == standing_of(host).lead)
        (standby,) = [host for host in self.hosts if host is not lead]
        for host in (standby, lead):
            host.plug(False)
            time.sleep(AWAY_S)
            self.expect_one_press(f"the cable of {host.name} is out")
            before = self.bus.writes["1/0/1"]
            host.plug(True)
            until(lambda: not any(standing_of(one).unheard for one in self.hosts), "the return")
            time.sleep(QUIET_S)
            assert self.bus.writes["1/0/1"] == before, "the door has opened again"


def main(release: str, unpacked: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="kv-") as folder:
        upgrade = Upgrade(Path(folder), release, unpacked)
        try:
            upgrade.go()
            expect_content_doctor(upgrade.hosts)
        except BaseException:
            for host in upgrade.hosts:
                with suppress(OSError):
                    sys.stderr.write(f"--- {host.name}\n{host.log[-20000:]}\n")
            raise
        finally:
            for host in upgrade.hosts:
                host.signal(signal.SIGKILL)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
