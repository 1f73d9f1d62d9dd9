"""Eva's phone is on the Wi-Fi, Tom has OwnTracks, and Apple Home knows about Mia. The router reboots meanwhile."""

from __future__ import annotations

import json
import time
from typing import Any

import httpx2

from kvnode.client import KvError, sync
from tests.failover.lan import ADDRESS, Host, Machine, ip, until
from tests.failover.tour import standing_of
from tests.family.family import Family

MAC = "02:00:00:00:00:07"
PEOPLE = """
values:
  home.people.tom: {name: Tom, inv: {owntracks: tom-phone}}
  home.people.mia: {name: Mia, inv: {value: home.mia_at_home}}
  home.mia_at_home: {name: Mia at home, kind: switch, initial: off}
"""
RULE = """
rules:
  welcome: {use: {anyone: any home.people.+}, while: anyone, do: {home.hall_lamp: on}, else: {home.hall_lamp: off}}
"""


def state_of(host: Host, name: str) -> Any:
    """Return whether a person is at home, or the quality of that value unless it is fresh."""
    with sync.connect(host.node) as client:
        try:
            point = client.point(f"home.people.{name}")
        except KvError:
            return None
    return point.reading.value if point.verdict.is_fresh else str(point.verdict.quality)


def story(home: Family) -> None:
    def becomes(name: str, state: Any, host: Host = home.admin) -> None:
        until(lambda: state_of(host, name) == state, f"{name}: {state}", 180)

    def post(login: tuple[str, str], route: str, body: Any) -> Any:
        url = f"https://{ADDRESS}:27580/api/v1/{route}"
        reply = httpx2.post(url, json=body, auth=login, verify=False, trust_env=False, timeout=90)
        assert reply.is_success, reply.text
        return reply.json()

    def tom(event: str) -> None:
        post(tracker, "owntracks", {"_type": "transition", "event": event, "desc": "Home", "tst": int(time.time())})

    phone = Machine("phone", "10.77.0.77")
    ip(f"link set eth0 address {MAC}", phone.enter)
    owner = ("owner", home.kv("user", "token", "owner", "presence").strip())
    assert MAC in [row["mac"] for row in post(owner, "calls/inv.scan", {})["rows"]]
    post(owner, "calls/inv.choose", {"name": "Eva", "mac": MAC})
    becomes("eva", True)

    home.kv("set", "agent.inv.house", json.dumps({"grace": "15 s"}))
    home.apply("people.yaml", PEOPLE + RULE)
    login = json.loads(home.kv("--format", "json", "mqtt", "login", "owntracks", "--user", "tom-phone"))
    tracker = ("tom-phone", login["password"])
    becomes("mia", False)
    tom("leave")
    becomes("tom", False)
    home.check({"Hall lamp": True})

    with sync.connect(home.hosts[-1].node) as client:
        switched = client.get("@.rules.house.welcome").value["since"]
    for is_on in (False, True):
        home.router.plug(is_on)
        phone.plug(is_on)
        becomes("eva", is_on or "unknown")
    if len(home.hosts) > 1:
        lead, standby = home.lead_and_standby()
        lead.power_off()
        until(lambda: standing_of(standby).lead == standby.name, "the takeover")
        becomes("eva", True, standby)
        becomes("tom", False, standby)
        assert lead.up(), lead.log
        home.zigbee.report_all()
    home.check()
    with sync.connect(home.hosts[-1].node) as client:
        assert client.get("@.rules.house.welcome").value["since"] == switched

    phone.plug(False)
    becomes("eva", False)
    home.check({"Hall lamp": False})

    tom("enter")
    home.check({"Hall lamp": True})
    until(lambda: "Mia at home" in home.apple_home.accessories(), "the switch in Apple Home")
    home.apple_home.say("Mia at home", ON=True)
    becomes("mia", True)
    phone.plug(True)
    becomes("eva", True)
    home.apply("people.yaml", PEOPLE)
    home.check({"Hall lamp": False})  # a deleted rule sets its else
