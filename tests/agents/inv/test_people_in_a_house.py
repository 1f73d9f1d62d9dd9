"""Persons in a secured house under ``kv up``: OwnTracks by the broker and over HTTP, and a switch."""

from __future__ import annotations

import json
import time
from typing import Any

import httpx2
import pytest

from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.proof]

HOUSE = """
agents:
  series: {}
values:
  home.people.eva: {name: Eva, inv: {owntracks: eva-phone, grace: 0}}
  home.people.tom: {inv: {owntracks: tom, grace: 0}}
  home.people.mia: {kind: presence, inv: {value: home.mia_at_home, grace: 0}}
  home.mia_at_home: {kind: switch, initial: off}
"""
LATITUDE = 52.51234


def message(kind: str, **fields: Any) -> dict[str, Any]:
    return {"_type": kind, "tst": int(time.time()), "lat": LATITUDE, "lon": 13.4, "tid": "ph", **fields}


def test_people_come_and_go(real_house: RealHouse, monkeypatch: pytest.MonkeyPatch):
    house = real_house
    house.write(HOUSE)
    with house.up():
        house.log_in()
        house.until("home.people.mia", False)
        house.kv("set", "home.mia_at_home", "on")
        house.until("home.people.mia", True)

        login = json.loads(house.kv("--format", "json", "mqtt", "login", "owntracks", "--user", "eva-phone"))
        monkeypatch.setenv("KV_MQTT_PASSWORD", login["password"])
        publish = ("mqtt", "pub", "-p", house.ports["broker"], "-u", "eva-phone", "-q", "1", "-t")
        located, left = message("location", inregions=["Home|1|2"]), message("transition", event="leave", desc="Home")
        house.kv(*publish, "owntracks/eva-phone/pixel", "-r", "-m", json.dumps(located))
        house.until("home.people.eva", True)
        house.kv(*publish, "owntracks/eva-phone/pixel/event", "-m", json.dumps(left))
        house.until("home.people.eva", False)

        def post(auth: tuple[str, str], body: Any, user: str) -> httpx2.Response:
            headers = {"X-Limit-U": user, "X-Limit-D": "pixel"}
            return httpx2.post(f"{house.url}api/v1/owntracks", json=body, headers=headers, auth=auth, trust_env=False)

        eva = ("eva-phone", login["password"])
        tom = ("tom", house.kv("web", "invite", "tom", "--url", house.url).partition("#login=tom:")[2].split()[0])
        entered = message("transition", event="enter", desc="home")
        refused = [post(eva, entered, "tom"), post(tom, entered, "eva-phone"), post(tom, entered, "nobody")]
        assert [reply.status_code for reply in refused] == [403, 403, 404]
        post(eva, entered | {"acc": 3000}, "eva-phone")
        house.until("@.presence.house.home-people-eva", lambda state: state["owntracks"].get("is_imprecise"))
        assert [post(auth, entered, auth[0]).json() for auth in (eva, tom)] == [[], []]
        house.until("home.people.eva", True)
        house.until("home.people.tom", True)
        assert "fresh" in house.kv("why", "home.people.tom")
        wait_for(lambda: "home.people.tom" in str(house.page("GET", "logbook")), "the logbook")
        assert str(LATITUDE) not in str(house.page("GET", "logbook"))
        assert "owntracks" not in house.kv("series", "list")
        assert house.kv("--format", "jsonl", "errors", "list") == ""
    files = [file for file in house.root.rglob("*") if file.is_file()]
    assert [file for file in files if str(LATITUDE).encode() in file.read_bytes()] == []
