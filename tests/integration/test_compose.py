"""docker-compose.yml: read by the real Compose, and what it would start is held against the programs themselves."""

from __future__ import annotations

import asyncio
import json
import os
import re
import shlex
import subprocess
import sys
from contextlib import ExitStack, closing
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from compose.secure import secured
from kvnode.client import Change
from kvnode.client.sync import connect
from kvnode.node.config.load import ConfigError, load
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.integration.build_context import ROOT
from tests.support.command_lines import parsed

pytestmark = [pytest.mark.integration, pytest.mark.needs("docker-compose")]

NODES = ("attic", "cellar", "garage")


AGENTS = sorted(file.stem for file in (ROOT / "compose").glob("*.yml") if file.stem != "agents")


def compose(*arguments: str, file: str = "docker-compose.yml") -> str:
    # Nothing of this machine's own Docker may change the result.
    env = {key: value for key, value in os.environ.items() if not key.startswith(("COMPOSE", "DOCKER"))}
    done = subprocess.run(
        ["docker-compose", "-f", file, *arguments],
        cwd=ROOT,
        env=env,
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


compose_once = cache(compose)


def services_of(*arguments: str) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(compose_once(*arguments, "config", "--format", "json"))["services"]
    return found


def services_in(profile: str) -> dict[str, Any]:
    """Select as ``--profile`` does, which spares a start of Compose for each agent."""
    everything = services_of("--profile", "*")
    return {name: one for name, one in everything.items() if profile in one.get("profiles", [profile])}


@pytest.fixture
def services() -> dict[str, Any]:
    return services_of()


def image_environment() -> dict[str, str]:
    """What the last stage of the Dockerfile sets."""
    final = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    (block,) = re.findall(r"^ENV ((?:.*\\\n)*.*)$", final, re.MULTILINE)
    return dict(part.split("=", 1) for part in shlex.split(block.replace("\\\n", " ")))


def test_compose_takes_it() -> None:
    assert compose("config", "--quiet") == ""


def test_nothing_is_published_beyond_this_machine(services: dict[str, Any]) -> None:
    ports = [port for service in services.values() for port in service.get("ports", ())]
    assert len(ports) == len(NODES)
    assert {port["host_ip"] for port in ports} == {"127.0.0.1"}


@pytest.mark.parametrize("name", NODES)
def test_a_node_takes_its_environment(services: dict[str, Any], name: str) -> None:
    service = services[name]
    settings = load(env=image_environment() | service["environment"])
    assert settings.warnings == ()
    assert settings.config.name == name
    assert {peer.host for peer in settings.config.peer_addresses} == set(NODES) - {name}
    (port,) = service["ports"]
    assert port["target"] == settings.config.listen_address.port
    assert all(peer.port == port["target"] for peer in settings.config.peer_addresses)
    (volume,) = (volume for volume in service["volumes"] if volume["source"] == name)
    assert volume["target"] == settings.config.data


def test_the_image_alone_starts_only_a_secured_node(tmp_path: Path) -> None:
    bare = image_environment() | {"KVNODE_NAME": "attic", "KVNODE_DATA": str(tmp_path)}
    with pytest.raises(ConfigError) as refusal:
        load(env=bare)
    advice = re.search(r"with (KVNODE_LISTEN)=(\S+)\), run kv cluster secure", refusal.value.lines[0])
    assert advice is not None
    assert load(env=bare | {advice[1]: advice[2]}).config.listen_address.is_loopback
    (tmp_path / "key.pem").touch()
    assert not load(env=bare).config.insecure


@pytest.mark.parametrize("example", ["home-assistant", "serial"])
def test_the_nodes_of_an_example_start(example: str) -> None:
    config = compose("config", "--format", "json", file=f"docs/examples/{example}/compose.yml")
    nodes = [service for service in json.loads(config)["services"].values() if service["image"] == "kvnode:local"]
    assert nodes
    for node in nodes:
        assert load(env=image_environment() | node["environment"]).warnings == ()
        assert "ports" not in node


def test_each_image_is_built_once() -> None:
    services = services_of("--profile", "*")
    built = [service["image"] for service in services.values() if "build" in service]
    assert len(built) == len(set(built))
    assert {service["image"] for service in services.values()} == set(built), "and none comes from elsewhere"


def test_without_a_profile_the_nodes_have_a_bus_to_show() -> None:
    assert set(services_of()) == {*NODES, "owserver", "onewire"}


def test_the_first_watch_shows_temperatures_that_change(services: dict[str, Any], tmp_path: Path) -> None:
    port = str(free_port())
    on_loopback = {"0.0.0.0": "127.0.0.1", "4304": port, "owserver:4304": f"127.0.0.1:{port}"}
    bus = services["owserver"]["entrypoint"][1:]
    agent = services["onewire"]["command"]
    with NodeProcess("attic", tmp_path) as node, ExitStack() as stack:
        agent = ["-m", "kvnode", *agent[: agent.index("--node")], "--node", node.address]
        for words in (bus, agent):
            command = [sys.executable, *(on_loopback.get(word, word) for word in words)]
            process = stack.enter_context(subprocess.Popen(command, env=environment()))
            stack.callback(process.kill)
        client = stack.enter_context(connect(node.address))
        first: dict[Any, float] = {}
        for item in stack.enter_context(closing(client.watch("home"))):
            if isinstance(item, Change) and first.setdefault(item.path, item.value) != item.value:
                break
    assert all(10 < celsius < 30 for celsius in first.values())


@pytest.mark.parametrize("kind", AGENTS)
def test_an_agent_comes_with_its_profile(kind: str) -> None:
    assert set(services_of("--profile", "none")) == set(NODES)
    services = services_in(kind)
    assert {name for one in services.values() for name in one.get("depends_on", ())} <= set(services)
    service = services[kind]
    assert service["build"]["target"] == "agent"
    assert service["build"]["args"] == {"KIND": kind}


@pytest.mark.parametrize("kind", AGENTS)
def test_an_agent_takes_its_command(kind: str) -> None:
    services = services_in(kind)
    assert services[kind]["entrypoint"] is None, "the image's own: kv"
    command = services[kind]["command"]
    asyncio.run(parsed(command))
    assert len({address for option, address in pairwise(command) if option == "--node"}) == len(NODES)
    assert {word.partition(":")[0] for word in command if re.fullmatch(r"[a-z-]+:[0-9]+", word)} <= set(services)


def test_every_agent_gets_a_key_and_rights_of_its_own(tmp_path: Path) -> None:
    override = tmp_path / "secured.yml"

    def secure(*files: str) -> str:
        given = compose(*files, "--profile", "*", "config", "--format", "json")
        subprocess.run([sys.executable, ROOT / "compose/secure.py", override], input=given, text=True, check=True)
        return compose("-f", str(override), "--profile", "*", "config", "--format", "json")

    services = json.loads(secure())["services"]
    params = asyncio.run(parsed(services["keys"]["command"])).params
    assert len(params["sockets"]) == len(NODES)
    roles = {name: role for name, role, _ in params["users"]}
    assert roles.keys() >= set(AGENTS)
    assert [name for name, role in roles.items() if role == "operator"] == ["mqtt"]
    assert [grant[2] for grant in params["grants"] if grant[:2] == ("onewire", "write")] == ["home.sensors.#"]
    volumes = [volume["source"] for name in roles for volume in services[name]["volumes"]]
    assert not {"admin", "sockets"} & set(volumes)
    assert "--insecure" not in services["mqtt"]["command"]
    for name in roles:
        asyncio.run(parsed(services[name]["command"]))
    assert json.loads(secure("-f", str(override)))["services"]["keys"]["command"] == services["keys"]["command"]


def test_labels_replace_the_default_rights() -> None:
    node = {"image": "kvnode", "environment": {"KVNODE_NAME": "attic"}}
    agent = {"command": ["agent", "run", "boiler", "house", "--node=attic:27590"], "labels": {"kvnode-write": "a.# b"}}
    command = secured({"attic": node, "boiler": agent})["services"]["keys"]["command"]
    grants = [grant[1:] for grant in asyncio.run(parsed(command)).params["grants"]]
    assert grants == [("read", "home.#"), ("write", "a.#"), ("write", "b")]


def test_the_home_assistant_example_is_valid() -> None:
    found = json.loads(compose("config", "--format", "json", file="docs/examples/home-assistant/compose.yml"))
    services = found["services"].values()
    assert {Path(service["build"]["context"]) for service in services if "build" in service} == {ROOT}
    assert {port["host_ip"] for service in services for port in service.get("ports", ())} == {"127.0.0.1"}
    for command in filter(None, (service["command"] for service in services)):
        asyncio.run(parsed(command))
