"""What others have written is taken over: discovery messages of devices, and mosquitto.conf."""

from __future__ import annotations

import json
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvagents.framework.planning.config import Config
from kvagents.framework.toolbox.adoption import element_of
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.commands.adopt import _planned
from kvagents.mqtt.config import read_exchange
from kvagents.mqtt.discovery import entities, is_meant, part_binding, parts_in
from kvagents.mqtt.mosquitto_acl import Acl
from kvagents.mqtt.mosquitto_conf import command_line, read_conf
from kvagents.mqtt.platforms import STATE, NotUnderstood
from kvnode.cli.main import main
from kvnode.core.path import Path

Z2M = {
    "availability": [{"topic": "zigbee2mqtt/bridge/state"}, {"topic": "zigbee2mqtt/Attic/availability"}],
    "device": {"identifiers": ["zigbee2mqtt_0x01"], "name": "Attic"},
    "object_id": "attic_temperature",
    "state_topic": "zigbee2mqtt/Attic",
    "value_template": "{{ value_json.temperature }}",
}


def binding_of(entity, dest: Path, src: Path) -> dict:
    """The entry for the entity's main value."""
    parts = parts_in(entity)
    return part_binding(entity, parts.get(STATE) or next(iter(parts.values())), dest, src)


def adopted(topic: str, said: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Entries by place; each is one that the agent takes."""
    found = {}
    for entity in entities(topic, json.dumps(said)):
        device, name = element_of(entity.device), element_of(entity.name)
        entry = binding_of(entity, Path(("home", device, name)), Path(("home", device, "set", name)))
        root = Path(("agent", "mqtt", "house"))
        plan = Mqtt().plan(Config(root, {root / "x": entry}))
        assert not plan.problems
        assert plan.bindings
        found[f"{device}.{name}"] = entry
    return found


def test_a_sensor_of_zigbee2mqtt() -> None:
    said = {**Z2M, "device_class": "temperature", "unit_of_measurement": "°C"}
    entry = adopted("homeassistant/sensor/0x01/temperature/config", said)["attic.temperature"]
    assert (entry["kind"], entry["entity_id"]) == ("temperature", "sensor.attic_temperature")


def test_a_device_with_several_values_and_a_base_topic() -> None:
    window = {"p": "binary_sensor", "dev_cla": "window", "stat_t": "~door", "avty": [{"t": "~online"}], "pl_on": "~"}
    said = {"~": "m/", "dev": {"name": "Meter"}, "cmps": {"t": window, "gone": {"p": "sensor"}}}
    (entry,) = adopted("homeassistant/device/meter/config", said).values()
    found = [entry["entity"][key] for key in ("state_topic", "availability", "payload_on")]
    assert found == ["m/door", [{"topic": "m/online"}], "~"]


@pytest.mark.parametrize(
    ("topic", "said", "why"),
    [
        ("homeassistant/sensor/a/b/config", {}, "state"),
        ("homeassistant/switch/a/b/config", {"cmd_t": "a/#"}, "wildcard"),
        ("homeassistant/number/a/b/config", {"cmd_t": "a", "max": "many"}, "max"),
        ("homeassistant/camera/a/b/config", {"t": "a"}, "camera"),
    ],
)
def test_what_is_not_understood_is_said(topic: str, said: dict[str, Any], why: str) -> None:
    (entity,) = entities(topic, json.dumps(said))
    with pytest.raises(NotUnderstood, match=why):
        binding_of(entity, Path(("a",)), Path(("b",)))


def test_devices_of_one_name_do_not_replace_each_other() -> None:
    said = {"dev": {"name": "Plug"}, "name": "Power"}
    announced = [(Path.parse(f"mqtt.ha.sensor.{one}.config"), json.dumps({**said, "stat_t": one})) for one in "ab"]
    planned = _planned(announced, Path(("agent",)), Path(("home",)), ("#",), "ha")
    assert [entry["dest"] for _, entry, _ in planned] == ["home.plug.power", "home.plug.power_2"]


def test_what_is_not_for_us() -> None:
    assert list(entities("homeassistant/status", "online")) == []
    own = {"dev": {"name": "x"}, "o": {"name": "kvnode"}, "cmps": {"a": {"p": "sensor", "stat_t": "kv/a"}}}
    assert list(entities("homeassistant/device/x/config", json.dumps(own))) == []
    (entity,) = entities("homeassistant/sensor/a/b/config", json.dumps(Z2M))
    assert is_meant(entity, ("zigbee2mqtt", "#"))
    assert not is_meant(entity, ("shellies", "#"))


CONF = """\
# a comment
listener 1883
password_file /etc/mosquitto/passwd
persistence true
persistence_location /var/lib/mosquitto/

listener 8883 192.0.2.7
certfile /etc/ssl/attic.pem
acl_file /etc/mosquitto/acl

connection garden
address garden.lan:1883
topic sensors/# in 1 garden/ ""
remote_username bridge
remote_password secret
"""


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_mosquitto_conf(encoding: str, newline: str) -> None:
    found = read_conf(CONF.replace("\n", newline).encode(encoding))
    assert command_line(found) == (
        "kv mqtt serve --listen '[::]:1883' --tls-listen 192.0.2.7:8883 --certfile /etc/ssl/attic.pem "
        "--data /var/lib/mosquitto/kvnode --users /etc/mosquitto/passwd --acl /etc/mosquitto/acl --kv-login none"
    )
    assert found.bridges == {"garden": {"bridge": "garden.lan:1883", "topics": ['sensors/# in 1 garden/ ""']}}
    assert found.secrets == {"garden.lan:1883": {"user": "bridge", "password": "secret"}}
    assert not found.not_taken
    root = Path(("agent", "mqtt", "house"))
    assert not Mqtt().plan(Config(root, {root / "garden": found.bridges["garden"]})).problems


def test_the_certificates_of_a_bridge_stay_out_of_the_tree() -> None:
    found = read_conf(b"connection a\naddress b\ntopic #\nbridge_cafile c\nbridge_certfile d\nbridge_keyfile e")
    assert found.bridges == {"a": {"bridge": "b", "topics": ["#"], "tls": True}}
    assert found.secrets == {"b": {"ca": "c", "certificate": "d", "key": "e"}}


def test_the_login_of_a_bridge_may_precede_its_address() -> None:
    found = read_conf(b"connection garden\nremote_username bridge\naddress garden.lan\ntopic # in\n")
    assert found.secrets == {"garden.lan": {"user": "bridge"}}


@pytest.mark.parametrize(
    ("listeners", "is_open"),
    [
        ("", False),
        ("listener 1883 127.0.0.1\nlistener 1883 ::1", False),
        ("port 1883\nbind_address localhost", False),
        ("bind_address localhost\nport 1883", False),
        ("listener\t1883\t127.0.0.1", False),
        ("listener 1883 127.0.0.1\nlistener 1884", True),
    ],
)
def test_insecure_is_suggested_only_if_other_machines_can_connect(listeners: str, is_open: bool) -> None:
    found = read_conf(f"allow_anonymous true\n{listeners}".encode())
    assert ("--insecure" in found.serve) is is_open
    assert [key for _, key, _ in found.not_taken] == ([] if is_open else ["allow_anonymous"])


def test_client_certificates_stay_required() -> None:
    found = read_conf(b"allow_anonymous true\nlistener 8883\nrequire_certificate true\ncafile ca.pem\ncertfile a.pem")
    assert "--cafile ca.pem" in command_line(found)


def test_settings_that_would_make_a_difference_are_listed() -> None:
    found = read_conf(
        b"max_queued_messages 5\nlistener 0 /run/mqtt\nconnection a\naddress a\ntopic #\nbridge_capath ca"
    )
    assert [key for _, key, _ in found.not_taken] == ["max_queued_messages", "bridge_capath", "listener 0"]
    assert found.serve == ["--kv-login", "none"]


ACL = """\
topic read public/#
user anna
topic living room/+/v1.0
topic deny living room/safe/#
topic read $SYS/#
user plug
topic write kv/home/plug
pattern read cmnd/%u/#
pattern write tele/%c/#
"""


def test_included_files_and_the_acl_are_imported(tmp_path: FilePath, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "acl").write_text(ACL)
    (tmp_path / "conf.d/README").write_text("listener 1")
    (tmp_path / "conf.d/local.conf").write_text(f"listener 1884\nacl_file {tmp_path}/acl\ninclude_dir {tmp_path}")
    (tmp_path / "main.conf").write_text(f"include_dir {tmp_path}/conf.d\ninclude_dir {tmp_path}/missing")
    assert main(["mqtt", "import", str(tmp_path / "main.conf"), "--dry-run", "--format", "jsonl"]) == 0
    rows = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert rows[0]["text"] == f"kv mqtt serve --listen '[::]:1884' --acl {tmp_path}/acl --kv-login none"
    room, safe = "mqtt.living:_room.+.v1:.0", "--except 'mqtt.living:_room.safe.#'"
    assert [row["text"] for row in rows if row["what"] == "rights"] == [
        f"kv grant anna read {room} 'mqtt.cmnd.anna.#' {safe}",
        f"kv grant anna write {room} {safe}",
        "kv grant plug read 'mqtt.cmnd.plug.#'",
        "kv grant plug write home.plug",
    ]
    left = "\n".join(row["text"] for row in rows if row["what"] in ("not taken", "no grant"))
    assert all(word in left for word in ("public/#", "$SYS", "%c", "missing", "line 3, include_dir in local.conf"))


@pytest.mark.parametrize(
    ("user", "topic", "may_read", "may_write"),
    [
        ("", "public/a", True, False),
        ("anna", "public/a", False, False),
        ("anna", "living room/lamp/v1.0", True, True),
        ("anna", "living room/safe/v1.0", False, False),
        ("ben", "cmnd/ben/power", True, False),
        ("ben", "cmnd/anna/power", False, False),
        ("", "tele/phone/state", False, True),
    ],
)
def test_the_rules_of_an_acl(user: str, topic: str, may_read: bool, may_write: bool) -> None:
    assert [Acl(ACL).may(user, "phone", topic, write=write) for write in (False, True)] == [may_read, may_write]


@pytest.mark.parametrize(("more", "is_open"), [("", True), ("per_listener_settings true", False)])
def test_anonymous_access_beside_a_password_file(more: str, is_open: bool) -> None:
    found = read_conf(f"{more}\nlistener 1883\nallow_anonymous true\npassword_file users\nlistener 1884".encode())
    assert ("--allow-anonymous" in found.serve, not found.not_taken) == (is_open, is_open)


def test_the_empty_pattern_maps_one_topic() -> None:
    exchange = read_exchange('"" both 1 local/door remote/gate')
    assert (exchange.to_there("local/door"), exchange.to_here("remote/gate")) == ("remote/gate", "local/door")
    assert exchange.to_there("local/door/bell") is None


@pytest.mark.parametrize(
    "restriction", ["mount_point guests/", "bind_interface eth1", "psk_hint x", "require_certificate true\ncrlfile x"]
)
def test_a_listener_is_not_imported_without_its_restriction(restriction: str) -> None:
    found = read_conf(f"password_file users\nlistener 1883 127.0.0.1\nlistener 1884\n{restriction}".encode())
    assert command_line(found) == "kv mqtt serve --listen 127.0.0.1:1883 --users users --kv-login none"
    assert [key for _, key, _ in found.not_taken] == ["listener 1884"]


def test_an_encrypted_bridge_does_not_become_a_plain_one() -> None:
    bridges = "connection a\naddress a\ntopic #\nbridge_psk 00\nconnection b\naddress b\ntopic #\n"
    found = read_conf(f"{bridges}bridge_tls_use_os_certs true".encode())
    assert found.bridges == {"b": {"bridge": "b", "topics": ["#"], "tls": True}}
