"""Kills each host of a house, and compares what stops with what was foretold: ``python -m tests.failover.losses``."""

from __future__ import annotations

import json
import re
import shutil
import signal
import socket
import ssl
import sys
import tempfile
import time
from contextlib import nullcontext, suppress
from itertools import count
from pathlib import Path
from typing import NamedTuple

from paho.mqtt.client import CallbackAPIVersion, Client

from kvagents.mqtt.passwords import Hash, password_file
from kvnode.client import sync
from tests.agents.hass.proof.network import network_of
from tests.agents.mqtt.certificates import Authority
from tests.failover.advice import said, until_said
from tests.failover.lan import ADDRESS, ROUTER, Host, Machine, expect_content_doctor, make_switch, until
from tests.failover.tour import say, standing_of
from tests.support.browser import expect, launch

ATTIC, CELLAR = "10.77.0.1", "10.77.0.2"
PAGE = "the page"
WILLS = {
    "Home Assistant": "homeassistant/status",
    "Zigbee2MQTT": "zigbee2mqtt/bridge/state",
    "washer": "washer/online",
    "dryer": "dryer/online",
}
TOPICS = {"Zigbee2MQTT": "zigbee2mqtt/lamp", "washer": "washer/level", "dryer": "dryer/level"}
ROUNDS = count(1)


class SetUp(NamedTuple):
    """Clients dial the house's address, or else attic's, unless `dials` has another one for them."""

    has_address: bool = True
    attic: dict = {}  # noqa: RUF012  # never changed
    cellar: dict = {}  # noqa: RUF012  # never changed
    dials: tuple[tuple[str, str], ...] = ()
    runs_on: tuple[tuple[str, str], ...] = ()
    with_tls: bool = False


SET_UPS = {
    "as_after_mosquitto": SetUp(has_address=False, attic={"hass": {}, "web": {"listen": "0.0.0.0:27580"}}),
    "each_dials_a_host": SetUp(has_address=False, dials=(("dryer", CELLAR), ("Zigbee2MQTT", CELLAR))),
    "all_dial_the_house": SetUp(attic={"hass": {}}),
    "one_strays": SetUp(dials=(("dryer", CELLAR),)),
    "programs_on_the_hosts": SetUp(runs_on=(("Home Assistant", "attic"), ("Zigbee2MQTT", "cellar"))),
    "standby_with_other_logins": SetUp(cellar={"broker": {"cluster_users": True}}),
    "standby_on_another_port": SetUp(cellar={"broker": {"listen": "0.0.0.0:1884"}}),
    "standby_without_the_key": SetUp(with_tls=True),
    "pinned_agent": SetUp(attic={"mqtt": {}}),
    "only_one_may_lead": SetUp(cellar={"lead": False}),
}


class Program:
    """An MQTT client with a login from mosquitto's days. It reports each command as its state."""

    def __init__(self, name: str, address: str, *, tls: bool) -> None:
        self.last = 0
        topic = f"{TOPICS[name]}/set" if name in TOPICS else "kv/home/round"
        self.client = client = Client(CallbackAPIVersion.VERSION2, name)
        client.username_pw_set("old", "secret")
        client.will_set(WILLS[name], "offline")
        client.reconnect_delay_set(1, 1)
        client.on_connect = lambda *_: client.subscribe(topic)
        client.on_message = self._obey
        if tls:
            client.tls_set(cert_reqs=ssl.CERT_NONE)
        client.connect_async(address, 8883 if tls else 1883, keepalive=5)
        client.loop_start()

    def _obey(self, client: Client, _, message) -> None:
        self.last = float(message.payload)
        if message.topic.endswith("/set"):
            client.publish(message.topic.removesuffix("/set"), message.payload)


def working(programs: dict[str, Program], page: str | None, host: Host) -> set[str]:
    """Command all devices at a host, and return those that have obeyed within two seconds."""
    number = next(ROUNDS)
    with sync.connect(host.node) as client:
        for path in ("home.round", *(f"home.{name}.level.set" for name in TOPICS)):
            client.set(path, number)
    time.sleep(2)  # the time to answer: a client that has stopped sends no event
    names = {name for name, program in programs.items() if program.last == number}
    if page is not None:
        with suppress(OSError), socket.create_connection((page, 27580), 1):
            names.add(PAGE)
    return names


def is_foretold(stopped: set[str], answer: str) -> bool:
    named = {name for name in ("Home Assistant", "Zigbee2MQTT", PAGE) if name in answer}
    if "mqtt/house (with 3 devices" in answer:
        return stopped == named | TOPICS.keys()
    plugs = sum(map(int, re.findall(r"(?<!with )(\d+) device", answer)))
    return named <= stopped and stopped - named <= {"washer", "dryer"} and len(stopped - named) == plugs


def house_file(set_up: SetUp) -> str:
    broker = {"listen": "[::]:1883", "users": "passwd"}
    if set_up.with_tls:
        broker |= {"tls_listen": "[::]:8883", "certfile": "broker.pem"}
    values = {
        f"home.{name}.level": {"kind": "power", "set": True, "mqtt": {"topic": topic, "command_topic": f"{topic}/set"}}
        for name, topic in TOPICS.items()
    }
    house = {"hosts": {"attic": {"broker": broker} | set_up.attic, "cellar": set_up.cellar}, "values": values}
    return json.dumps(house | ({"address": ADDRESS} if set_up.has_address else {}))


def answers(attic: Host, cellar: Host, remote: int) -> dict[str, str]:
    """Return the answer for each host, once the brokers have listed their clients. Plan and doctor must agree."""
    with sync.connect(attic.node) as client:
        until(lambda: sum(len(row.value) for row in client.tree("@.mqtt.callers")) == remote, "the lists of clients")
    lines = re.findall("without .*", said(attic, "plan", "house"))
    say("\n".join(lines))
    foretold = {line for line in lines if not line.endswith("everything keeps running")}

    def by_the_doctor() -> set[str]:
        findings = json.loads(said(cellar, "doctor", "--format", "json"))
        return {f"{row['what']}; {row['way_out']}" for row in findings if row["what"].startswith("without ")}

    until(lambda: by_the_doctor() == foretold, "the same answer from the doctor")
    return {host: " ".join(line for line in lines if f"without {host}," in line) for host in ("attic", "cellar")}


def check_page_and_remedy(attic: Host, cellar: Host, answer: str) -> None:
    """The page has the same answer, and it goes once the missing key has been copied."""
    link = (attic.card / "kvnode/admin/login-link").read_text().strip()
    with launch(ADDRESS) as browser:
        page = browser.new_context(ignore_https_errors=True, locale="en-GB").new_page()
        with page.expect_response(lambda reply: reply.request.method == "POST" and reply.ok, timeout=90_000):
            page.goto(link)
        page.goto(f"{link.partition('#')[0]}#/nodes")
        expect(page.get_by_text(answer.partition(";")[0])).to_be_visible(timeout=90_000)
    shutil.copy(attic.card / "house/broker.pem", cellar.card / "house")
    until_said(attic, "doctor", "without attic", is_there=False)
    until_said(attic, "doctor", "no problems found")


def check(set_up: SetUp, attic: Host, cellar: Host) -> None:
    usual = ADDRESS if set_up.has_address else ATTIC
    page = usual if set_up.has_address or "web" in set_up.attic else None
    programs = {}
    for name in WILLS:
        machine = {"attic": attic, "cellar": cellar}.get(dict(set_up.runs_on).get(name))
        with nullcontext() if machine is None else network_of(machine.pid):
            programs[name] = Program(name, dict(set_up.dials).get(name, usual), tls=set_up.with_tls and name == "dryer")
    everything = {*programs, *([PAGE] if page else [])}
    until(lambda: working(programs, page, attic) == everything, "all at the start")
    foretold = answers(attic, cellar, len(WILLS) - sum(host == "attic" for _, host in set_up.runs_on))

    def kill(victim: Host, survivor: Host) -> None:
        victim.power_off()
        seen = []

        def is_settled() -> bool:
            seen.append(everything - working(programs, page, survivor))
            return len(seen) >= 6 and all(is_foretold(stopped, foretold[victim.name]) for stopped in seen[-3:])

        try:
            until(is_settled, foretold[victim.name])
        finally:
            say(f"without {victim.name}, these have stopped: {sorted(seen[-1])}")
        assert victim.up(), victim.log

    kill(cellar, attic)
    until(lambda: working(programs, page, cellar) == everything, "all after the standby's return")
    kill(attic, cellar)
    if "broker" in set_up.cellar:  # its own options keep the clients out for as long as it leads
        attic.kv("cluster", "lead", "attic")
    until(lambda: working(programs, page, attic) == everything, "all after the first host's return", 150)
    if set_up.with_tls:
        check_page_and_remedy(attic, cellar, foretold["attic"])


def main(set_up: SetUp, folder: Path) -> None:
    make_switch()
    Machine("router", ROUTER)
    files = {"house.yaml": house_file(set_up)}
    passwords = password_file({"old": Hash.of(b"secret", bytes(12), 101)})
    only_here = {"passwd": passwords, "broker.pem": Path(Authority(folder).issue("broker")).read_text()}
    attic = Host("attic", ATTIC, folder / "attic", files | only_here)
    cellar = Host("cellar", CELLAR, folder / "cellar", files)
    assert attic.up(), attic.log
    attic.kv("cluster", "invite", "cellar", "--file", cellar.card / "invitation")
    try:
        assert cellar.up("--invitation", "invitation"), cellar.log
        if "lead" not in set_up.cellar:
            until(lambda: standing_of(cellar).lead == "attic", "the first host to lead")
        check(set_up, attic, cellar)
        deserved = ["without attic,", "without cellar,"]
        if set_up.dials:
            deserved.append("instead of the house's address")
        if "cluster_users" in set_up.cellar.get("broker", ()):
            deserved.append("keeps refusing the login 'old'")
        expect_content_doctor([attic, cellar], but=tuple(deserved))
    finally:
        for host in (attic, cellar):
            sys.stderr.write(f"--- {host.name}\n{host.log[-2500:]}\n")
            host.signal(signal.SIGKILL)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        main(SET_UPS[sys.argv[1]], Path(scratch))
