"""A script's measurement may lie outside its kind's range. Limits that somebody has stated still apply."""

from __future__ import annotations

import json
import sys
from contextlib import ExitStack

import paho.mqtt.publish as paho
import pytest

from kvnode.client import Refused, sync
from kvnode.core.path import Path
from kvnode.model.sources import Source
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.agents.web.server import WebProcess
from tests.integration.points.lamps import spawn, until
from tests.support.commands import kv_here

__all__ = ["kv_here"]
pytestmark = [pytest.mark.integration, pytest.mark.slow]

READINGS = {"battery": 100.4, "humidity": 101.5, "cover": -0.5, "percent": 100.4, "brightness": 100.39}


@pytest.fixture
def node(tmp_path):
    with NodeProcess("n", tmp_path) as running:
        yield running


@pytest.fixture
def client(node):
    with sync.connect(node.address, author="script") as connected:
        yield connected


def test_each_way_of_writing_takes_such_a_reading(node, client, kv_here, tmp_path):
    port = free_port()

    def load(path, value):
        (tmp_path / "rows.jsonl").write_text(json.dumps({"path": path, "value": value}))
        kv_here("load", str(tmp_path / "rows.jsonl"), "--node", node.address)

    def publish(path, value):
        try:
            paho.single("kv/" + path.replace(".", "/"), str(value), qos=1, hostname="127.0.0.1", port=port)
        except ConnectionRefusedError:
            return False  # the broker is still starting
        return True

    with ExitStack() as stack:
        web = stack.enter_context(WebProcess(node.address, folder=tmp_path))
        ways = {
            "python": client.set,
            "command": client.command,
            "shell": lambda path, value: kv_here("set", "--node", node.address, "--", path, str(value)),
            "http": lambda path, value: web.ask("PUT", f"entries/{path}", value),
            "load": load,
            "mqtt": lambda path, value: until(lambda: publish(path, value), True, "the broker"),
        }
        for way in ways:
            for kind in READINGS:
                client.set(f"@.about.home.{way}.{kind}_now", {"kind": kind})
        serve = [
            "mqtt",
            "serve",
            "--listen",
            f"127.0.0.1:{port}",
            "--node",
            node.address,
            "--data",
            str(tmp_path / "m"),
        ]
        spawn(stack, sys.executable, "-m", "kvnode", *serve, env=environment())
        for way, write in ways.items():
            for kind, value in READINGS.items():
                path = f"home.{way}.{kind}_now"
                write(path, value)
                web.wait_for(path, value)


def test_stated_limits_and_the_range_of_a_device_stay(client):
    dimmer = Source("knx/house", Path.parse("agent.knx.house"), kind="brightness", set=Path.parse("home.dimmer.set"))
    client.set("@.sources.home.dimmer", dimmer.value())
    client.set("@.about.home.goal", {"kind": "battery", "min": 20, "max": 100})
    client.set("@.about.home.typed", {"kind": "battery"})
    client.set("@.types.typed", {"pattern": "home.typed", "max": 100})
    for write in (client.set, client.command):
        for path in ("home.goal", "home.typed"):
            with pytest.raises(Refused, match="at most 100"):
                write(path, 100.4)
    client.set("@.about.home.slider", {"kind": "percent"})
    with pytest.raises(Refused, match="at most 100"):
        client.set("home.slider", 101)
    point = client.point("home.dimmer").point
    assert (point.min, point.max) == (0, 100)
