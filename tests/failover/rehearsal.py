"""The manual's rehearsal, with MQTT clients that dial the house's address: ``python -m tests.failover.rehearsal``."""

from __future__ import annotations

import json
import signal
import sys
import tempfile
import time
from itertools import count
from pathlib import Path

from paho.mqtt.client import MQTT_ERR_SUCCESS, CallbackAPIVersion, Client

from kvagents.mqtt.passwords import Hash, password_file
from kvagents.mqtt.tree.presence import GRACE_S, LEASE_S
from tests.failover.devices import in_background
from tests.failover.lan import ADDRESS, ROUTER, Host, Machine, expect_content_doctor, make_switch, until
from tests.failover.tour import say, standing_of

HOUSE = {"address": ADDRESS, "hosts": {"attic": {"broker": {"users": "passwd"}}, "cellar": {}}}
AWAY_S = LEASE_S + GRACE_S
LONG_KEEP_ALIVE_S = 35
"""The host without a cable gives up on such a client only after the cable is back."""


class Program:
    """It says that it is online after each connection, and notes what it hears of itself."""

    def __init__(self, name: str, *, retain: bool, takes_new_ids: bool, keep_alive_s: int) -> None:
        self.topic = f"{name}/status"
        self.last_word = b""
        self._retain = retain
        ids = (f"{name}-{number if takes_new_ids else 0}" for number in count())
        in_background(lambda: [self._visit(client_id, keep_alive_s) for client_id in ids])

    def _visit(self, client_id: str, keep_alive_s: int) -> None:
        client = Client(CallbackAPIVersion.VERSION2, client_id)
        client.username_pw_set("old", "secret")
        client.will_set(self.topic, "offline", 1, self._retain)
        client.on_message = lambda _, data, message: setattr(self, "last_word", message.payload)
        self.last_word = b""
        time.sleep(1)
        try:
            client.connect(ADDRESS, 1883, keep_alive_s)
        except OSError:
            return
        client.subscribe(self.topic)
        client.publish(self.topic, "online", retain=self._retain)
        while client.loop() == MQTT_ERR_SUCCESS:
            pass


def rehearse(hosts: list[Host]) -> None:
    programs = [
        Program("hub", retain=False, takes_new_ids=True, keep_alive_s=LONG_KEEP_ALIVE_S),
        Program("gateway", retain=True, takes_new_ids=True, keep_alive_s=LONG_KEEP_ALIVE_S),
        Program("meter", retain=True, takes_new_ids=True, keep_alive_s=5),
        Program("plug", retain=True, takes_new_ids=False, keep_alive_s=5),
    ]

    def shown_offline() -> list[str]:
        return [program.topic for program in programs if program.last_word != b"online"]

    until(lambda: not shown_offline(), "the first connections")
    for host in hosts:
        until(lambda: all(standing_of(one).covered for one in hosts), "a standby")
        host.plug(False)
        time.sleep(AWAY_S)
        until(lambda: not shown_offline(), "the move")
        host.plug(True)
        time.sleep(AWAY_S)
        assert not shown_offline(), shown_offline()
        expect_content_doctor(hosts)
        say(f"passed without the cable of {host.name}")


def main(folder: Path) -> None:
    make_switch()
    Machine("router", ROUTER)
    files = {"house.yaml": json.dumps(HOUSE)}
    passwords = {"passwd": password_file({"old": Hash.of(b"secret", bytes(12), 101)})}
    attic = Host("attic", "10.77.0.1", folder / "attic", files | passwords)
    cellar = Host("cellar", "10.77.0.2", folder / "cellar", files)
    assert attic.up(), attic.log
    attic.kv("cluster", "invite", "cellar", "--file", cellar.card / "invitation")
    try:
        assert cellar.up("--invitation", "invitation"), cellar.log
        rehearse([attic, cellar])
    finally:
        for host in (attic, cellar):
            sys.stderr.write(f"--- {host.name}\n{host.log[-2500:]}\n")
            host.signal(signal.SIGKILL)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        main(Path(scratch))
