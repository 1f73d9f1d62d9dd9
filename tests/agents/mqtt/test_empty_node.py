"""A running broker whose node returns with an empty store while its peer is away."""

from __future__ import annotations

import shutil
import socket
from pathlib import Path

import pytest

from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.test_two_hosts import Client
from tests.support.nodes import status, wait_for

pytestmark = pytest.mark.integration


def test_nothing_is_cleared_or_repeated_and_new_messages_and_wills_arrive(tmp_path: Path) -> None:
    with (
        NodeProcess("attic", tmp_path) as attic,
        NodeProcess("cellar", tmp_path, peers=[attic.listen]) as cellar,
        BrokerProcess(attic, tmp_path) as broker,
        Client(broker) as subscriber,
    ):
        subscriber.subscribe("home/#")
        device = Client(broker, name="porch")
        device.paho.will_set("home/online", "no", retain=True)
        device.paho.reconnect_delay_set(60, 60)
        with device:
            for topic in ("home/config", "home/gate/set"):
                device.publish(topic, "old", retain=True)
                assert subscriber.next()[0] == topic
            wait_for(lambda: len(status(attic)["members"]) == 2, "both are members")
            attic.kv("set", "stored", "1", "--ack", "all")
            cellar.kill()
            attic.kill()
            shutil.rmtree(attic.data)
            attic.start()
            attic.kv("wait", "@.mqtt.wills.porch", "--timeout", "30")
            device.publish("home/gate/set", "new", retain=True)
            assert subscriber.next() == ("home/gate/set", b"new", False)
            device.paho.socket().shutdown(socket.SHUT_RDWR)
            assert subscriber.next() == ("home/online", b"no", False)
        with Client(broker) as late:
            late.subscribe("home/config")
            assert late.next() == ("home/config", b"old", True)

        cellar.start()
        attic.kv("wait", "stored", "--timeout", "30")
        attic.kv("set", "mqtt.home.last", "end")
        assert subscriber.next()[0] == "home/last"
        with Client(broker) as late:
            late.subscribe("home/gate/set")
            assert late.next() == ("home/gate/set", b"new", True)
