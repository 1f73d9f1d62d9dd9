"""Replacing mosquitto: what forbids it, and the copying of retained messages. tests/package has the whole move."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvagents.mqtt.codec import Property, Publish, Subscription
from kvagents.mqtt.commands.replace import obstacle
from kvagents.mqtt.io.client import ClientError, connected
from kvagents.mqtt.io.migration import copy_from_tree, copy_to_tree, greeting, opened_database, read_retained
from kvagents.mqtt.mosquitto_conf import read_conf
from kvnode.client import Address, connect
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.brokers import BrokerProcess

SAVED = "persistence true\npersistence_location /var/lib/mosquitto/\n"
LOGINS = "listener 1883\npassword_file /etc/mosquitto/passwd\n"


@pytest.mark.parametrize(
    ("conf", "secured", "reason"),
    [
        (SAVED + LOGINS, True, None),
        (SAVED + "per_listener_settings true\nmax_connections 50\n" + LOGINS, False, None),
        (SAVED + "listener 1883\nallow_anonymous true\n", False, None),
        (SAVED + "listener 1883\nallow_anonymous true\n", True, "would open this secured cluster"),
        (SAVED + LOGINS + "allow_anonymous true\n", True, "would open this secured cluster"),
        (SAVED + LOGINS + "plugin dynamic_security.so\n", False, "plug-ins"),
        (SAVED + LOGINS + "mount_point garden/\n", False, "mount_point"),
        (SAVED + "per_listener_settings true\n" + LOGINS + "listener 1884\nallow_anonymous true\n", False, "anonymous"),
        (LOGINS, False, "persistence"),
    ],
)
def test_it_is_refused_if_clients_would_lose_something(conf: str, secured: bool, reason: str | None) -> None:
    found = obstacle(read_conf(conf.encode()), secured=secured)
    assert found is None if reason is None else reason in found


@pytest.mark.anyio
@pytest.mark.integration
@pytest.mark.needs("mosquitto")
async def test_retained_messages_go_to_the_tree_and_back(tmp_path: Path) -> None:
    database = tmp_path / "mosquitto.db"
    many = {f"plug/{number}": b"ON" for number in range(3000)}  # more than mosquitto queues by default
    odd = {"camera": bytes(range(256)), "gateway/devices": b"x" * 3_000_000, "/a.b//ü": b"1.50"}
    properties = {Property.CONTENT_TYPE: "text/plain", Property.MESSAGE_EXPIRY: 3600}
    async with opened_database(database, save=True) as mosquitto:
        for topic, payload in (many | odd | {"kv/home/door": b"open"}).items():
            await mosquitto.publish(Publish(topic, payload, retain=True))
        await mosquitto.publish(Publish("note", b"soon over", qos=1, retain=True, properties=properties))

    with NodeProcess("attic", tmp_path) as node:
        async with connect(node.address) as client:
            async with opened_database(database) as mosquitto:
                assert await copy_from_tree(client, mosquitto) == 0, "an empty store deletes nothing"
                copied = await copy_to_tree(mosquitto, client)
            assert (copied.count, list(copied.left_out)) == (len(many) + len(odd) + 1, ["kv/home/door"])

            with BrokerProcess(node, tmp_path) as process:
                async with connected(Address("tcp", "127.0.0.1", process.port), greeting()) as broker:
                    await broker.subscribe([Subscription(topic) for topic in (*odd, "note")])
                    received = [await broker.messages.receive() for _ in range(len(odd) + 1)]
                    served = {message.topic: message for message in received}
                    assert {topic: served[topic].payload for topic in odd} == odd
                    assert served["note"].properties.keys() == properties.keys()
                    changes = {"plug/1": b"OFF", "plug/2": b"", "gateway/devices": b"y" * 2_000_000}
                    for topic, payload in changes.items():
                        await broker.publish(Publish(topic, payload, qos=1, retain=True))

            async with opened_database(database, save=True) as mosquitto:
                assert await copy_from_tree(client, mosquitto) == len(changes)

    async with opened_database(database) as mosquitto:
        kept = {topic: message.payload for topic, message in (await read_retained(mosquitto)).items()}
    expected = many | odd | changes | {"kv/home/door": b"open", "note": b"soon over"}
    assert kept == {topic: payload for topic, payload in expected.items() if payload}


@pytest.mark.anyio
@pytest.mark.integration
@pytest.mark.needs("mosquitto")
async def test_a_damaged_database_is_named_and_left_alone(tmp_path: Path) -> None:
    database = tmp_path / "mosquitto.db"
    database.write_text("this is no database of mosquitto")
    with pytest.raises(ClientError, match=f"mosquitto cannot open {database}"):
        async with opened_database(database, save=True):
            pass
    assert database.read_text() == "this is no database of mosquitto"
