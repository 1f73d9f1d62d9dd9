"""A bridge in a secured cluster needs rights for its topics only."""

from __future__ import annotations

import subprocess

import pytest

from kvnode.testing.processes import free_port
from tests.support.nodes import wait_for
from tests.support.secured_agents import SecuredHouse
from tests.support.secured_agents import secured as secured

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.needs("mosquitto", "mosquitto_pub")]


def test_a_retained_message_arrives_with_its_qos(secured: SecuredHouse) -> None:
    port = str(free_port())
    publish = ["mosquitto_pub", "-p", port, "-r", "-q", "1", "-t", "garden/soil", "-m", "dry"]
    with subprocess.Popen(["mosquitto", "-p", port]) as broker:
        try:
            wait_for(lambda: subprocess.run(publish, check=False).returncode == 0, "mosquitto")
            secured.kv(
                "set", "agent.mqtt.house.far", f'{{"bridge": "127.0.0.1:{port}", "topics": ["garden/# both 1"]}}'
            )
            secured.start("mqtt", read="mqtt.garden.#", write="mqtt.garden.#")
            assert secured.wait_for("mqtt.garden.soil") == "dry"
            assert secured.wait_for("@.mqtt.retained.garden.soil") == {"qos": 1}
            secured.kv("set", "@.mqtt.retained.door", "{}", user="mqtt", code=4)
        finally:
            broker.kill()
