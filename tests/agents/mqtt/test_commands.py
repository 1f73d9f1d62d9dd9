"""``kv mqtt`` as scripts see it."""

from __future__ import annotations

import io
import json
import signal
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from kvagents.mqtt.codec import Property, Publish
from kvagents.mqtt.formats import FormatError, check_format, formatted
from kvagents.mqtt.io.client import ClientError
from kvagents.mqtt.passwords import Hash, PasswordFileError, parse_password_file
from kvnode.cli.main import main
from kvnode.client import NotFound, sync
from kvnode.testing.processes import NodeProcess, environment, run_kv
from tests.agents.mqtt.brokers import BrokerProcess

NOW = datetime(2026, 12, 18, 17, 0, tzinfo=UTC)


@pytest.mark.integration
def test_pub_and_sub(node: NodeProcess, tmp_path: Path) -> None:
    if not node.is_running:
        node.start()
    with BrokerProcess(node, tmp_path) as broker:
        to = ("--broker", f"127.0.0.1:{broker.port}")
        assert main(["mqtt", "pub", *to, "-t", "a/kept", "-m", "x", "-r", "-q", "1"]) == 0
        command = [
            sys.executable,
            "-m",
            "kvnode",
            "mqtt",
            "sub",
            *to,
            "-t",
            "a/#",
            "-T",
            "a/no",
            "-v",
            "-C",
            "4",
            "-W",
            "60",
        ]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment()) as sub:
            assert sub.stdout is not None
            assert sub.stdout.readline() == "a/kept x\n"
            assert main(["mqtt", "pub", "-h", "127.0.0.1", "-p", str(broker.port), "-t", "a/no", "-m", "x"]) == 0
            run_kv("mqtt", "pub", *to, "-V", "3.1.1", "-q", "2", "-t", "a/lines", "-l", input="1\n2\n")
            assert main(["mqtt", "pub", *to, "-t", "a/kept", "-n", "-r", "-q", "1"]) == 0
            assert sub.stdout.read() == "a/lines 1\na/lines 2\na/kept \n"
            assert sub.wait() == 0
    assert main(["mqtt", "pub", *to, "-t", "a", "-m", "x"]) == 3


@pytest.mark.integration
def test_ctrl_c_ends_pub_while_it_waits_for_a_line(node: NodeProcess, tmp_path: Path) -> None:
    if not node.is_running:
        node.start()
    with BrokerProcess(node, tmp_path) as broker, sync.connect(node.address) as kv:
        words = ("mqtt", "pub", "--broker", f"127.0.0.1:{broker.port}", "-t", "a", "-r", "-l")
        command = ("env", "--default-signal=INT", sys.executable, "-m", "kvnode", *words)
        with subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, env=environment()) as pub:
            pub.stdin.write(b"x\nunfinished")
            kv.wait_for("mqtt.a", timeout=60)
            pub.send_signal(signal.SIGINT)
            assert pub.wait(60) == 130


def test_what_is_wrong_is_said_before_anything_is_sent(capsys: pytest.CaptureFixture[str]) -> None:
    for wrong, said in (
        (["pub", "-t", "a/#", "-m", "x"], "wildcards"),
        (["pub", "-t", "a"], "give exactly one of"),
        (["sub", "-t", "a/#/b"], "must stand alone"),
        (["sub", "-t", "a", "-F", "%y"], "unknown specifier %y"),
    ):
        assert main(["mqtt", *wrong]) == 2
        assert said in capsys.readouterr().err


@pytest.mark.parametrize("command", ["pub -t a -n", "sub -t a"])
@pytest.mark.parametrize(
    ("options", "code", "said"),
    [
        ("-h attic", 3, "attic:1883"),
        ("-h attic --tls", 3, "attic:8883"),
        ("-p 1884", 3, "127.0.0.1:1884"),
        ("-h ::1 -p 1884", 3, "[::1]:1884"),
        ("-h attic --broker cellar", 2, "not both"),
        ("--broker attic:1 -p 2", 2, "different port"),
        ("-u anna -P sesame", 2, "KV_MQTT_PASSWORD"),
        ("-P", 2, "KV_MQTT_PASSWORD"),
        ("-h", 0, "Usage:"),
    ],
)
def test_mosquittos_connection_options(command, options, code, said, monkeypatch, capsys) -> None:
    def refuse(address, *_):
        raise ClientError(str(address))

    monkeypatch.setattr("kvagents.mqtt.commands.client.connected", refuse)
    assert main(["mqtt", *command.split(), *options.split()]) == code
    out, err = capsys.readouterr()
    assert said in out + err
    assert "sesame" not in err
    assert err.count("\n") == bool(code)


def test_formats_of_messages() -> None:
    message = Publish("a/b", b'{"x": 1}', 1, True, packet_id=7, properties={Property.USER_PROPERTY: (("k", "v"),)})
    assert formatted(r"%t\t%q%r%m%l %p %P%%", message, NOW) == b'a/b\t1178 {"x": 1} k:v%'
    assert formatted("%x %X", Publish("a", b"\xab"), NOW) == b"ab AB"
    assert formatted("%J", message, NOW).endswith(b'"payload": {"x": 1}}')
    assert formatted("%I", message, NOW) == b"2026-12-18T17:00:00+00:00"
    for wrong in ("%y", "%"):
        with pytest.raises(FormatError):
            check_format(wrong)


# Written by mosquitto_passwd 2.0.11 for the password "secret", with and without -H sha512.
MOSQUITTO = (
    "anna:$7$101$obvD7lUfK5j/e51M$BMiJtQDmUETQ65ocQDN7tRS8wSn7y6lNPL7V0s0DdL8shoTUNIMIpb4hicLE9iauYr5leQN"
    "GCgdIjCMyK96AoQ==\n"
    "bert:$6$X6SN5271TsDqbBFi$u/M85imKuydkljJ5/75YIUuTpyO8/m/89PZsnkQ/wDRCS+lrrcecPvc/IobBE6atjxdG6zQ3muH"
    "6NejJshjgYg==\n"
)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_password_files_as_people_save_them(encoding: str) -> None:
    text = "# users\r\n\r\n" + MOSQUITTO.replace("\n", "  \r\n")
    users = parse_password_file(text.encode(encoding))
    assert list(users) == ["anna", "bert"]
    for hashed in users.values():
        assert hashed.fits(b"secret")
        assert not hashed.fits(b"Secret")
        assert hashed.is_weak
        assert Hash.parse(str(hashed)) == hashed


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("anna:secret", "line 1 of the password file, user anna"),
        ("\nanna", "line 2 of the password file is not NAME:HASH"),
        (MOSQUITTO * 2, "line 3 of the password file repeats the user anna"),
        ("anna:$7$x$eA==$eA==", "user anna"),
        ("anna:$7$101$e$eA==", "base64"),
    ],
)
def test_password_files_that_are_none(text: str, said: str) -> None:
    with pytest.raises(PasswordFileError, match=said):
        parse_password_file(text.encode())


@pytest.mark.slow
def test_users(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "users"

    def user(*args: str, password: str = "") -> int:
        monkeypatch.setattr(sys, "stdin", io.StringIO(f"{password}\n"))
        return main(["mqtt", "user", *args, "--users", str(file)])

    for name in ("anna", "bert", "anna"):
        assert user("add", name, password="a long secret") == 0
    assert file.stat().st_mode & 0o777 == 0o600
    assert user("list", "--format", "jsonl") == 0
    assert capsys.readouterr().out.count("good") == 2
    assert user("remove", "anna") == 0
    assert list(parse_password_file(file.read_bytes())) == ["bert"]
    for wrong in (["remove", "anna"], ["add", "an:na"], ["add", "anna"]):
        assert user(*wrong) == 2


@pytest.mark.integration
def test_taking_over_devices_and_mosquitto(
    node: NodeProcess, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    if not node.is_running:
        node.start()
    to = ("--node", node.address)
    said = {"dev": {"name": "Attic"}, "dev_cla": "humidity", "unit_of_meas": "%", "stat_t": "z/attic", "name": "Air"}
    assert main(["set", "mqtt.homeassistant.sensor.a.b.config", "--string", json.dumps(said), *to]) == 0
    assert main(["mqtt", "adopt", "home", "z/#", "home", *to]) == 0
    assert main(["get", "agent.mqtt.home.attic.air", *to]) == 0
    assert '"kind": "humidity"' in capsys.readouterr().out
    assert main(["mqtt", "adopt", "home", "z/#", "home", *to]) == 0
    assert "nothing new" in capsys.readouterr().out
    conf = tmp_path / "mosquitto.conf"
    conf.write_text("listener 1884 127.0.0.1\nconnection cellar\naddress cellar\ntopic # both\n")
    assert main(["mqtt", "import", str(conf), "--agent", "home", *to]) == 0
    assert "kv mqtt serve --listen 127.0.0.1:1884" in capsys.readouterr().out
    assert main(["get", "agent.mqtt.home.cellar", *to]) == 0


@pytest.mark.integration
def test_adopt_with_a_prefix_of_several_levels(node: NodeProcess, capsys: pytest.CaptureFixture[str]) -> None:
    if not node.is_running:
        node.start()
    with sync.connect(node.address) as kv:
        kv.set("mqtt.a.b.sensor.attic.config", json.dumps({"name": "temp", "stat_t": "z/attic"}))
        kv.set("mqtt.a.b.device.plug.config", json.dumps({"cmps": {"relay": {"p": "switch", "stat_t": "z/plug"}}}))
    assert (
        main(["mqtt", "adopt", "house", "z/#", "home", "--prefix", "a/b", "--format", "json", "--node", node.address])
        == 0
    )
    found = {row["path"]: row["problem"] for row in json.loads(capsys.readouterr().out)}
    assert found == {"agent.mqtt.house.attic.temp": None, "agent.mqtt.house.plug.relay": None}


@pytest.mark.integration
def test_adopt_into_a_folder(node: NodeProcess, tmp_path: Path) -> None:
    if not node.is_running:
        node.start()
    folder, entry = tmp_path / "house", "agent.mqtt.filed.shed.pump"
    folder.mkdir()
    said = {"dev": {"name": "Shed"}, "name": "Pump", "stat_t": "f/pump", "val_tpl": '{{ value_json["a: #"] }}'}
    adopt = ["mqtt", "adopt", "filed", "f/#", "home", "--prefix", "filed", "--node", node.address]
    with sync.connect(node.address) as kv:
        kv.set("mqtt.filed.switch.pump.config", json.dumps(said))
        assert main([*adopt, "--into", str(folder), "--dry-run"]) == 0
        assert not list(folder.iterdir())
        assert main([*adopt, "--into", str(folder)]) == 0
        with pytest.raises(NotFound):
            kv.get(entry)
        line = {"name": "Shed", "mqtt.filed": {"adopt_device": "Shed", "discovery_prefix": "filed"}}
        assert yaml.safe_load((folder / "mqtt-filed.yaml").read_text()) == {"values": {"home.shed": line}}
