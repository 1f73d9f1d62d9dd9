"""A real Home Assistant as a process, set up and asked the way its own pages do it."""

from __future__ import annotations

import asyncio
import json
import signal
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import aiohttp

from tests.agents.hass.proof.house import ADDRESSES, NAME
from tests.agents.hass.proof.install import Release, enter, environment

CONFIGURATION = """\
homeassistant:
  auth_providers:
    - {type: trusted_networks, trusted_networks: 127.0.0.1, allow_bypass_login: true}
    - {type: homeassistant}
config:
history:
logger: {default: warning, logs: {homeassistant.components.mqtt: info}}
"""
START_S = 180.0
PATIENCE_S = 60.0


_WITH_NAMES = """
set -e
mount --bind "$1/hosts" /etc/hosts
shift
RESOLV_MULTI=on exec "$@"
"""
_NAMED: set[Release] = set()


def name_hosts(release: Release) -> None:
    """Give both hosts one name for this release, as a router's name server would. Takes root."""
    _NAMED.add(release)


class HomeAssistant:
    """One installation: `folder` is its configuration, to which `more` is added. It has the network for itself."""

    url = "http://127.0.0.1:8123"

    def __init__(self, release: Release, folder: Path, more: str = "") -> None:
        self.release, self.folder = release, folder
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "configuration.yaml").write_text(CONFIGURATION + more, encoding="utf-8")
        self._process: subprocess.Popen[bytes] | None = None
        self._token = ""

    # -- life ------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start it, and wait until it answers."""
        command = enter(self.release, ["hass", "--skip-pip", "--config", "/mnt"], self.folder)
        if self.release in _NAMED:
            hosts = "".join(f"{address} {NAME}\n" for address in ADDRESSES)
            (self.folder / "hosts").write_text(f"127.0.0.1 localhost\n{hosts}", encoding="utf-8")
            command = ["unshare", "--mount", "sh", "-c", _WITH_NAMES, "sh", str(self.folder), *command]
        with (self.folder / "output.log").open("ab") as log:
            self._process = subprocess.Popen(command, env=environment(), stdout=log, stderr=log)
        self.until(lambda: self._answers(), START_S)

    def _answers(self) -> bool:
        assert self._process is not None
        assert self._process.poll() is None, f"it has ended:\n{self.log()}"
        try:
            urllib.request.urlopen(f"{self.url}/manifest.json", timeout=5).close()
        except (OSError, urllib.error.URLError):
            return False
        return not self._token or self.get("/api/config")["state"] == "RUNNING"

    def stop(self) -> None:
        """End it as its service manager would."""
        if self._process is not None:
            self._process.send_signal(signal.SIGTERM)
            self._process.wait(PATIENCE_S)
            self._process = None

    def kill(self) -> None:
        """End it as a power cut would."""
        assert self._process is not None
        self._process.kill()
        self._process.wait(PATIENCE_S)
        self._process = None

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run until the block ends."""
        self.start()
        try:
            yield
        finally:
            self.stop()

    def log(self) -> str:
        """The end of what it said."""
        return (self.folder / "output.log").read_text(errors="replace")[-6_000:]

    # -- set up ----------------------------------------------------------------------------------------------

    def onboard(self) -> None:
        """Answer what it asks when it is new."""
        client = f"{self.url}/"
        person = {"client_id": client, "name": "Owner", "username": "owner", "password": "proof", "language": "en"}
        code = self.post("/api/onboarding/users", person)["auth_code"]
        form = {"grant_type": "authorization_code", "code": code, "client_id": client}
        self._token = self._ask("/auth/token", urllib.parse.urlencode(form).encode())["access_token"]
        for step in ("core_config", "analytics"):
            self.post(f"/api/onboarding/{step}", {})
        self.post("/api/onboarding/integration", {"client_id": client, "redirect_uri": client})
        self.until(lambda: self.get("/api/config")["state"] == "RUNNING")

    def add_mqtt(self, host: str, port: int, **login: str) -> None:
        """Add the MQTT integration: the four fields that it asks for."""
        flow = self._broker_form(show_advanced_options=False)
        answers = {**_untouched(flow["data_schema"]), "broker": host, "port": port, **login}
        done = self.post(f"/api/config/config_entries/flow/{flow['flow_id']}", answers)
        assert done["type"] == "create_entry", done

    def reconfigure_mqtt(self, host: str, port: int, **login: str) -> None:
        """Give the MQTT integration another broker, as its menu item Reconfigure does."""
        (entry,) = self.get("/api/config/config_entries/entry?domain=mqtt")
        flow = self._broker_form(entry_id=entry["entry_id"])
        answers = {**_untouched(flow["data_schema"]), "broker": host, "port": port, **login}
        done = self.post(f"/api/config/config_entries/flow/{flow['flow_id']}", answers)
        assert done.get("reason") == "reconfigure_successful", done

    def _broker_form(self, **options: Any) -> Any:
        """Open the dialog that asks for the broker. Newer releases first ask whether it is on the network."""
        flow = self.post("/api/config/config_entries/flow", {"handler": "mqtt", **options})
        if flow["type"] == "menu":
            flow = self.post(f"/api/config/config_entries/flow/{flow['flow_id']}", {"next_step_id": "broker"})
        assert flow["type"] == "form", flow
        return flow

    # -- ask -------------------------------------------------------------------------------------------------

    def get(self, path: str) -> Any:
        """Ask its REST API."""
        return self._ask(path)

    def post(self, path: str, value: Any) -> Any:
        """Tell its REST API something."""
        return self._ask(path, json.dumps(value).encode(), "application/json")

    def _ask(self, path: str, data: bytes | None = None, form: str = "application/x-www-form-urlencoded") -> Any:
        headers = {"Content-Type": form, **({"Authorization": f"Bearer {self._token}"} if self._token else {})}
        request = urllib.request.Request(f"{self.url}{path}", data, headers)
        try:
            with urllib.request.urlopen(request, timeout=30) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path}: {error.code} {error.read().decode()[:500]}") from None

    def call(self, service: str, path: str, **data: Any) -> None:
        """Have something done with the value at `path`, as the dashboard does."""
        domain, _, name = service.partition(".")
        self.post(f"/api/services/{domain}/{name}", {"entity_id": self.entity(path, domain), **data})

    def entity(self, path: str, domain: str = "") -> str | None:
        """Its name for the value at `path`, if it shows that. `domain` chooses among several entities."""
        for registered in self.command("config/entity_registry/list"):
            if registered["unique_id"] == f"kv_{path}" and registered["entity_id"].startswith(domain):
                return str(registered["entity_id"])
        return None

    def state(self, path: str, domain: str = "") -> dict[str, Any]:
        """All that it knows of the value at `path`; nothing if it does not show it."""
        entity = self.entity(path, domain)
        states: list[dict[str, Any]] = self.get("/api/states")
        return next((found for found in states if found["entity_id"] == entity), {"state": None, "attributes": {}})

    def command(self, type: str, **fields: Any) -> Any:
        """Ask its WebSocket API."""

        async def ask() -> Any:
            async with aiohttp.ClientSession() as session, session.ws_connect(f"{self.url}/api/websocket") as socket:
                await socket.receive_json()
                await socket.send_json({"type": "auth", "access_token": self._token})
                assert (await socket.receive_json())["type"] == "auth_ok"
                await socket.send_json({"id": 1, "type": type, **fields})
                return (await socket.receive_json())["result"]

        with ThreadPoolExecutor(1) as thread:  # Playwright keeps an event loop running in the test's own thread
            return thread.submit(asyncio.run, ask()).result()

    def until(self, holds: Callable[[], Any], patience_s: float = PATIENCE_S) -> Any:
        """Ask until it holds; gives what it was then."""
        end = time.monotonic() + patience_s
        while not (found := holds()):
            assert time.monotonic() < end, f"in vain for {patience_s:g} s; {self.log()}"
            time.sleep(0.2)
        return found

    def shows(self, values: Mapping[str, str | None]) -> None:
        """Wait until it shows these paths in these states; None is a path that it does not show."""
        got: dict[str, str | None] = {}

        def fits() -> bool:
            got.update({path: self.state(path)["state"] for path in values})
            return got == values

        try:
            self.until(fits)
        except AssertionError as error:
            raise AssertionError(f"wanted {values}, got {got}; {error}") from None

    def says(self, path: str, **attributes: Any) -> None:
        """Wait until the value at `path` has these attributes."""
        self.until(lambda: attributes.items() <= self.state(path)["attributes"].items())


def _untouched(fields: list[dict[str, Any]]) -> dict[str, Any]:
    """What a dialog sends of fields that nobody has touched."""
    answers: dict[str, Any] = {}
    for field in fields:
        if field.get("type") == "expandable":
            answers[field["name"]] = _untouched(field["schema"])
        elif "default" in field:
            answers[field["name"]] = field["default"]
        elif field.get("required") and "select" in field.get("selector", {}):
            first = field["selector"]["select"]["options"][0]
            answers[field["name"]] = first["value"] if isinstance(first, dict) else first
        elif field.get("required") and "boolean" in field.get("selector", {}):
            answers[field["name"]] = False
    return answers
