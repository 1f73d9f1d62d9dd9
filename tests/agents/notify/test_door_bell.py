"""The door bell of the how-to, with real processes in a secured cluster."""

from __future__ import annotations

import json

import pytest

from kvagents.framework.testing.http_server import LocalServer, Response
from tests.agents.rules.test_examples import RULES
from tests.support.secured_agents import SecuredHouse, secured

__all__ = ["secured"]


@pytest.mark.integration
def test_the_bell_rings_the_phone_and_opens_the_door(secured: SecuredHouse):
    kv = secured.kv
    with (
        LocalServer(lambda _: Response({"id": "a1", "event": "message"})) as phone,
        LocalServer(lambda _: Response({"id": "a1", "event": "message"})) as other,
    ):
        for path, value in {
            "agent.notify.house.phone": {"ntfy": f"{phone.url}/house"},
            "agent.notify.house.other": {"webhook": other.url},
            "agent.rules.house.bell": RULES["bell"],
            "agent.rules.house.guest": RULES["guest"],
            "home.entrance.bell": False,
            "home.entrance.expected": True,
        }.items():
            kv("set", path, json.dumps(value))
        assert "the agent is not running" in kv("notify", "test", "phone", code=3).err
        secured.start("notify", "--allow", phone.host, read="home.notify.#")
        secured.start("rules", read="home.#", write="home.#")
        for path in ("notify.house.phone", "notify.house.other", "rules.house.bell", "rules.house.guest"):
            secured.wait_for(f"@.{path}")

        kv("set", "home.entrance.bell", "true")
        secured.wait_for("@.notify.house.phone", lambda state: state["sent"] == 1)
        kv("notify", "test", "phone")
        assert f"--allow {other.host}" in kv("notify", "test", "other", code=3).err
        kv("notify", "send", "Dinner", "is", "ready")
        secured.wait_for("@.notify.house.phone", lambda state: state["sent"] == 2)
        secured.wait_for("home.entrance.opener", lambda value: value is False)

    texts = [request.body.decode() for request in phone.requests]
    assert texts == ["Somebody is at the door", "The channel house.phone works.", "Dinner is ready"]
    assert not other.requests
    rows = kv("notify", "list", "--format", "jsonl").lines
    assert [(row["sent"], row["problem"] is None) for row in rows] == [(0, False), (2, True)]
    cause = kv("why", "home.entrance.opener", "--format", "json").json["cause"]["rule"]
    assert (cause["name"], cause["run"]["inputs"]["expected"]["value"]) == ("house.guest", True)
    assert "value and expected is true" in kv("rules", "trace", "guest").out
    kv("grant", "guest", "read", "agent.rules.#")
    assert "may not read @.rules.house.guest" in kv("rules", "trace", "guest", user="guest", code=2).err
