"""What ``kv mqtt import`` prints works in a secured cluster."""

from __future__ import annotations

import json
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing
from getpass import getuser
from pathlib import Path

import pytest

from kvagents.mqtt.tree.paths import path_of
from kvnode.cli.main import main
from kvnode.testing.processes import free_port
from tests.agents.mqtt.announcements import announcement
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.certificates import Authority
from tests.agents.mqtt.test_cluster_users import WAIT_S, Client
from tests.agents.mqtt.test_taking_over import ACL
from tests.integration.test_user_commands import Secured

pytestmark = [pytest.mark.integration, pytest.mark.proof]


@pytest.fixture
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    made = Secured(tmp_path_factory.mktemp("n"))
    yield made
    made.node.kill()


def imported(secured: Secured, conf: str, what: str) -> list[str]:
    file = secured.folder / "mosquitto.conf"
    file.write_text(conf)
    printed = secured.kv("mqtt", "import", str(file), "--format", "json")
    rows = json.loads(printed.partition("\nkv: ")[0])  # advice follows on standard error
    return [row["text"] for row in rows if row["what"] == what]


def test_the_grants_allow_what_the_acl_allowed(secured: Secured, tmp_path: Path) -> None:
    (tmp_path / "acl").write_text(ACL + "user plug\ntopic /relay/0/a:b\nuser hub\ntopic #\ntopic kv/home/#\n")
    tokens = {}
    for name in ("anna", "plug", "hub"):
        secured.kv("user", "add", name)
        tokens[name] = secured.kv("user", "token", name, "device").strip()
    for command in imported(secured, f"acl_file {tmp_path}/acl", "rights"):
        secured.kv(*shlex.split(command)[1:])
    lamp, relay, typed = "living room/lamp/v1.0", "/relay/0/a:b", "kv/home/plug"
    topics = {lamp, relay, typed, "living room/safe/v1.0", "cmnd/anna", "cmnd/plug/power", "other"}
    with BrokerProcess(secured.node, tmp_path, "--cluster-users") as broker:
        for name, writes, reads in (
            ("hub", topics, topics),
            ("anna", {lamp}, {lamp, "cmnd/anna"}),
            ("plug", {relay, typed}, {relay, "cmnd/plug/power"}),
        ):
            with closing(Client(broker.port, name, tokens[name])) as client:
                assert {topic for topic in topics if client.publish(topic) == "Success"} == writes
                client.paho.subscribe([(topic, 1) for topic in (*(topics - reads), *reads)])  # a leak would come first
                heard: set[str] = set()
                while not heard >= reads:
                    heard.add(client.heard.get(timeout=WAIT_S)[0])
                assert heard == reads


@pytest.mark.needs("mosquitto", "mosquitto_pub", "mosquitto_sub")
def test_a_bridge_reaches_mosquitto_with_private_certificates(secured: Secured, tmp_path: Path) -> None:
    authority, port = Authority(tmp_path), str(free_port())
    ca, theirs, ours = str(authority.file), authority.issue("garden"), authority.issue("house")
    (tmp_path / "garden.conf").write_text(
        f"user {getuser()}\nlistener {port} 127.0.0.1\ncafile {ca}\ncertfile {theirs}\nkeyfile {theirs}\n"
        "require_certificate true\nallow_anonymous true\nmax_keepalive 10\n"
    )
    conf = f"connection garden\naddress 127.0.0.1:{port}\ntopic garden/# both 1\n"
    (advice,) = imported(secured, f"{conf}bridge_cafile {ca}\nbridge_certfile {ours}", "secret")
    assert f"ca: {ca}, certificate: {ours}" in advice
    (tmp_path / "secrets.yaml").touch(0o600)
    (tmp_path / "secrets.yaml").write_text(json.dumps({f"127.0.0.1:{port}": {"ca": ca, "certificate": ours}}))
    secured.kv("user", "add", "bridge", "--agent", "mqtt/house")
    secured.kv("user", "invite", "bridge", "--file", str(tmp_path / "invitation"))
    for mode in ("read", "write"):
        secured.kv("grant", "bridge", mode, "mqtt.garden.#", "@.mqtt.retained.garden.#")
    secured.kv("set", "@.mqtt.retained.garden.out", '{"content_type": "text/plain"}')
    secured.kv("set", "mqtt.garden.out", "x")
    to = ["-h", "127.0.0.1", "-p", port, "-V", "5", "--cafile", ca, "--cert", ours, "--key", ours]
    with ExitStack() as stack:
        command = ["mosquitto", "-c", str(tmp_path / "garden.conf")]
        garden = stack.enter_context(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
        stack.callback(garden.kill)
        assert any("running" in line for line in garden.stderr)
        subprocess.run(["mosquitto_pub", *to, "-t", "garden/in", "-m", "y", "-r", "-q", "1"], check=True)
        agent = secured.start("agent", "run", "mqtt", "house", "--data", str(tmp_path), person="bridge")
        stack.callback(stack.enter_context(agent).kill)
        command = ["mosquitto_sub", *to, "-t", "garden/out", "-C", "1", "-W", str(WAIT_S), "-F", "%p %C"]
        assert subprocess.check_output(command, text=True) == "x text/plain\n"
        assert secured.kv("get", "mqtt.garden.in") == "y\n"


@pytest.mark.needs("mosquitto_pub")
def test_the_imported_broker_applies_the_acl_and_admits_anonymous_clients(secured: Secured, tmp_path: Path) -> None:
    (tmp_path / "acl").write_text(ACL)
    (tmp_path / "users").write_text("")
    port = free_port()
    conf = f"listener {port} 127.0.0.1\nallow_anonymous true\npassword_file {tmp_path}/users\nacl_file {tmp_path}/acl"
    (command,) = imported(secured, conf, "broker")
    with BrokerProcess(secured.node, tmp_path, *shlex.split(command)[3:], port=port) as broker:
        to = ["-h", "127.0.0.1", "-p", str(broker.port), "-V", "5", "-i", "phone"]
        publish = ["mosquitto_pub", *to, "-q", "1", "-m", "x", "-t"]
        for words, answer in (
            (["tele/phone/a"], ""),
            (["tele/other/a"], "Not authorized"),
            (["a", "-u", "anna"], "Bad"),
        ):
            done = subprocess.run([*publish, *words], capture_output=True, text=True, check=False)
            assert (answer in done.stderr, bool(done.stderr)) == (True, bool(answer)), done.stderr


def test_an_agent_adopts_with_the_rights_that_the_manual_names(secured: Secured, tmp_path: Path) -> None:
    secured.kv("user", "add", "bridge", "--agent", "mqtt/house")
    secured.kv("user", "invite", "bridge", "--file", str(tmp_path / "invitation"))
    secured.kv("grant", "bridge", "read", "mqtt.homeassistant.#", "mqtt.things.#", "home.#")
    secured.kv("grant", "bridge", "write", "mqtt.things.#", "home.#")
    secured.kv("mqtt", "adopt", "house", "things/#", "home", "--auto")
    topic, payload = announcement("door")
    secured.kv("set", str(path_of(topic)), "--string", payload)
    secured.kv("set", "mqtt.things.door", "LOCKED")
    assert [row["id"] for row in json.loads(secured.kv("mqtt", "discovered", "--format", "json"))] == ["door"]
    with secured.start("agent", "run", "mqtt", "house", "--data", str(tmp_path), person="bridge") as agent:
        try:
            looks = (secured.kv("dump") for _ in range(20))
            assert any('"home.door.lock"' in look for look in looks), secured.kv("errors")
        finally:
            agent.kill()


@pytest.mark.parametrize("setting", [None, "include_dir {folder}", "acl_file {folder}/film.conf"])
def test_a_huge_file_is_refused_unread(tmp_path: Path, setting: str | None, capsys) -> None:
    file = tmp_path / "film.conf"
    with file.open("wb") as stream:
        stream.truncate(1 << 30)
    if setting is not None:
        file = tmp_path / "main"
        file.write_text(setting.format(folder=tmp_path))
    main(["mqtt", "import", str(file), "--dry-run", "--format", "json"])
    assert "film.conf: it is too large; the limit is " in "".join(capsys.readouterr())
