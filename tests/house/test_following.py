"""A running house follows its files and its page: agents, rights and secrets, without a restart."""

from __future__ import annotations

import json
import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest

from kvnode.client import sync
from tests.support.houses import KV, RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

SHED = """\
values:
  home.shed.temp: {kind: temperature}
  home.shed.heater: {kind: switch}
"""
FROST = """\
rules:
  frost:  # keeps the pipes whole
    in: home.shed
    while: temp < 4  # degrees
    do: {heater: true}
    else: {heater: false}
"""
LAMP = "  home.lamp: {kind: light, set: true, mqtt: {command_topic: lamp/set}}\n"


def open_errors(house: RealHouse) -> dict[str, str]:
    with sync.connect(house.address) as client:
        return {str(row.path): row.value["message"] for row in client.tree("@.errors") if not row.value["resolved"]}


def test_apply_starts_and_stops_agents_and_gives_them_new_secrets(real_house: RealHouse) -> None:
    house = real_house
    house.write(SHED)
    with house.up(), sync.connect(house.address) as client:
        house.write(SHED + LAMP + FROST)
        assert "started mqtt/house, rules/house" in house.kv("apply", ".", "--yes", code=None)
        assert client.get("@.sources.home.lamp").value["accepts"] == "level"
        client.set("home.shed.temp", 1)
        house.until("home.shed.heater", True)

        house.write("mqtt: {broker.lan: {password: '*words'}}\n", "secrets.yaml")
        house.apply()
        assert "*words" in (house.root / "kvagents/mqtt-house/secrets.yaml").read_text()

        house.write(SHED + LAMP)
        assert "stopped rules/house" in house.kv("apply", ".", "--yes", code=None)
        assert "rules" not in house.kv("agent", "status")


def test_what_an_owner_writes_to_the_tree_works_at_once_within_bounds(real_house: RealHouse) -> None:
    house = real_house
    house.write(SHED)
    with house.up(), sync.connect(house.address) as client:
        house.log_in()
        client.set("home.shed.temp", 1)
        rule = {"in": "home.shed", "while": "temp < 4", "do": {"heater": True}}
        house.page("PUT", "entries/agent.rules.house.frost", rule)
        house.until("home.shed.heater", True)

        client.set("mqtt.pond", "7")
        client.set("mqtt.well", "8")
        for name, top in (("pond", "garden"), ("well", "yard")):  # a new agent, and then a new place for it
            client.set(f"agent.mqtt.house.{name}", {"topic": name, "dest": f"{top}.temp", "kind": "temperature"})
            house.until(f"{top}.temp", lambda value: value in (7, 8))
        house.kv("may", "mqtt-house", "write", "home.shed.heater", code=1)

        with sync.connect(f"unix:{house.root}/kvnode/house/sockets/mqtt-house.sock") as agent:
            agent.set("agent.mqtt.house.grab", {"topic": "pond", "dest": "home.shed.heater"})
        client.set("agent.job.house.greet", {"program": "greet", "interval": 60})
        wait_for(lambda: "only files can start it" in str(open_errors(house)), "the refusal to start a job")
        house.kv("may", "mqtt-house", "write", "home.shed.heater", code=1)
        client.delete("agent.job.house.greet")
        wait_for(lambda: "only files can start it" not in str(open_errors(house)), "the end of that error")


@pytest.mark.parametrize("has_saved", [True, pytest.param(False, marks=pytest.mark.proof)], ids=["saved", "as 0.3"])
def test_edits_of_files_and_page_are_merged_written_back_and_survive_a_typo(real_house: RealHouse, has_saved) -> None:
    house, file = real_house, real_house.folder / "house.yaml"
    house.write(SHED + FROST)
    with house.up(), sync.connect(house.address) as client:
        rule = client.get("agent.rules.house.frost").value
        client.set("agent.rules.house.frost", rule | {"while": "temp < 9"})
        house.kv("undo", "agent.rules.house.frost")
        assert client.get("agent.rules.house.frost").value == rule
        client.set("agent.rules.house.frost", rule | {"while": "temp < 6"})

        house.write(SHED + FROST.replace("temp < 4", "temp < 5"))
        assert "changed outside the files too" in house.kv("apply", ".", "--yes", code=4)
        house.write(SHED + "  home.guests: {kind: switch}\n" + FROST)
        house.apply()
        assert client.get("agent.rules.house.frost").value["while"] == "temp < 6"

        before = file.read_text()
        house.kv("export", ".")
        assert file.read_text() == before.replace("temp < 4", "temp < 6")
        assert house.kv("plan", ".") == "no changes"
        file.write_text(before)
        assert "~ agent.rules.house.frost" in house.apply()

    if not has_saved:
        (house.root / "kvnode/house.host.json").unlink()
    file.write_text(before.replace("kind: switch}", "kind: switch, nmae: x}", 1))
    with house.up(), sync.connect(house.address) as client:
        assert "nmae: unknown key" in open_errors(house)["@.errors.house.house.files"]
        client.set("home.shed.temp", 1)
        house.until("home.shed.heater", True)
        file.write_text(before)
        house.apply()
        assert "@.errors.house.house.files" not in open_errors(house)


def test_a_job_is_not_a_person_and_a_person_is_not_another(real_house: RealHouse) -> None:
    house = real_house
    program = house.folder / "programs/off"
    program.parent.mkdir()
    program.write_text(f"#!/bin/sh\nexec {sys.executable} -m kvnode set home.lamp false\n")
    program.chmod(0o755)
    house.write(SHED + LAMP + "agents:\n  job.house.off: {program: 'off', when: home.shed.heater}\n")
    file = house.folder / "house.yaml"
    file.write_text(file.read_text().replace("  house:\n", "  house:\n    job: {programs: programs}\n"))
    with house.up(), sync.connect(house.address) as client:
        house.kv("hold", "home.lamp", "true", "--for", "1h")
        house.kv("job", "run", "house.off", code=None)
        assert client.get("home.lamp.set").author == "job/house.off [program]"
        assert client.get("home.lamp").value is True
        assert "home.lamp" in house.kv("holds")

        house.kv("user", "add", "eva")
        house.kv("grant", "eva", "write", "home.#")
        house.page("POST", "session", {"user": "eva", "password": house.kv("user", "token", "eva", "phone")})
        house.page("PUT", "entries/home.note?author=owner", 1)
        assert client.get("home.note").author == "eva"


def test_a_terminal_gets_a_few_lines_for_people(real_house: RealHouse) -> None:
    real_house.init()
    ours, theirs = pty.openpty()
    command = [*KV, "up", real_house.folder]
    with subprocess.Popen(command, env=real_house.env, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        with open(ours, encoding="utf-8") as terminal:
            lines = [terminal.readline() for _ in range(4)]
            process.terminate()
            process.wait()
    assert [line.split()[:2] for line in lines] == [
        ["kv:", "created"],
        ["kvnode", "house"],
        ["agents:", "rules,"],
        ["log", "in"],
    ]


@pytest.mark.parametrize(
    "secret", ["*hunter2", "&hunter2", "!hunter2", "%hunter2", "@hunter2", "hunter2: [", "'hunter2"]
)
def test_a_mistake_in_the_secrets_is_found_without_quoting_one(tmp_path: Path, secret: str) -> None:
    house = RealHouse(tmp_path)
    house.write("agents: {mqtt: {}}\n")
    house.write(f"mqtt:\n  broker.lan:\n    password: {secret}\n", "secrets.yaml")
    said = house.kv("plan", ".", code=2)
    assert "secrets.yaml: line " in said
    assert "hunter2" not in said


@pytest.mark.parametrize("entry", ["broker.lan: hunter2", "password: hunter2", "broker.lan: [hunter2]", "hunter2:"])
def test_a_secret_that_is_not_in_a_map_is_found_without_quoting_it(tmp_path: Path, entry: str) -> None:
    house = RealHouse(tmp_path)
    house.write("agents: {mqtt: {}}\n")
    house.write(f"mqtt:\n  other.lan: {{password: words}}\n  {entry}\n", "secrets.yaml")
    said = house.kv("plan", ".", code=2)
    assert "secrets.yaml: line 3: mqtt: expected a map below each host or device" in said
    assert "hunter2" not in said


def test_a_host_starts_from_settings_of_format_1(real_house: RealHouse) -> None:
    house = real_house
    saved = json.loads((Path(__file__).parents[1] / "fixtures/house-1/attic.host.json").read_text())
    (house.root / "kvnode").mkdir()
    (house.root / "kvnode/attic.host.json").write_text(json.dumps(saved | {"folder": str(house.folder)}))
    house.write("hosts: [\n")
    units = house.kv("up", house.folder, "--install", "--user", "--dry-run")
    assert "web on 127.0.0.1:28580" in units
    assert "knx/house" in units


@pytest.mark.proof
def test_a_host_without_the_admin_key_says_that_a_new_agent_waits(real_house: RealHouse) -> None:
    attic = RealHouse(real_house.root / "a", "attic")
    cellar = RealHouse(real_house.root / "b", "cellar")
    hosts = {
        one.host: {name: {"listen": f"127.0.0.1:{port}"} for name, port in one.ports.items()} for one in (attic, cellar)
    }
    hosts["cellar"]["node"]["peer"] = hosts["attic"]["node"]["listen"]
    for host in (attic, cellar):
        host.write(f"hosts: {json.dumps(hosts)}\n{SHED}")
    invitation = real_house.root / "invitation"
    with attic.up("--host", "attic") as founder:
        attic.kv("cluster", "invite", "cellar", "--file", invitation)
        with cellar.up("--host", "cellar", "--invitation", invitation), sync.connect(cellar.address) as client:
            founder.terminate()
            founder.wait()
            client.set("home.shed.temp", 1)
            client.set("agent.rules.house.frost", {"in": "home.shed", "while": "temp < 4", "do": {"heater": True}})
            wait_for(lambda: "rules/house has no rights yet" in str(open_errors(cellar)), "the error")
            with attic.up("--host", "attic"):
                cellar.until("home.shed.heater", True)
                cellar.until("@.errors.house.cellar.agent.rules.house", lambda error: error["resolved"])


def test_a_house_starts_although_its_admin_key_has_a_passphrase(real_house: RealHouse) -> None:
    def type_passphrase(*words: str) -> None:
        subprocess.run([*KV, *words], cwd=real_house.folder, env=real_house.env, input=b"open sesame\n", check=True)

    real_house.write(SHED)
    with real_house.up():
        type_passphrase("cluster", "admin", "passphrase")
    with real_house.up(), sync.connect(real_house.address) as client:
        client.set("home.shed.temp", 1)
        client.set("agent.rules.house.frost", {"in": "home.shed", "while": "temp < 4", "do": {"heater": True}})
        assert "a passphrase is needed" in real_house.kv("apply", ".", "--yes", code=4)
        type_passphrase("apply", ".", "--yes")
        real_house.until("home.shed.heater", True)
