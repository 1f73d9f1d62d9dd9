"""An MQTT remote switches a GPIO relay. A later command lasts, whichever way it takes."""

from __future__ import annotations

import json
import subprocess
from contextlib import ExitStack

import pytest

from kvnode.client import NotFound, Quality
from kvnode.testing.processes import free_port
from tests.agents.web.server import WebProcess
from tests.integration.points.lamps import until
from tests.integration.points.test_ways_to_command import house
from tests.support.commands import kv_here

__all__ = ["house", "kv_here"]
pytestmark = [pytest.mark.integration, pytest.mark.needs("mosquitto_pub")]

BUTTON = {"topic": "remote", "kind": "switch", "dest": "home.lamp.set"}


@pytest.fixture
def publish(house):
    port = free_port()
    house.start("mqtt", "serve", "--listen", f"127.0.0.1:{port}")

    def send(topic, payload, *options):
        command = ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(port), "-q", "1", "-t", topic, "-m", payload]
        return subprocess.run([*command, *options], capture_output=True, check=False).returncode

    until(lambda: send("ready", ""), 0, "the broker")
    return send


def start_remote(house, publish, entry):
    """Start the agent, and return a function that waits until it has handled all messages so far."""
    house.client.set("agent.mqtt.house.button", entry)
    house.client.set("agent.mqtt.house.fence", {"topic": "fence", "kind": "count", "dest": "home.fence"})
    house.start("agent", "run", "mqtt", "house")
    counts = iter(range(100))

    def settle():
        count = next(counts)
        publish("fence", str(count), "--retain")
        house.waits("home.fence", count)

    settle()
    return settle


def test_a_command_lasts_by_each_route(house, publish, tmp_path):
    house.client.set("agent.rules.house.off", {"when": "home.leave", "do": {"home.lamp": False}})
    house.start("agent", "run", "gpio", "house")
    house.start("agent", "run", "rules", "house")
    house.rates("home.door", Quality.FRESH)
    settle = start_remote(house, publish, BUTTON)
    with ExitStack() as stack:
        web = stack.enter_context(WebProcess(house.node.address, folder=tmp_path))
        routes = {
            "kv set": lambda: house.kv("set", "home.lamp", "false"),
            "kv set at the command path": lambda: house.kv("set", "home.lamp.set", "false"),
            "command": lambda: house.client.command("home.lamp", False),
            "set at the command path": lambda: house.client.set("home.lamp.set", False),
            "POST": lambda: web.ask("POST", "commands/home.lamp", False),
            "PUT at the command path": lambda: web.ask("PUT", "entries/home.lamp.set", False),
            "MQTT": lambda: publish("kv/home/lamp", "false"),
            "rule": lambda: house.client.send("home.leave", True),
            "kv hold": lambda: house.kv("hold", "home.lamp", "false", "--for", "1h"),
        }
        for name, route in routes.items():
            publish("remote", "ON")
            house.waits("home.door", True)
            route()
            house.waits("home.door", False)
            settle()
            assert house.client.get("home.lamp.set").value is False, name
    with pytest.raises(NotFound):
        house.client.get("@.sources.home.lamp.set")


def test_a_retained_press_from_before_the_start_moves_nothing(house, publish):
    publish("remote", "ON", "--retain")
    settle = start_remote(house, publish, BUTTON)
    house.start("agent", "run", "gpio", "house")
    until(lambda: house.kv("get", "@.sources.home.lamp.set").code, 1, "the button's declaration")
    settle()
    house.rates("home.door", Quality.FRESH)
    assert house.client.point("home.lamp").command is None
    assert house.client.get("home.door").value is False
    publish("remote", "OFF", "--retain")
    publish("remote", "ON", "--retain")
    house.waits("home.door", True)


@pytest.mark.parametrize(("field", "again"), [("action", True), ("state", False)])
def test_only_an_action_counts_when_it_is_repeated_among_other_fields(house, publish, field, again):
    house.start("agent", "run", "gpio", "house")
    house.rates("home.door", Quality.FRESH)
    settle = start_remote(house, publish, BUTTON | {"field": field})
    for word in ("OFF", "ON"):
        publish("remote", json.dumps({field: word, "battery": 90}))
    house.waits("home.door", True)
    house.client.command("home.lamp", False)
    publish("remote", json.dumps({field: "ON", "battery": 89}))
    settle()
    assert house.client.get("home.lamp.set").value is again
