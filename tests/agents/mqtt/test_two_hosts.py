"""Two real hosts, with clients that others wrote: paho-mqtt in both versions, and mosquitto's."""

from __future__ import annotations

import json
import queue
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import aiomqtt
import paho.mqtt.client as paho
import pytest
from paho.mqtt.enums import CallbackAPIVersion, MQTTProtocolVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from kvnode.cli.main import main
from kvnode.cli.processes.proxy import proxy_thread
from kvnode.testing.processes import NodeProcess, run_kv
from tests.agents.mqtt.brokers import BrokerProcess

pytestmark = pytest.mark.integration
WAIT_S = 30
V311, V5 = MQTTProtocolVersion.MQTTv311, MQTTProtocolVersion.MQTTv5


class Client:
    """A client of paho, which collects what it hears."""

    def __init__(
        self, broker: BrokerProcess, version: MQTTProtocolVersion = V311, name: str = "", **more: object
    ) -> None:
        heard: queue.Queue[paho.MQTTMessage] = queue.Queue()
        subscribed: queue.Queue[int] = queue.Queue()
        self.heard, self.subscribed = heard, subscribed
        self.paho = paho.Client(CallbackAPIVersion.VERSION2, name, protocol=version)
        # These hold no reference to this object: paho's client closes its sockets when the last one to it is gone.
        self.paho.on_message = lambda client, data, message: heard.put(message)
        self.paho.on_subscribe = lambda client, data, mid, codes, properties: subscribed.put(mid)
        self.broker = broker

    def __enter__(self) -> Client:
        self.paho.connect("127.0.0.1", self.broker.port)
        self.paho.loop_start()
        return self

    def __exit__(self, *error: object) -> None:
        self.paho.disconnect()
        self.paho.loop_stop()

    def subscribe(self, topic: str, qos: int = 1) -> None:
        self.paho.subscribe(topic, qos)
        self.subscribed.get(timeout=WAIT_S)

    def publish(self, topic: str, payload: str | bytes, qos: int = 1, retain: bool = False, **more: object) -> None:
        self.paho.publish(topic, payload, qos, retain, **more).wait_for_publish(WAIT_S)  # type: ignore[arg-type]

    def next(self) -> tuple[str, bytes, bool]:
        message = self.heard.get(timeout=WAIT_S)
        return message.topic, message.payload, message.retain


def wait_for_retained(broker: BrokerProcess, topic: str) -> None:
    with Client(broker) as client:
        client.subscribe(topic)
        client.next()


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[BrokerProcess, BrokerProcess, NodeProcess]]:
    folder = tmp_path_factory.mktemp("hosts")
    with (
        NodeProcess("attic", folder) as attic,
        NodeProcess("cellar", folder, peers=[attic.address]) as cellar,
        BrokerProcess(attic, folder) as here,
        BrokerProcess(cellar, folder) as there,
    ):
        with Client(here) as writer:
            writer.publish("linked", "x", retain=True)
        wait_for_retained(there, "linked")  # live messages are lost until then
        yield here, there, attic


@pytest.mark.parametrize("version", [V311, V5])
def test_publish_here_receive_there(
    hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess], version: MQTTProtocolVersion
) -> None:
    here, there, _ = hosts
    top = f"v{version}"
    with Client(here, version) as writer, Client(there, version) as reader:
        reader.subscribe(f"{top}/#")
        for qos in (0, 1, 2):
            writer.publish(f"{top}/live", str(qos), qos)
            assert reader.next() == (f"{top}/live", b"%d" % qos, False)
            writer.publish(f"{top}/kept", b"\xff%d" % qos, qos, True)
            assert reader.next() == (f"{top}/kept", b"\xff%d" % qos, False)
        reader.subscribe(f"{top}/kept")
        assert reader.next() == (f"{top}/kept", b"\xff2", True)
        writer.publish(f"{top}/kept", b"", 1, True)
        assert reader.next() == (f"{top}/kept", b"", False)


def test_properties_pass_from_host_to_host(hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess]) -> None:
    here, there, _ = hosts
    properties = Properties(PacketTypes.PUBLISH)
    properties.ResponseTopic, properties.CorrelationData, properties.UserProperty = "back", b"\0\1", ("k", "v")
    with Client(here, V5) as writer, Client(there, V5) as reader:
        reader.subscribe("ask/#")
        for retain in (False, True):
            writer.publish("ask/it", "x", retain=retain, properties=properties)
            found = reader.heard.get(timeout=WAIT_S).properties
            assert found is not None
            assert (found.ResponseTopic, found.CorrelationData, found.UserProperty) == ("back", b"\0\1", [("k", "v")])


def test_typed_values(hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess]) -> None:
    here, there, node = hosts
    with Client(here) as writer, Client(there) as reader:
        run_kv("--node", node.address, "set", "home.ready", "true")
        reader.subscribe("kv/home/#")
        assert reader.next()[0] == "kv/home/ready"  # until the broker has loaded the subtree, all is sent as retained
        writer.publish("kv/home/attic/temp", "21.50")
        assert reader.next() == ("kv/home/attic/temp", b"21.5", False)
        assert run_kv("--node", node.address, "get", "home.attic.temp").stdout.strip() == "21.5"
        run_kv("--node", node.address, "set", "home.attic.window", "true")
        assert reader.next() == ("kv/home/attic/window", b"true", False)


@pytest.mark.needs("mosquitto_pub", "mosquitto_sub")
@pytest.mark.parametrize("version", ["mqttv311", "mqttv5"])
def test_the_clients_of_mosquitto(hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess], version: str) -> None:
    here, there, _ = hosts
    to_here, to_there = (["-V", version, "-p", str(broker.port)] for broker in (here, there))
    for qos in "012":
        message = ["-t", f"m/{version}/{qos}", "-m", "hello", "-q", qos, "-r"]
        subprocess.run(["mosquitto_pub", *to_here, *message], check=True, timeout=60)
        wait_for_retained(there, f"m/{version}/{qos}")
    wanted = ["-t", f"m/{version}/+", "-q", "2", "-C", "3", "-W", "60", "-F", "%t %q %r %p"]
    command = ["mosquitto_sub", *to_there, *wanted]
    done = subprocess.run(command, check=True, timeout=90, capture_output=True, text=True)
    assert done.stdout.splitlines() == [f"m/{version}/{qos} {qos} 1 hello" for qos in "012"]


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize("version", list(aiomqtt.ProtocolVersion)[1:])
async def test_aiomqtt(
    hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess], version: aiomqtt.ProtocolVersion
) -> None:
    here, there, _ = hosts
    async with (
        aiomqtt.Client("127.0.0.1", here.port, protocol=version) as writer,
        aiomqtt.Client("127.0.0.1", there.port, protocol=version) as reader,
    ):
        await reader.subscribe("aio/#", qos=1)
        await writer.publish("aio/x", "hello", qos=1, retain=True)
        message = await anext(reader.messages)
        assert (str(message.topic), message.payload) == ("aio/x", b"hello")


def test_users_log_in(tmp_path: Path, hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess]) -> None:
    _, _, node = hosts
    users = str(tmp_path / "users")
    run_kv("mqtt", "user", "add", "anna", "--users", users, input="secret\n")
    with BrokerProcess(node, tmp_path, "--users", users) as broker:
        for password in ("wrong", "secret"):
            codes: queue.Queue[object] = queue.Queue()  # one each, because paho retries a refused login
            client = Client(broker, V5)
            client.paho.on_connect = lambda c, data, flags, code, properties, to=codes: to.put(str(code))
            client.paho.username_pw_set("anna", password)
            with client:
                codes_seen = codes.get(timeout=WAIT_S)
                assert codes_seen == ("Success" if password == "secret" else "Bad user name or password")


def test_others_can_connect_only_if_that_was_said(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["mqtt", "serve", "--listen", "0.0.0.0:0"]) == 2
    assert "--users FILE" in capsys.readouterr().err


def test_looking_after_clients(hosts: tuple[BrokerProcess, BrokerProcess, NodeProcess]) -> None:
    here, _, node = hosts
    with Client(here, V5, "lamp") as lamp:
        lamp.subscribe("a/#")
        to = ("--node", node.address, "--format", "jsonl")
        run_kv("wait", "@.mqtt.brokers.attic", "--timeout", "30s", *to)  # a new broker announces itself after a second
        rows = [json.loads(line) for line in run_kv("mqtt", "clients", *to).stdout.splitlines()]
        assert [(row["host"], row["protocol"]) for row in rows if row["client"] == "lamp"] == [("attic", "5")]
        assert '"a/#"' in run_kv("mqtt", "sessions", *to).stdout
        ended: queue.Queue[str] = queue.Queue()
        lamp.paho.on_disconnect = lambda client, data, flags, code, properties: ended.put(str(code))
        run_kv("mqtt", "kick", "lamp", *to)
        assert ended.get(timeout=WAIT_S) == "Administrative action"
    assert run_kv("mqtt", "kick", "nobody", *to, check=False).returncode == 1


@pytest.mark.proof
def test_both_sides_of_a_cut_agree_afterwards(tmp_path: Path) -> None:
    """While the hosts do not hear each other, both publish retained messages to the same topics."""
    with (
        NodeProcess("one", tmp_path, args=["--no-discover"]) as one,
        proxy_thread(one.port) as way,
        NodeProcess("two", tmp_path, peers=[way.address], args=["--no-discover"]) as two,
        BrokerProcess(one, tmp_path) as here,
        BrokerProcess(two, tmp_path) as there,
        Client(here) as left,
        Client(there) as right,
    ):
        left.publish("start", "x", retain=True)
        right.subscribe("start")
        assert right.next()[1] == b"x"
        way.cut()
        for number in range(20):
            left.publish(f"t/{number}", "left", retain=True)
            right.publish(f"t/{number}", "right", retain=True)
        way.heal()
        limit = time.monotonic() + WAIT_S
        while (one_side := retained(here)) != retained(there):
            assert time.monotonic() < limit
        assert set(one_side.values()) <= {b"left", b"right"}


def retained(broker: BrokerProcess) -> dict[str, bytes]:
    """What a new subscriber gets."""
    with Client(broker) as client:
        client.subscribe("t/+")
        found: dict[str, bytes] = {}
        while len(found) < 20:
            topic, payload, _ = client.next()
            found[topic] = payload
        return found


@pytest.mark.proof
def test_a_will_outlives_its_host(tmp_path: Path) -> None:
    with (
        NodeProcess("attic", tmp_path) as attic,
        NodeProcess("cellar", tmp_path, peers=[attic.address]) as cellar,
        BrokerProcess(attic, tmp_path) as lost,
        BrokerProcess(cellar, tmp_path) as there,
        Client(there) as reader,
    ):
        reader.subscribe("lamp/#")
        lamp = Client(lost, name="lamp")
        lamp.paho.will_set("lamp/available", "offline", 1, retain=True)
        with lamp:
            lamp.publish("lamp/available", "online", retain=True)
            assert reader.next()[1] == b"online"
            lost.kill()
            attic.kill()
            message = reader.heard.get(timeout=120)
            assert (message.topic, message.payload) == ("lamp/available", b"offline")
