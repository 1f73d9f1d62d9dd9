"""A real Home Assistant moves from the Mosquitto app to ours, and back, by the steps in the app's DOCS.md.

Our app is its real image. Debian's mosquitto stands in for the other app, and a small server for the Supervisor.
"""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from distribution.commands import BuildError, run
from tests.agents.hass.proof.install import install
from tests.agents.hass.proof.network import network_of
from tests.agents.hass.proof.server import HomeAssistant
from tests.package.household import PASSWORDS, household, login
from tests.package.podman import BASE, PROOF, Podman, eventually, mosquitto_image
from tests.package.test_house_with_hass import RELEASE
from tests.support.nodes import wait_for

pytestmark = PROOF

HOST, MOSQUITTO, APP = "172.30.32.1", "172.30.33.10", "172.30.33.11"
SUPERVISOR = """
import json
from http.server import BaseHTTPRequestHandler, HTTPServer

offer = {}

class Supervisor(BaseHTTPRequestHandler):
    def answer(self, is_ok):
        self.send_response(200 if is_ok else 400)
        self.end_headers()
        self.wfile.write(json.dumps({"result": "ok", "data": offer} if is_ok else {"result": "error"}).encode())

    def do_GET(self):
        self.answer(bool(offer))

    def do_DELETE(self):  # whichever app has made the offer
        self.answer(bool(offer))
        offer.clear()

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_first = self.path == "/services/mqtt" and not offer
        if is_first:
            offer.update(body)
        self.answer(is_first or self.path == "/discovery")

HTTPServer(("", 80), Supervisor).serve_forever()
"""
ASK = """
import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1")
connection.request(sys.argv[1], "/services/mqtt", sys.argv[2])
print(connection.getresponse().read().decode())
"""
CONF = """\
user root
listener 1883
password_file /data/passwd
max_queued_messages 8192
persistence true
persistence_location /data/
"""
OFFER = {"host": "core-mosquitto", "port": 1883, "username": "addons", "password": "for apps"}


class Apps:
    """Starts and stops the two apps as the Supervisor would."""

    def __init__(self, podman: Podman, folder: Path) -> None:
        self._podman, self._folder = podman, folder
        self._image = mosquitto_image(podman, folder)
        for name in ("core-mosquitto", "local-kvnode"):
            (folder / name).mkdir(mode=0o755)
        data = folder / "core-mosquitto"
        (data / "mosquitto.conf").write_text(CONF)
        (data / "passwd").touch()
        logins = (PASSWORDS | {"addons": OFFER["password"]}).items()
        script = "; ".join(f"mosquitto_passwd -b /data/passwd {name} {shlex.quote(secret)}" for name, secret in logins)
        podman("run", "--rm", "--network=none", f"--volume={data}:/data", self._image, "sh", "-ec", script)

    def _run(self, name: str, address: str, *words: str) -> None:
        """A new container keeps the hardware address, which the others still have in their ARP caches."""
        network = ("--network=hassio", f"--ip={address}", f"--mac-address=02:00:00:00:00:{address[-2:]}")
        place = (f"--name={name}", f"--hostname={name}", f"--volume={self._folder / name}:/data")
        self._podman("run", "--detach", *network, *place, *words)

    def _stop(self, name: str) -> None:
        self._podman("stop", "--time=60", name)
        sys.stdout.write(self._podman.log(name))
        self._podman("rm", name)

    def services(self, method: str, body: object = None) -> dict:
        answer = eventually(self._podman, "exec", "supervisor", "python", "-c", ASK, method, json.dumps(body))
        return json.loads(answer).get("data", {})

    def start_mosquitto(self, *, with_port: bool) -> None:
        ports = ["--publish=1883:1883"] if with_port else []
        self._run("core-mosquitto", MOSQUITTO, *ports, self._image, "mosquitto", "-c", "/data/mosquitto.conf")
        wait_for(lambda: " running" in self._podman.log("core-mosquitto"), "mosquitto")
        self.services("DELETE")
        self.services("POST", OFFER)

    def stop_mosquitto(self) -> None:
        self._stop("core-mosquitto")
        self.services("DELETE")

    def start_ours(self, mosquitto: str) -> None:
        logins = [login(name) | {"kv": name == "hass"} for name in PASSWORDS]
        options = {"name": "homeassistant", "peers": [], "logins": logins, "mosquitto": mosquitto}
        (self._folder / "local-kvnode/options.json").write_text(json.dumps(options))
        self._run("local-kvnode", APP, "--publish=1883:1883", "--env=SUPERVISOR_TOKEN=token", "app")

    def until_ours_is_offered(self) -> None:
        wait_for(lambda: self.services("GET").get("host") == "local-kvnode", "our offer")

    def stop_ours(self) -> None:
        self._stop("local-kvnode")


@contextmanager
def home_assistant_os(podman: Podman) -> Iterator[None]:
    """The Supervisor runs, and this thread is in its network."""
    podman("network", "rm", "--force", "hassio")
    podman("network", "create", "--subnet=172.30.32.0/23", "hassio")
    try:
        start = ("run", "--detach", "--network=hassio")
        podman(*start, "--name=supervisor", "--entrypoint=python", "app", "-c", SUPERVISOR)
        machine = podman(*start, BASE, "sleep", "infinity")
        with network_of(int(podman("inspect", "--format={{.State.Pid}}", machine))):
            subprocess.run(["ip", "route", "add", "224.0.0.0/4", "dev", "eth0"], check=True)
            yield
    finally:
        with suppress(BuildError):
            sys.stdout.write(podman.log("local-kvnode"))
        podman("network", "rm", "--force", "--time=0", "hassio")


def test_home_assistant_keeps_its_entities_on_the_way_there_and_back(podman: Podman, tmp_path: Path) -> None:
    install(RELEASE)
    run(sys.executable, "-m", "distribution.dist", "--out", tmp_path, "--debian")
    run("tar", "--extract", "--file", next(tmp_path.glob("*home-assistant*")), cwd=tmp_path)
    podman.build("app", tmp_path / "kvnode")
    apps, hass = Apps(podman, tmp_path), HomeAssistant(RELEASE, tmp_path / "hass")
    with home_assistant_os(podman), hass.running():
        apps.start_mosquitto(with_port=True)
        with household(hass, broker_of_hass=MOSQUITTO, broker_of_devices=HOST) as home:
            apps.stop_mosquitto()
            apps.start_ours("replace")  # too early
            assert podman("wait", "local-kvnode") == "1"
            assert "Start or restart it" in podman.log("local-kvnode")
            apps.stop_ours()

            apps.start_mosquitto(with_port=False)
            apps.start_ours("replace")
            apps.until_ours_is_offered()
            assert "copied 7 retained messages" in podman.log("local-kvnode")
            hass.reconfigure_mqtt(APP, 1883, **login("hass"))
            apps.stop_mosquitto()
            apps.stop_ours()
            apps.start_ours("replace")
            apps.until_ours_is_offered()
            home.check()
            home.live_on()

            # Everything restarts, even Mosquitto, whose "Start on boot" was forgotten.
            hass.stop()
            apps.stop_ours()
            apps.start_mosquitto(with_port=False)
            apps.start_ours("replace")
            hass.start()
            apps.until_ours_is_offered()
            home.check()
            assert "Mosquitto is running too" in podman.log("local-kvnode")
            apps.stop_mosquitto()

            apps.start_mosquitto(with_port=False)
            apps.stop_ours()
            apps.start_ours("restore")
            assert podman("wait", "local-kvnode") == "0"
            apps.stop_ours()
            apps.stop_mosquitto()
            apps.start_mosquitto(with_port=True)
            hass.reconfigure_mqtt(MOSQUITTO, 1883, **login("hass"))
            home.check()
            hass.stop()
            apps.stop_mosquitto()
            apps.start_mosquitto(with_port=True)
            hass.start()
            home.check()
