"""A secured cluster: its tokens let clients in, and its rights hold for topics."""

from __future__ import annotations

import queue
from pathlib import Path
from types import SimpleNamespace

import anyio
import paho.mqtt.client as paho
import pytest
from paho.mqtt.enums import CallbackAPIVersion, MQTTProtocolVersion

from kvagents.framework.testing.contract import until
from kvagents.mqtt.io.cluster_users import ClusterUsers
from kvagents.mqtt.io.listeners import is_overheard
from kvagents.mqtt.io.own_certificate import CERTIFICATES
from kvnode.client import NotFound, connect
from kvnode.core.path import Path as KvPath
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, USER
from kvnode.testing.processes import NodeProcess, free_port, run_kv
from tests.agents.mqtt.brokers import BrokerProcess
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster

pytestmark = [pytest.mark.anyio, pytest.mark.integration]
WAIT_S = 60


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


class Client:
    def __init__(
        self, port: int, user: str = "", token: str = "", cafile: str = "", name: str = "", will: str = ""
    ) -> None:
        answers: queue.Queue[str] = queue.Queue()
        heard: queue.Queue[tuple[str, bytes]] = queue.Queue()
        self.answers, self.heard = answers, heard
        self.paho = paho.Client(
            CallbackAPIVersion.VERSION2, name, protocol=MQTTProtocolVersion.MQTTv5, reconnect_on_failure=False
        )
        self.paho.username_pw_set(user or None, token or None)
        self.paho.on_connect = lambda client, data, flags, code, more: answers.put(str(code))
        self.paho.on_publish = lambda client, data, mid, code, more: answers.put(str(code))
        self.paho.on_subscribe = lambda client, data, mid, codes, more: answers.put("subscribed")
        self.paho.on_message = lambda client, data, message: heard.put((message.topic, message.payload))
        self.paho.on_disconnect = lambda client, data, flags, code, more: answers.put("disconnected")
        if will:
            self.paho.will_set(will, "gone")
        if cafile:
            self.paho.tls_set(cafile)
        self.paho.connect("127.0.0.1", port)
        self.paho.loop_start()
        self.code = answers.get(timeout=WAIT_S)

    def publish(self, topic: str) -> str:
        self.paho.publish(topic, "1", qos=1, retain=True)
        return self.answers.get(timeout=WAIT_S)

    def close(self) -> None:
        self.paho.disconnect()
        self.paho.loop_stop()


def subscribe_once(client: Client, *filters: str) -> None:
    client.paho.subscribe([(wanted, 0) for wanted in filters])
    assert client.answers.get(timeout=WAIT_S) == "subscribed"
    client.close()


async def test_tokens_and_rights(tmp_path: Path) -> None:
    trust, keys = cluster("a")
    token, login = new_token()
    trust.sign(ADMIN_KEY, USER, "lamp", {}, 5)
    trust.sign(ADMIN_KEY, LOGIN, "lamp.device", login, 5)
    rules = [[["mqtt.lamp.#", "mqtt.news", "mqtt.owntracks.lamp.#"], [], "read"], [["mqtt.lamp.#"], [], "write"]]
    trust.sign(ADMIN_KEY, GRANT, "lamp", {"rules": rules}, 5)
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as node:
        async with connect(node.address) as kv:
            await kv.trust.secure(keys["a"], trust)
            await kv.set("mqtt.secret", "x")
            await kv.set("mqtt.news", "y")
        tls = free_port()
        options = ("--cluster-users", "--tls-listen", f"127.0.0.1:{tls}", "--data", str(tmp_path / "broker"))
        with BrokerProcess(node, tmp_path, *options) as broker:
            codes = {}
            for user, secret in (("", ""), ("lamp", "wrong"), ("lamp", token)):
                client = Client(broker.port, user, secret)
                codes[user, secret] = client.code
                if client.code != "Success":
                    client.close()
            assert list(codes.values()) == ["Bad user name or password", "Bad user name or password", "Success"]
            assert client.publish("lamp/state") == "Success"
            assert client.publish("secret") == "Not authorized"
            client.paho.subscribe("#", 1)
            assert client.answers.get(timeout=WAIT_S) == "subscribed"
            assert {client.heard.get(timeout=WAIT_S)[0] for _ in range(2)} == {"lamp/state", "news"}
            subscribe_once(Client(broker.port, "lamp", token, name="phone"), "owntracks/+/+", "owntracks/+/+/event")
            subscribe_once(Client(broker.port, "lamp", token, name="reader"), "cellar/+")
            willing = Client(broker.port, "lamp", token, name="willing", will="cellar/state")
            willing.close()
            assert willing.code == "Not authorized"
            async with connect(node.address) as kv:
                for name, words in (("reader", "lamp may not read all of cellar/+"), ("willing", "its will to cellar")):
                    place = f"@.errors.broker.a.client.{name}"
                    await until(kv, KvPath.parse(place), lambda found, words=words: words in str(found))
                await until(kv, CERTIFICATES / "a", lambda found: isinstance(found, str))
                (tmp_path / "brokers.pem").write_text(run_kv("cluster", "certificates", "--node", node.address).stdout)
                with pytest.raises(NotFound):
                    await kv.get("@.errors.broker.a.client.phone")
                with pytest.raises((anyio.BrokenResourceError, anyio.EndOfStream, OSError)):
                    await anyio.connect_tcp("127.0.0.1", broker.port, tls=True)
                warning = KvPath.parse("@.errors.broker.a.client.unexpected_tls")
                await until(kv, warning, lambda found: "127.0.0.1 uses TLS on a port without it" in str(found))
                encrypted = Client(tls, "lamp", token, str(tmp_path / "brokers.pem"))
                encrypted.close()
                assert encrypted.code == "Success"
                await until(kv, warning, lambda found: found.get("resolved"))
                await kv.trust.put([trust.sign(ADMIN_KEY, LOGIN, "lamp.device", None, 6)])
            assert client.answers.get(timeout=WAIT_S) == "disconnected"
            client.close()
            assert client.heard.empty()


@pytest.mark.parametrize(
    ("peer", "clear", "admitted"),
    [("192.0.2.7:1", True, True), ("192.0.2.7:1", False, False), ("[::ffff:127.0.0.1]:1", False, True)],
)
async def test_only_a_token_made_for_it_may_cross_the_network_unencrypted(peer, clear, admitted) -> None:
    trust, _ = cluster("a")
    token, login = new_token()
    trust.sign(ADMIN_KEY, USER, "lamp", {}, 5)
    trust.sign(ADMIN_KEY, LOGIN, "lamp.device", login | {"clear": clear}, 5)
    problems = []
    server = SimpleNamespace(broker=SimpleNamespace(connections=()), review=lambda *changes: None)
    users = ClusterUsers(server, lambda *problem: problems.append(problem), lambda: 0.0)

    async def update(take, known, wait):
        take(list(trust))

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(users.run, SimpleNamespace(trust=SimpleNamespace(update=update)))
        packet = SimpleNamespace(client_id="plug", username="lamp", password=token.encode())
        found = await users(packet, peer, overheard=is_overheard(SimpleNamespace(peer=peer, codec=None)))
        tasks.cancel_scope.cancel()
    assert (found == "lamp", not problems) == (admitted, admitted)
    assert token not in repr(problems)


async def test_a_new_token_works_at_once_and_wrong_ones_share_a_request() -> None:
    trust, _ = cluster("a")
    trust.sign(ADMIN_KEY, USER, "lamp", {}, 5)
    server = SimpleNamespace(broker=SimpleNamespace(connections=()), review=lambda *changes: None)
    users = ClusterUsers(server, lambda *problem: None, lambda: 0.0)
    requests = []

    async def update(take, known, wait):
        if wait:
            await anyio.sleep_forever()  # the news is still on its way
        requests.append(known)
        take(list(trust))

    async def log_in(secret: str) -> str | None:
        return await users(SimpleNamespace(client_id="plug", username="lamp", password=secret.encode()), "[::1]:1")

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(users.run, SimpleNamespace(trust=SimpleNamespace(update=update)))
        await anyio.wait_all_tasks_blocked()
        token, login = new_token()
        trust.sign(ADMIN_KEY, LOGIN, "lamp.device", login, 6)
        assert await log_in(token) == "lamp"
        requests.clear()
        assert await log_in(token) == "lamp"
        assert not requests
        async with anyio.create_task_group() as guesses:
            for _ in range(3):
                guesses.start_soon(log_in, new_token()[0])
        assert len(requests) == 1
        tasks.cancel_scope.cancel()


async def test_a_child_gets_no_further_through_the_broker_than_at_the_node(tmp_path: Path) -> None:
    trust, keys = cluster("a")
    token, login = new_token()
    trust.sign(ADMIN_KEY, USER, "child", {"groups": ["family", "children"]}, 5)
    trust.sign(ADMIN_KEY, LOGIN, "child.phone", login, 5)
    trust.sign(ADMIN_KEY, GRANT, "family", {"rules": [[["home.#"], [], "write"]]}, 5)
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as node:
        async with connect(node.address) as kv:
            await kv.trust.secure(keys["a"], trust)
            source = {"agent": "knx/house", "config": KvPath.parse("agent.knx.house")}
            await kv.set("@.sources.home.leak", source)
            for name in ("lamp", "oven"):
                await kv.set(f"@.sources.home.{name}", source | {"set": KvPath(("home", name, "set"))})
            await kv.set("@.about.home.oven", {"adults": True})
        with BrokerProcess(node, tmp_path, "--cluster-users") as broker:
            client = Client(broker.port, "child", token)
            answers = [client.publish(f"kv/home/{name}") for name in ("leak", "oven", "oven/set", "lamp")]
            client.close()
    assert answers == [*["Not authorized"] * 3, "Success"]
