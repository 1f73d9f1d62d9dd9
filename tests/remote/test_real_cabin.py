"""A cabin with a view, under ``kv up`` in a network of its own: its broker is content, and its alarm outlasts a cut."""

from __future__ import annotations

import json
import subprocess
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from kvnode.node.clients.outside_view import CHECK_S
from tests.failover.lan import DEVICES, ROUTER, Host, Machine, expect_content_doctor, make_switch, until
from tests.failover.test_real_hosts import run_apart

EMPTY = """
hosts:
  north: {}
  cabin: {node: {view: [home.cabin]}}
values:
  home.cabin.note: {}
"""
WITH_ALARM = f"""
hosts:
  north: {{notify: {{allow: "{DEVICES}:8000"}}}}
  cabin: {{node: {{view: [home.cabin, mqtt.door]}}, mqtt.cabin: {{}}}}
agents:
  notify.house.phone: {{webhook: "http://{DEVICES}:8000/"}}
values:
  home.cabin.note: {{}}
  home.cabin.door: {{kind: open, mqtt.cabin: {{topic: door}}}}
rules:
  visitor: {{in: home.cabin, when: door, if: value, do: {{event: {{home.notify: a visitor}}}}}}
"""


@pytest.mark.proof
@pytest.mark.timeout(600)
@pytest.mark.needs("unshare", "nsenter", "ip", "mosquitto_pub")
def test_a_door_that_opens_and_shuts_during_an_outage_is_reported(capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, __name__)


def start_phone() -> list[bytes]:
    """Return the list of the messages that arrive."""
    messages: list[bytes] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            messages.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(204)
            self.end_headers()

    threading.Thread(target=HTTPServer((DEVICES, 8000), Handler).serve_forever, daemon=True).start()
    return messages


def main(folder: Path) -> None:
    make_switch()
    Machine("router", ROUTER)
    messages = start_phone()
    north = Host("north", "10.77.0.1", folder / "north", {"house.yaml": EMPTY})
    cabin = Host("cabin", "10.77.0.2", folder / "cabin", {"house.yaml": EMPTY})
    assert north.up(), north.log
    (north.card / "kvnode/admin/recovery-code").unlink()
    token = north.kv("user", "token", "owner", "sensor")
    north.kv("apply", "house", "--yes", "--invite", "cabin")
    assert cabin.up("--invitation", north.card / "cabin.invitation"), cabin.log

    def publish(topic: str, value: bool) -> None:
        words = f"mosquitto_pub -i sensor -u owner -P {token} -q 1 -r -t {topic} -m {json.dumps(value)}"
        subprocess.run([*cabin.enter, *words.split()], check=True)

    def move_door(is_open: bool) -> None:
        publish("door", is_open)
        until(lambda: f"home.cabin.door {json.dumps(is_open)}" in values_on(cabin), "the door's reading")

    publish("kv/home/cabin/note", True)
    time.sleep(CHECK_S + 2)  # a program has that long before its node reports what it lacks
    expect_content_doctor((north, cabin))

    for host in (north, cabin):
        (host.card / "house/house.yaml").write_text(WITH_ALARM)
    assert "+ agent.rules.cabin.visitor" in north.kv("apply", "house", "--yes")
    until(lambda: "rules/cabin" in north.kv("get", "@.house.hosts.cabin"), "the cabin's agents")
    move_door(False)

    cabin.plug(False)
    until(lambda: not is_linked(cabin), "the end of the link")
    move_door(True)
    until(lambda: "a visitor" in cabin.kv("dump", "@.messages"), "the kept message")
    move_door(False)
    cabin.plug(True)
    until(lambda: any(b"a visitor" in message for message in messages), "the alarm")
    expect_content_doctor((north, cabin))
    for host in (north, cabin):
        host.kill()


def is_linked(host: Host) -> bool:
    return any(peer["state"] == "linked" for peer in json.loads(host.kv("status", "--format", "json"))["peers"])


def values_on(host: Host) -> str:
    return host.kv("list", "home.cabin", "--template", "{path} {value}").lower()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        main(Path(scratch))
