"""The images, built from the Dockerfile and run by Compose: first open, then secured. And the house and the app."""

from __future__ import annotations

import base64
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from kvnode.testing.processes import NodeProcess
from tests.docs.unrun import commands_of
from tests.harness.cable import Cable
from tests.house.test_moving_in import folder_of, stored
from tests.package.podman import PROOF, Podman, eventually
from tests.support.nodes import wait_for

pytestmark = PROOF

PROFILES = os.environ.get("PROFILES", "*")
"""Which agents to build and run, besides onewire; separated by commas."""
NODES = ("attic", "cellar", "garage")
BOARD_KEY = base64.b64encode(bytes(range(32))).decode()
SIMULATED = {"meter": "home.grid.power", "ocpp": "home.car.power"}
"""A value that these agents get from their simulated devices."""


def build_images(podman: Podman, compose: Callable[..., str]) -> dict[str, dict]:
    services = json.loads(compose("config", "--format=json"))["services"]
    for image, build in {s["image"]: s["build"] for s in services.values() if "build" in s}.items():
        options = [f"--build-arg={key}={value}" for key, value in build.get("args", {}).items()]
        podman.build(f"docker.io/library/{image}", ROOT, f"--target={build.get('target', '')}", *options)
    return services


@pytest.mark.needs("catatonit")  # Podman's program for `init: true`
def test_compose_runs_open_and_then_secured(podman: Podman, tmp_path: Path) -> None:
    shutil.copytree(ROOT / "compose", tmp_path / "compose")
    shutil.copy(ROOT / "docker-compose.yml", tmp_path)
    (tmp_path / ".env").write_text(f"COMPOSE_PROJECT_NAME=house\nCOMPOSE_PROFILES=onewire,{PROFILES}\n")
    with podman.compose(tmp_path) as compose:
        services = build_images(podman, compose)

        def sh(service: str, script: str) -> str:
            return podman("exec", f"house-{service}-1", "sh", "-ec", script)

        compose("up", "--detach", "--no-build", "onewire", "cellar", "garage")
        eventually(sh, "garage", "kv dump home.sensors | grep value")
        with pytest.raises(BuildError, match="No module named 'pymodbus'"):
            sh("onewire", "python -c 'import pyownet, pymodbus'")

        script = [sys.executable, "compose/secure.py", "docker-compose.override.yml"]
        subprocess.run(script, input=compose("config", "--format=json"), text=True, cwd=tmp_path, check=True)
        compose("up", "--detach", "--no-build")
        compose("rm", "--stop", "--force", "admin")  # the profile * includes it, but it keeps no log to read
        for name in (name for name, s in services.items() if s.get("build", {}).get("target", "agent") == "agent"):
            if name == "knx-entries":  # it has ended
                continue
            eventually(podman, "healthcheck", "run", f"house-{name}-1")
        agents = [s["command"][2] for s in services.values() if (s.get("command") or [""])[0] == "agent"]
        checks = "; ".join(f"grep '^{kind}/.* running' /tmp/status" for kind in agents)
        eventually(sh, "garage", f"kv agent status | tee /tmp/status; {checks}")
        for service, path in SIMULATED.items():
            if service in services:
                eventually(sh, "garage", f"kv why {path} | grep 'quality *fresh'")
        admin = partial(compose, "run", "--rm", "--no-TTY", "admin")
        assert admin("may", "onewire", "write", "home.sensors.x").startswith("yes")
        with pytest.raises(BuildError, match="\nno"):
            sh("attic", "kv may onewire write home.door")
        with pytest.raises(BuildError, match="secured"):
            sh("onewire", "kv get home.door --node attic:27590")
        assert "may not" not in compose("logs") + sh("garage", "kv dump @.errors")

        compose("stop", *NODES)
        eventually(sh, "onewire", "find $KV_HEALTH_FILE ! -newermt '-31 seconds' | grep .")
        with pytest.raises(BuildError, match="unhealthy"):
            podman("healthcheck", "run", "house-onewire-1")


def test_readings_and_commands_go_on_when_any_one_node_stops(podman: Podman, tmp_path: Path) -> None:
    shutil.copytree(ROOT / "compose", tmp_path / "compose")
    shutil.copy(ROOT / "docker-compose.yml", tmp_path)
    (tmp_path / ".env").write_text("COMPOSE_PROJECT_NAME=house\nCOMPOSE_PROFILES=knx\n")
    with podman.compose(tmp_path) as compose:
        build_images(podman, compose)
        script = [sys.executable, "compose/secure.py", "docker-compose.override.yml"]
        config = compose("--profile=*", "config", "--format=json")
        subprocess.run(script, input=config, text=True, cwd=tmp_path, check=True)
        compose("up", "--detach", "--no-build")
        eventually(compose, "exec", "--no-TTY", "garage", "kv", "get", "home.knx.lamp")
        for stopped, asked in zip(NODES, (*NODES[1:], NODES[0]), strict=True):
            kv = partial(podman, "exec", f"house-{asked}-1", "timeout", "180", "kv")
            compose("stop", stopped)
            for value in ("true", "false"):
                assert "(done)" in kv("set", "home.knx.lamp", value, "--timeout=30")
                kv("watch", "home.knx.outside", "--count=2")  # four readings outlast the verdict that a host is down
            assert '"fresh"' in kv("get", "home.knx.outside", "--details", "--format=json")
            compose("start", stopped)
            eventually(kv, "verify")


def test_a_single_node_is_secured_as_the_manual_says_and_is_never_open(podman: Podman) -> None:
    lines = [
        line for line in commands_of("how-to/try-containers") if line.startswith("docker ") and "compose" not in line
    ]
    for line in lines:
        if line.startswith("docker rm"):
            assert "OPEN" not in podman.log("attic")
        podman.typed(line, ROOT)
    eventually(podman, "exec", "attic", "kv", "set", "x", "1")
    assert "OPEN" not in podman.log("attic")
    with pytest.raises(BuildError, match="secured"):
        podman("run", "--rm", "--network=host", "kvnode", "get", "x", "--node=127.0.0.1:27590")
    installed = podman("exec", "attic", "pip", "freeze", "--exclude=kvnode").lower()
    locked = (ROOT / "distribution/requirements.lock").read_text()
    assert set(re.sub("[_.]", "-", installed).split()) <= set(re.sub("[_.]", "-", locked).split())
    podman("rm", "--force", "attic")


def test_the_serial_example_replicates(podman: Podman, tmp_path: Path) -> None:
    """A pseudo-terminal cannot be passed as a device, so it is mounted."""
    shutil.copy(ROOT / "docs/examples/serial/compose.yml", tmp_path)
    with Cable(tmp_path, 115_200) as cable, podman.compose(tmp_path) as compose:
        near, far = (Path(port).resolve() for port in cable.ports)
        os.chown(far, 0, 20)
        far.chmod(0o660)
        override = f'services: {{shed: {{devices: !reset [], volumes: ["{far}:/dev/ttyUSB0"]}}}}'
        (tmp_path / "compose.override.yml").write_text(override)
        build_images(podman, compose)
        compose("up", "--detach", "--no-build")
        with NodeProcess("house", tmp_path, peers=[f"serial:{near}"], args=["--no-discover"]) as house:
            house.kv("set", "home.temp", "21.5")
            assert eventually(compose, "exec", "--no-TTY", "shed", "kv", "get", "home.temp") == "21.5"


def test_the_example_with_two_hosts_survives_the_loss_of_one(podman: Podman, tmp_path: Path) -> None:
    """An MQTT client stands in for Home Assistant, whose image needs a registry."""
    shutil.copy(ROOT / "docs/examples/home-assistant/compose.yml", tmp_path)
    with podman.compose(tmp_path) as compose:
        compose("up", "--detach", "--no-build", *(build_images(podman, compose).keys() - {"homeassistant"}))
        kv = partial(compose, "exec", "--no-TTY", "attic", "kv")
        eventually(kv, "set", "home.attic.temp", "21.5", "--ack", "peer:1")
        kv("set", "@.about.home.attic.temp", '{"kind": "temperature", "hass": true}', "--ack", "peer:1")
        compose("stop", "attic", "attic-mqtt", "attic-hass")
        read = partial(compose, "exec", "--no-TTY", "cellar-hass", "kv", "mqtt", "sub", "-vC1", "-W20")
        assert "21.5" in eventually(read, "--broker=broker", "-t", "kv/home/attic/temp")
        assert "config" in eventually(read, "--broker=broker", "-t", "homeassistant/#")


def test_the_house_image_runs_as_the_manual_says_and_keeps_its_state(podman: Podman, tmp_path: Path) -> None:
    build, start = (line for line in commands_of("how-to/house") if line.startswith("docker "))
    podman.typed(build, ROOT)
    board = {"host": "127.0.0.1", "device_name": "porch", "noise_psk": BOARD_KEY}
    files = {
        "configuration.yaml": "input_boolean: {guests: {}}\n",
        ".storage/core.config_entries": stored("entries", {"domain": "esphome", "title": "porch", "data": board}),
    }
    old = folder_of(tmp_path / "homeassistant", files)
    run(sys.executable, "-m", "kvnode", "init", tmp_path / "house", "--from", old, "--zone", "UTC")
    run("chown", "-R", "1234:1234", tmp_path / "house")  # an ordinary user, who has no account in the image
    assert (tmp_path / "house/secrets.yaml").stat().st_mode & 0o777 == 0o600
    kv = partial(podman, "exec", "house", "kv")

    def up() -> None:
        podman.typed(start, tmp_path)
        wait_for(lambda: " up: node " in podman.log("house"), "the house")

    def inspect(field: str) -> str:
        return podman("inspect", "--type=container", f"--format={{{{.{field}}}}}", "house")

    up()
    assert BOARD_KEY in podman("exec", "house", "sh", "-c", "cat /var/lib/house/state/kvagents/esphome-*/secrets.yaml")
    kv("set", "home.note", "kept")
    podman("exec", "house", "sh", "-c", "kill 1")  # Docker's policy is to start it again, whatever the exit code
    wait_for(lambda: inspect("RestartCount") == "1", "the restart")
    assert eventually(kv, "get", "home.note") == "kept"
    podman("stop", "house")
    assert inspect("State.ExitCode") == "0"
    podman("rm", "house")
    up()
    assert kv("get", "home.note") == "kept"
    podman("rm", "--force", "house")


FETCH = """
import http.client, json, sys
connection = http.client.HTTPConnection("app", 8099, timeout=10)
connection.request(sys.argv[1], sys.argv[2], headers=json.loads(sys.argv[3]))
response = connection.getresponse()
print(response.status, response.headers)
sys.exit(response.status >= 500)
"""
UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}
INGRESS = "/api/hassio_ingress/a-B_1"
COOKIE_PATHS = (
    ({"X-Ingress-Path": INGRESS}, INGRESS),
    ({"X-Forwarded-Prefix": INGRESS}, INGRESS),
    ({"X-Forwarded-Prefix": f"/ha{INGRESS}"}, f"/ha{INGRESS}"),
    ({"X-Ingress-Path": INGRESS, "X-Forwarded-Prefix": "/ha"}, INGRESS),  # behind a user's own proxy
    ({"X-Forwarded-Prefix": "/ha"}, "/api/hassio_ingress"),
    ({"X-Forwarded-Prefix": f"{INGRESS}; Domain=example"}, "/api/hassio_ingress"),
    ({"X-Ingress-Path": f"{INGRESS}; Domain=example"}, "/api/hassio_ingress"),
)


def test_the_app_serves_its_page_and_joins_a_secured_cluster(podman: Podman, tmp_path: Path) -> None:
    run(sys.executable, "-m", "distribution.dist", "--out", tmp_path, "--debian")
    run("tar", "--extract", "--file", next(tmp_path.glob("*home-assistant*")), cwd=tmp_path)
    podman.build("app", tmp_path / "kvnode")
    podman("network", "rm", "--force", "hassio")
    podman("network", "create", "--subnet=172.30.32.0/23", "hassio")
    start = partial(podman, "run", "--detach", "--network=hassio")
    # This container has the Supervisor's address, and is also the cluster's other host.
    node = ("node", "run", "--name=attic", "--data=/tmp/attic", "--listen=0.0.0.0:27590", "--insecure")
    start("--name=attic", "--ip=172.30.32.2", "--entrypoint=kv", "app", *node)
    data = tmp_path / "data"
    data.mkdir(mode=0o755)
    options = {"name": "homeassistant", "peers": [], "logins": [{"username": "plug", "password": "a secret"}]}
    (data / "options.json").write_text(json.dumps(options))
    start("--name=app", f"--volume={data}:/data", "app")
    attic, app = (partial(podman, "exec", name, "sh", "-ec") for name in ("attic", "app"))

    def fetch(source: str, path: str, method: str = "GET", **headers: str) -> str:
        sent = {"Host": "ha.example:8123", "X-Forwarded-Host": "ha.example:8123"} | headers
        return podman("exec", source, "python", "-c", FETCH, method, path, json.dumps(sent))

    try:
        page = eventually(fetch, "attic", "/")
        assert page.startswith("200")
        assert "frame-ancestors 'self'" in page
        assert fetch("app", "/").startswith("403")
        assert fetch("attic", "/", Origin="http://other.example").startswith("403")
        assert fetch("attic", "/api/v1/socket", Origin="http://ha.example:8123", **UPGRADE).startswith("101")
        for headers, path in COOKIE_PATHS:
            assert f"Path={path}/\n" in fetch("attic", "/api/v1/session", "DELETE", **headers)
        assert fetch("app", "/", **{"X-Forwarded-Prefix": INGRESS}).startswith("403")
        app("kv set home.temp 21.5")

        attic("kv cluster secure --yes")
        podman("exec", "--detach", "attic", "sh", "-c", "kv cluster invite homeassistant > /tmp/code")
        code = eventually(attic, "grep join /tmp/code").split()[-1]
        (data / "options.json").write_text(json.dumps(options | {"peers": ["attic:27590"], "join_code": code}))
        podman("stop", "--time=60", "app")
        assert podman("inspect", "--type=container", "--format={{.State.ExitCode}}", "app") == "0"
        podman("start", "app")
        assert eventually(attic, "kv get home.temp") == "21.5"
        subscribe = "kv mqtt sub --broker app -C1 -W20 -t kv/home/temp"
        assert "21.5" in eventually(attic, f"KV_MQTT_PASSWORD='a secret' {subscribe} --user plug")
        with pytest.raises(BuildError):
            attic(subscribe)
    finally:
        sys.stdout.write(podman("logs", "app"))
