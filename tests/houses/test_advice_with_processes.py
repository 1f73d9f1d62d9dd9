"""Follows the remedies that a simulated house cannot provoke, with real processes on loopback.

``advice/remedies.txt`` lists them under the name of their test, without ``test`` and with spaces.
"""

from __future__ import annotations

import json
import os
import pty
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import tempfile
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from anyio.from_thread import start_blocking_portal

from kvagents.meter.simulated import dsmr_frame
from kvagents.mqtt.passwords import Hash, password_file
from kvhouse.planning.applying import MAX_CHANGES
from kvnode.cli.processes.ports import free_port
from kvnode.client import sync
from kvnode.testing.processes import NodeProcess
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.houses.advice.reader import Reader, owner
from tests.support.houses import KV, RealHouse, end_trial, real_house
from tests.support.nodes import WAIT_S, linked, put, status, wait_for

__all__ = ["owner", "real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration]

HELPER = "values:\n  home.away: {kind: switch}\n"


@contextmanager
def running(house: RealHouse, *words: object) -> Iterator[None]:
    command = [*KV, *map(str, words)]
    with subprocess.Popen(command, cwd=house.folder, env=house.env, stdin=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


def doctor(node: NodeProcess) -> tuple[str, ...]:
    return ("doctor", "--node", node.address)


def wait_for_value(node: NodeProcess, path: str, value: object) -> None:
    wait_for(lambda: node.kv("get", path, check=False).stdout.strip() == str(value), f"{path} on {node.name}")


# -- nodes ---------------------------------------------------------------------------------------------------


def test_a_lost_node_is_retired(real_house: RealHouse, owner: Reader) -> None:
    attic = NodeProcess("attic", real_house.root, args=["--no-discover"])
    cellar = NodeProcess("cellar", real_house.root, peers=[attic.address], args=["--no-discover"])
    with attic, cellar:
        wait_for(lambda: "cellar" in status(attic)["members"], "the second member")
        cellar.terminate()
        command = owner.reads("if it is gone for good: (kv node retire cellar)", *doctor(attic))[1]
        owner.types(command, "--node", attic.address)
        put(attic, "notes.goal", 20, ack="all")
        owner.misses("cellar", *doctor(attic))


def test_a_node_with_a_view_gets_a_full_peer(real_house: RealHouse, owner: Reader) -> None:
    attic = NodeProcess("attic", real_house.root, args=["--no-discover"])
    shed = NodeProcess("shed", real_house.root, args=["--no-discover", "--view", "notes"])
    cabin = NodeProcess("cabin", real_house.root, peers=[shed.address], args=["--no-discover", "--view", "notes"])
    shed.peers = (attic.address,)
    with attic, shed, cabin:
        put(attic, "notes.goal", 20)
        owner.reads("add a --peer that has no view", *doctor(cabin))
        cabin.terminate()
        cabin.peers += (attic.address,)
        cabin.start()
        wait_for_value(cabin, "notes.goal", 20)
        owner.misses("has no view", *doctor(cabin))


def test_a_peer_gets_the_right_port(real_house: RealHouse, owner: Reader) -> None:
    attic = NodeProcess("attic", real_house.root)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        wrong = f"127.0.0.1:{unused.getsockname()[1]}"
        with attic, NodeProcess("cellar", real_house.root, peers=[wrong]) as cellar:
            owner.reads("start the node there, or correct the port; if it is gone for good, delete", *doctor(cellar))
            cellar.terminate()
            cellar.peers = (attic.address,)
            cellar.start()
            put(attic, "notes.goal", 20)
            wait_for_value(cellar, "notes.goal", 20)
            owner.misses("no link", *doctor(cellar))


def test_two_nodes_get_the_same_cluster(real_house: RealHouse, owner: Reader) -> None:
    attic = NodeProcess("attic", real_house.root, args=["--cluster", "home"])
    cellar = NodeProcess("cellar", real_house.root, peers=[attic.address], args=["--cluster", "hoem"])
    with attic, cellar:
        owner.reads("give both nodes the same --cluster", *doctor(cellar))
        cellar.terminate()
        cellar.args = attic.args
        cellar.start()
        put(attic, "notes.goal", 20)
        wait_for_value(cellar, "notes.goal", 20)
        owner.misses("no link", *doctor(cellar))


def test_a_namesake_gets_its_own_name(real_house: RealHouse, owner: Reader) -> None:
    (real_house.root / "other").mkdir()
    with NodeProcess("attic", real_house.root) as attic:
        put(attic, "notes.goal", 20)
        with NodeProcess("attic", real_house.root / "other", peers=[attic.address]):
            owner.reads("give the clone a name and a data folder of its own", *doctor(attic))
        with NodeProcess("cellar", real_house.root / "other", peers=[attic.address]) as cellar:
            wait_for_value(cellar, "notes.goal", 20)
            assert linked(attic) == {"cellar"}
            owner.misses("a name and a data folder of its own", *doctor(attic))


def test_a_node_that_is_down_is_started(real_house: RealHouse, owner: Reader) -> None:
    port, config = free_port(), real_house.folder / "node.yaml"
    settings = f'name: attic\nlisten: "127.0.0.1:{port}"\nsocket: none\ndata: {real_house.root}/attic\n'
    examine = ("doctor", "--config", config, "--node", f"127.0.0.1:{port}")
    owner.reads("use --config FILE to check its folder", "doctor", "--node", f"127.0.0.1:{port}")
    owner.reads("check the file name|see docs/reference/config.md", *examine)
    config.write_text(f"{settings}peer_s: []\n")
    owner.reads("see docs/reference/config.md", *examine)
    config.write_text(settings)
    command = owner.reads("start it with kv (.*)", *examine)[1]
    with running(real_house, *shlex.split(command)):
        owner.misses("no node answers", *examine)
        (real_house.folder / "help.tar.gz").write_text("earlier")
        owner.reads("already exists; choose another name", *examine, "--bundle", "help.tar.gz")
        owner.reads("wrote more.tar.gz", *examine, "--bundle", "more.tar.gz")


def test_a_secured_cluster_is_locked(real_house: RealHouse, owner: Reader) -> None:
    with NodeProcess("attic", real_house.root, socket=real_house.root / "attic.sock") as attic:
        with sync.connect(attic.listen, author="rules/house") as agent:
            agent.set("@.status.agent.rules.house", {"state": "stopped"})
        real_house.kv("cluster", "secure", "--yes", "--node", attic.address)
        real_house.kv("set", "notes.goal", 20, "--node", attic.listen)
        owner.types(owner.reads("or shut them out: (kv cluster lock)", *doctor(attic))[1], "--node", attic.address)
        assert "no problems found" in real_house.kv(*doctor(attic))
        assert real_house.kv("get", "notes.goal", "--node", attic.address) == "20"
        shutil.rmtree(real_house.root / "kvnode/admin")
        owner.reads("needs a login", "doctor", "--node", attic.listen)


def test_a_broker_gets_a_certificate_for_the_address(real_house: RealHouse, owner: Reader) -> None:
    address, port, data = "127.0.0.77", free_port(), real_house.root / "broker"

    def serving(*more: str):
        places = ("--listen", f"127.0.0.1:{free_port()}", "--tls-listen", f"{address}:{port}")
        return running(real_house, "mqtt", "serve", "--node", attic.address, *places, "--data", data, *more)

    with NodeProcess("attic", real_house.root) as attic:
        places = ("--listen", f"127.0.0.1:{free_port()}", "--tls-listen", f"127.0.0.1:{port}")
        with running(real_house, "mqtt", "serve", "--node", attic.address, *places, "--data", data):
            wait_for((data / "broker.pem").exists, "the first certificate")
        with serving("--address", address):
            found = owner.reads(r"delete its (\S+), restart it, .* output of (kv cluster certificates)", *doctor(attic))
        (data / found[1]).unlink()
        with serving("--address", address):
            wait_for((data / "broker.pem").exists, "the second certificate")
            owner.reads(
                re.escape((data / "broker.pem").read_text()[:200]),
                "get",
                "@.mqtt.certificates.attic",
                "--node",
                attic.address,
            )
            device = ssl.create_default_context(cadata=owner.types(found[2], "--node", attic.address))
            with socket.create_connection((address, port), WAIT_S) as line:
                device.wrap_socket(line, server_hostname=address).close()
            owner.misses("broker.pem", *doctor(attic))


# -- houses --------------------------------------------------------------------------------------------------


def test_a_new_house_is_started_and_its_recovery_code_is_put_away(real_house: RealHouse, owner: Reader) -> None:
    real_house.write(HELPER)
    owner.reads(r"start it with kv up \., or as services with --install", "doctor")
    with real_house.up():
        file = owner.reads(r"the recovery code is still in (\S+);.*\n.*write it down, and delete that file", "doctor")[
            1
        ]
        Path(file).unlink()
        assert "recovery code" not in real_house.kv("doctor")
        real_house.write(f"{HELPER}rules:\n  night: {{when: home.away, do: {{home.away: false}}}}\n")
        real_house.apply()


def test_a_port_that_is_taken_is_replaced(real_house: RealHouse, owner: Reader) -> None:
    real_house.write(HELPER)
    with socket.create_server(("127.0.0.1", real_house.ports["web"])):
        owner.reads(", or use another", "doctor", ".")
        real_house.ports["web"] = free_port()
        real_house.write(HELPER)
        assert "no problems found" in real_house.kv("doctor", ".")
        with real_house.up():
            real_house.log_in()


def test_files_that_are_behind_are_exported_and_applied(real_house: RealHouse, owner: Reader) -> None:
    real_house.write(HELPER)
    with real_house.up():
        copy = shutil.copytree(real_house.folder, real_house.root / "copy")
        with (copy / "house.yaml").open("a") as file:
            file.write("  home.guests: {kind: switch, initial: true}\n")
        real_house.kv("apply", copy, "--yes")
    with real_house.up():
        found = owner.reads("run (kv export) on house, and then run (kv apply)", "doctor")
        owner.types(found[1])
        owner.types(found[2])
        owner.misses("the house's files", "doctor")
        assert "home.guests" in (real_house.folder / "house.yaml").read_text()
        real_house.until("home.guests", True)


def test_an_apply_that_was_overtaken_is_tried_again(real_house: RealHouse, owner: Reader) -> None:
    real_house.write(HELPER)
    with real_house.up():
        real_house.write(HELPER.replace("switch", "switch, name: Away"))
        keyboard, terminal = pty.openpty()
        with subprocess.Popen(
            [*KV, "apply"],
            cwd=real_house.folder,
            env=real_house.env,
            stdin=terminal,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        ) as apply:
            printed = b""
            while b"apply these changes?" not in printed:
                printed += apply.stdout.read1()
                assert apply.poll() is None, printed
            real_house.kv("edit", "@.about.home.away", "room=hall")
            os.write(keyboard, b"y\n")
            owner.heard.append(apply.stdout.read().decode())
        os.close(keyboard)
        os.close(terminal)
        assert "changed meanwhile; try again" in owner.heard[0]
        real_house.apply()
        real_house.until("@.about.home.away", {"kind": "switch", "name": "Away", "room": "hall"})


def test_a_large_house_is_applied_in_parts(real_house: RealHouse, owner: Reader) -> None:
    real_house.write(HELPER)
    count = MAX_CHANGES // 2 + 1
    with real_house.up():
        for part in "ab":
            entries = "".join(f"  notes.{part}.n{number}: 1\n" for number in range(count))
            real_house.write(f"entries:\n{entries}", f"{part}.yaml")
        owner.reads("add or remove the files in parts", "apply", "--yes")
        aside = (real_house.folder / "b.yaml").rename(real_house.root / "b.yaml")
        real_house.apply()
        aside.rename(real_house.folder / "b.yaml")
        real_house.apply()
        for part in "ab":
            real_house.until(f"notes.{part}.n{count - 1}", 1)


def test_a_meter_on_the_network_loses_its_speed(real_house: RealHouse, owner: Reader) -> None:
    port = free_port()
    meter = f'agents:\n  meter:\n    port: "127.0.0.1:{port}"\n    dest: home.grid\n'
    real_house.write(f"{meter}    baud: 9600\n")
    with running(real_house, "agent", "simulate", "meter", "--port", port), real_house.up():
        owner.reads("baud.*has no effect on a network adapter; set it there", "plan")
        real_house.write(meter)
        assert "warning" not in real_house.kv("apply", "--yes", code=None)
        real_house.until("home.grid.energy", lambda energy: energy > 0)


def test_a_mistyped_speed_is_corrected(real_house: RealHouse, owner: Reader) -> None:
    wire, port = pty.openpty()
    meter = f"agents:\n  meter:\n    port: {os.ttyname(port)}\n    dest: home.grid\n    baud: "
    real_house.write(f"{meter}11520\n")
    with open(wire, "wb", buffering=0) as line, open(port, "rb") as device, real_house.up():
        meant = owner.reads(r"11520 is an unusual speed; did you mean (\d+)\?", "plan")[1]
        real_house.write(f"{meter}{meant}\n")
        real_house.apply()
        wait_for(lambda: termios.tcgetattr(device)[4] == termios.B115200, "the port's speed")

        def is_read() -> bool:
            line.write(dsmr_frame(500, 1234))
            return real_house.kv("get", "home.grid.power", code=None).startswith("500")

        wait_for(is_read, "a reading")


def test_a_reserved_tag_gets_another_name(real_house: RealHouse, owner: Reader) -> None:
    with socket.create_server(("127.0.0.1", 0)) as graphite:
        graphite.settimeout(WAIT_S)
        server = f'"127.0.0.1:{graphite.getsockname()[1]}"'

        def write(tag: str) -> None:
            store = f'{{store: graphite, host: {server}, pattern: "home.#", tags: {{{tag}: "{{1}}"}}}}'
            real_house.write(f"    series: {{allow: [{server}]}}\n{HELPER}agents:\n  series.house.carbon: {store}\n")

        write("name")
        with real_house.up():
            owner.reads("graphite may refuse or ignore a tag called name; choose another name", "plan")
            write("label")
            real_house.apply()
            real_house.kv("set", "home.away", "true")
            while True:
                with graphite.accept()[0] as connection, connection.makefile() as lines:
                    connection.settimeout(WAIT_S)
                    if any(";label=away 1" in line for line in lines):
                        break


@pytest.fixture
def cellar() -> Iterator[RealHouse]:
    with tempfile.TemporaryDirectory(prefix="kv") as root:
        yield RealHouse(Path(root), "cellar")


def host_text(house: RealHouse, *, peer: RealHouse | None = None, broker: str = "", more: str = "") -> str:
    node, mqtt, web = (f'listen: "127.0.0.1:{port}"' for port in house.ports.values())
    dials = f', peer: "127.0.0.1:{peer.ports["node"]}"' if peer else ""
    return f"  {house.host}: {{node: {{{node}{dials}}}, broker: {{{mqtt}{broker}}}, web: {{{web}}}{more}}}\n"


def joining(first: RealHouse, second: RealHouse):
    first.kv("apply", "--yes", "--invite", second.host, code=None)
    shutil.copy(first.folder / "house.yaml", second.folder)
    return second.up("--host", second.host, "--invitation", str(first.folder / f"{second.host}.invitation"))


def test_a_standby_gets_the_secrets(real_house: RealHouse, cellar: RealHouse, owner: Reader) -> None:
    port = free_port()
    hosts = host_text(real_house, more=", ocpp: {}") + host_text(cellar, peer=real_house, more=", ocpp: {}")
    box = f'{{listen: "127.0.0.1:{port}", id: garage, dest: home.car}}'
    real_house.write(f"hosts:\n{hosts}agents:\n  ocpp.house: {box}\n")
    real_house.write("ocpp: {garage: {password: of-the-wallbox-1}}\n", "secrets.yaml")
    (real_house.folder / "secrets.yaml").chmod(0o600)
    with real_house.up("--host", "house"), joining(real_house, cellar):
        found = owner.reads("put its secrets into the house's secrets.yaml, copy that to cellar, and run (.*)", "plan")
        shutil.copy(real_house.folder / "secrets.yaml", cellar.folder)
        owner.types(found[1])
        owner.misses("put its secrets", "plan")


def test_a_wallbox_gets_the_address_of_the_house(real_house: RealHouse, cellar: RealHouse, owner: Reader) -> None:
    """Only the broker is given the address, which is on loopback, so that no interface changes."""
    port, address = free_port(), "127.0.0.77"
    hosts = host_text(real_house, broker=f", address: {address}", more=", ocpp: {}")
    hosts += host_text(cellar, peer=real_house, more=", ocpp: {}")
    box = f'{{listen: "0.0.0.0:{port}", id: garage, dest: home.car}}'
    real_house.write(f"hosts:\n{hosts}agents:\n  ocpp.house: {box}\n")
    for house in (real_house, cellar):
        house.write("ocpp: {garage: {password: of-the-wallbox-1}}\n", "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
    wallbox = ("agent", "simulate", "ocpp", "--port", port, "--secrets", "secrets.yaml", "--house", "--host")
    with real_house.up("--host", "house"), joining(real_house, cellar):
        owner.reads("standby on cellar", "agent", "status")
        with running(real_house, *wallbox, "127.0.0.1"):
            advised = owner.reads(r"enter (\S+) in its settings", "doctor")[1]
        with running(real_house, *wallbox, advised):
            owner.misses("in its settings", "doctor")
            real_house.kv("set", "home.car.limit", 10)
            real_house.until("home.car.limit", 10)


def test_inherited_logins_are_kept(
    real_house: RealHouse, cellar: RealHouse, owner: Reader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KV_MQTT_PASSWORD", "of-the-plug")
    (cellar.folder / "passwd").write_text(password_file({"plug": Hash.of(b"of-the-plug", bytes(12))}))
    (cellar.folder / "passwd").chmod(0o600)

    def publishes() -> bool:
        broker = f"127.0.0.1:{real_house.ports['broker']}"
        return not real_house.kv("mqtt", "pub", "--broker", broker, "-u", "plug", "-t", "plug", "-m", "on", code=None)

    leaving = host_text(cellar, peer=real_house, broker=", users: passwd")
    real_house.write(f"hosts:\n{host_text(real_house)}{leaving}")
    with real_house.up("--host", "house"):
        with joining(real_house, cellar):
            wait_for(publishes, "the inherited login")
        real_house.write(f"hosts:\n{host_text(real_house)}")
        option = owner.reads(
            r"inherited \((\w+)\), which may lock devices out; to keep them, write them under house", "plan"
        )[1]
        real_house.write(f"hosts:\n{host_text(real_house, broker=f', {option}: passwd')}")
        shutil.copy(cellar.folder / "passwd", real_house.folder)
        real_house.apply()
        real_house.kv("cluster", "remove", "cellar")
    with real_house.up("--host", "house"):
        wait_for(publishes, "the login")
        assert "no problems found" in real_house.kv("doctor")


def test_unconnected_values_are_adopted(real_house: RealHouse, owner: Reader) -> None:
    hass, source = FakeApi(), real_house.root / "hass"
    hass.add("binary_sensor.key", "off")
    trigger = {"trigger": "state", "entity_id": "binary_sensor.key", "to": "on"}
    automation = {
        "triggers": trigger,
        "actions": {"action": "input_boolean.turn_on", "entity_id": "input_boolean.away"},
    }
    source.mkdir()
    (source / "configuration.yaml").write_text(json.dumps({"input_boolean": {"away": {}}, "automation": [automation]}))
    real_house.kv("init", ".", "--from", source)
    end_trial(real_house.folder)
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(hass.serving()):
        real_house.write(json.dumps({"hass": {hass.url: {"token": TOKEN}}}), "secrets.yaml")
        (real_house.folder / "secrets.yaml").chmod(0o600)
        with real_house.up("--free-ports"):
            command = owner.reads("so their rules do nothing; run (.*)", "plan")[1]
            assert "with --url" in real_house.kv(*shlex.split(command)[1:], code=2)
            owner.types(command, "--url", hass.url)
            real_house.apply()
            assert "unconnected.yaml" not in real_house.kv("plan", code=None)
            real_house.until("home.binary_sensor.key", False)
            portal.call(hass.change, "binary_sensor.key", "on")
            real_house.until("home.input_boolean.away", True)


def test_a_guest_gets_something_in_each_room(real_house: RealHouse, owner: Reader) -> None:
    house = """
agents: {mqtt: {}}
values:
  home.flat.lamp: {kind: switch, area: Flat}
  home.hall.camera: {kind: motion, area: Hall, mqtt: {topic: z/camera}}
  home.person: {kind: presence, type: person, area: Shed}
"""
    real_house.write(house)
    invite = "kv web invite tom --room Flat --room Hall --room Shed --until 2d"
    with real_house.up():
        owner.types(invite)
        for mode in ("read", "write"):
            owner.types(f"kv grant family {mode} 'home.#' --except home.flat --except home.hall.camera")
        owner.reads("invite tom to the room again", "doctor")
        owner.types(invite)
        owner.types(owner.reads("allow it: (kv grant .*)", "doctor")[1])
        owner.reads("move one into it, or choose another room", "doctor")
        real_house.write(house + "  home.fan: {kind: switch, area: Shed}\n")
        real_house.apply()
        owner.misses("cannot use the room", "doctor")
