"""A change of a password, a user or a right takes effect at once."""

from contextlib import closing
from pathlib import Path

import pytest

from kvagents.mqtt.codec import Connect, Publish, Will
from kvagents.mqtt.io.refusals import Refusals
from kvagents.mqtt.passwords import Hash, password_file
from kvnode.client import connect, sync
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, USER
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.comparison.wire import Wire, drain
from tests.agents.mqtt.test_older_broker import subscriber
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster
from tests.support.nodes import wait_for

ERROR = "@.errors.broker.a.client.login_refused"


def write_users(file: Path, **passwords: bytes) -> None:
    file.write_text(password_file({name: Hash.of(word, bytes(12), 1) for name, word in passwords.items()}))


def answer_to(broker: BrokerProcess, user: str, password: bytes) -> str:
    wire = Wire(broker.port, Connect(4, user, clean_start=False, username=user, password=password))
    wire.leave()
    return wire.answers[0]


@pytest.mark.slow
@pytest.mark.integration
def test_changes_of_the_password_file(tmp_path):
    users = tmp_path / "users"
    write_users(users, hub=b"first", anna=b"hers")
    with (
        NodeProcess("a", tmp_path) as node,
        BrokerProcess(node, tmp_path, "--users", str(users), "--data", f"{tmp_path}/broker") as broker,
        closing(Wire(broker.port, Connect(4, "hub", clean_start=False, username="hub", password=b"first"))) as hub,
        sync.connect(node.address) as kv,
    ):
        assert answer_to(broker, "anna", b"hers") == "connected 0, session False"
        write_users(users, hub=b"second", anna=b"hers")
        hub.read_until(lambda: False)
        assert answer_to(broker, "hub", b"first") == "connected 134, session False"
        assert "'hub'" in kv.wait_for(ERROR, timeout=60).value["message"]
        assert answer_to(broker, "hub", b"second") == "connected 0, session True"
        wait_for(lambda: kv.get(ERROR).value.get("resolved"), "the end of the error")

        broker.stop()
        write_users(users, hub=b"second")
        broker.start()
        write_users(users, hub=b"second", anna=b"a namesake's")
        assert answer_to(broker, "anna", b"a namesake's") == "connected 0, session False"


@pytest.mark.slow
@pytest.mark.integration
@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_a_removed_user_of_the_cluster_leaves_no_will_and_no_queue(tmp_path):
    trust, keys = cluster("a")
    token, login = new_token()
    for name in ("anna", "hub"):
        trust.sign(ADMIN_KEY, USER, name, {}, 5)
        trust.sign(ADMIN_KEY, LOGIN, f"{name}.device", login, 5)
        trust.sign(ADMIN_KEY, GRANT, name, {"rules": [[["mqtt.#"], [], mode] for mode in ("read", "write")]}, 5)
    secret = token.encode()
    hers = Connect(4, "anna", clean_start=False, username="anna", password=secret, will=Will("door", b"open"))
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as node:
        async with connect(node.address) as kv:
            await kv.trust.secure(keys["a"], trust)
        with (
            BrokerProcess(node, tmp_path, "--cluster-users") as broker,
            closing(subscriber(broker, Connect(4, "hub", username="hub", password=secret), "door")) as hub,
            closing(subscriber(broker, hers, "door")) as anna,
        ):
            async with connect(node.address) as kv:
                await kv.trust.put([trust.sign(ADMIN_KEY, USER, "anna", None, 6)])
                anna.read_until(lambda: False)
                await kv.trust.put([trust.sign(ADMIN_KEY, USER, "anna", {}, 7)])
            hub.request(Publish("door", b"shut", 1))
            drain(hub)
            assert [message.payload for message in hub.messages] == [b"shut"]
            assert answer_to(broker, "anna", secret) == "connected 0, session False"


def test_one_refusal_is_enough_for_a_program_or_a_changed_secret():
    refusals = Refusals()
    refusals.secret_changed("hub")
    assert not refusals.refused("typo", "", "10.0.0.1", 0)
    assert refusals.refused("plug", "", "10.0.0.2", 0, has_will=True)
    assert refusals.refused("hub", "", "10.0.0.3", 0)
    assert "refusing the login 'hub' from 10.0.0.3;" in refusals.message(86_400)
